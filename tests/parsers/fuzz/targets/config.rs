//! The configuration file and the command line.

use super::checks::check_message;
use bellwether::agent::AgentSettings;
use bellwether::cli::{Invocation, try_parse_from};
use bellwether::config::given::GivenSetting;
use bellwether::config::{World, load};
use std::cell::RefCell;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

thread_local! {
    /// The content of the configuration file. [`World::read_file`] cannot be a closure.
    static FILE: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Each error names the file. Line ends and comments do not change the settings, and a further line
/// with an error is never ignored.
pub(crate) fn config_read(bytes: &[u8]) {
    let settings = match load_checked(Vec::new(), bytes) {
        Ok(settings) => settings,
        Err(errors) => {
            let path = bellwether::settings::CONFIG_FILE;
            return assert!(errors.iter().all(|error| error.starts_with(path)), "{errors:?}");
        }
    };
    let lines: Vec<&[u8]> = bellwether::key_value::lines(bytes).collect();
    if lines.iter().all(|line| line.len() + 2 <= bellwether::key_value::LINE_MAX_BYTES) {
        let commented = lines.join(&b" #\r\n"[..]);
        assert_eq!(load_checked(Vec::new(), &commented), Ok(settings));
    }
    assert!(load_checked(Vec::new(), &[bytes, b"\nno-such-key = 1"].concat()).is_err());
}

/// Each line is one argument. The arguments are an invocation or cause printable errors, and so do
/// the flags of an agent when they are loaded.
pub(crate) fn args_parse(bytes: &[u8]) {
    let args = bytes.split(|byte| *byte == b'\n').map(|arg| OsString::from_vec(arg.to_vec()));
    match try_parse_from(args) {
        Ok(Invocation::Agent(flags)) => drop(load_checked(flags, b"")),
        Ok(_) => {}
        Err(error) => check_errors(&error.errors),
    }
}

fn load_checked(flags: Vec<GivenSetting>, file: &[u8]) -> Result<AgentSettings, Vec<String>> {
    FILE.set(file.to_vec());
    let world = World {
        variables: vec![("HOME".into(), "/home/ann".into())],
        hostname: "host".into(),
        is_first_process: false,
        read_file: |_, _| Ok(FILE.take()),
        knows_zone: |name| ["UTC", "Europe/Paris"].contains(&name),
        find_account: |_| Ok(None),
    };
    let loaded = load::load(flags, &world);
    match &loaded {
        Ok(settings) => {
            settings.warnings.iter().for_each(|warning| check_message(warning));
            assert_eq!(bellwether::ident::check_name(&settings.node_name), Ok(()));
        }
        Err(errors) => check_errors(errors),
    }
    loaded
}

/// An error may continue with indented lines that show what would work.
fn check_errors(errors: &[String]) {
    assert!(!errors.is_empty());
    errors.iter().flat_map(|error| error.split("\n  ")).for_each(check_message);
}
