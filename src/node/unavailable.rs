//! The errors for requests that this node can't serve at the moment.

use bellwether_api as api;
use bellwether_http::Response;

use crate::effect::DiskSpace;

pub(super) fn no_leader(why: &str) -> Response {
    api::unavailable(api::ErrorCode::NoLeader, &format!("{why}; try again in a moment"))
}

/// The client may have sent its request to another node, which passes this on.
pub(super) fn stepped_down() -> Response {
    no_leader("the leader has stepped down")
}

pub(super) fn handing_over() -> Response {
    no_leader("another node is about to lead")
}

pub(super) fn overloaded() -> Response {
    overloaded_by("too many changes are waiting; try again in a moment")
}

pub(super) fn overloaded_by(message: &str) -> Response {
    api::unavailable(api::ErrorCode::Overloaded, message)
}

pub(super) fn clock_untrusted() -> Response {
    let message = "the clock of this node looks wrong, and is not trusted for up to two minutes; \
                    try again then";
    api::unavailable(api::ErrorCode::Starting, message)
}

pub(super) fn disk_full(space: DiskSpace) -> Response {
    let message = if space == DiskSpace::Full {
        "the disk of this node is full, so nothing was changed; free space on it; kill, job \
         disable, pause and node drain still work"
    } else {
        "the disk of this node is nearly full, so nothing was changed; free space on it; jobs can \
         still be run, disabled and killed"
    };
    api::unavailable(api::ErrorCode::DiskFull, message)
}

pub(super) fn voters_full() -> Response {
    let message = "there is no majority without the voters whose disks are full, so nothing was \
                   changed; see: bellwether status; kill, job disable, pause and node drain still \
                   work";
    api::unavailable(api::ErrorCode::DiskFull, message)
}

pub(super) fn not_upgraded() -> Response {
    let message = "a server of an older version could not read this change; upgrade all servers \
                    first";
    api::unavailable(api::ErrorCode::NotUpgraded, message)
}

pub(super) fn stopping() -> Response {
    api::unavailable(api::ErrorCode::ReadOnly, "this node is stopping and accepts no more changes")
}
