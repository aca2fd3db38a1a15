//! Lets the copy of the service, in which `check-config` runs the agent, find its credentials.
//! systemd puts them into a directory with the name of the unit, which the settings spell out.

use super::World;
use super::given::GivenSetting;

/// The unit of the packaged agent.
pub const AGENT_UNIT: &str = "bellwether.service";
/// The beginning of the name of a copy. After a `-`, drop-ins for other units would apply to it.
pub const CHECK_UNIT_PREFIX: &str = "bellwether_check_";

const DIRECTORY: &str = "/run/credentials";

/// In a copy, replaces the paths of credentials of the service by those of the copy.
pub(super) fn follow(given: &mut [GivenSetting], world: &World) {
    let Some(own) = world.variable("CREDENTIALS_DIRECTORY") else { return };
    if !own.starts_with(&format!("{DIRECTORY}/{CHECK_UNIT_PREFIX}")) {
        return;
    }
    for given in given {
        if let Some(name) = given.text.strip_prefix(&format!("{DIRECTORY}/{AGENT_UNIT}/")) {
            given.text = format!("{own}/{name}");
        }
    }
}
