//! Large response bodies, which are produced in pieces while the client reads them.
//!
//! A stream keeps only the ids of its objects and looks up each object just before writing it. It
//! leaves out objects that were deleted in the meantime, shows no object twice, and never holds the
//! whole body in memory.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use bellwether_base::ident::{ClusterId, Index, JobId, RunId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::one_off_time;
use bellwether_job::warnings::TagLookup;
use bellwether_job::{Counts, Kept, render, render_kept};
use bellwether_json::object::ToJson;
use bellwether_json::pretty::Pretty;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{
    Backup, BackupStep, Job, Killed, Servers, SettledBackups, State,
};

use super::fields::Fields;
use crate::backup::report::RestoreResults;
use crate::index::order::OrderSnapshot;
use crate::jobs::read::dependents::ParentObject;
use crate::jobs::read::render;
use crate::jobs::read::render::JobStyle;
use crate::jobs::read::state;
use crate::jobs::why::reply::WhyReply;
use crate::runs::render::{HistoryEntry, Style};
use crate::types::{BackupFooter, BackupHeader, BackupPause, JobGroup};
use crate::{ApiView, Scope};

/// Size of a piece, in bytes. Its last object may exceed this, and its budget may end it early.
const PIECE_BYTES: usize = 64 * 1024;
/// Most outputs that a stream requests at once.
pub(super) const OUTPUTS_MAX: usize = 32;
/// Number of entries of the list that are searched for these outputs.
const LOOK_AHEAD: usize = 1_024;

/// The name of the backup format, in the first and the last line of a backup.
pub(crate) const FORMAT: &str = "bellwether-backup";
/// The version of the backup format.
pub(crate) const VERSION: u64 = 1;

/// What the caller must do after a piece of a stream.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StreamProgress {
    /// Call [`ResponseStream::produce`] for the next piece.
    More,
    /// Read the outputs of runs in the records at these journal indexes, at most [`OUTPUTS_MAX`],
    /// and pass them to [`ResponseStream::give`]. Then call [`ResponseStream::produce`] again.
    Wants(Vec<Index>),
    /// The response is complete.
    Done,
    /// End the response although it is incomplete: too much has changed since it began.
    Cut,
}

/// The body of a large response: an array, a single object, or the lines of a backup.
#[derive(Debug)]
pub struct ResponseStream {
    items: Items,
    /// The object that is partly written.
    parent: Option<ParentObject>,
    /// The outputs of the next executions, by the journal index of the record. `None` stands for an
    /// output that is no longer kept.
    outputs: BTreeMap<Index, Option<Vec<u8>>>,
    is_array: bool,
    is_empty: bool,
    /// The keys to show.
    fields: Fields,
    /// The groups that some of the jobs stand for.
    groups: BTreeMap<JobId, JobGroup>,
    pretty: Option<Pretty>,
    scope: Scope,
}

/// The objects that a stream still has to write.
#[derive(Debug)]
pub(crate) enum Items {
    Jobs(OrderSnapshot, JobStyle),
    Backup(BackupLines),
    Restored(RestoreResults),
    /// Runs and skips, of any jobs.
    Executions(VecDeque<(JobId, ExecutionItem)>, Style),
    /// An explanation, until it is written, and the record with the output that it needs.
    Why(Option<Box<WhyReply>>, Index),
}

/// One entry of a list of executions.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExecutionItem {
    Run(RunId),
    Skip(Index),
}

impl ExecutionItem {
    pub(crate) fn of(shown: &HistoryEntry<'_>) -> Self {
        match shown {
            HistoryEntry::Run(execution) => Self::Run(execution.id()),
            HistoryEntry::Skip(index, _, _) => Self::Skip(*index),
        }
    }

    /// The entry, if it still exists.
    pub(crate) fn find<'a>(
        self,
        view: &ApiView<'a>,
        job: JobId,
    ) -> Option<(&'a Job, HistoryEntry<'a>)> {
        let job = view.job_or_deleted(job)?;
        let shown = match self {
            // The run may have moved to another node since the list was made.
            Self::Run(id) => HistoryEntry::Run(
                job.execution(id)
                    .or_else(|| job.moved_execution(id.group, id.attempt))
                    .or_else(|| job.incidents().execution(id))?,
            ),
            Self::Skip(wanted) => {
                let entry = job.skips().find(|entry| entry.index == wanted)?;
                HistoryEntry::Skip(entry.index, entry.wall, &entry.skip)
            }
        };
        Some((job, shown))
    }
}

/// Accounts for finding and rendering an execution of `job`.
pub(super) fn spend_on_run(
    view: &ApiView<'_>,
    job: &Job,
    shown: &HistoryEntry<'_>,
    style: Style,
    budget: &mut Budget,
) {
    budget.spend(2);
    if style.resolution {
        budget.read_outcomes(job);
    }
    budget.scan_bytes(job.spec.len());
    budget.scan_entries(view.state.fire(job.id, shown.group()).map_or(0, |fire| fire.runs.len()));
    // The time of a kill is looked up in the audit trail.
    if matches!(shown, HistoryEntry::Run(execution) if execution.run.killed == Killed::OnRequest) {
        budget.scan_entries(view.state.audit().len());
    }
}

impl ResponseStream {
    pub(crate) fn is_backup(&self) -> bool {
        matches!(self.items, Items::Backup(_))
    }

    /// Creates the stream for an array of `items`, or for the lines of a backup.
    pub(crate) fn new(items: Items) -> Self {
        Self {
            items,
            parent: None,
            outputs: BTreeMap::new(),
            is_array: true,
            is_empty: true,
            fields: Fields::default(),
            groups: BTreeMap::new(),
            pretty: None,
            scope: Scope::default(),
        }
    }

    /// Indents the JSON. Must be called before the first piece.
    pub(crate) fn indent(&mut self) {
        self.pretty = Some(Pretty::default());
    }

    /// Leaves out what is not in `scope` at the time of writing.
    pub(crate) fn limit_to(&mut self, scope: &Scope) {
        self.scope = scope.clone();
    }

    /// Creates the stream for the object of one job.
    pub(crate) fn of_parent(parent: ParentObject, style: JobStyle) -> Self {
        let nothing = Self::new(Items::Jobs(OrderSnapshot::default(), style)).single();
        Self { parent: Some(parent), is_empty: false, ..nothing }
    }

    /// Writes only these keys of each object.
    pub(crate) fn only(self, fields: Fields) -> Self {
        Self { fields, ..self }
    }

    /// Adds the key `group` to the objects of these jobs.
    pub(crate) fn with_groups(self, groups: BTreeMap<JobId, JobGroup>) -> Self {
        Self { groups, ..self }
    }

    /// Writes the only item without an array around it, or `null` if the item no longer exists.
    pub(crate) fn single(self) -> Self {
        Self { is_array: false, ..self }
    }

    /// Appends the next piece to `out`, and returns what follows.
    pub fn produce(&mut self, view: &ApiView<'_>, out: &mut Vec<u8>) -> StreamProgress {
        let view = &view.within(&self.scope);
        let mut piece = match self.pretty {
            None => std::mem::take(out),
            Some(_) => Vec::new(),
        };
        piece.reserve(PIECE_BYTES / 8);
        let start = piece.len();
        // Many jobs have the same tags.
        let known = RefCell::new(BTreeMap::<Vec<u8>, bool>::new());
        let has_node = |tags: &[u8]| {
            let found = known.borrow().get(tags).copied();
            found.unwrap_or_else(|| {
                let has_node = render::has_node(view, tags);
                known.borrow_mut().insert(tags.into(), has_node);
                has_node
            })
        };
        let mut progress = StreamProgress::More;
        let mut budget = Budget::step();
        while piece.len() - start < PIECE_BYTES
            && progress == StreamProgress::More
            && !budget.is_spent()
        {
            if let Some(parent) = &mut self.parent {
                if parent.write(view, &mut budget, &mut piece) {
                    self.parent = None;
                }
                continue;
            }
            let wanted = self.wanted(view);
            let known_before = known.borrow().len();
            progress = if wanted.is_empty() {
                self.next(view, &has_node, &mut budget, &mut piece)
            } else {
                StreamProgress::Wants(wanted)
            };
            budget.scan_entries((known.borrow().len() - known_before) * view.state.members().len());
        }
        match &mut self.pretty {
            None => *out = piece,
            Some(pretty) => {
                pretty.feed(&piece, out);
                if progress == StreamProgress::Done {
                    std::mem::take(pretty).finish(out);
                }
            }
        }
        progress
    }

    /// Adds the outputs that [`StreamProgress::Wants`] requests; `None` for an output that is no
    /// longer kept.
    pub fn give(&mut self, outputs: Vec<(Index, Option<Vec<u8>>)>) {
        self.outputs.extend(outputs);
    }

    /// The records whose outputs must be read before the next object can be written. If there are
    /// any, the list also has those for the objects after it.
    fn wanted(&self, view: &ApiView<'_>) -> Vec<Index> {
        if let Items::Why(_, record) = self.items
            && !self.outputs.contains_key(&record)
        {
            return vec![record];
        }
        let Items::Executions(items, style) = &self.items else { return Vec::new() };
        let output = |(job, item): &(JobId, ExecutionItem)| {
            let (job, shown) = item.find(view, *job)?;
            shown
                .output(view.state, job, *style)
                .filter(|record| !self.outputs.contains_key(record))
        };
        match items.front().and_then(output) {
            Some(_) => items.iter().take(LOOK_AHEAD).filter_map(output).take(OUTPUTS_MAX).collect(),
            None => Vec::new(),
        }
    }

    /// Appends the next object, if it still exists, or the end of the body.
    fn next(
        &mut self,
        view: &ApiView<'_>,
        has_node: TagLookup<'_>,
        budget: &mut Budget,
        piece: &mut Vec<u8>,
    ) -> StreamProgress {
        let start = piece.len();
        let (before, end): (&[u8], &[u8]) = match (self.is_array, self.is_empty) {
            (true, true) => (b"[", b"[]"),
            (true, false) => (b",", b"]"),
            (false, true) => (b"", b"null"),
            (false, false) => (b"", b""),
        };
        piece.extend_from_slice(before);
        let mut parent = None;
        let has_item = match &mut self.items {
            Items::Backup(lines) => {
                piece.truncate(start);
                return lines.next(view, piece);
            }
            Items::Why(reply, record) => reply.take().map(|reply| {
                reply.write(self.outputs.get(record).and_then(Option::as_deref), piece);
            }),
            Items::Restored(results) => results.next(view, has_node, piece),
            Items::Jobs(jobs, style) => jobs.next().map(|ranked| {
                if let Some(job) = view.job(ranked.id) {
                    let totals = render::totals_to_read(view, job, has_node);
                    if render::has_many_children(view, job) {
                        parent = Some(job);
                    }
                    budget.read_job(view.scheduler, job);
                    if self.fields.names_state() {
                        state::spend_on_keys(view, job, |key| self.fields.names(key), budget);
                    }
                    budget.spend(totals.dependent_jobs.len());
                    render(&style.definition(job), &totals, piece);
                    render::add_named(view, job, |key| self.fields.names(key), piece);
                    render::add_group(self.groups.remove(&ranked.id), piece);
                }
            }),
            Items::Executions(items, style) => items.pop_front().map(|(job, item)| {
                if let Some((job, shown)) = item.find(view, job) {
                    spend_on_run(view, job, &shown, *style, budget);
                    let record = shown.output(view.state, job, *style);
                    let output = record.and_then(|at| self.outputs.remove(&at));
                    shown.render(view, job, *style, output.flatten().as_deref(), piece);
                }
            }),
        };
        budget.spend(1);
        budget.scan_bytes(piece.len() - start);
        if piece.len() > start + before.len() {
            self.is_empty = false;
            self.fields.pick(piece, start + before.len());
            self.parent =
                parent.map(|job| ParentObject::new(job, piece.split_off(start + before.len())));
        } else {
            piece.truncate(start);
        }
        if has_item.is_none() {
            piece.extend_from_slice(end);
            return StreamProgress::Done;
        }
        StreamProgress::More
    }
}

/// The lines of a backup. The first line names the format, the next lines are the jobs as JSON, and
/// the last line has the number of jobs, so that a truncated backup is recognised. All jobs are
/// from the same moment.
#[derive(Debug)]
pub(crate) struct BackupLines {
    backup: Backup,
    /// A state that is read instead of the node's, and its backup.
    copy: Option<(Box<State>, Backup)>,
    /// The first line, until it is written.
    head: Option<BackupHeader>,
    jobs: u64,
}

impl BackupLines {
    /// Creates the lines of `backup`, which must have just begun; `None` if that must wait.
    ///
    /// Without a leader, a server does not know which of its last records are committed. The
    /// backup then has all of them, so that it lacks no change that this server has stored.
    pub(crate) fn new(view: &ApiView<'_>, backup: Backup) -> Option<Self> {
        let mut copy = None;
        if view.leader.is_none() && !view.unapplied.is_empty() {
            let state = Box::new(view.unapplied.applied_to_copy_of(view.state)?);
            copy = state.begin_backup().map(|backup| (state, backup));
        }
        let state = copy.as_ref().map_or(view.state, |(state, _)| state);
        let id = |cluster: &ClusterId| format!("{:016x}", cluster.0).into();
        let SettledBackups { until, restored } = state.settled_backups();
        let Servers { cluster, voters, .. } = state.servers();
        let voters = voters.iter().filter_map(|voter| state.member(*voter));
        let reachable = voters.filter(|voter| !voter.address.is_empty());
        let voters = reachable.map(|it| (it.name.clone().into(), it.address.clone().into()));
        let head = BackupHeader {
            acknowledged_until: if *until == Wall::default() { None } else { Some(*until) },
            cluster: id(cluster),
            format: FORMAT.into(),
            index: state.applied().0,
            pause: state.paused().map(|pause| BackupPause {
                author: pause.author.clone().into(),
                note: pause.note.clone().into(),
                skips: !pause.keeps_due_times(),
                until: pause.until.map(Second::wall),
            }),
            restored: restored.iter().map(id).collect(),
            time: view.now.wall,
            version: VERSION,
            voters: voters.collect(),
        };
        Some(Self { backup, copy, head: Some(head), jobs: 0 })
    }

    /// Appends lines to `out` until it is long enough for a piece.
    fn next(&mut self, view: &ApiView<'_>, out: &mut Vec<u8>) -> StreamProgress {
        if let Some(head) = self.head.take() {
            head.write_json(out);
            out.push(b'\n');
        }
        let jobs = &mut self.jobs;
        let (state, backup) = match &self.copy {
            Some((state, backup)) => (&**state, backup),
            None => (view.state, &self.backup),
        };
        let step = backup.step(state, &mut |job| {
            let status = job.status();
            let kept = Kept {
                empty_directory: job.facts.ends.has_empty_directory(),
                acknowledged: status.is_failure() && job.incidents().open().is_empty(),
                counts: Counts { status, ..job.counts() },
                created_at: Some(job.created),
                updated_at: Some(job.updated),
                anchor: Some(job.anchor),
                decided_until: Some(open_one_off(job).unwrap_or(job.decided_until)),
                silences: job.silences().unended(view.now.wall).map(render::silence).collect(),
            };
            render_kept(&job.spec, &kept, out);
            out.push(b'\n');
            *jobs += 1;
            out.len() < PIECE_BYTES
        });
        match step {
            BackupStep::More => StreamProgress::More,
            BackupStep::Void => StreamProgress::Cut,
            BackupStep::Done => {
                BackupFooter { end: FORMAT.into(), jobs: self.jobs }.write_json(out);
                out.push(b'\n');
                StreamProgress::Done
            }
        }
    }
}

/// The one-off time of `job` while its run is open. An edit moves `decided_until` past that time,
/// and a restore would then take the work for done.
fn open_one_off(job: &Job) -> Option<Second> {
    let due = job.open_fires().find_map(|fire| fire.due)?;
    if one_off_time(&job.timing.schedule) == Some(due) { Some(due) } else { None }
}
