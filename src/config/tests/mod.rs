//! Flags, variables and files, and the settings that result from them.

mod files;
mod layers;
mod notifications;
mod pass_env;
mod peers;
mod table;

use std::ffi::OsString;
use std::io;
use std::path::Path;

use bellwether_core::settings;

use super::{World, load};
use crate::agent::{Account, AgentSettings};
use crate::cli::{Invocation, try_parse_from};

/// A world without variables and without the default file, but with the files that a test makes.
pub(crate) fn world(variables: &[(&str, &str)]) -> World {
    let variables = variables.iter().map(|(name, text)| (name.into(), text.into())).collect();
    World {
        variables,
        hostname: "alpha.example".into(),
        is_first_process: false,
        read_file: |path, max_bytes| {
            if path == Path::new(settings::CONFIG_FILE) {
                return Err(io::ErrorKind::NotFound.into());
            }
            (World::real().read_file)(path, max_bytes)
        },
        knows_zone: |name| name == "Europe/Paris",
        find_account: |account| match account {
            Account::User(name) if name == "alice" => Ok(Some(1_000)),
            Account::Group(name) if name == "ops" => Ok(Some(7)),
            Account::Group(name) if name == "ldap" => Err(io::ErrorKind::TimedOut.into()),
            Account::User(_) | Account::Group(_) => Ok(None),
        },
    }
}

/// The settings of `bellwether agent FLAGS` with these variables.
pub(crate) fn load(
    flags: &[&str],
    variables: &[(&str, &str)],
) -> Result<AgentSettings, Vec<String>> {
    load_in(flags, &world(variables))
}

/// The settings of `bellwether agent FLAGS` in `world`.
fn load_in(flags: &[&str], world: &World) -> Result<AgentSettings, Vec<String>> {
    let line: Vec<&str> = ["agent"].iter().chain(flags).copied().collect();
    match try_parse_from(line.iter().map(OsString::from)) {
        Ok(Invocation::Agent(given)) => load::load(given, world),
        Ok(other) => panic!("{line:?} is {other:?}"),
        Err(refusal) => Err(refusal.errors),
    }
}
