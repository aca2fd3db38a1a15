//! Notices a renewed certificate, for which nobody sends a signal in a container.
//!
//! A file system may hang, so a thread of its own looks at the two files. It reads them when they
//! have changed and then stayed the same for one look. `docs/tls.md` has the rules.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use mio::Waker;

use super::certificates::{ExpiryTimer, TlsFiles};
use super::secrets::Reader;
use bellwether_tls::TlsIdentity;

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Stack size of the thread, in bytes.
const STACK_BYTES: usize = 256 * 1024;

/// Watches the certificate of the API until it is dropped.
pub(super) struct CertificateWatch {
    pub(super) expiry: ExpiryTimer,
    /// Why the last reload has failed.
    pub(super) reload_error: Option<String>,
    /// Why the files, which have changed since, are not in use.
    pub(super) renewal_error: Option<String>,
    /// The state of the files that needs no further attempt.
    settled: Arc<Mutex<Stamps>>,
    found: Receiver<Renewal>,
    /// Ends the thread when it is dropped.
    _stop: Sender<()>,
}

/// A changed certificate or key. It is reported at each look until it is settled.
pub(super) struct Renewal {
    pub(super) stamps: Stamps,
    pub(super) identity: Result<TlsIdentity, String>,
}

/// The state of the certificate and of the key; `None` for a missing file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Stamps([Option<Stamp>; 2]);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Stamp {
    inode: u64,
    bytes: u64,
    /// Seconds and nanoseconds of the last change, which may also be one of the permissions.
    changed: (i64, i64),
}

impl CertificateWatch {
    /// Starts the thread, which wakes `waker` for a renewal. Call it before the files are read.
    ///
    /// # Errors
    /// When the thread can't be started.
    pub(super) fn start(files: TlsFiles, waker: Arc<Waker>) -> io::Result<Self> {
        let mut seen = Stamps::of(&files);
        let settled = Arc::new(Mutex::new(seen));
        let shared = Arc::clone(&settled);
        let (sender, found) = bounded(1);
        let (stop, stopped) = bounded::<()>(0);
        let run = move || {
            while stopped.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                let settled = *lock(&shared);
                if let Some(renewal) = look(&files, &mut seen, settled)
                    && (sender.send(renewal).is_err() || waker.wake().is_err())
                {
                    return;
                }
            }
        };
        thread::Builder::new().name("certificate".into()).stack_size(STACK_BYTES).spawn(run)?;
        let expiry = ExpiryTimer::default();
        Ok(Self { expiry, reload_error: None, renewal_error: None, settled, found, _stop: stop })
    }

    /// What the thread has found.
    pub(super) fn take(&self) -> Option<Renewal> {
        self.found.try_recv().ok().filter(|renewal| renewal.stamps != *lock(&self.settled))
    }

    /// Notes that the files need no further attempt while they have these `stamps`.
    pub(super) fn settle(&mut self, stamps: Stamps) {
        *lock(&self.settled) = stamps;
        self.renewal_error = None;
        // What waits here was read earlier.
        let _ = self.found.try_recv();
    }
}

impl Stamps {
    /// Follows symbolic links, by which Kubernetes and certbot replace files.
    pub(super) fn of(files: &TlsFiles) -> Self {
        Self([&files.certificate, &files.key].map(|path| {
            let found = fs::metadata(path).ok()?;
            let changed = (found.ctime(), found.ctime_nsec());
            Some(Stamp { inode: found.ino(), bytes: found.len(), changed })
        }))
    }
}

/// Reads the files unless they are `settled`, or differ from what the last look has `seen`.
fn look(files: &TlsFiles, seen: &mut Stamps, settled: Stamps) -> Option<Renewal> {
    let stamps = Stamps::of(files);
    if std::mem::replace(seen, stamps) != stamps || stamps == settled {
        return None;
    }
    let identity = files.read_identity(Reader::Myself);
    if Stamps::of(files) == stamps { Some(Renewal { stamps, identity }) } else { None }
}

fn lock(stamps: &Mutex<Stamps>) -> MutexGuard<'_, Stamps> {
    stamps.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn files_are_read_when_they_have_stopped_changing_and_until_they_are_settled() {
        let mut pair = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        let [certificate, key] = pair.each_ref().map(|file| file.path().to_owned());
        let files = TlsFiles { certificate, key, client_cas: None };
        let mut seen = Stamps::of(&files);
        let mut settled = seen;
        for (step, (written, settles, wanted)) in [
            (None, false, None),
            (Some(0), false, None),
            (Some(0), false, None),
            (Some(1), false, None),
            (None, false, Some(2)),
            (None, true, Some(2)),
            (None, false, None),
        ]
        .into_iter()
        .enumerate()
        {
            if let Some(at) = written {
                pair[at].write_all(b"a").unwrap();
            }
            let renewal = look(&files, &mut seen, settled);
            if settles {
                settled = renewal.as_ref().unwrap().stamps;
            }
            let length = renewal.map(|renewal| renewal.identity.unwrap().chain.bytes.len());
            assert_eq!(length, wanted, "step {step}");
        }
    }
}
