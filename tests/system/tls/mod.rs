//! TLS between the real program and real peers: curl, openssl, Chromium, Prometheus and nginx.

mod chains;
mod client;
mod files;
mod formats;
mod issuers;
mod manual;
mod requests;
mod server;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::{Agent, Builder, Certificate, LOCAL, free_address, isolated, program};
use bellwether::api::{Role, token_line};
use bellwether_needs::{Need, has};
use tempfile::TempDir;

const TOKEN: &str = "bw_tls";
const DAY_S: i64 = 86_400;

/// A directory with a self-signed certificate `tls.crt`, a token file, and the token of its user.
struct Site {
    dir: TempDir,
    certificate: Certificate,
}

impl Site {
    /// `None` skips the test on a host without the programs that make and use certificates.
    fn new() -> Option<Self> {
        if !has(&[Need::Program("curl"), Need::Program("faketime"), Need::Program("openssl")]) {
            return None;
        }
        let dir = tempfile::tempdir().expect("a directory");
        let site = Self { certificate: Certificate::new(dir.path(), "tls", LOCAL), dir };
        site.write("tokens", &token_line("ann", Role::Admin, TOKEN).expect("a name"));
        fs::create_dir_all(site.path().join(".config/bellwether")).expect("room");
        site.write(".config/bellwether/token", TOKEN);
        Some(site)
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn file(&self, name: &str) -> String {
        self.path().join(name).display().to_string()
    }

    /// Writes a private file.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).expect("room");
        fs::set_permissions(self.file(name), fs::Permissions::from_mode(0o600)).expect("ours");
    }

    /// An agent with the certificate and the token file.
    fn agent(&self) -> Builder {
        self.certificate.serves(Agent::builder()).flag("--token-file", &self.file("tokens"))
    }

    /// A shell in the directory. It finds the program, and has `$TOKEN`.
    fn shell(&self, script: &str) -> Command {
        let programs = program().with_file_name("");
        let path =
            format!("{}:{}:/usr/sbin", programs.display(), std::env::var("PATH").expect("set"));
        let mut shell = isolated("sh");
        shell.args(["-ec", script]).current_dir(self.path()).stdin(Stdio::null());
        shell.env("PATH", path).env("HOME", self.path()).env("TOKEN", TOKEN);
        shell
    }

    /// Runs a script, which must end with `code` and print `wanted` on one of its outputs.
    #[track_caller]
    fn check(&self, script: &str, code: i32, wanted: &str) -> String {
        let output = self.shell(script).output().expect("the shell starts");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let is_right = output.status.code() == Some(code) && said.contains(wanted);
        assert!(is_right, "{script}\nwanted {code} and {wanted:?}; {}\n{said}", output.status);
        said
    }
}

/// The command line that reloads `agent`.
fn reload(agent: &Agent) -> String {
    format!("bellwether reload --data-dir {}", agent.data_dir().display())
}
