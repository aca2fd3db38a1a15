//! Parses command-line arguments according to a table of settings.

use getopts::{Fail, HasArg, Occur, Options};

use bellwether_base::english::did_you_mean;
use bellwether_base::text::quoted;
use bellwether_settings as settings;
use bellwether_settings::types::{Setting, ValueKind};

use crate::given::{GivenSetting, SettingSource};

/// The parsed arguments after a command.
#[derive(PartialEq, Eq, Debug)]
pub struct ParsedArgs {
    /// The given values. The values of one setting are in the order of the command line.
    pub given: Vec<GivenSetting>,
    /// The arguments that belong to no option.
    pub free: Vec<String>,
    /// Whether `-h` or `--help` is among the arguments.
    pub wants_help: bool,
}

/// Parses the arguments `words`. The value of an option is the next argument, or follows `=`. The
/// value of a [`ValueKind::Flag`] must follow `=`, as in Go.
///
/// # Errors
/// For the first option that is unknown, lacks its value, or is repeated.
pub fn parse(
    table: impl Iterator<Item = &'static Setting> + Clone,
    words: &[String],
) -> Result<ParsedArgs, String> {
    let mut options = Options::new();
    options.optflagmulti("h", "help", "");
    for setting in table.clone() {
        let has_value = if setting.kind == ValueKind::Flag { HasArg::Maybe } else { HasArg::Yes };
        let occur = if setting.values_max > 1 { Occur::Multi } else { Occur::Optional };
        options.opt("", setting.name, "", "", has_value, occur);
    }
    let matches = options.parse(words).map_err(|fail| error(fail, table.clone(), words))?;
    let mut given = Vec::new();
    for setting in table {
        let mut texts = matches.opt_strs(setting.name);
        if texts.is_empty() && matches.opt_present(setting.name) {
            texts.push("true".into());
        }
        let given_here = |text| GivenSetting { setting, text, place: SettingSource::Flag };
        given.extend(texts.into_iter().map(given_here));
    }
    Ok(ParsedArgs { given, wants_help: matches.opt_present("help"), free: matches.free })
}

fn error(
    fail: Fail,
    table: impl Iterator<Item = &'static Setting> + Clone,
    words: &[String],
) -> String {
    match fail {
        Fail::ArgumentMissing(name) => {
            let setting = table.clone().find(|setting| setting.name == name);
            let value = setting.map_or("VALUE", |setting| setting.value);
            format!("--{name}: has no value; write --{name} {value}")
        }
        Fail::OptionDuplicated(name) => format!("--{name}: is given more than once"),
        Fail::UnexpectedArgument(name) => format!("--{name}: takes no value"),
        Fail::OptionMissing(name) => format!("--{name}: must be given"),
        Fail::UnrecognizedOption(name) if name.chars().count() == 1 => {
            short_option(&name, table, words)
        }
        Fail::UnrecognizedOption(name) => {
            let similar = settings::suggest(&name, table).map(|name| format!("--{name}"));
            format!("{} is not an option{}", quoted(&format!("--{name}")), did_you_mean(similar))
        }
    }
}

/// Go and Dkron 0.7 accept `-node` as a long option, but getopts reads it as four one-letter
/// options.
fn short_option(
    letter: &str,
    table: impl Iterator<Item = &'static Setting> + Clone,
    words: &[String],
) -> String {
    let is_it = |word: &&String| {
        word.strip_prefix('-').is_some_and(|rest| !rest.starts_with('-') && rest.contains(letter))
    };
    let Some(word) = words.iter().find(is_it) else {
        return format!("{} is not an option", quoted(&format!("--{letter}")));
    };
    let name = word.trim_start_matches('-').split('=').next().unwrap_or_default();
    let shown = quoted(&format!("-{name}"));
    if name.chars().count() < 2 {
        return format!("{shown} is not an option");
    }
    let long = if name == "help" { Some("help") } else { settings::suggest(name, table) };
    let hint = long.map(|long| format!(", as in --{long}")).unwrap_or_default();
    format!("{shown} is not an option; options are written with two dashes{hint}")
}
