//! Opens everything that an agent needs at its start. The order matters.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::rc::Rc;
use std::sync::Arc;

use mio::unix::SourceFd;
use mio::{Interest, Poll, Token, Waker};

use bellwether_api::TokenCheck;
use bellwether_api::host::ProblemKind;
use bellwether_http as http;
use bellwether_node::{Input, Node};
use bellwether_scheduler::audit::{Archive, Retention};
use bellwether_settings::DiskBudget;
use bellwether_sys::clock::{self, WallTimer};
use bellwether_sys::file::Dir;
use bellwether_sys::signal::SignalPipe;
use bellwether_sys::{limits, process};

use super::super::disk::Disk;
use super::super::{AgentSettings, Guests, SettingsReader, StartupError};
use super::Carried;
use super::files::JobFiles;
use super::host::HostWatch;
use super::signals::GracefulStop;
use super::{ALARM, Agent, DISK, LAUNCHER, SIGNALS, write_log};
use crate::disk::audit::AuditWriter;
use crate::disk::audit_copy::JournaldCopy;
use crate::disk::datadir::{Files, OpenDirectory};
use crate::disk::space::Room;
use crate::metrics::Meter;
use crate::net::access::ApiAccess;
use crate::net::accounts::SocketAccounts;
use crate::net::dns::NameLookup;
use crate::net::local_users::LocalUsers;
use crate::net::pool::Conns;
use crate::net::probe::Probes;
use crate::net::route;
use crate::outages::OutageSender;
use crate::processes::launcher_client::LauncherLink;
use crate::processes::orphans::Watches;
use crate::processes::output_log::Publisher;
use crate::recipients::RecipientSettings;
use crate::renewal::CertificateWatch;
use crate::secrets::Reader;
use crate::systemd::ServiceManager;
use crate::timezone::FileZones;
use crate::{journald, programs, startup};
use bellwether_node::NodeSettings;
use bellwether_tls::Server;

/// Number of descriptors that are reserved for everything except connections.
const DESCRIPTORS_KEPT: u64 = 64;

type WatchedServer = (Rc<dyn Server>, CertificateWatch);

impl<'a> Agent<'a> {
    /// Opens everything that an agent needs, including the data directory if it is not `opened`
    /// yet. Writes ports that the system has chosen into `settings`.
    pub(crate) fn start(
        settings: &mut AgentSettings,
        opened: Option<OpenDirectory>,
        Carried { ports, founders }: Carried,
        reread_settings: SettingsReader<'a>,
    ) -> Result<Self, StartupError> {
        let (signals, files_max) = prepare_process()?;
        if let Some(peers) = &mut settings.peers {
            route::choose_address(peers, &signals)?;
        }
        let (poll, waker) = event_queue()?;
        let (tls, certificate) = tls_server(settings, &waker)?.unzip();
        let opened = startup::directory(settings, opened)?;
        let conns = connections(settings, tls, files_max, &waker);
        let accounts = SocketAccounts::start(&settings.guests.of_socket, &waker);
        let listeners = startup::listen(settings, ports, &opened.dir, &poll)?;
        let now = clock::now();
        let mut peers = startup::peers(settings, &opened, poll.registry(), now)?;
        let alarm = watch_signals_and_clock(&poll, &signals)?;
        if let (Some(sockets), Some(peers)) = (&mut peers, &settings.peers) {
            let names = NameLookup::start(&peers.join, Arc::clone(&waker));
            sockets.mesh.limit_unproved(unreserved(files_max) / 4);
            sockets.names = names.map_err(failed("start a thread"))?;
        }
        let join_problem = startup::join_problem(settings, &opened);
        let cluster = opened.files.hard.cluster;
        let threads = disk_threads(settings, opened.files, opened.budget, &waker);
        let (disk, audit) = threads.map_err(failed("start a thread"))?;
        let zones = Rc::new(FileZones::system());
        let mut recipients = RecipientSettings::of(settings);
        recipients.read_password()?;
        let of_node =
            startup::node_settings(settings, &recipients, &zones, opened.warnings, opened.budget)?;
        let path = of_node.notifications.path.clone();
        let zone = of_node.default_zone.clone();
        let outage_sender =
            OutageSender::new(&opened.dir, cluster, of_node.notifications.clone(), zone);
        let mut node = Node::new(
            NodeSettings { founders, ..of_node },
            Box::new(Rc::clone(&zones)),
            opened.found,
            now,
        );
        node.check_programs_with(Box::new(programs::checker(path)));
        node.handle(Input::Problems(ProblemKind::NotJoined, Vec::from_iter(join_problem)), now);
        write_log(&startup::listening(&listeners, settings), "");
        Ok(Self {
            poll,
            signals,
            alarm,
            armed: None,
            next_tick: (None, None),
            to_accept: BTreeSet::new(),
            listeners,
            accept_again_at: None,
            conns,
            dirty: VecDeque::new(),
            waiting: BTreeMap::new(),
            link: launcher_link(settings, &opened.dir, opened.budget)?,
            link_has_more: false,
            outage_sender,
            watches: Watches::default(),
            disk,
            audit,
            probes: Probes::new(Arc::clone(&waker)),
            meter: Meter::new(&opened.dir, waker),
            node,
            peers,
            accounts: accounts.map_err(failed("start a thread"))?,
            reread_settings,
            token_file: settings.values.token_file.clone(),
            recipients,
            tls_files: settings.tls.clone(),
            certificate,
            zones,
            timezone: settings.values.timezone.clone(),
            files: JobFiles::new(settings, now.mono),
            host: HostWatch::new(settings, cluster),
            publisher: Publisher::default(),
            now,
            manager: ServiceManager::of_environment(now.mono),
            stop: GracefulStop::within(settings.leave_timeout),
            exit_by: None,
            failed: false,
            dir: opened.dir,
            lock: opened.lock,
        })
    }
}

/// Sets up this process, and returns its signals and its limit on descriptors. Call it before the
/// first thread starts, because threads inherit the signal mask.
fn prepare_process() -> Result<(SignalPipe, u64), StartupError> {
    let signals = SignalPipe::new().map_err(failed("take signals"))?;
    process::forbid_dumps().map_err(failed("forbid core dumps"))?;
    let files_max = limits::raise_descriptors().map_err(failed("raise the limit on files"))?;
    Ok((signals, files_max.soft))
}

fn failed(what: &'static str) -> impl Fn(io::Error) -> StartupError {
    move |error| StartupError::of(what, &error)
}

/// The queue of the event loop, and the waker for other threads.
fn event_queue() -> Result<(Poll, Arc<Waker>), StartupError> {
    let poll = Poll::new().map_err(failed("wait for events"))?;
    let waker = Waker::new(poll.registry(), DISK).map_err(failed("make a waker"))?;
    Ok((poll, Arc::new(waker)))
}

/// Makes `poll` report `signals`, and returns the timer that it also reports.
fn watch_signals_and_clock(poll: &Poll, signals: &SignalPipe) -> Result<WallTimer, StartupError> {
    let alarm = WallTimer::new().map_err(failed("make a timer"))?;
    watch(poll, SIGNALS, signals).map_err(failed("wait for signals"))?;
    watch(poll, ALARM, &alarm).map_err(failed("wait for the clock"))?;
    Ok(alarm)
}

/// Makes `poll` report when `source` can be read.
fn watch(poll: &Poll, token: Token, source: &impl AsFd) -> io::Result<()> {
    let fd = source.as_fd().as_raw_fd();
    poll.registry().register(&mut SourceFd(&fd), token, Interest::READABLE)
}

/// Starts the threads that write the journal and the audit log.
fn disk_threads(
    settings: &AgentSettings,
    mut files: Files,
    budget: DiskBudget,
    waker: &Arc<Waker>,
) -> io::Result<(Disk, AuditWriter)> {
    let values = &settings.values;
    let retention = Retention { age: values.audit_age, bytes: budget.audit_bytes(values) };
    let archive = Archive::new(settings.node_name.clone(), retention);
    let dir = (files.storage.top().try_clone()?, files.hard.store);
    let copy = values.audit_journald.then(|| JournaldCopy::new(journald::SOCKET.into()));
    let audit = AuditWriter::start(dir, archive, copy, waker)?;
    let room = Room::open(&mut files.storage, values.ballast_bytes);
    Ok((Disk::start(files, room, audit.queue(), waker)?, audit))
}

/// The link to the launcher that serves `dir`.
fn launcher_link(
    settings: &AgentSettings,
    dir: &Dir,
    budget: DiskBudget,
) -> Result<LauncherLink, StartupError> {
    let link = LauncherLink::of(settings, dir, LAUNCHER);
    let mut link = link.map_err(failed("open the data directory"))?;
    link.budget = budget;
    if settings.values.has_own_launcher {
        // If the launcher is killed, its jobs become children of this process, which then learns
        // how they end. Best effort: newer kernels also tell this in another way.
        let _ = process::become_subreaper();
    }
    Ok(link)
}

/// Reads the files of TLS. An expired certificate must not keep the jobs from running.
fn tls_server(
    settings: &AgentSettings,
    waker: &Arc<Waker>,
) -> Result<Option<WatchedServer>, StartupError> {
    let Some(files) = &settings.tls else { return Ok(None) };
    let watch = CertificateWatch::start(files.clone(), Arc::clone(waker));
    let watch = watch.map_err(failed("start a thread"))?;
    let server = files.read(Reader::Myself, clock::now().wall);
    let server = server.map_err(|why| StartupError { why, is_lasting: true })?;
    super::tls::log_warnings(&*server);
    Ok(Some((server.into(), watch)))
}

/// The descriptors for connections. The API may use half of them, and strangers at the port for
/// nodes a quarter. The rest is for nodes that have proved their identity.
fn unreserved(descriptors: u64) -> usize {
    usize::try_from(descriptors.saturating_sub(DESCRIPTORS_KEPT)).unwrap_or(usize::MAX)
}

/// The connections to the API. Their maximum number is the value in `settings`, but at most half of
/// the descriptors that are not reserved.
fn connections(
    settings: &AgentSettings,
    tls: Option<Rc<dyn Server>>,
    descriptors: u64,
    waker: &Arc<Waker>,
) -> Conns {
    let max = settings.values.connections_max.min(unreserved(descriptors) / 2).max(1);
    let http = http::ListenerSettings {
        whom: settings.node_name.clone(),
        ..http::ListenerSettings::default()
    };
    // No token and no account is accepted until the event loop has read them.
    let Guests { anonymous, of_proxy, .. } = settings.guests.clone();
    let guests = Guests { anonymous, of_socket: Vec::new(), of_proxy };
    let tokens = settings.values.token_file.as_ref().map(|_| TokenCheck::default());
    let users = LocalUsers::new(&settings.node_name, waker);
    let hosts = settings.hosts.clone();
    Conns::new(http, max, ApiAccess { users, guests, tokens, hosts, tls })
}
