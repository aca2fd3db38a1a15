//! The options that select several jobs.

use crate::command::{Kind, Opt, Values};

pub(super) const SET: Opt = Opt::value("set", "NAME")
    .kind(Kind::NameOf(&[Values::Sets]))
    .help("Selects all jobs of this set instead of JOB.");
pub(super) const USER: Opt = Opt::value("user", "USER")
    .kind(Kind::Name)
    .help("Selects all jobs that run as this user instead of JOB, or only those of the set.");
pub(super) const KIND: Opt = Opt::value("kind", "KIND")
    .kind(Kind::Choice(&["job", "callback"]))
    .help("Selects the callbacks with callback, and the other jobs with job.");
pub(super) const RECEIVER: Opt = Opt::value("receiver", "HOST")
    .help("Selects the callbacks to this receiver, such as shop.example or http://shop:8000.");
pub(super) const STAGE: Opt = Opt::value("stage", "STAGE")
    .help("Selects the one-off jobs in these stages, such as retrying,failed.");
pub(super) const HTTP_STATUS: Opt = Opt::value("http-status", "STATUS").help(
    "Selects the HTTP jobs whose last attempt got one of these statuses, such as 500,503, or none.",
);
