//! The *caller*: a resident process that sends the requests of one user's ordinary HTTP jobs, each
//! in a thread. The launcher starts it, and ends it by closing the socket on its standard input.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixDatagram;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bellwether_base::codec::Codec;
use bellwether_base::exec::{CALL_MARK, KEEP_ALIVE};
use bellwether_base::ident::RunId;
use bellwether_job::fields::http::WRITE_FAILED;
use bellwether_launcher::protocol::caller::{
    CallEnd, CallOrder, CallerReply, CallerRequest, OUTPUT_MAX_BYTES, REQUEST_MAX_BYTES,
};
use bellwether_sys::{clock, file, limits, process};

use super::cancel::Canceller;
use super::failure::{Code, RequestFailure, text_of};
use super::hop::RequestContext;
use super::pool::{Pool, REUSE_WITHIN};
use super::roots::RootFiles;
use super::threads::Threads;
use crate::{Environment, lock};

/// How long a thread waits for another call before it ends.
const THREAD_IDLE_MAX: Duration = Duration::from_secs(1);
/// How long after its `timeout` a call gives up by itself. A cancellation cannot wake a thread
/// that is still connecting.
const DEADLINE_MARGIN: Duration = Duration::from_secs(5);
/// How often expired connections are closed while there may be any.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);

/// What all threads share.
struct SharedState {
    socket: UnixDatagram,
    environment: Environment,
    /// The open calls. Whoever removes one reports its end.
    calls: Mutex<BTreeMap<RunId, Arc<Canceller>>>,
    pool: Pool,
    roots: RootFiles,
    threads: Threads,
}

/// Serves the launcher for as long as it listens. The exit code makes the open calls `lost`.
pub fn run(environment: &Environment) -> ExitCode {
    if let Ok(caller) = SharedState::open(environment) {
        // Nobody is left to hear of an error.
        let _ = caller.serve();
        for canceller in lock(&caller.calls).values() {
            canceller.cancel();
        }
    }
    ExitCode::from(WRITE_FAILED as u8)
}

impl SharedState {
    fn open(environment: &Environment) -> io::Result<Arc<Self>> {
        // The memory contains the secrets of jobs.
        process::forbid_dumps()?;
        process::set_name(c"bellwether-call")?;
        limits::raise_descriptors()?;
        Ok(Arc::new(Self {
            socket: io::stdin().as_fd().try_clone_to_owned()?.into(),
            environment: environment.clone(),
            calls: Mutex::default(),
            pool: Pool::default(),
            roots: RootFiles::default(),
            threads: Threads::new(THREAD_IDLE_MAX),
        }))
    }

    fn serve(self: &Arc<Self>) -> io::Result<()> {
        self.reply(&CallerReply::Ready)?;
        let mut buffer = vec![0; REQUEST_MAX_BYTES];
        let mut last_start = Instant::now();
        loop {
            let may_keep_connections = last_start.elapsed() < REUSE_WITHIN;
            self.pool.close_expired();
            if may_keep_connections && !file::wait_readable(self.socket.as_fd(), SWEEP_INTERVAL)? {
                continue;
            }
            let length = self.socket.recv(&mut buffer)?;
            match CallerRequest::from_bytes(&buffer[..length]).map_err(io::Error::other)? {
                CallerRequest::Start(call) => {
                    last_start = Instant::now();
                    self.start(call, last_start)?;
                }
                CallerRequest::Cancel(run) => self.end(run, None, Duration::ZERO)?,
            }
        }
    }

    fn start(self: &Arc<Self>, call: CallOrder, started: Instant) -> io::Result<()> {
        let run = call.run;
        let canceller = Arc::new(Canceller::default());
        lock(&self.calls).insert(run, Arc::clone(&canceller));
        let caller = Arc::clone(self);
        // A call fails only if the launcher is gone, which `serve` notices too.
        let task = move || drop(caller.call(&call, &canceller, started));
        let Err(error) = self.threads.run(Box::new(task)) else { return Ok(()) };
        let why = format!("cannot start a thread: {}", text_of(&error));
        let failure = RequestFailure::new(Code::NoResources, why);
        self.reply(&CallerReply::Output(run, failure.to_string().into()))?;
        self.end(run, Some(failure.code as u8), Duration::ZERO)
    }

    fn call(&self, call: &CallOrder, canceller: &Canceller, started: Instant) -> io::Result<()> {
        let earlier_calls = clock::thread_time();
        let environment = self.environment_of(call);
        let may_reuse = environment.variable(CALL_MARK).is_some_and(|value| value == KEEP_ALIVE);
        let timeout = Duration::from_millis(call.timeout_ms);
        let context = RequestContext {
            environment: &environment,
            started,
            time_limit: if timeout.is_zero() { None } else { Some(timeout + DEADLINE_MARGIN) },
            canceller,
            pool: if may_reuse { Some(&self.pool) } else { None },
            roots: Some(&self.roots),
        };
        let mut output = CallOutput { caller: self, run: call.run, canceller };
        let code = super::send(&call.input, context, &mut output);
        let processor_time = clock::thread_time().saturating_sub(earlier_calls);
        self.end(call.run, Some(code.unwrap_or(WRITE_FAILED) as u8), processor_time)
    }

    /// What the own process of `call` would see.
    fn environment_of(&self, call: &CallOrder) -> Environment {
        let mut environment = self.environment.clone();
        for assignment in &call.variables {
            let mut parts = assignment.splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
            if let Some((name, value)) = parts.next().zip(parts.next()) {
                // Of several values, the first applies.
                environment.0.insert(0, (name.into(), value.into()));
            }
        }
        environment
    }

    /// Reports the end of `run`, unless that is done. Nothing of the call is sent afterwards.
    fn end(&self, run: RunId, code: Option<u8>, processor_time: Duration) -> io::Result<()> {
        let Some(canceller) = lock(&self.calls).remove(&run) else { return Ok(()) };
        canceller.cancel();
        let cpu_ms = u32::try_from(processor_time.as_millis()).unwrap_or(u32::MAX);
        let end = CallEnd { code, cpu_ms, max_rss_kib: process::peak_resident_kib() };
        self.reply(&CallerReply::Ended(run, end))
    }

    fn reply(&self, reply: &CallerReply) -> io::Result<()> {
        self.socket.send(&reply.to_bytes()).map(drop)
    }
}

/// Passes the output of a call to the launcher.
struct CallOutput<'a> {
    caller: &'a SharedState,
    run: RunId,
    canceller: &'a Canceller,
}

impl Write for CallOutput<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.canceller.check()?;
        let length = bytes.len().min(OUTPUT_MAX_BYTES);
        self.caller.reply(&CallerReply::Output(self.run, bytes[..length].to_vec()))?;
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
