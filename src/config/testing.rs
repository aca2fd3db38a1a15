//! Settings for tests, in a world that does not depend on the host.

use std::io;
use std::path::Path;

use bellwether_settings as settings;

use crate::crypto_policy::{FIPS_FILE, POLICY_FILE};
use crate::{World, args, load};
use bellwether_agent::{Account, AgentSettings};

/// A world without variables and without the default file, but with the files that a test makes.
pub fn world(variables: &[(&str, &str)]) -> World {
    let variables = variables.iter().map(|(name, text)| (name.into(), text.into())).collect();
    World {
        variables,
        hostname: "alpha.example".into(),
        is_first_process: false,
        read_file: |path, max_bytes| {
            if [settings::CONFIG_FILE, FIPS_FILE, POLICY_FILE].map(Path::new).contains(&path) {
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
pub fn load(flags: &[&str], variables: &[(&str, &str)]) -> Result<AgentSettings, Vec<String>> {
    load_in(flags, &world(variables))
}

/// The settings of `bellwether agent FLAGS` in `world`.
pub fn load_in(flags: &[&str], world: &World) -> Result<AgentSettings, Vec<String>> {
    let words: Vec<String> = flags.iter().map(|&flag| flag.to_owned()).collect();
    let parsed = args::parse(settings::all(), &words).map_err(|error| vec![error])?;
    assert!(parsed.free.is_empty() && !parsed.wants_help, "{flags:?} start no agent");
    load::load(parsed.given, world)
}
