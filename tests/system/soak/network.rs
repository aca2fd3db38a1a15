//! A network that can be partitioned. Each node has a network namespace, which is connected to one
//! of two bridges in a further namespace. All of them belong to a new user namespace, so that this
//! needs no privileges and cannot change the network of the host. Each node also has a mount
//! namespace, with a small file system for its data.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use crate::common::{OPEN_HOME_OF_ROOT, isolated};

/// The namespaces of the nodes, and the one with the bridges.
pub(crate) struct Network {
    switch: Namespace,
    nodes: Vec<Namespace>,
    data: PathBuf,
}

impl Network {
    /// Connects so many nodes. Each gets a disk of `disk_kib` on the empty directory `data`.
    ///
    /// # Errors
    /// What the system lacks for that.
    pub(crate) fn new(count: usize, data: &Path, disk_kib: u64) -> Result<Self, String> {
        let switch = Namespace::new("unshare --map-root-user --net --mount")?;
        switch.run("for side in side0 side1; do ip link add $side up type bridge; done")?;
        let mut nodes = Vec::new();
        for at in 0..count {
            let node = Namespace::new(&format!("{} unshare --net --mount", switch.enter()))?;
            let pid = node.holder.id();
            let address = Self::address(at);
            switch.run(&format!(
                "ip link add node{at} up master side0 type veth peer name eth0 netns {pid}"
            ))?;
            node.run(&format!(
                "ip link set lo up; ip address add {address}/24 dev eth0; ip link set eth0 up"
            ))?;
            let options = format!("size={disk_kib}k,mode=700");
            node.run(&format!("mount -t tmpfs -o {options} soak '{}'", data.display()))?;
            node.run(OPEN_HOME_OF_ROOT)?;
            nodes.push(node);
        }
        Ok(Self { switch, nodes, data: data.into() })
    }

    /// The IP address of a node.
    pub(crate) fn address(at: usize) -> String {
        format!("192.0.2.{}", at + 1)
    }

    /// The disk of a node, by a path that is valid on the node and in the test.
    pub(crate) fn disk(&self, at: usize) -> PathBuf {
        format!("/proc/{}/root{}", self.nodes[at].holder.id(), self.data.display()).into()
    }

    /// A shell script that executes its arguments on a node.
    pub(crate) fn script(&self, at: usize) -> String {
        format!(r#"exec {} "$@""#, self.nodes[at].enter())
    }

    /// Cuts a node off, or connects it again. Nodes that are cut off reach each other. Packets
    /// between the two sides are dropped without an error.
    pub(crate) fn set_apart(&self, at: usize, is_apart: bool) {
        let side = u8::from(is_apart);
        let moved = self.switch.run(&format!("ip link set node{at} master side{side}"));
        moved.expect("a link can be moved");
    }
}

/// A network and a mount namespace. Its process ends with its standard input, even if the test is
/// killed.
struct Namespace {
    holder: Child,
}

impl Namespace {
    /// `unshare` is a command that executes its arguments in a new namespace.
    fn new(unshare: &str) -> Result<Self, String> {
        let mut shell = isolated("sh");
        shell.args(["-c", &format!("exec {unshare} sh -c 'echo entered; exec cat'")]);
        let holder = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut namespace = Self { holder: holder.map_err(|error| format!("sh: {error}"))? };
        let output = namespace.holder.stdout.take().expect("a pipe");
        let mut line = String::new();
        // Before this line, the process may still be in the namespace of the host.
        let has_entered =
            BufReader::new(output).read_line(&mut line).is_ok() && line == "entered\n";
        if has_entered { Ok(namespace) } else { Err(format!("{unshare} has failed")) }
    }

    /// A command that executes its arguments in this namespace.
    fn enter(&self) -> String {
        format!("nsenter --target {} --user --net --mount --preserve-credentials", self.holder.id())
    }

    fn run(&self, script: &str) -> Result<(), String> {
        let line = format!(r#"PATH=$PATH:/usr/sbin:/sbin exec {} sh -ec "$0""#, self.enter());
        match isolated("sh").args(["-c", &line, script]).output() {
            Ok(done) if done.status.success() => Ok(()),
            Ok(done) => Err(format!("{script}: {}", String::from_utf8_lossy(&done.stderr))),
            Err(error) => Err(format!("sh: {error}")),
        }
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.holder.wait();
    }
}
