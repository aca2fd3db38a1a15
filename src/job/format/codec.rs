//! The binary form of the types that records and snapshots contain.

use bellwether_base::codec::{fields, variants};

use super::render::{Counts, Status};

fields!(Counts { success_count, error_count, missed_count, last_success, last_error, status });

variants!(Status "status" { Untriggered = 0, Success = 1, PartiallyFailed = 2, Failed = 3 });
