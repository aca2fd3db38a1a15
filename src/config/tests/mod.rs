//! Flags, variables and files, and the settings that result from them.

mod files;
mod layers;
mod notifications;
mod pass_env;
mod peers;
mod table;

use std::io;
use std::path::Path;

use crate::World;
use crate::testing::{load, load_in, world};
use bellwether_agent::{Account, AgentSettings};
