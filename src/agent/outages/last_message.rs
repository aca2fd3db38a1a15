//! Reports that the agent cannot start, before it exits.

use std::io;
use std::time::Duration;

use log::warn;
use mio::{Events, Poll, Token};

use bellwether_base::ident::ClusterId;
use bellwether_consensus::journal::HardFile;
use bellwether_sys::clock;
use bellwether_sys::file::{self, Access, Dir};
use bellwether_sys::signal::{Signal, SignalPipe};

use super::{OutageSender, store};
use crate::processes::launcher_client::LauncherLink;
use crate::recipients::RecipientSettings;
use crate::{AgentSettings, FileZones, LOCK, ReadStorage, startup};

/// How long the exit waits for the recipients.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How often signals and retries are looked for.
const TURN: Duration = Duration::from_millis(50);

/// Sends the message to the recipients that lack it. `settings` may be only those that could be
/// read.
pub(crate) fn send(settings: &AgentSettings) {
    let is_server = match &settings.peers {
        Some(peers) => peers.server,
        None => settings.values.server != Some(false),
    };
    if !(is_server || settings.values.notifies_no_leader) {
        return;
    }
    // A node that has never started is missed by nobody, and one that is running has not failed.
    let Ok(dir) = Dir::open(&settings.values.data_dir) else { return };
    let Some(cluster) = cluster_of(&dir) else { return };
    let Ok(lock) = dir.file(LOCK, Access::Create) else { return };
    if !file::try_lock_exclusive(&lock).unwrap_or(false) {
        return;
    }
    if let Err(why) = deliver(settings, &dir, cluster) {
        warn!(why:%; "cannot notify all recipients that this agent cannot start");
    }
}

/// `None` if `dir` is not that of a node. A damaged one has the cluster 0.
fn cluster_of(dir: &Dir) -> Option<ClusterId> {
    let storage = ReadStorage::open(dir.try_clone().ok()?).ok()?;
    match HardFile::read(&storage) {
        Ok(copy) => copy.map(|copy| copy.hard.cluster),
        Err(_) => Some(ClusterId(0)),
    }
}

fn deliver(settings: &AgentSettings, dir: &Dir, cluster: ClusterId) -> io::Result<()> {
    let zones = FileZones::system();
    let zone = startup::default_zone(settings.values.timezone.as_deref(), &zones);
    let mut recipients = RecipientSettings::of(settings);
    // The other recipients need no password.
    let _ = recipients.read_password();
    let notifications = recipients.in_effect(&settings.node_name);
    let mut sender = OutageSender::new(dir, cluster, notifications, zone.unwrap_or_default());
    let began = clock::now();
    sender.outages.start_failed(began.wall);

    let signals = SignalPipe::new()?;
    let mut poll = Poll::new()?;
    let mut events = Events::with_capacity(1);
    let mut link = LauncherLink::of(settings, dir, Token(0))?;
    // The settings may lack the limit, and a lower one would delete output.
    link.spool.bytes = Some(u64::MAX);
    while !sender.outages.undelivered().is_empty() {
        let now = clock::now();
        if now.mono.since(began.mono) >= TIMEOUT {
            return Err(io::ErrorKind::TimedOut.into());
        }
        if matches!(signals.next()?, Some(Signal::Terminate | Signal::Interrupt | Signal::Power)) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        link.tend(poll.registry(), now.mono);
        // The runs that the launcher reports are left for the next agent.
        let mut reported = Vec::new();
        link.read(&mut reported);
        for event in reported {
            sender.take(&event, &mut link, now);
        }
        sender.send(&mut link, &zones, now);
        for event in link.flush(false, now.mono) {
            sender.take(&event, &mut link, now);
        }
        if let Some(bytes) = sender.outages.take_change() {
            store(dir, &bytes);
        }
        poll.poll(&mut events, Some(TURN))?;
    }
    Ok(())
}
