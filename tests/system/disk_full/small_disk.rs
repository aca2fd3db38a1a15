//! A small file system in memory, in a mount namespace of its own, which an agent's data directory
//! is on. It goes when the last process in its namespace has ended.

use crate::common::{Agent, Builder, OPEN_HOME_OF_ROOT, isolated};
use bellwether_needs::{Need, has, is_root, unshare_mounts};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use tempfile::TempDir;

/// Mounts the file system on `$1` with the options `$2`, then mounts it anew with those that it
/// reads, and says how that went.
const HOLDER: &str = r#"
mount -t tmpfs -o "$2" bellwether-test "$1" && echo mounted || exit 1
while read -r options; do
    # Not with the options that it has: numbers of users mean others in a namespace.
    mount --options-mode ignore -o "remount,$options" "$1" 2>/dev/null &&
        echo mounted || echo refused
done"#;

/// What the test fills the disk with.
const FILLER: &str = "filler";

pub(crate) struct SmallDisk {
    dir: TempDir,
    holder: Child,
    orders: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

impl SmallDisk {
    /// A disk of so many KiB; `None` skips the test where no namespace can be made.
    pub(crate) fn new(kib: u64) -> Option<Self> {
        if !has(&[Need::MountNamespaces]) {
            return None;
        }
        Some(Self::mount(kib).expect("a disk can be mounted"))
    }

    fn mount(kib: u64) -> io::Result<Self> {
        let dir = tempfile::Builder::new().prefix("bellwether-disk-").tempdir()?;
        let script = format!("{OPEN_HOME_OF_ROOT}\n{HOLDER}");
        let mut command = isolated("env");
        command.args(unshare_mounts().split(' '));
        command.args(["/bin/sh", "-c", &script, "holder"]).arg(dir.path());
        command.arg(format!("size={kib}k,mode=700"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = command.spawn()?;
        let orders = holder.stdin.take();
        let answers = holder.stdout.take();
        let answers = BufReader::new(answers.expect("it is a pipe"));
        let mut disk = Self { dir, holder, orders, answers };
        if disk.answer()? { Ok(disk) } else { Err(io::Error::other("mount was refused")) }
    }

    fn answer(&mut self) -> io::Result<bool> {
        let mut line = String::new();
        self.answers.read_line(&mut line)?;
        Ok(line == "mounted\n")
    }

    /// An agent on this disk.
    pub(crate) fn agent(&self) -> Builder {
        let how = if is_root() { "" } else { "--user --preserve-credentials" };
        let pid = self.holder.id();
        let script = format!(r#"exec nsenter {how} --mount --target {pid} -- "$@""#);
        Agent::builder().data_dir(self.dir.path()).through(&script)
    }

    /// Where this test finds what the agent calls `name` in its data directory.
    pub(crate) fn inside(&self, name: &str) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.holder.id()));
        let dir = self.dir.path().strip_prefix("/").expect("an absolute path");
        root.join(dir).join(name)
    }

    /// Writes until there is no room for another byte.
    pub(crate) fn fill(&self) {
        let mut file = self.filler();
        for size in [64 * 1024, 4 * 1024, 1] {
            loop {
                match file.write_all(&vec![b'x'; size]) {
                    Ok(()) => {}
                    Err(error) if error.kind() == io::ErrorKind::StorageFull => break,
                    Err(error) => panic!("cannot fill the disk: {error}"),
                }
            }
        }
    }

    /// Leaves the runs log as a write does that a power failure has interrupted.
    pub(crate) fn tear_runs_log(&self) {
        let file = OpenOptions::new().append(true).open(self.inside("runs"));
        file.expect("it is there").write_all(&[1; 30]).expect("its reserve has room");
    }

    fn filler(&self) -> File {
        let file = OpenOptions::new().append(true).create(true).open(self.inside(FILLER));
        file.expect("it can be opened")
    }

    /// Removes what was written to fill the disk.
    pub(crate) fn free(&self) {
        fs::remove_file(self.inside(FILLER)).expect("it is there");
    }

    /// Whether there is a ballast; it must have that size then, all of it real.
    pub(crate) fn has_ballast(&self, size: &str) -> bool {
        let Ok(found) = fs::metadata(self.inside("ballast")) else { return false };
        let mib: u64 = size.trim_end_matches("MiB").parse().expect("MiB");
        let whole = found.len() == mib << 20 && found.blocks() * 512 >= found.len();
        // It is looked at while it may be being made.
        whole
    }

    /// The bytes of the journal and the runs log, by name.
    pub(crate) fn journal(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let folder = fs::read_dir(self.inside("journal")).expect("it is there");
        let mut paths: Vec<PathBuf> = folder.map(|entry| entry.expect("an entry").path()).collect();
        paths.push(self.inside("runs"));
        paths.sort();
        let read = |path: &Path| fs::read(path).expect("it can be read");
        paths.into_iter().map(|path| (path.clone(), read(&path))).collect()
    }

    /// Mounts the disk anew with `options`. Returns whether the kernel did.
    pub(crate) fn remount(&mut self, options: &str) -> bool {
        let orders = self.orders.as_mut().expect("it is open");
        writeln!(orders, "{options}").expect("it is sent");
        self.answer().expect("it answers")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The end of its input ends it.
        drop(self.orders.take());
        let _ = self.holder.wait();
    }
}
