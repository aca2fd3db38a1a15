//! Tells people what has happened to jobs and nodes: appends what the notifications decide, and has
//! the launcher start the processes that deliver messages.

mod long_outputs;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_api::{LeaderView, Quorum, UnconfirmedMessage, can_rerun, group_status};
use bellwether_base::exec::order::LauncherCommand;
use bellwether_base::ident::{Index, NodeId, RecipientId, RunId};
use bellwether_base::text::abridged;
use bellwether_base::time::{Mono, Second, Wall};
use bellwether_job::NotificationRule;
use bellwether_notification as notification;
use bellwether_notification::{
    Delivery, DeliveryStep, DropCause, MESSAGE_MAX, MessageContext, OpenMessage, Outbox, Recipient,
    Watch,
};
use bellwether_scheduler::run::dispatch::SESSIONS_WITHIN;
use bellwether_scheduler::store::{
    Execution, Impairment, Job, MemberState, Notification, NotificationChanges, Record,
    SettledNotifications, StateChange, Subject,
};

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::effect::{Effect, Level};
use crate::output_reader::OutputsFor;
use crate::view::View;
use long_outputs::LongOutput;

/// An attempt has failed if the launcher has not reported its end after this time.
const UNHEARD: Duration = Duration::from_mins(1);
/// Most ended messages and their notifications in one record, with 8 to 40 bytes each.
const SETTLED_MAX: usize = 10_000;
const _: () = assert!(MESSAGE_MAX < SETTLED_MAX);
/// A record takes no further ended message when so many notifications must wait again.
const REPEATED_MAX: usize = 1_000;
/// The same for mails with deferred addresses. A list of addresses has up to 2 kB.
const DEFERRED_MAX: usize = 16;
/// Most webhooks whose unconfirmed message is shown. The log has all.
const UNCONFIRMED_MAX: usize = 1_000;
/// Most jobs and nodes that a line in the log names.
const NAMED_MAX: usize = 20;
/// How often another service is notified that the cluster works.
const BEAT_EVERY: Duration = Duration::from_mins(1);
/// How long that waits if the cluster does not work. A new leader has no launcher for a moment.
const BEAT_AGAIN: Duration = Duration::from_secs(1);
/// For how long a leader that has no worker still says that the cluster works.
const BEAT_WITHOUT_WORKERS_FOR: Duration = Duration::from_mins(5);
/// How often the leader looks for nodes that are lost or back.
const NODES_EVERY: Duration = Duration::from_secs(5);

/// Which nodes respond, for the texts of messages.
pub(super) struct ClusterHealth {
    failed: BTreeSet<NodeId>,
    runs_left: BTreeMap<NodeId, u32>,
    quorum: Quorum,
}

/// What a leader keeps for its notifications.
pub(super) struct Notifier {
    watch: Watch,
    pub(super) outbox: Outbox,
    /// Why the last attempt has failed, for the recipients that still lack a notification.
    pub(super) failures: BTreeMap<RecipientId, String>,
    /// The webhooks that have not confirmed their last message.
    pub(super) unconfirmed: BTreeMap<RecipientId, UnconfirmedMessage>,
    /// The record about notifications that is not applied yet, and the ended messages in it.
    /// The next one is decided after it, because it says what recipients know.
    pending: Option<(Index, Vec<SettledNotifications>)>,
    /// The outputs for which mails wait, by the number of their read.
    long_outputs: BTreeMap<u64, LongOutput>,
    /// When the nodes are examined next.
    nodes_at: Mono,
    next_beat: Mono,
    beats: u32,
    /// Whether the last heartbeat failed.
    beat_failed: bool,
    /// Whether the last heartbeat was left out for lack of workers.
    beat_withheld: bool,
}

impl Notifier {
    pub(super) fn new(view: View<'_>) -> Self {
        Self {
            watch: new_watch(view),
            outbox: Outbox::default(),
            failures: BTreeMap::new(),
            unconfirmed: BTreeMap::new(),
            pending: None,
            long_outputs: BTreeMap::new(),
            nodes_at: view.now.mono,
            next_beat: view.now.mono,
            beats: 0,
            beat_failed: false,
            beat_withheld: false,
        }
    }
}

fn new_watch(view: View<'_>) -> Watch {
    let settings = &view.local.settings.notifications;
    Watch::new(view.state(), &settings.rules, settings.reminds)
}

impl Leader {
    /// Notes what the last applied record has changed.
    pub(super) fn watch_applied(&mut self, cx: &mut LeaderContext<'_>, change: &StateChange) {
        let Notifier { watch, outbox, pending, .. } = &mut self.notifier;
        let applied = cx.replica.state().applied();
        let settled = pending.take_if(|(index, _)| *index == applied);
        for settled in settled.into_iter().flat_map(|(_, settled)| settled) {
            if let Some(message) = outbox.forget(&settled) {
                cx.runner.deliveries_mut().forget(message.run(cx.local.me()), cx.effects);
            }
        }
        watch.applied(cx.replica.state(), change);
    }

    /// Goes on as a new leader would, if the rules in the settings differ from the `former` ones.
    pub(crate) fn follow_rules(&mut self, view: View<'_>, former: &[NotificationRule]) {
        let rules = &view.local.settings.notifications.rules;
        let reminds = view.local.settings.notifications.reminds;
        if rules == former && reminds == self.notifier.watch.reminds {
            return;
        }
        self.notifier.watch = new_watch(view);
        for recipient in former.iter().flat_map(notification::recipients) {
            if rules.iter().flat_map(notification::recipients).all(|it| it != recipient) {
                self.notifier.outbox.withdraw(recipient.id());
            }
        }
    }

    /// Decides notifications, and begins and ends the delivery of messages.
    pub(crate) fn send_notifications(&mut self, cx: &mut LeaderContext<'_>, is_tick: bool) {
        if self.has_no_notifications(cx.view()) {
            return;
        }
        self.respond_to_tests(cx);
        if cx.view().may_notify() {
            self.take_results(cx);
            // Many jobs may share a deadline, and one turn must examine only one batch of them.
            let awaits_tick = self.notifications_alarm().is_some_and(|at| at.wall() <= cx.now.wall);
            if is_tick || !awaits_tick {
                self.decide_notifications(cx);
            }
        }
        self.log_heartbeat(cx);
        self.forget_old_deliveries(cx);
        if cx.view().may_notify() {
            self.give_up_long_outputs(cx);
            self.begin_deliveries(cx);
        }
        if cx.view().may_decide() {
            self.send_heartbeat(cx);
        }
    }

    /// Whether there is nothing to decide, to send or to respond to, as in most turns of the node.
    fn has_no_notifications(&self, view: View<'_>) -> bool {
        let Notifier { watch, outbox, .. } = &self.notifier;
        !watch.has_events(view.now.wall.second())
            && self.nodes_timeout(view).is_none_or(|at| view.now.mono < at)
            && outbox.is_idle(view.state())
            && view.runner.deliveries().processes().is_empty()
            && view.local.settings.notifications.heartbeat.is_none()
            && self.tests_timeout().is_none()
    }

    /// When [`Leader::send_notifications`] must be called at the latest.
    pub(super) fn notifications_timeout(&self, view: View<'_>) -> Option<Mono> {
        if self.has_no_notifications(view) {
            return self.nodes_timeout(view);
        }
        let Notifier { watch, outbox, pending, next_beat, .. } = &self.notifier;
        if !view.may_notify() {
            return self.tests_timeout();
        }
        let mut timeouts = vec![self.nodes_timeout(view), self.tests_timeout()];
        timeouts.push(self.notifier.long_outputs.values().map(|output| output.late_at).min());
        if pending.is_none() {
            timeouts.push(outbox.next_opening(view.state()));
            if watch.is_busy() && view.may_decide() {
                timeouts.push(Some(view.now.mono));
            }
        }
        if view.runner.worker().has_launcher() {
            timeouts.push(outbox.poll_timeout());
        }
        if view.local.settings.notifications.heartbeat.is_some() && view.may_decide() {
            timeouts.push(Some(*next_beat));
        }
        timeouts.into_iter().flatten().min()
    }

    /// When the nodes and the standing problems must be examined; `None` if nobody can be notified
    /// about them now.
    fn nodes_timeout(&self, view: View<'_>) -> Option<Mono> {
        let state = view.state();
        let me = view.local.me();
        let has_recipients = !view.local.settings.notifications.rules.is_empty();
        let may_be_impaired = state.members().len() > 1 || state.condition(me).is_some();
        let has_problem = state.standing_problems().next().is_some();
        let is_wanted = has_recipients && (may_be_impaired || has_problem)
            || state.notifications().node_alerts().next().is_some()
            || state.notifications().problem_alerts().next().is_some();
        let is_due = is_wanted && self.notifier.pending.is_none() && view.may_notify();
        is_due.then_some(self.notifier.nodes_at)
    }

    /// Adds the notifications about nodes and standing problems to `changes`, if that is due.
    fn examine_nodes(&mut self, view: View<'_>, changes: &mut NotificationChanges) {
        let now = view.now;
        if self.nodes_timeout(view).is_none_or(|at| now.mono < at) {
            return;
        }
        self.notifier.nodes_at = now.mono + NODES_EVERY;
        let condition_of = |node| {
            let condition = self.dispatch.condition(node)?;
            let subject = Subject::Node(node).stored();
            // It may have returned while there was no leader.
            let is_unheard = condition.cause == Impairment::NoResponse
                && self.sessions.age(now.mono) < SESSIONS_WITHIN
                && view.state().notifications().notified(subject).next().is_none();
            if is_unheard { None } else { Some(condition) }
        };
        let rules = &view.local.settings.notifications.rules;
        notification::examine_nodes(view.state(), rules, &condition_of, now.wall, changes);
        notification::examine_problems(view.state(), rules, now.wall, changes);
    }

    pub(super) fn health(&self, cx: &LeaderContext<'_>) -> ClusterHealth {
        let view = self.api_view(cx);
        let mut runs_left = BTreeMap::new();
        for member in view.state.members() {
            runs_left.extend(view.runs_left(member.id).map(|runs| (member.id, runs)));
        }
        ClusterHealth { failed: view.failed_nodes(), runs_left, quorum: view.quorum() }
    }

    /// When a job may become late or a run take too long, so that somebody must be notified.
    pub(super) fn notifications_alarm(&self) -> Option<Second> {
        if self.notifier.pending.is_some() {
            return None;
        }
        self.notifier.watch.next_deadline()
    }

    fn decide_notifications(&mut self, cx: &mut LeaderContext<'_>) {
        let mut changes = NotificationChanges::default();
        self.examine_nodes(cx.view(), &mut changes);
        if self.notifier.pending.is_some() {
            return;
        }
        let state = cx.replica.state();
        let rules = &cx.local.settings.notifications.rules;
        let now = cx.now;
        // On a full disk, all jobs become late, and their alerts would use up the last space.
        if cx.view().may_decide() && self.notifier.watch.has_events(now.wall.second()) {
            let starts = |run: &Execution| self.dispatch.presumed_start(run, now);
            let of_jobs = self.notifier.watch.decide(state, cx.scheduler, &starts, rules, now.wall);
            // The next records may have the same time as the last applied one.
            let unseen = cx.replica.unapplied().first_wall().map(|wall| Wall(wall.0 - 1));
            changes.until = of_jobs.until.min(unseen.unwrap_or(of_jobs.until));
            changes.position = of_jobs.position;
            changes.forgotten.extend(of_jobs.forgotten);
            changes.decided.extend(of_jobs.decided);
            changes.addresses.extend(of_jobs.addresses);
        }
        self.notifier.outbox.counts.dropped += log_abandoned(cx, &changes);
        self.settle_messages(cx, &mut changes);
        let Notifier { watch, outbox, pending, .. } = &mut self.notifier;
        outbox.count_dropped(DropCause::Overload, watch.take_dropped());
        for (cause, count) in outbox.take_dropped(cx.replica.state(), now.mono) {
            log_dropped(cx, cause, count);
        }
        let NotificationChanges { decided, forgotten, settled, position, addresses, .. } = &changes;
        let recorded =
            cx.replica.state().notifications().position().map(|position| position.defaults);
        let has_new_rules = position.is_some_and(|position| Some(position.defaults) != recorded);
        let count = decided.len() + forgotten.len() + settled.len() + addresses.len();
        if count > 0 || has_new_rules {
            let settled = changes.settled.clone();
            let index = cx.append(Record::Notifications(Box::new(changes)), BY_NODE);
            *pending = Some((index, settled));
        }
    }

    /// Begins new messages, and adds those that have ended to `changes`.
    fn settle_messages(&mut self, cx: &LeaderContext<'_>, changes: &mut NotificationChanges) {
        let now = cx.now;
        let mut ended = self.notifier.outbox.settled();
        let ready = self.notifier.outbox.ready(cx.replica.state(), now.mono);
        if !ready.is_empty() {
            let health = self.health(cx);
            let context = notification_context(cx.view(), &health);
            let listed: Vec<RunId> = cx.runner.deliveries().processes().keys().copied().collect();
            let begin = |id| self.notifier.outbox.begin(&context, id, &listed, now.mono);
            ended.extend(ready.into_iter().filter_map(begin));
        }
        let mut size = 0;
        let mut repeated = Vec::new();
        let mut deferred = Vec::new();
        for message in ended {
            size += 1 + message.notifications.len();
            // The next record has the others.
            if size > SETTLED_MAX
                || repeated.len() >= REPEATED_MAX
                || deferred.len() >= DEFERRED_MAX
            {
                break;
            }
            deferred.extend(self.notifier.outbox.deferral(&message));
            repeated.extend(self.notifier.outbox.repeated(cx.replica.state(), &message, now.wall));
            changes.settled.push(message);
        }
        // An alert that this record ends does not last.
        let decided = changes.decided.iter().filter(|one| one.kind.ends_alert());
        let decided = decided.map(|one| (one.job, one.recipient));
        let ended: BTreeSet<_> = decided.chain(changes.forgotten.iter().copied()).collect();
        repeated.retain(|one| one.kind.ends_alert() || !ended.contains(&(one.job, one.recipient)));
        // An alert that begins now must follow the end of the one before.
        changes.decided.splice(..0, repeated);
        changes.addresses.extend(deferred);
    }

    /// Handles the processes that have ended.
    fn take_results(&mut self, cx: &mut LeaderContext<'_>) {
        let node = cx.local.me();
        let now = cx.now.mono;
        for (to, message) in self.notifier.outbox.messages() {
            let DeliveryStep::Runs(instance, late_at) = message.step() else { continue };
            let run = message.run(node);
            let is_gone =
                cx.runner.worker().launcher_instance().is_some_and(|other| other != instance);
            let result = match cx.runner.deliveries().processes().get(&run) {
                Some(entry) => notification::outcome(
                    entry,
                    &message.recipient,
                    &cx.local.settings.notifications,
                ),
                None if is_gone || late_at <= now => Some(Err("outcome unknown".to_owned())),
                None => None,
            };
            let Some(result) = result else {
                if late_at <= now {
                    // Not even SIGKILL ends a process that waits for a broken disk.
                    message.set_step(DeliveryStep::Runs(instance, now + UNHEARD));
                }
                continue;
            };
            let process = cx.runner.deliveries().processes().get(&run);
            let is_rejected = process.is_some_and(notification::is_rejection);
            let is_set_aside =
                process.is_some_and(|it| notification::is_set_aside(it, &message.recipient));
            let is_first = message.attempt == 1;
            message.is_unconfirmed =
                process.is_some_and(|it| notification::is_unconfirmed(it, &message.recipient));
            let goes_on = message.attempted(result.is_ok() || message.is_unconfirmed, now);
            if let Some(process) = process {
                message.obey_retry_after(process, now);
            }
            let Err(reason) = result else {
                self.notifier.failures.remove(&to);
                self.notifier.unconfirmed.remove(&to);
                message.deferred = take_unreached(cx, run, &message.recipient);
                continue;
            };
            if message.is_unconfirmed {
                note_unconfirmed(cx, &mut self.notifier.unconfirmed, to, message);
            } else {
                cx.runner.deliveries_mut().forget(run, cx.effects);
            }
            let known = cx.view().state().notifications();
            if self.notifier.failures.insert(to, reason.clone()).is_none() {
                self.notifier.failures.retain(|id, _| {
                    known.waiting(*id).next().is_some()
                        || known.given_up().contains_key(id)
                        || self.notifier.unconfirmed.contains_key(id)
                });
            }
            let fields = vec![("to", message.recipient.label()), ("reason", reason)];
            if message.is_unconfirmed {
                cx.effects.log(Level::Warn, "a notification is unconfirmed", fields);
            } else if is_rejected && message.reject() {
                cx.effects.log(Level::Warn, "a webhook rejected a notification", fields);
            } else if is_set_aside {
                // As after an hour, its open alerts and its ends wait again, behind the others.
                message.set_step(DeliveryStep::Ended { delivered: false });
                cx.effects.log(Level::Warn, "a command has set a notification aside", fields);
            } else if !goes_on {
                cx.effects.log(Level::Error, "a notification was dropped after an hour", fields);
            } else if is_first {
                let text = "notification failed; it is retried for an hour";
                cx.effects.log(Level::Warn, text, fields);
            }
        }
    }

    /// Begins the attempts that are due.
    fn begin_deliveries(&mut self, cx: &mut LeaderContext<'_>) {
        let node = cx.local.me();
        let now = cx.now.mono;
        let Some(launcher) = cx.runner.worker().launcher_instance() else { return };
        if self.notifier.outbox.next_due(now).is_none() {
            return;
        }
        let health = self.health(cx);
        let mut outbox = std::mem::take(&mut self.notifier.outbox);
        while let Some(message) = outbox.next_due(now) {
            if cx.runner.deliveries().processes().contains_key(&message.run(node)) {
                // This node was sending the message before it was restarted.
                message.set_step(DeliveryStep::Runs(launcher, now + UNHEARD));
                continue;
            }
            let notifications = message.shown(cx.replica.state());
            let notifications: Vec<&Notification> =
                notifications.into_iter().map(|(_, notification)| notification).collect();
            let records = notification::output_records(cx.replica.state(), &notifications);
            if records.is_empty() {
                deliver(cx, self.view(), message, &[], &health);
            } else {
                let read = cx.runner.deliveries_mut().next_read();
                message.set_step(DeliveryStep::Reads(read));
                cx.effects
                    .push(Effect::ReadOutputs(OutputsFor::Notification(read).into(), records));
            }
        }
        self.notifier.outbox = outbox;
    }

    /// Handles the outputs that the journal has for a message.
    pub(crate) fn notification_outputs(
        &mut self,
        cx: &mut LeaderContext<'_>,
        read: u64,
        outputs: &[(Index, Option<Vec<u8>>)],
    ) {
        for (_, message) in self.notifier.outbox.messages() {
            if message.step() == DeliveryStep::Reads(read)
                && let Some(output) = LongOutput::begin(cx, message, outputs, &self.dispatch)
            {
                self.notifier.long_outputs.insert(read, output);
                return;
            }
        }
        self.deliver_with(cx, read, outputs);
    }

    /// Starts the process for the message that has waited for these outputs, if there still is one.
    fn deliver_with(
        &mut self,
        cx: &mut LeaderContext<'_>,
        read: u64,
        outputs: &[(Index, Option<Vec<u8>>)],
    ) {
        let health = self.health(cx);
        let mut outbox = std::mem::take(&mut self.notifier.outbox);
        for (_, message) in outbox.messages() {
            if message.step() == DeliveryStep::Reads(read) {
                deliver(cx, self.view(), message, outputs, &health);
            }
        }
        self.notifier.outbox = outbox;
    }

    /// Lets the launcher forget the ended processes that no message needs.
    fn forget_old_deliveries(&mut self, cx: &mut LeaderContext<'_>) {
        if cx.runner.deliveries().processes().is_empty() {
            return;
        }
        let messages = self.notifier.outbox.messages();
        let needed: Vec<RunId> = messages.map(|(_, message)| message.run(cx.local.me())).collect();
        cx.runner.deliveries_mut().forget_ended(&needed, cx.effects);
    }

    /// Logs when heartbeats begin to fail, and when they are delivered again.
    fn log_heartbeat(&mut self, cx: &mut LeaderContext<'_>) {
        let settings = &cx.local.settings.notifications;
        let run = notification::heartbeat_run(cx.local.me(), self.notifier.beats);
        let (Some(heartbeat), Some(process)) =
            (&settings.heartbeat, cx.runner.deliveries().processes().get(&run))
        else {
            return;
        };
        let recipient = heartbeat.recipient();
        let Some(result) = notification::outcome(process, &recipient, settings) else { return };
        if result.is_err() == self.notifier.beat_failed {
            return;
        }
        self.notifier.beat_failed = result.is_err();
        let to = ("to", recipient.label());
        match result {
            Ok(()) => cx.effects.log(Level::Info, "the heartbeat has recovered", vec![to]),
            Err(reason) => {
                cx.effects.log(Level::Warn, "the heartbeat failed", vec![to, ("reason", reason)]);
            }
        }
    }

    /// Tells another service that the cluster works, while that is so.
    fn send_heartbeat(&mut self, cx: &mut LeaderContext<'_>) {
        let now = cx.now.mono;
        if self.notifier.next_beat > now || cx.local.settings.notifications.heartbeat.is_none() {
            return;
        }
        let lacks_workers = self.has_lost_all_workers(cx.view());
        if lacks_workers != self.notifier.beat_withheld {
            self.notifier.beat_withheld = lacks_workers;
            if lacks_workers {
                let why = "the heartbeat stops, because no worker has responded for five minutes";
                cx.effects.log(Level::Warn, why, Vec::new());
            } else {
                cx.effects.log(Level::Info, "the heartbeat is sent again", Vec::new());
            }
        }
        let works = !lacks_workers && cx.view().not_ready().is_empty();
        self.notifier.next_beat = now + if works { BEAT_EVERY } else { BEAT_AGAIN };
        if !works {
            return;
        }
        if let Some(delivery) = notification::heartbeat(&cx.local.settings.notifications) {
            self.notifier.beats = self.notifier.beats.wrapping_add(1);
            let run = notification::heartbeat_run(cx.local.me(), self.notifier.beats);
            start_delivery(cx, run, delivery);
        }
    }

    /// Whether no worker has been able to take a run for long, and the absence of one was not
    /// announced. A new leader goes on with the silences that the former one has recorded.
    fn has_lost_all_workers(&self, view: View<'_>) -> bool {
        let state = view.state();
        let mut is_any_missing = false;
        for member in state.members() {
            if member.server || !member.work || member.state != MemberState::Registered {
                continue;
            }
            let node = member.id;
            let silence =
                self.dispatch.condition(node).filter(|it| it.cause == Impairment::NoResponse);
            let times = [silence.map(|it| it.since), state.drained_since(node).map(Second::wall)];
            let Some(away_since) = times.into_iter().flatten().min() else { return false };
            if view.now.wall < away_since + BEAT_WITHOUT_WORKERS_FOR {
                return false;
            }
            let is_excused = state.is_drained(node)
                || state.has_stopped(node)
                || member.remove_after().is_some();
            is_any_missing |= !is_excused;
        }
        is_any_missing
    }
}

/// Logs the alerts that nobody can end any more, and returns their number.
fn log_abandoned(cx: &mut LeaderContext<'_>, changes: &NotificationChanges) -> u64 {
    let rules = &cx.local.settings.notifications.rules;
    let mut all = 0;
    for (to, names) in notification::abandoned_alerts(cx.replica.state(), rules, &changes.forgotten)
    {
        all += names.len() as u64;
        let count = names.len().to_string();
        let about = abridged(&names, NAMED_MAX);
        let text = "alerts stay open in a recipient that has left the settings; end them there";
        cx.effects.log(Level::Warn, text, vec![("to", to), ("count", count), ("about", about)]);
    }
    all
}

fn log_dropped(cx: &mut LeaderContext<'_>, cause: DropCause, count: u64) {
    let mut fields = Vec::new();
    let reason = match cause {
        DropCause::QueueFull(to) => {
            fields.push(("to", to));
            "too many are waiting"
        }
        DropCause::NoRecipient => "no rule names their recipient any more",
        DropCause::Overload => "too many events at once",
    };
    fields.push(("count", count.to_string()));
    fields.push(("reason", reason.into()));
    cx.effects.log(Level::Warn, "notifications were dropped", fields);
}

/// Keeps the `message` to the webhook `to` for `status`. The state takes it for delivered.
fn note_unconfirmed(
    cx: &LeaderContext<'_>,
    unconfirmed: &mut BTreeMap<RecipientId, UnconfirmedMessage>,
    to: RecipientId,
    message: &OpenMessage,
) {
    let Some(&(_, oldest)) = message.shown(cx.replica.state()).first() else { return };
    unconfirmed.insert(to, UnconfirmedMessage { job: oldest.job, sent: cx.now.wall });
    if unconfirmed.len() > UNCONFIRMED_MAX
        && let Some((&first, _)) = unconfirmed.iter().min_by_key(|(_, message)| message.sent)
    {
        unconfirmed.remove(&first);
    }
}

/// The addresses that the process `run` has not reached, although it has delivered its message.
pub(super) fn unreached(view: View<'_>, run: RunId, recipient: &Recipient) -> Option<String> {
    notification::unreached(
        view.runner.deliveries().processes().get(&run)?,
        recipient,
        &view.local.settings.notifications,
    )
}

/// Logs the [`unreached`] addresses. Returns those that are to be tried again.
fn take_unreached(cx: &mut LeaderContext<'_>, run: RunId, recipient: &Recipient) -> Option<String> {
    // The other mails that are being sent may be deferred, too.
    let may_defer =
        cx.replica.state().notifications().may_defer(cx.runner.deliveries().processes().len());
    let mut deferred = None;
    if may_defer && let Some(process) = cx.runner.deliveries().processes().get(&run) {
        deferred = notification::deferred(process, recipient, &cx.local.settings.notifications);
    }
    let reason = unreached(cx.view(), run, recipient)?;
    let (level, text) = match &deferred {
        Some((_, true)) => {
            (Level::Warn, "some addresses were deferred; they are retried for an hour")
        }
        Some(_) | None => (Level::Error, "a notification has not reached all its addresses"),
    };
    cx.effects.log(level, text, vec![("to", recipient.label()), ("reason", reason)]);
    deferred.map(|(addresses, _)| addresses)
}

/// What the texts of messages are made from.
pub(super) fn notification_context<'a>(
    view: View<'a>,
    health: &'a ClusterHealth,
) -> MessageContext<'a> {
    MessageContext {
        attempt: 1,
        state: view.state(),
        scheduler: view.scheduler,
        zones: &*view.local.zones,
        default_zone: &view.local.settings.default_zone,
        groups: &[],
        can_rerun: &|_, _| false,
        settings: &view.local.settings.notifications,
        failed: &health.failed,
        runs_left: &health.runs_left,
        quorum: health.quorum,
        now: view.now.wall,
    }
}

/// Starts the process that delivers a message.
fn deliver(
    cx: &mut LeaderContext<'_>,
    leads: LeaderView<'_>,
    message: &mut OpenMessage,
    outputs: &[(Index, Option<Vec<u8>>)],
    health: &ClusterHealth,
) {
    let now = cx.now;
    let Some(launcher) = cx.runner.worker().launcher_instance() else {
        return message.set_step(DeliveryStep::Due(now.mono));
    };
    let notifications = message.shown(cx.replica.state());
    let dropped = message.only_counted();
    let view = cx.requests.api_view(cx.view(), Some(leads));
    let mut groups = Vec::new();
    for job in notification::grouped_jobs(view.state, &notifications) {
        groups.extend(group_status(&view, job).map(|it| format!("{}: {}", it.name, it.text)));
    }
    let context = notification_context(cx.view(), health);
    let can_rerun = &|job: &Job, run: &Execution| can_rerun(&view, job, run);
    let delivery = notification::compose(
        &MessageContext { attempt: message.attempt, groups: &groups, can_rerun, ..context },
        &message.recipient,
        &notifications,
        dropped,
        outputs,
    );
    message.set_step(DeliveryStep::Runs(launcher, now.mono + UNHEARD));
    start_delivery(cx, message.run(cx.local.me()), delivery);
}

pub(super) fn start_delivery(cx: &mut LeaderContext<'_>, run: RunId, delivery: Delivery) {
    let Some(instance) = cx.runner.worker().launcher_instance() else { return };
    cx.effects.push(Effect::Launcher(LauncherCommand::Spawn(delivery.order(run, instance))));
}

#[cfg(test)]
mod tests;
