//! The binary form of the types that records and snapshots contain.

use bellwether_base::codec::{fields, variants};

use super::render::{Counts, Status};
use crate::fields::notify::NotificationKind;

fields!(Counts { success_count, error_count, missed_count, last_success, last_error, status });

variants!(Status "status" { Untriggered = 0, Success = 1, PartiallyFailed = 2, Failed = 3 });

variants!(NotificationKind "kind of notification" {
    Failure = 0 "failure",
    Recovery = 1 "recovery",
    Missed = 2 "missed",
    Late = 3 "late",
    Long = 4 "long",
    Start = 5 "start",
    Success = 6 "success",
    Reminder = 7 "reminder",
    Unstable = 8 "unstable",
    Test = 9 "test",
    Output = 10 "output",
    Resolved = 11 "resolved",
    Silent = 12 "silent",
});
