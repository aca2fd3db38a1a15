//! Counts how often identifiers are compared. A search that looks at all runs, orders or jobs
//! compares many of them, and a lookup in an index only a few. So a test can check how the work
//! grows, without a clock.

use std::cell::Cell;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use super::{
    Boot, BootId, ClusterId, Epoch, Index, Instance, JobId, NodeId, NotificationId, RecipientId,
    RequestId, StoreId, StreamId, Ticket,
};

thread_local! {
    static COUNT: Cell<u64> = const { Cell::new(0) };
}

/// The result of `work`, and how often it has compared identifiers.
pub fn counted<T>(work: impl FnOnce() -> T) -> (T, u64) {
    let before = COUNT.get();
    let result = work();
    (result, COUNT.get() - before)
}

macro_rules! count {
    ($($name:ident)*) => {$(
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.cmp(other) == Ordering::Equal
            }
        }

        impl Hash for $name {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.0.hash(state);
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> Ordering {
                COUNT.set(COUNT.get() + 1);
                self.0.cmp(&other.0)
            }
        }
    )*};
}

count!(NodeId ClusterId StoreId Boot Epoch Index JobId Instance BootId RequestId StreamId Ticket);
count!(NotificationId RecipientId);
