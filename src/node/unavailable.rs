//! The errors for requests that this node can't serve at the moment.

use bellwether_api as api;
use bellwether_http::Response;

pub(super) fn handing_over() -> Response {
    api::unavailable(
        api::ErrorCode::NoLeader,
        "another node is about to lead; try again in a moment",
    )
}

pub(super) fn overloaded() -> Response {
    overloaded_by("too many changes are waiting; try again in a moment")
}

pub(super) fn overloaded_by(sentence: &str) -> Response {
    api::unavailable(api::ErrorCode::Overloaded, sentence)
}

pub(super) fn clock_untrusted() -> Response {
    let sentence = "the clock of this node looks wrong, and is not trusted for up to two minutes; \
                    try again then";
    api::unavailable(api::ErrorCode::Starting, sentence)
}

pub(super) fn disk_full() -> Response {
    let sentence = "the disk of this node is full, so nothing was changed; jobs continue as long \
                    as they can be recorded, and changes resume when there is space";
    api::unavailable(api::ErrorCode::DiskFull, sentence)
}

pub(super) fn not_upgraded() -> Response {
    let sentence = "a server of an older version could not read this change; upgrade all servers \
                    first";
    api::unavailable(api::ErrorCode::NotUpgraded, sentence)
}

pub(super) fn stopping() -> Response {
    api::unavailable(api::ErrorCode::ReadOnly, "this node is stopping and accepts no more changes")
}
