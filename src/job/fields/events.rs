//! The events of notifications, in one table.
//!
//! The crate `notification` decides when an event is due, and words its message.
//! `docs/notices.md` describes the events for users.

use bellwether_base::codec::variants;

use super::value::Word;
use crate::Feature;

/// Defines [`NotificationKind`], its stored form and its [`EventTraits`]. A rule can choose the
/// events that have `on` before their name.
macro_rules! events {
    ($(
        $(#[$doc:meta])*
        $variant:ident = $code:tt $(on $word:literal)? $($name:literal)?,
        $feature:ident, $role:ident, $is_default:literal, $rank:literal, $label:literal;
    )*) => {
        /// The event that a notification reports.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum NotificationKind {
            $($(#[$doc])* $variant,)*
        }

        variants!(NotificationKind "kind of notification" {
            $($variant = $code $($word)? $($name)?,)*
        });

        /// The kinds that a rule can choose.
        impl Word for NotificationKind {
            const WORDS: &'static [(Self, &'static str)] = &[$($((Self::$variant, $word),)?)*];
        }

        /// The rows, in the order of the variants.
        const TRAITS: &[EventTraits] = &[$(EventTraits {
            schema: Feature::$feature.schema(),
            role: EventRole::$role,
            is_default: $is_default,
            rank: $rank,
            label: $label,
        }),*];
    };
}

// A code must never change, because records have it.
events! {
    //       code    name        since          role         default rank label
    /// The job has failed.
    Failure  = 0  on "failure",  Notifications, Alert,       true,   1,   "failing";
    /// The job works again.
    Recovery = 1  on "recovery", Notifications, End,         true,   5,   "recovered";
    /// Due times of the job were missed, or the outcome is unknown.
    Missed   = 2  on "missed",   Notifications, Miss,        true,   2,   "missed";
    /// A success of the job is overdue.
    Late     = 3  on "late",     Notifications, Alert,       true,   3,   "late";
    /// A run takes much longer than usual.
    Long     = 4  on "long",     Notifications, Alert,       true,   4,   "long";
    /// A run has started.
    Start    = 5  on "start",    Notifications, Run,         false,  6,   "started";
    /// A run has succeeded.
    Success  = 6  on "success",  Notifications, Run,         false,  6,   "succeeded";
    /// An alert of the job is still active.
    Reminder = 7     "reminder", Notifications, Reminder,    false,  1,   "still failing";
    /// The job changes between failures and successes all the time.
    Unstable = 8     "unstable", Notifications, Alert,       false,  1,   "unstable";
    /// A test of whether the recipient can be reached.
    Test     = 9     "test",     Notifications, Test,        false,  6,   "test";
    /// A run has printed something.
    Output   = 10 on "output",   Reports,       Run,         false,  6,   "output";
    /// An alert has ended although the job has not succeeded.
    Resolved = 11    "resolved", Reports,       End,         false,  5,   "resolved";
    /// An alert has begun, but the recipient only wants to hear of its end. This is not sent.
    Silent   = 12    "silent",   Reports,       SilentAlert, false,  6,   "failing";
}

/// The properties of an event.
#[derive(Clone, Copy, Debug)]
pub struct EventTraits {
    /// The oldest schema of records that has it.
    pub schema: u16,
    /// What it does to an alert.
    pub role: EventRole,
    /// Whether a rule without `on` has it.
    pub is_default: bool,
    /// Its place in a summary, from 1 for the worst.
    pub rank: u8,
    /// Its usual label in the subject of a mail.
    pub label: &'static str,
}

/// What an event does to the alert that a recipient knows of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EventRole {
    /// It begins the alert, or changes its cause.
    Alert,
    /// It begins the alert without a message.
    SilentAlert,
    /// It repeats the alert.
    Reminder,
    /// It ends the alert.
    End,
    /// It begins an alert about missed due times, whose end is not notified.
    Miss,
    /// Nothing: it is about a single run.
    Run,
    /// Nothing: it only tests the recipient.
    Test,
}

impl NotificationKind {
    /// Its row in the table of events.
    pub fn traits(self) -> EventTraits {
        TRAITS[self as usize]
    }

    /// Whether an alert is active from this notification on, until a notification says otherwise.
    pub fn is_alert(self) -> bool {
        self.traits().role == EventRole::Alert
    }

    /// Whether this notification ends an alert.
    pub fn ends_alert(self) -> bool {
        self.traits().role == EventRole::End
    }
}
