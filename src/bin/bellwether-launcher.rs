//! The program that runs as root. It contains only the crate of the launcher.
#![forbid(unsafe_code)]

use std::ffi::OsString;
use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    bellwether_launcher::command::main(&args)
}
