//! Tells people what has happened to jobs and nodes: appends what the notifications decide, and has
//! the launcher start the processes that deliver messages.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_api::{DeliveryTools, LeaderView, Quorum};
use bellwether_base::exec::is_delivery;
use bellwether_base::exec::order::{
    LauncherCommand, LauncherEvent, ListedRun, SpawnExtras, SpawnOrder, TAIL_MAX_BYTES,
};
use bellwether_base::ident::{Index, NodeId, RunId, StreamId};
use bellwether_base::text::abridged;
use bellwether_base::time::{Mono, Second, Wall};
use bellwether_core::job::fields::notify::REPORTS_SCHEMA;
use bellwether_core::store::{
    NODE_ALERTS_SCHEMA, NOTIFICATIONS_SCHEMA, Notification, NotificationChanges, Record,
    SettledNotifications, StateChange,
};
use bellwether_notification as notification;
use bellwether_notification::{
    Caveat, Delivery, DeliveryStep, DropCause, MESSAGE_MAX, MessageContext, OpenMessage, Outbox,
    Recipient, Watch,
};

use super::Leader;
use crate::effect::{Effect, Level};
use crate::{BY_NODE, Core, Node};

/// How long a process may take to deliver a message, and then to end after SIGTERM.
const TIMEOUT: Duration = Duration::from_secs(30);
const KILL_GRACE: Duration = Duration::from_secs(5);
/// An attempt has failed if the launcher has not reported its end after this time.
const UNHEARD: Duration = Duration::from_secs(60);
/// Most notifications and messages that one record settles, with 8 to 40 bytes each.
const SETTLED_MAX: usize = 10_000;
const _: () = assert!(MESSAGE_MAX < SETTLED_MAX);
/// No further message is settled when so many notifications must wait again.
const REPEATED_MAX: usize = 1_000;
/// The same for mails with deferred addresses. A list of addresses has up to 2 kB.
const DEFERRED_MAX: usize = 16;
/// Most jobs and nodes that a line in the log names.
const NAMED_MAX: usize = 20;
/// How often another service is told that the cluster works.
const BEAT_EVERY: Duration = Duration::from_secs(60);
/// How long that waits if the cluster does not work. A new leader has no launcher for a moment.
const BEAT_AGAIN: Duration = Duration::from_secs(1);
/// How often the leader looks for nodes that are lost or back.
const NODES_EVERY: Duration = Duration::from_secs(5);

/// Which nodes respond, for the texts of messages.
pub(super) struct ClusterHealth {
    failed: BTreeSet<NodeId>,
    quorum: Quorum,
}

/// What a leader keeps for its notifications.
pub(crate) struct Notifier {
    watch: Watch,
    pub(crate) outbox: Outbox,
    /// The record about notifications that is not applied yet, and the messages that it settles.
    /// The next one is decided after it, because it says what recipients know.
    pending: Option<(Index, Vec<SettledNotifications>)>,
    /// When the nodes are examined next.
    nodes_at: Mono,
    next_beat: Mono,
    beats: u32,
    /// Whether the last heartbeat failed.
    beat_failed: bool,
}

impl Notifier {
    pub(super) fn new(core: &Core) -> Self {
        Self {
            watch: Watch::new(&core.state, &core.settings.notifications.rules),
            outbox: Outbox::default(),
            pending: None,
            nodes_at: core.now.mono,
            next_beat: core.now.mono,
            beats: 0,
            beat_failed: false,
        }
    }
}

impl Leader {
    /// Notes what the last applied record has changed.
    pub(super) fn watch_applied(&mut self, core: &mut Core, change: &StateChange) {
        let Notifier { watch, outbox, pending, .. } = &mut self.notifier;
        let applied = core.state.applied();
        let settled = pending.take_if(|(index, _)| *index == applied);
        for settled in settled.into_iter().flat_map(|(_, settled)| settled) {
            if let Some(message) = outbox.forget(&settled) {
                core.forget_delivery(message.run(core.identity.node));
            }
        }
        if core.state.schema() >= NOTIFICATIONS_SCHEMA {
            watch.applied(&core.state, change, self.metrics.ends());
        } else {
            // All jobs are examined when the last server is upgraded.
            *watch = Watch::new(&core.state, &core.settings.notifications.rules);
        }
    }

    /// Decides notifications, and begins and ends the delivery of messages.
    pub(crate) fn send_notifications(&mut self, core: &mut Core) {
        if self.has_no_notifications(core) {
            return;
        }
        self.answer_tests(core);
        if core.may_decide() {
            self.take_results(core);
            if core.state.schema() >= NOTIFICATIONS_SCHEMA {
                self.decide_notifications(core);
            }
        }
        self.log_heartbeat(core);
        core.forget_old_deliveries(&mut self.notifier.outbox);
        if core.may_decide() {
            self.begin_deliveries(core);
            self.send_heartbeat(core);
        }
    }

    /// Whether there is nothing to decide, to send or to answer, as in most turns of the node.
    fn has_no_notifications(&self, core: &Core) -> bool {
        let Notifier { watch, outbox, .. } = &self.notifier;
        !watch.has_news(core.now.wall.second())
            && self.nodes_timeout(core).is_none_or(|at| core.now.mono < at)
            && outbox.is_idle(&core.state)
            && core.deliveries.is_empty()
            && core.settings.notifications.heartbeat.is_none()
            && self.tests_timeout().is_none()
    }

    /// When [`Leader::send_notifications`] must be called at the latest.
    pub(super) fn notifications_timeout(&self, core: &Core) -> Option<Mono> {
        if self.has_no_notifications(core) {
            return self.nodes_timeout(core);
        }
        let Notifier { watch, outbox, pending, next_beat, .. } = &self.notifier;
        if !core.may_decide() {
            return self.tests_timeout();
        }
        let can_append = pending.is_none() && core.state.schema() >= NOTIFICATIONS_SCHEMA;
        let beats = core.settings.notifications.heartbeat.is_some();
        let waits = [
            (can_append && watch.is_busy()).then_some(core.now.mono),
            outbox.next_opening(&core.state).filter(|_| can_append),
            outbox.poll_timeout().filter(|_| core.worker.has_launcher()),
            beats.then_some(*next_beat),
            self.nodes_timeout(core),
            self.tests_timeout(),
        ];
        waits.into_iter().flatten().min()
    }

    /// When the nodes must be examined; `None` if nobody can be told about them now.
    fn nodes_timeout(&self, core: &Core) -> Option<Mono> {
        let state = &core.state;
        let me = core.identity.node;
        let has_recipients = !core.settings.notifications.rules.is_empty();
        let is_wanted = has_recipients && state.members().any(|member| member.id != me)
            || state.notifications().node_alerts().next().is_some();
        let is_possible = || {
            self.notifier.pending.is_none()
                && core.may_decide()
                && state.schema() >= NODE_ALERTS_SCHEMA
        };
        (is_wanted && is_possible()).then_some(self.notifier.nodes_at)
    }

    /// Adds the notifications about nodes to `changes`, if it is time to look for them.
    fn examine_nodes(&mut self, core: &Core, changes: &mut NotificationChanges) {
        let now = core.now;
        let Some(due) = self.nodes_timeout(core).filter(|&at| at <= now.mono) else { return };
        self.notifier.nodes_at = now.mono + NODES_EVERY;
        // If this node has been standing still, all others seem to have been silent.
        if now.mono.since(due) > NODES_EVERY {
            return;
        }
        let leads = LeaderView { dispatch: &self.dispatch, sessions: &self.sessions };
        let silent_for = |node| {
            let (is_reachable, silent) = leads.contact(node, now);
            (!is_reachable && node != core.identity.node).then_some(silent)
        };
        let rules = &core.settings.notifications.rules;
        notification::examine_nodes(&core.state, rules, &silent_for, now.wall, changes);
    }

    pub(super) fn health(&self, core: &Core) -> ClusterHealth {
        let view = core.view(Some(self));
        ClusterHealth { failed: view.failed_nodes(), quorum: view.quorum() }
    }

    /// When a job may become late or a run take too long, so that somebody must be told.
    pub(crate) fn notifications_alarm(&self) -> Option<Second> {
        self.notifier.watch.next_deadline().filter(|_| self.notifier.pending.is_none())
    }

    fn decide_notifications(&mut self, core: &mut Core) {
        let mut changes = NotificationChanges::default();
        self.examine_nodes(core, &mut changes);
        if self.notifier.pending.is_some() {
            return;
        }
        let state = &core.state;
        let rules = &core.settings.notifications.rules;
        let now = core.now;
        if self.notifier.watch.has_news(now.wall.second()) {
            let of_jobs = self.notifier.watch.decide(state, &core.scheduler, rules, now.wall);
            // The next records may have the same time as the last applied one.
            let unseen = core.log.first_wall().map(|wall| Wall(wall.0 - 1));
            changes.until = of_jobs.until.min(unseen.unwrap_or(of_jobs.until));
            changes.position = of_jobs.position;
            changes.forgotten.extend(of_jobs.forgotten);
            changes.decided.extend(of_jobs.decided);
            changes.addresses.extend(of_jobs.addresses);
        }
        self.notifier.outbox.counts.dropped += log_abandoned(core, &changes);
        self.settle_messages(core, &mut changes);
        let Notifier { watch, outbox, pending, .. } = &mut self.notifier;
        outbox.count_dropped(DropCause::Overload, watch.take_dropped());
        for (cause, count) in outbox.take_dropped(&core.state, now.mono) {
            log_dropped(core, cause, count);
        }
        let NotificationChanges { decided, forgotten, settled, position, addresses, .. } = &changes;
        let recorded = core.state.notifications().position().map(|position| position.defaults);
        let has_new_rules = position.is_some_and(|position| Some(position.defaults) != recorded);
        let count = decided.len() + forgotten.len() + settled.len() + addresses.len();
        if count > 0 || has_new_rules {
            let settled = changes.settled.clone();
            let index = core.append(Record::Notifications(Box::new(changes)), BY_NODE);
            *pending = Some((index, settled));
        }
    }

    /// Begins new messages, and adds those that have ended to `changes`.
    fn settle_messages(&mut self, core: &Core, changes: &mut NotificationChanges) {
        let now = core.now;
        let mut ended = self.notifier.outbox.settled();
        let ready = self.notifier.outbox.ready(&core.state, now.mono);
        if !ready.is_empty() {
            let health = self.health(core);
            let context = core.notification_context(&health);
            let listed: Vec<RunId> = core.deliveries.keys().copied().collect();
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
            repeated.extend(self.notifier.outbox.repeated(&core.state, &message, now.wall));
            changes.settled.push(message);
        }
        // An alert that begins now must follow the end of the one before.
        changes.decided.splice(..0, repeated);
        changes.addresses.extend(deferred);
    }

    /// Handles the processes that have ended.
    fn take_results(&mut self, core: &mut Core) {
        let node = core.identity.node;
        let now = core.now.mono;
        for (_, message) in self.notifier.outbox.messages() {
            let DeliveryStep::Runs(instance, late_at) = message.step() else { continue };
            let run = message.run(node);
            let is_gone = core.worker.launcher_instance().is_some_and(|other| other != instance);
            let result = match core.deliveries.get(&run) {
                Some(entry) => {
                    notification::outcome(entry, &message.recipient, &core.settings.notifications)
                }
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
            let is_rejected = core.deliveries.get(&run).is_some_and(notification::is_rejection);
            let is_first = message.attempt == 1;
            let goes_on = message.attempted(result.is_ok(), now);
            let Err(reason) = result else {
                message.deferred = core.take_caveat(run, &message.recipient);
                continue;
            };
            core.forget_delivery(run);
            let fields = vec![("to", message.recipient.label()), ("reason", reason)];
            if is_rejected && message.reject() {
                core.log(Level::Warn, "a webhook rejected a notification", fields);
            } else if !goes_on {
                core.log(Level::Error, "a notification was dropped after an hour", fields);
            } else if is_first {
                let text = "notification failed; it is retried for an hour";
                core.log(Level::Warn, text, fields);
            }
        }
    }

    /// Begins the attempts that are due.
    fn begin_deliveries(&mut self, core: &mut Core) {
        let node = core.identity.node;
        let now = core.now.mono;
        let Some(launcher) = core.worker.launcher_instance() else { return };
        if self.notifier.outbox.next_due(now).is_none() {
            return;
        }
        let health = self.health(core);
        while let Some(message) = self.notifier.outbox.next_due(now) {
            if core.deliveries.contains_key(&message.run(node)) {
                // This node was sending the message before it was restarted.
                message.set_step(DeliveryStep::Runs(launcher, now + UNHEARD));
                continue;
            }
            let (notifications, _) = message.content(&core.state);
            let notifications: Vec<&Notification> =
                notifications.into_iter().map(|(_, notification)| notification).collect();
            let records = notification::output_records(&core.state, &notifications);
            if records.is_empty() {
                core.deliver(message, &[], &health);
            } else {
                core.next_stream += 1;
                let stream = StreamId(core.next_stream);
                message.set_step(DeliveryStep::Reads(stream));
                core.effects.push_back(Effect::ReadOutputs(stream, records));
            }
        }
    }

    /// Starts the process for the message that has waited for these outputs. Returns whether there
    /// is such a message.
    pub(crate) fn notification_outputs(
        &mut self,
        core: &mut Core,
        stream: StreamId,
        outputs: &[(Index, Option<Vec<u8>>)],
    ) -> bool {
        let waits = |message: &OpenMessage| message.step() == DeliveryStep::Reads(stream);
        if !self.notifier.outbox.messages().any(|(_, message)| waits(message)) {
            return false;
        }
        let health = self.health(core);
        for (_, message) in self.notifier.outbox.messages().filter(|(_, message)| waits(message)) {
            core.deliver(message, outputs, &health);
        }
        true
    }

    /// Logs when heartbeats begin to fail, and when they are delivered again.
    fn log_heartbeat(&mut self, core: &mut Core) {
        let settings = &core.settings.notifications;
        let run = notification::heartbeat_run(core.identity.node, self.notifier.beats);
        let (Some(heartbeat), Some(process)) = (&settings.heartbeat, core.deliveries.get(&run))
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
            Ok(()) => core.log(Level::Info, "the heartbeat has recovered", vec![to]),
            Err(reason) => {
                core.log(Level::Warn, "the heartbeat failed", vec![to, ("reason", reason)]);
            }
        }
    }

    /// Tells another service that the cluster works, while that is so.
    fn send_heartbeat(&mut self, core: &mut Core) {
        let now = core.now.mono;
        if self.notifier.next_beat > now || core.settings.notifications.heartbeat.is_none() {
            return;
        }
        let works = core.not_ready(Some(self)).is_empty();
        self.notifier.next_beat = now + if works { BEAT_EVERY } else { BEAT_AGAIN };
        if !works {
            return;
        }
        if let Some(delivery) = notification::heartbeat(&core.settings.notifications) {
            self.notifier.beats = self.notifier.beats.wrapping_add(1);
            let run = notification::heartbeat_run(core.identity.node, self.notifier.beats);
            core.start_delivery(run, delivery);
        }
    }
}

/// Logs the alerts that nobody can end any more, and returns their number.
fn log_abandoned(core: &mut Core, changes: &NotificationChanges) -> u64 {
    let rules = &core.settings.notifications.rules;
    let mut all = 0;
    for (to, names) in notification::abandoned_alerts(&core.state, rules, &changes.forgotten) {
        all += names.len() as u64;
        let count = names.len().to_string();
        let about = abridged(&names, NAMED_MAX);
        let text = "alerts stay open in a recipient that has left the settings; end them there";
        core.log(Level::Warn, text, vec![("to", to), ("count", count), ("about", about)]);
    }
    all
}

fn log_dropped(core: &mut Core, cause: DropCause, count: u64) {
    let (reason, to) = match cause {
        DropCause::QueueFull(to) => ("too many are waiting", Some(("to", to))),
        DropCause::NoRecipient => ("no rule names their recipient any more", None),
        DropCause::Overload => ("too many events at once", None),
    };
    let fields = to.into_iter().chain([("count", count.to_string()), ("reason", reason.into())]);
    core.log(Level::Warn, "notifications were dropped", fields.collect());
}

impl Node {
    /// Sets how the node finds out that a program is missing on its host, and warns of recipients
    /// in the settings that need such a program.
    pub fn check_programs_with(&mut self, is_missing: Box<dyn Fn(&str) -> bool>) {
        let core = &mut self.core;
        core.is_missing = is_missing;
        let rules = &core.settings.notifications.rules;
        let rules: &[_] = if core.settings.server { rules } else { &[] };
        for reason in core.delivery_tools().warnings(rules, &core.settings.name) {
            core.log(Level::Warn, "a recipient cannot be notified", vec![("reason", reason)]);
        }
    }
}

impl Core {
    pub(crate) fn delivery_tools(&self) -> DeliveryTools<'_> {
        let has_mail_server = self.settings.notifications.mail_server.is_some();
        DeliveryTools { has_mail_server, is_missing: &*self.is_missing }
    }

    /// Keeps what the launcher says about the processes that deliver messages, and returns the
    /// rest, which concerns runs.
    pub(crate) fn take_deliveries(&mut self, event: LauncherEvent) -> Option<LauncherEvent> {
        match event {
            LauncherEvent::Welcome { instance, table } => {
                let (deliveries, table) = table.into_iter().partition(|(run, _)| is_delivery(*run));
                let deliveries: Vec<(RunId, ListedRun)> = deliveries;
                self.deliveries = deliveries.into_iter().collect();
                Some(LauncherEvent::Welcome { instance, table })
            }
            LauncherEvent::Run(run, entry) if is_delivery(run) => {
                self.deliveries.insert(run, entry);
                None
            }
            LauncherEvent::Refused(run) if is_delivery(run) => None,
            LauncherEvent::Gone => {
                self.deliveries.clear();
                Some(LauncherEvent::Gone)
            }
            other => Some(other),
        }
    }

    /// Lets the launcher forget the ended processes that no message of `outbox` needs.
    pub(crate) fn forget_old_deliveries(&mut self, outbox: &mut Outbox) {
        if self.deliveries.is_empty() {
            return;
        }
        let node = self.identity.node;
        let used: Vec<RunId> = outbox.messages().map(|(_, message)| message.run(node)).collect();
        let is_old = |(run, entry): &(&RunId, &ListedRun)| {
            !matches!(entry, ListedRun::Running(..)) && !used.contains(run)
        };
        let old = self.deliveries.iter().filter(is_old).map(|(run, _)| *run);
        old.collect::<Vec<_>>().into_iter().for_each(|run| self.forget_delivery(run));
    }

    /// The caveat about the process `run`, which has delivered its message.
    pub(super) fn caveat(&self, run: RunId, recipient: &Recipient) -> Option<Caveat> {
        notification::caveat(self.deliveries.get(&run)?, recipient, &self.settings.notifications)
    }

    /// Logs the caveat about the process `run`. Returns the addresses that are to be tried again.
    fn take_caveat(&mut self, run: RunId, recipient: &Recipient) -> Option<String> {
        // The other mails that are being sent may be deferred, too.
        let may_defer = self.state.schema() >= REPORTS_SCHEMA
            && self.state.notifications().may_defer(self.deliveries.len());
        let process = self.deliveries.get(&run).filter(|_| may_defer);
        let deferred = process
            .and_then(|one| notification::deferred(one, recipient, &self.settings.notifications));
        let (level, text, reason) = match (self.caveat(run, recipient)?, &deferred) {
            (Caveat::Partial(reason), Some((_, true))) => {
                (Level::Warn, "some addresses were deferred; they are retried for an hour", reason)
            }
            (Caveat::Partial(reason), _) => {
                (Level::Error, "a notification has not reached all its addresses", reason)
            }
            (Caveat::Redirected(reason), _) => (Level::Info, "a webhook has redirected", reason),
        };
        self.log(level, text, vec![("to", recipient.label()), ("reason", reason)]);
        deferred.map(|(addresses, _)| addresses)
    }

    fn forget_delivery(&mut self, run: RunId) {
        if self.deliveries.remove(&run).is_some() {
            self.effects.push_back(Effect::Launcher(LauncherCommand::Ack(run)));
        }
    }

    /// What the texts of messages are made from.
    pub(super) fn notification_context<'a>(
        &'a self,
        health: &'a ClusterHealth,
    ) -> MessageContext<'a> {
        MessageContext {
            state: &self.state,
            scheduler: &self.scheduler,
            zones: &*self.zones,
            settings: &self.settings.notifications,
            failed: &health.failed,
            quorum: health.quorum,
            now: self.now.wall,
        }
    }

    /// Starts the process that delivers a message.
    fn deliver(
        &mut self,
        message: &mut OpenMessage,
        outputs: &[(Index, Option<Vec<u8>>)],
        health: &ClusterHealth,
    ) {
        let now = self.now;
        let Some(launcher) = self.worker.launcher_instance() else {
            return message.set_step(DeliveryStep::Due(now.mono));
        };
        let (notifications, dropped) = message.content(&self.state);
        let delivery = notification::compose(
            &self.notification_context(health),
            &message.recipient,
            &notifications,
            dropped,
            outputs,
        );
        message.set_step(DeliveryStep::Runs(launcher, now.mono + UNHEARD));
        self.start_delivery(message.run(self.identity.node), delivery);
    }

    pub(super) fn start_delivery(&mut self, run: RunId, delivery: Delivery) {
        let Some(instance) = self.worker.launcher_instance() else { return };
        let Delivery { program, env, input } = delivery;
        let order = SpawnOrder {
            run,
            instance,
            program,
            env,
            cwd: None,
            timeout_ms: TIMEOUT.as_millis() as u64,
            kill_grace_ms: KILL_GRACE.as_millis() as u64,
            tail_max_bytes: TAIL_MAX_BYTES as u32,
            extras: Box::new(SpawnExtras { input, ..SpawnExtras::default() }),
        };
        self.effects.push_back(Effect::Launcher(LauncherCommand::Spawn(order)));
    }
}

#[cfg(test)]
mod tests;
