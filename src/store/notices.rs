//! What the recipients of notices have been told about the jobs, and what they are still to be
//! told.
//!
//! The leader decides each notice once, and the decision is a record. So a new leader sends what
//! is still waiting, repeats nothing, and knows whom to tell that a job works again. Delivered
//! notices leave the state.

use std::collections::BTreeMap;

use super::State;
use crate::codec::{fields, variants};
use crate::ident::{JobId, NoticeId, RecipientId, RunId};
use crate::job::NoticeKind;
use crate::time::Wall;

/// Maximum number of notices that wait for one recipient. Beyond it, notices are only counted.
pub const WAITING_MAX: usize = 1_000;
/// Maximum number of pairs of a job and a recipient that knows of its trouble. Beyond it, further
/// trouble is not told.
pub const TOLD_MAX: usize = 100_000;

/// One thing that one recipient is told about one job.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Notice {
    /// The job.
    pub job: JobId,
    /// The recipient.
    pub recipient: RecipientId,
    /// What it is about.
    pub kind: NoticeKind,
    /// When that happened.
    pub at: Wall,
    /// Since when the job has been in trouble; like `at` if the notice is not about trouble.
    pub since: Wall,
    /// How often it has failed in a row, or how many due times it has missed.
    pub count: u32,
    /// The run that is the reason, if there is one.
    pub run: Option<RunId>,
    /// The first notice about the same trouble; `None` if this is the first.
    pub first: Option<NoticeId>,
}

/// The trouble of a job that a recipient knows of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Told {
    /// The trouble: one of the kinds for which [`NoticeKind::is_trouble`] is true, or `Missed`.
    pub kind: NoticeKind,
    /// Since when the job has been in trouble.
    pub since: Wall,
    /// When the recipient was last told.
    pub at: Wall,
    /// The first notice about this trouble.
    pub first: NoticeId,
}

/// Notices that no longer wait, because one message has told them or could not be delivered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettledNotices {
    /// The recipient.
    pub recipient: RecipientId,
    /// The notices.
    pub notices: Vec<NoticeId>,
    /// How many notices without a place among the waiting ones the message has counted.
    pub dropped: u32,
    /// Whether the message was delivered. If not, the recipient does not know of the trouble.
    pub delivered: bool,
}

/// A record about notices.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NoticeChanges {
    /// Somebody was or will be told what has happened until this time.
    pub until: Wall,
    /// Notices that no longer wait. They are settled first.
    pub settled: Vec<SettledNotices>,
    /// Trouble that is over or no longer matters, although nobody is told so.
    pub forgotten: Vec<(JobId, RecipientId)>,
    /// New notices.
    pub decided: Vec<Notice>,
}

/// The notices in the state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Notices {
    until: Wall,
    last: NoticeId,
    waiting: BTreeMap<RecipientId, WaitingNotices>,
    told: BTreeMap<(JobId, RecipientId), Told>,
}

/// What one recipient is still to be told.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct WaitingNotices {
    notices: BTreeMap<NoticeId, Notice>,
    dropped: u32,
}

impl State {
    /// The notices that are waiting, and what recipients know.
    pub fn notices(&self) -> &Notices {
        &self.notices
    }
}

impl Notices {
    /// Somebody was or will be told what has happened until this time.
    pub fn until(&self) -> Wall {
        self.until
    }

    /// The recipients for whom notices are waiting, and not only a count of dropped ones.
    pub fn recipients(&self) -> impl Iterator<Item = RecipientId> + '_ {
        let waiting = self.waiting.iter().filter(|(_, waiting)| !waiting.notices.is_empty());
        waiting.map(|(recipient, _)| *recipient)
    }

    /// The notices that wait for a recipient, oldest first.
    pub fn waiting(
        &self,
        recipient: RecipientId,
    ) -> impl DoubleEndedIterator<Item = (NoticeId, &Notice)> {
        let waiting = self.waiting.get(&recipient).into_iter();
        waiting.flat_map(|waiting| waiting.notices.iter().map(|(id, notice)| (*id, notice)))
    }

    /// How many notices for a recipient had no place among the waiting ones since the last message
    /// to it.
    pub fn dropped(&self, recipient: RecipientId) -> u32 {
        self.waiting.get(&recipient).map_or(0, |waiting| waiting.dropped)
    }

    /// The trouble of `job` that its recipients know of.
    pub fn told(&self, job: JobId) -> impl Iterator<Item = (RecipientId, &Told)> {
        let range = (job, RecipientId(0))..=(job, RecipientId(u64::MAX));
        self.told.range(range).map(|((_, recipient), told)| (*recipient, told))
    }

    /// The jobs of whose trouble recipients know, in order of id. A job may come more than once.
    pub fn troubled_jobs(&self) -> impl Iterator<Item = JobId> + '_ {
        self.told.keys().map(|(job, _)| *job)
    }

    /// Applies a record with the time `wall`.
    pub(super) fn apply(&mut self, changes: NoticeChanges, wall: Wall) {
        let NoticeChanges { until, settled, forgotten, decided } = changes;
        self.until = self.until.max(until);
        settled.into_iter().for_each(|settled| self.settle(settled));
        for trouble in forgotten {
            self.told.remove(&trouble);
        }
        decided.into_iter().for_each(|notice| self.add(notice, wall));
    }

    fn settle(&mut self, settled: SettledNotices) {
        let SettledNotices { recipient, notices, dropped, delivered } = settled;
        let Some(waiting) = self.waiting.get_mut(&recipient) else { return };
        waiting.dropped = waiting.dropped.saturating_sub(dropped);
        for id in notices {
            let Some(notice) = waiting.notices.remove(&id) else { continue };
            let key = (notice.job, recipient);
            let is_known = self.told.get(&key).is_some_and(|told| told.first == id);
            if !delivered && is_known {
                self.told.remove(&key);
            }
        }
        if waiting.notices.is_empty() && waiting.dropped == 0 {
            self.waiting.remove(&recipient);
        }
    }

    fn add(&mut self, notice: Notice, wall: Wall) {
        self.last.0 += 1;
        let (id, key) = (self.last, (notice.job, notice.recipient));
        match notice.kind {
            kind if kind.is_trouble() => {
                if self.told.len() < TOLD_MAX || self.told.contains_key(&key) {
                    let first = notice.first.unwrap_or(id);
                    let told = Told { kind, since: notice.since, at: wall, first };
                    self.told.insert(key, told);
                }
            }
            NoticeKind::Reminder => {
                if let Some(told) = self.told.get_mut(&key) {
                    told.at = wall;
                }
            }
            NoticeKind::Recovery => drop(self.told.remove(&key)),
            NoticeKind::Missed if self.told.len() < TOLD_MAX => {
                let (kind, since) = (notice.kind, notice.since);
                self.told.entry(key).or_insert(Told { kind, since, at: wall, first: id });
            }
            NoticeKind::Missed | NoticeKind::Start | NoticeKind::Success | NoticeKind::Test => {}
            NoticeKind::Failure | NoticeKind::Late | NoticeKind::Long | NoticeKind::Unstable => {}
        }
        let waiting = self.waiting.entry(notice.recipient).or_default();
        if waiting.notices.len() < WAITING_MAX {
            waiting.notices.insert(id, notice);
        } else {
            waiting.dropped = waiting.dropped.saturating_add(1);
        }
    }

    /// The parts of a snapshot, in order.
    pub(super) fn entries(&self) -> impl Iterator<Item = NoticeEntry> + '_ {
        let head = (self.until, self.last) != (Wall(0), NoticeId(0));
        let head = head.then_some(NoticeEntry::Head(self.until, self.last));
        let waiting = self.waiting.iter().flat_map(|(recipient, waiting)| {
            let dropped = NoticeEntry::Dropped(*recipient, waiting.dropped);
            let dropped = (waiting.dropped > 0).then_some(dropped);
            let notices = waiting.notices.iter();
            let notices = notices.map(|(id, notice)| NoticeEntry::Waiting(*id, notice.clone()));
            notices.chain(dropped)
        });
        let told = self.told.iter().map(|((job, to), told)| NoticeEntry::Told(*job, *to, *told));
        head.into_iter().chain(waiting).chain(told)
    }

    /// Adds a part of a snapshot. Returns whether it may follow the parts before.
    pub(super) fn restore(&mut self, entry: NoticeEntry) -> bool {
        match entry {
            NoticeEntry::Head(until, last) => {
                let is_first = *self == Self::default();
                (self.until, self.last) = (until, last);
                is_first
            }
            NoticeEntry::Waiting(id, notice) => {
                let waiting = self.waiting.entry(notice.recipient).or_default();
                let follows = waiting.notices.last_key_value().is_none_or(|(last, _)| *last < id);
                waiting.notices.insert(id, notice);
                follows && id <= self.last && waiting.notices.len() <= WAITING_MAX
            }
            NoticeEntry::Dropped(recipient, count) => {
                let waiting = self.waiting.entry(recipient).or_default();
                std::mem::replace(&mut waiting.dropped, count) == 0 && count > 0
            }
            NoticeEntry::Told(job, recipient, told) => {
                let key = (job, recipient);
                let follows = self.told.last_key_value().is_none_or(|(last, _)| *last < key);
                self.told.insert(key, told);
                follows && told.first <= self.last && self.told.len() <= TOLD_MAX
            }
        }
    }
}

/// A part of a snapshot about notices.
pub(super) enum NoticeEntry {
    /// [`Notices::until`], and the id of the newest notice.
    Head(Wall, NoticeId),
    /// A notice that is waiting.
    Waiting(NoticeId, Notice),
    /// See [`Notices::dropped`].
    Dropped(RecipientId, u32),
    /// Trouble that a recipient knows of.
    Told(JobId, RecipientId, Told),
}

variants!(NoticeEntry "entry about notices" {
    Head = 0 (until, last),
    Waiting = 1 (id, notice),
    Dropped = 2 (recipient, count),
    Told = 3 (job, recipient, told),
});

variants!(NoticeKind "kind of notice" {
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
});

fields!(Notice { job as "job_id", recipient, kind, at, since, count, run, first });
fields!(Told { kind, since, at, first } check Told::check);
fields!(SettledNotices { recipient, notices, dropped, delivered });
fields!(NoticeChanges { until, settled, forgotten as _, decided });

impl Told {
    fn check(&self) -> Result<(), &'static str> {
        if self.kind.is_trouble() || self.kind == NoticeKind::Missed {
            Ok(())
        } else {
            Err("kind of trouble")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Codec;

    fn notice(job: u64, recipient: u64, kind: NoticeKind) -> Notice {
        let (job, recipient) = (JobId(job), RecipientId(recipient));
        let at = Wall(7_000);
        Notice { job, recipient, kind, at, since: at, count: 1, run: None, first: None }
    }

    fn decide(notices: &mut Notices, decided: Vec<Notice>) {
        notices.apply(NoticeChanges { decided, ..NoticeChanges::default() }, Wall(9_000));
    }

    fn settle(notices: &mut Notices, recipient: u64, ids: &[u64], delivered: bool) {
        let ids = ids.iter().map(|id| NoticeId(*id)).collect();
        let recipient = RecipientId(recipient);
        let settled = SettledNotices { recipient, notices: ids, dropped: 0, delivered };
        notices
            .apply(NoticeChanges { settled: vec![settled], ..NoticeChanges::default() }, Wall(0));
    }

    fn known(notices: &Notices, job: u64) -> Vec<(u64, NoticeKind)> {
        notices.told(JobId(job)).map(|(to, told)| (to.0, told.kind)).collect()
    }

    #[test]
    fn a_recipient_knows_what_it_was_told_until_a_recovery() {
        use NoticeKind::{Failure, Late, Missed, Recovery, Reminder};
        for (kinds, expected) in [
            (&[Failure][..], Some(Failure)),
            (&[Late, Failure], Some(Failure)),
            (&[Failure, Reminder], Some(Failure)),
            (&[Failure, Recovery], None),
            (&[Missed], Some(Missed)),
            (&[Failure, Missed], Some(Failure)),
            (&[Reminder], None),
        ] {
            let mut notices = Notices::default();
            decide(&mut notices, kinds.iter().map(|kind| notice(1, 5, *kind)).collect());
            let expected: Vec<_> = expected.into_iter().map(|kind| (5, kind)).collect();
            assert_eq!(known(&notices, 1), expected, "{kinds:?}");
            assert_eq!(notices.waiting(RecipientId(5)).count(), kinds.len());
            assert_eq!(known(&notices, 2), []);
        }
    }

    #[test]
    fn a_recipient_that_was_not_reached_does_not_know_of_the_trouble() {
        for (delivered, left) in [(true, 1), (false, 0)] {
            let mut notices = Notices::default();
            decide(&mut notices, vec![notice(1, 5, NoticeKind::Failure)]);
            settle(&mut notices, 5, &[1], delivered);
            assert_eq!(known(&notices, 1).len(), left);
            assert_eq!(notices.recipients().count(), 0);
        }
    }

    #[test]
    fn notices_beyond_the_limit_are_counted() {
        let mut notices = Notices::default();
        let jobs = 0..WAITING_MAX as u64 + 3;
        decide(&mut notices, jobs.map(|job| notice(job, 5, NoticeKind::Failure)).collect());
        assert_eq!(notices.waiting(RecipientId(5)).count(), WAITING_MAX);
        assert_eq!(notices.dropped(RecipientId(5)), 3);
        // They were dropped after the message had begun. The next one has their number.
        let ids: Vec<u64> = (1..=WAITING_MAX as u64).collect();
        settle(&mut notices, 5, &ids, true);
        assert_eq!((notices.recipients().count(), notices.dropped(RecipientId(5))), (0, 3));
    }

    #[test]
    fn a_snapshot_has_all_notices_in_order() {
        let mut notices = Notices::default();
        let all = [(1, 5), (1, 6), (2, 5)].map(|(job, to)| notice(job, to, NoticeKind::Failure));
        decide(&mut notices, all.to_vec());
        settle(&mut notices, 6, &[2], true);
        let entries = || notices.entries().map(|entry| entry.to_bytes());
        let mut read = Notices::default();
        for bytes in entries() {
            assert!(read.restore(NoticeEntry::from_bytes(&bytes).expect("it was just written")));
        }
        assert_eq!(read, notices);
        let mut reversed = Notices::default();
        let mut entries: Vec<_> = entries().collect();
        entries.reverse();
        let restores = |bytes: &Vec<u8>| {
            reversed.restore(NoticeEntry::from_bytes(bytes).expect("it was just written"))
        };
        assert!(!entries.iter().all(restores));
    }
}
