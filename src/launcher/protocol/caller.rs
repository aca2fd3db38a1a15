//! The messages between a launcher and a caller.
//!
//! Each is one packet on the socket that the caller has as its standard input. A caller outlives an
//! upgrade of its launcher, so later launchers must read these replies and send this `Cancel`.

use bellwether_base::codec::{fields, variants};
use bellwether_base::ident::RunId;

/// Most bytes of a [`CallerRequest`].
pub const REQUEST_MAX_BYTES: usize = 128 * 1024;
/// Most bytes in one [`CallerReply::Output`].
pub const OUTPUT_MAX_BYTES: usize = 16 * 1024;

/// A message to the caller. It has no `Debug`, because of the secrets.
pub enum CallerRequest {
    /// Make this call.
    Start(CallOrder),
    /// Send no further byte of this call, and report its end.
    Cancel(RunId),
}

/// What the process of a request would get.
pub struct CallOrder {
    /// The run.
    pub run: RunId,
    /// The options of the request.
    pub input: String,
    /// The variables of the run and its secrets, as `NAME=value`.
    pub variables: Vec<Vec<u8>>,
    /// When the launcher cancels it, in milliseconds; 0 means never.
    pub timeout_ms: u64,
}

/// A message to the launcher.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum CallerReply {
    /// The first message: the caller accepts calls.
    Ready,
    /// What a call has printed.
    Output(RunId, Vec<u8>),
    /// A call has ended.
    Ended(RunId, CallEnd),
}

/// How a call has ended. The numbers are small, so that no sum of them can overflow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CallEnd {
    /// Its exit code; `None` if it was cancelled.
    pub code: Option<u8>,
    /// The processor time of its thread.
    pub cpu_ms: u32,
    /// The largest resident set of the caller.
    pub max_rss_kib: u32,
}

variants!(CallerRequest "kind" {
    Start = 1 (call),
    Cancel = 2 (run),
});
variants!(CallerReply "kind" {
    Ready = 65,
    Output = 66 (run, bytes),
    Ended = 67 (run, end),
});
fields!(CallOrder { run, input, variables, timeout_ms });
fields!(CallEnd { code, cpu_ms, max_rss_kib });
