//! The rules for a job that starts a systemd unit.

use bellwether_base::exec::unit::check_name;

use super::limits::Limits;
use super::process::Executor;
use crate::{DefinitionError, Spec};

impl Spec {
    /// Checks the name of the unit, and refuses the keys about a process, which systemd starts.
    pub(crate) fn check_unit(&self) -> Result<(), DefinitionError> {
        if self.unit.is_empty() {
            return Ok(());
        }
        if let Err(why) = check_name(&self.unit) {
            return Err(DefinitionError::new("unit", why));
        }
        for (key, is_set, instead) in [
            ("command", !self.command.is_empty(), "ExecStart="),
            ("executor", self.executor != Executor::Shell, "ExecStart="),
            ("run_as_user", !self.run_as_user.is_empty(), "User="),
            ("env", !self.env.is_empty(), "Environment="),
            ("params", !self.params.is_empty(), "Environment="),
            ("payload", !self.payload.is_empty(), "StandardInputText="),
            ("cwd", !self.cwd.is_empty(), "WorkingDirectory="),
            ("secrets", !self.secrets.0.is_empty(), "LoadCredential="),
            ("limits", self.limits != Limits::default(), "settings such as MemoryMax="),
            ("kill_leftovers", self.kill_leftovers, "KillMode="),
            ("processors.files", !self.processors.files.is_empty(), "StandardOutput="),
        ] {
            if is_set {
                let why =
                    format!("a job with unit cannot have this key; use {instead} in the unit");
                return Err(DefinitionError::new(key, why));
            }
        }
        Ok(())
    }
}
