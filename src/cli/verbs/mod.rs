//! The verbs of daily use. Each asks a running agent, and all of them are rows of one table, from
//! which the parser, the help, the manual and the completion are made.

mod apply;
mod asker;
mod backup;
mod changes;
mod edit;
mod follow;
mod lists;
mod mark;
mod report;
mod rows;
mod status;
mod table;
mod ui;
mod voters;

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use getopts::{Fail, Options};
use log::error;

use super::client::REFUSED;
use super::{World, quoted};
use crate::sys::clock;
use crate::text::{escape_control, nearest};
use crate::time::Wall;
use asker::{Asker, PATIENCE};
pub(super) use table::VERBS;

/// How long the completion waits for the names of jobs.
const NAMES_PATIENCE: Duration = Duration::from_millis(200);

/// One verb that asks an agent.
pub(super) struct AskingVerb {
    pub(super) name: &'static str,
    /// The words after the verb, as the help shows them.
    pub(super) args: &'static str,
    /// What the first word must be; empty if it can be anything.
    pub(super) actions: &'static [&'static str],
    /// How many words there must be.
    pub(super) words: (usize, usize),
    /// What the verb does, for the overview: a clause without a full stop.
    pub(super) about: &'static str,
    pub(super) options: &'static [VerbOption],
    /// More about the verb, and examples: lines of at most 80 characters.
    pub(super) more: &'static str,
    run: fn(&Asked<'_>) -> Result<ExitCode, Refusal>,
}

/// An option of a verb.
pub(super) struct VerbOption {
    /// The letter; empty if there is none.
    pub(super) short: &'static str,
    pub(super) name: &'static str,
    /// What the value is; empty for an option without a value.
    pub(super) value: &'static str,
    /// What it does, as a sentence.
    pub(super) help: &'static str,
}

/// The options that all of these verbs have.
pub(super) const COMMON: [VerbOption; 1] = [VerbOption {
    short: "",
    name: "addr",
    value: "ADDRESS",
    help: "The agent's socket, or its HOST:PORT. Default: as for bellwether api.",
}];

/// The parsed arguments of one of these verbs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VerbLine {
    verb: &'static str,
    /// The options by name; an option without a value has an empty one.
    options: BTreeMap<&'static str, String>,
    words: Vec<String>,
}

/// What a verb is asked to do, and where it prints.
struct Asked<'a> {
    asker: Asker<'a>,
    line: &'a VerbLine,
    out: std::cell::RefCell<&'a mut dyn Write>,
    now: Wall,
    /// Whether a person reads the output.
    is_terminal: bool,
    /// Whether the terminal shows colours.
    has_colours: bool,
}

impl Asked<'_> {
    fn has(&self, option: &'static str) -> bool {
        self.line.options.contains_key(option)
    }

    fn option(&self, option: &'static str) -> Option<&str> {
        self.line.options.get(option).map(String::as_str)
    }

    fn word(&self, at: usize) -> &str {
        self.line.words.get(at).map_or("", String::as_str)
    }

    /// Prints text at once. A reader that has gone ends the program quietly.
    fn print(&self, text: &[u8]) -> Result<(), Refusal> {
        let mut out = self.out.borrow_mut();
        out.write_all(text).and_then(|()| out.flush()).map_err(Refusal::write)
    }
}

/// Why a verb did not do what it was asked to.
#[derive(Debug)]
struct Refusal {
    code: u8,
    /// A sentence without a full stop; empty if there is nothing to say.
    sentence: String,
}

impl Refusal {
    fn new(code: u8, sentence: impl Into<String>) -> Self {
        Self { code, sentence: sentence.into() }
    }

    /// The refusal of a parameter, which the user knows as an option.
    fn about(self, parameter: &str, option: &str) -> Self {
        match self.sentence.strip_prefix(parameter) {
            Some(rest) => Self { sentence: format!("{option}{rest}"), ..self },
            None => self,
        }
    }

    fn write(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Self::new(0, ""),
            _ => Self::new(REFUSED, format!("cannot write to standard output: {error}")),
        }
    }
}

/// The verb with this name, if it asks an agent.
pub(super) fn find(name: &str) -> Option<&'static AskingVerb> {
    VERBS.iter().find(|verb| verb.name == name)
}

/// Parses the arguments after the verb.
///
/// # Errors
/// A clause that describes what is wrong with the arguments.
pub(super) fn parse(verb: &'static AskingVerb, words: &[String]) -> Result<VerbLine, String> {
    let mut options = Options::new();
    for VerbOption { short, name, value, .. } in verb.options.iter().chain(&COMMON) {
        if value.is_empty() {
            options.optflag(short, name, "")
        } else {
            options.optopt(short, name, "", "")
        };
    }
    let found = options.parse(words).map_err(|fail| wrong_option(verb, &fail))?;
    let given = verb.options.iter().chain(&COMMON).filter(|option| found.opt_present(option.name));
    let given = given.map(|option| (option.name, found.opt_str(option.name).unwrap_or_default()));
    let (least, most) = verb.words;
    match found.free.get(most) {
        _ if found.free.len() < least => {
            return Err(format!("{} needs {}", verb.name, verb.args));
        }
        Some(word) => return Err(format!("{} is one word too many", quoted(word))),
        None => {}
    }
    match found.free.first() {
        Some(word) if !verb.actions.is_empty() && !verb.actions.contains(&word.as_str()) => {
            let shown = quoted(word);
            return Err(match nearest(word, verb.actions.iter().copied()) {
                Some(near) => format!("{shown} is not an action; did you mean {near}?"),
                None => format!("{shown} is none of {}", verb.actions.join(", ")),
            });
        }
        _ => {}
    }
    Ok(VerbLine { verb: verb.name, options: given.collect(), words: found.free })
}

/// Says what is wrong with an option, and which one may be meant.
fn wrong_option(verb: &AskingVerb, fail: &Fail) -> String {
    let all = || verb.options.iter().chain(&COMMON);
    match fail {
        Fail::UnrecognizedOption(word) => {
            let dashes = if word.chars().count() == 1 { "-" } else { "--" };
            let near = nearest(word, all().map(|option| option.name));
            let near = near.map_or(String::new(), |near| format!("; did you mean --{near}?"));
            format!(
                "{} is not an option of {}{near}",
                quoted(&(dashes.to_owned() + word)),
                verb.name
            )
        }
        Fail::ArgumentMissing(word) => {
            let option = all().find(|option| option.name == word || option.short == word);
            match option {
                Some(VerbOption { name, value, .. }) => format!("write --{name} {value}"),
                None => escape_control(&fail.to_string()),
            }
        }
        _ => escape_control(&fail.to_string()),
    }
}

/// Asks the agent, and prints what it says.
pub(super) fn run<'a>(line: &'a VerbLine, world: &'a World, out: &'a mut dyn Write) -> ExitCode {
    let Some(verb) = find(line.verb) else { return ExitCode::FAILURE };
    let address = line.options.get("addr").map(String::as_str);
    let is_terminal = std::io::stdout().is_terminal();
    let asked = Asked {
        asker: Asker { address, world, patience: PATIENCE.into() },
        line,
        out: out.into(),
        now: clock::now().wall,
        is_terminal,
        has_colours: is_terminal && mark::wants_colours(world),
    };
    (verb.run)(&asked).unwrap_or_else(|refusal| {
        if !refusal.sentence.is_empty() {
            error!("{}", refusal.sentence);
        }
        ExitCode::from(refusal.code)
    })
}

/// Prints the names of the jobs that begin with `start`, for the completion. Whoever presses the
/// tab key does not wait for an agent that is slow or away.
pub(super) fn print_names(start: &str, world: &World, out: &mut dyn Write) -> ExitCode {
    let (sender, receiver) = mpsc::channel();
    let wanted = start.to_owned();
    let world = World { variables: world.variables.clone(), ..World::real() };
    thread::spawn(move || {
        let asker = Asker { address: None, world: &world, patience: NAMES_PATIENCE.into() };
        let _ = sender.send(asker.names(&wanted));
    });
    let names = receiver.recv_timeout(NAMES_PATIENCE).ok().and_then(Result::ok);
    let lines = names.unwrap_or_default().into_iter().map(|name| name + "\n");
    super::print(&lines.collect::<String>(), out)
}

/// The options of a verb, for the completion.
pub(super) fn words(verb: &AskingVerb) -> String {
    let all = verb.options.iter().chain(&COMMON);
    all.map(|option| format!("--{}", option.name)).collect::<Vec<_>>().join(" ")
}
