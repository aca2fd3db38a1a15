//! Delivers the alerts that a node sends by itself, through its own launcher: see [`Outages`].

pub(crate) mod last_message;

use std::collections::BTreeMap;
use std::io::Read;
use std::time::Duration;

use log::{info, warn};

use bellwether_base::exec::order::{LauncherCommand, LauncherEvent};
use bellwether_base::ident::{ClusterId, Instance, RunId};
use bellwether_base::time::{Mono, Now};
use bellwether_cron::Zones;
use bellwether_notification::{
    self as notification, NotificationSettings, Outage, Outages, Recipient,
};
use bellwether_sys::file::{Access, Dir};

use crate::processes::launcher_client::LauncherLink;

const FILE: &str = "outages";
const FILE_MAX_BYTES: u64 = 16 * 1_024;
/// The longest time between two attempts. Each process has ended by then.
const RETRY_MAX: Duration = Duration::from_mins(1);
/// The pause after the first failure, which doubles. After a boot, the network may lack only that.
const RETRY_MIN: Duration = Duration::from_secs(2);

/// The outages of this node, and the processes that report them.
pub(crate) struct OutageSender {
    pub(crate) outages: Outages,
    settings: NotificationSettings,
    default_zone: String,
    launcher: Option<Instance>,
    running: BTreeMap<RunId, (Outage, Recipient)>,
    /// How many attempts were made since the last time that all was delivered.
    attempts: u32,
    next_attempt: Mono,
}

impl OutageSender {
    pub(crate) fn new(
        dir: &Dir,
        cluster: ClusterId,
        settings: NotificationSettings,
        default_zone: String,
    ) -> Self {
        let mut stored = Vec::new();
        if let Ok(file) = dir.file(FILE, Access::Read) {
            // At worst, an alert is sent again.
            let _ = file.take(FILE_MAX_BYTES).read_to_end(&mut stored);
        }
        Self {
            outages: Outages::new(&settings.rules, cluster, &settings.node_name, &stored),
            settings,
            default_zone,
            launcher: None,
            running: BTreeMap::new(),
            attempts: 0,
            next_attempt: Mono(0),
        }
    }

    pub(crate) fn settings(&self) -> &NotificationSettings {
        &self.settings
    }

    pub(crate) fn set_settings(&mut self, settings: NotificationSettings) {
        self.outages.set_rules(&settings.rules);
        self.settings = settings;
    }

    /// When [`OutageSender::send`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        let can_send = self.launcher.is_some() && !self.outages.undelivered().is_empty();
        if can_send { Some(self.next_attempt) } else { None }
    }

    /// Starts the processes for the undelivered messages, if an attempt is due.
    pub(crate) fn send(&mut self, link: &mut LauncherLink, zones: &dyn Zones, now: Now) {
        let Some(instance) = self.launcher else { return };
        if self.poll_timeout().is_none_or(|at| now.mono < at) {
            return;
        }
        self.attempts = self.attempts.saturating_add(1);
        self.next_attempt = now.mono + RETRY_MAX;
        self.running.clear();
        for (number, (outage, to)) in (0..).zip(self.outages.undelivered()) {
            let zone = &self.default_zone;
            let delivery =
                outage.compose(&self.settings, zones, zone, &to, self.attempts, now.wall);
            let run = notification::outage_run(now.wall, number);
            self.running.insert(run, (outage, to));
            let order = LauncherCommand::Spawn(delivery.order(run, instance));
            if let Some(refusal) = link.send(order, now) {
                self.take(&refusal, link, now);
            }
        }
    }

    /// Notes an event of the launcher. Returns whether it is about one of these processes.
    pub(crate) fn take(
        &mut self,
        event: &LauncherEvent,
        link: &mut LauncherLink,
        now: Now,
    ) -> bool {
        match event {
            LauncherEvent::Welcome { instance, .. } => self.launcher = Some(*instance),
            LauncherEvent::Gone => self.launcher = None,
            LauncherEvent::Run(run, process) => {
                let Some((_, to)) = self.running.get(run) else { return false };
                if let Some(result) = notification::outcome(process, to, &self.settings) {
                    let is_unconfirmed = notification::is_unconfirmed(process, to);
                    self.ended(*run, result, is_unconfirmed, now);
                    link.send(LauncherCommand::Ack(*run), now);
                }
                return true;
            }
            _ => {}
        }
        false
    }

    fn ended(&mut self, run: RunId, result: Result<(), String>, is_unconfirmed: bool, now: Now) {
        let Some((outage, recipient)) = self.running.remove(&run) else { return };
        let to = recipient.label();
        if result.is_ok() || is_unconfirmed {
            self.outages.delivered(&outage, recipient.id(), now.wall);
        }
        match result {
            Ok(()) => info!(to; "a message about an outage of this node was delivered"),
            Err(reason) if is_unconfirmed => {
                warn!(to, reason; "a message about an outage of this node is unconfirmed");
            }
            Err(reason) => warn!(to, reason; "a message about an outage of this node has failed"),
        }
        if self.outages.undelivered().is_empty() {
            self.attempts = 0;
        }
        if self.running.is_empty() {
            let factor = 2_u32.saturating_pow(self.attempts.saturating_sub(1));
            self.next_attempt = now.mono + RETRY_MIN.saturating_mul(factor).min(RETRY_MAX);
        }
    }
}

/// Durably stores a result of [`Outages::take_change`].
pub(crate) fn store(dir: &Dir, bytes: &[u8]) {
    if let Err(why) = dir.replace(FILE, bytes) {
        warn!(why:%; "cannot store the alerts of this node; a restart may repeat them");
    }
}
