//! The description of a command: its arguments, options, help and effect. The parser, the help, the
//! manual, the completions and the tests are all derived from these descriptions.

use std::sync::LazyLock;

use bellwether_base::text::quoted;
use bellwether_job::{ALL_FIELDS, JobField};

/// One command, such as `jobs` or `job delete`.
#[derive(PartialEq, Eq, Debug)]
pub struct Command {
    /// One word, or the word of a family and an action.
    pub name: &'static str,
    /// What the command may change.
    pub effect: Effect,
    /// Whether the command sends requests to an agent. It then has `--addr`.
    pub is_remote: bool,
    /// The positional arguments, in order.
    pub args: &'static [Arg],
    /// Other names that run the command.
    pub aliases: &'static [&'static str],
    /// Names that are too ambiguous to run the command. Their error message suggests it.
    pub guesses: &'static [&'static str],
    pub(super) own_options: &'static [Opt],
    /// Whether each key of a job is an option, too.
    pub(super) takes_job_keys: bool,
    /// A clause for the overview.
    pub(super) summary: &'static str,
    /// Paragraphs, which are wrapped, and examples, which are indented by two spaces.
    pub(super) description: &'static str,
    /// The command to suggest if this one, which is about all jobs, is given a name.
    pub(super) for_one_job: Option<&'static str>,
}

/// What a command may change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Nothing. Its client refuses to send a change.
    Reads,
    /// The cluster or files. It has `--dry-run`.
    Changes,
    /// Whatever its own clients request, until it is stopped.
    Serves,
}

/// A positional argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Arg {
    /// The placeholder in the help.
    pub name: &'static str,
    /// Whether the argument must be given.
    pub is_required: bool,
    /// Whether it takes all remaining words.
    pub repeats: bool,
    pub(super) kind: Kind,
    /// The option for which the argument is a short form.
    pub(super) option: Option<&'static Opt>,
}

/// An option.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Opt {
    /// The long name, without dashes.
    pub name: &'static str,
    /// The placeholder of the value; `None` for a flag.
    pub value: Option<&'static str>,
    /// A second long name.
    pub alias: Option<&'static str>,
    pub(super) short: Option<char>,
    pub(super) kind: Kind,
    pub(super) repeats: bool,
    /// The option without which this one has no effect.
    pub(super) requires: Option<&'static str>,
    /// The option that contradicts this one.
    pub(super) excludes: Option<&'static str>,
    /// The query parameter that carries the option to the agent.
    pub(super) parameter: Option<&'static str>,
    /// The key of a job that the option sets.
    pub(super) job_key: Option<&'static str>,
    pub(super) help: &'static str,
}

/// What the value of an argument or an option is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Text,
    /// A name, which is never empty.
    Name,
    /// The same, for which the completion offers these values.
    NameOf(&'static [Values]),
    /// Any text, for which the completion offers these values.
    TextOf(&'static [Values]),
    /// A schedule, which needs quotes in a shell.
    Schedule,
    File,
    Directory,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// One of these [`FORMATS`].
    Format(&'static [&'static str]),
    /// A part of a job key whose value is an object, as `KEY=VALUE`.
    Part,
    /// `KEY=VALUE`, which selects jobs. It may stand anywhere among the other arguments.
    Selector,
    /// A command line of another program.
    Program,
    /// The name of one of these commands.
    Command,
}

/// What the completion asks this program for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Values {
    Jobs,
    DisabledJobs,
    SilencedJobs,
    DeletedJobs,
    Runs,
    OpenRuns,
    /// Those of the job in the first argument.
    Versions,
    Nodes,
    Sets,
    JobStates,
    /// Several, separated by commas.
    RunStates,
    AuditActions,
}

impl Kind {
    pub(super) const JOB: Self = Self::NameOf(&[Values::Jobs]);
    pub(super) const JOB_OR_DELETED: Self = Self::NameOf(&[Values::Jobs, Values::DeletedJobs]);
    pub(super) const NODE: Self = Self::NameOf(&[Values::Nodes]);
}

/// All values of `--output`.
pub(super) const FORMATS: &[&str] = &["wide", "name", "json"];

pub(super) const ADDR: Opt = Opt::value("addr", "ADDRESS").help(
    "The agent's socket, its HOST:PORT, or a URL such as https://HOST:PORT/PATH. Default: \
     $BELLWETHER_ADDR, or the agent of this host.",
);
pub(super) const CA_FILE: Opt = Opt::value("ca-file", "FILE")
    .kind(Kind::File)
    .help("The CAs for https. Default: $BELLWETHER_CA_FILE, or those of the system.");
pub(super) const CLIENT_CERT: Opt = Opt::value("client-cert", "FILE")
    .kind(Kind::File)
    .help("The client certificate for https. Default: $BELLWETHER_CLIENT_CERT.");
pub(super) const CLIENT_KEY: Opt = Opt::value("client-key", "FILE")
    .kind(Kind::File)
    .help("Its key, if that is in another file. Default: $BELLWETHER_CLIENT_KEY.");
pub(super) const VERBOSE: Opt = Opt::flag("verbose")
    .help("Logs each address that is tried, and each request with its status, to standard error.");
/// The options of all commands that send requests to an agent.
const REMOTE: &[Opt] = &[ADDR, CA_FILE, CLIENT_CERT, CLIENT_KEY, VERBOSE];
pub(super) const DRY_RUN: Opt =
    Opt::flag("dry-run").help("Prints what would be done, and changes nothing.");
pub(super) const HELP: Opt = Opt::flag("help").short('h').help("Prints the help of the command.");

/// The keys of a job that are arguments of `add`.
const POSITIONAL_KEYS: [&str; 3] = ["name", "schedule", "command"];

/// An option for each other key of a job.
static JOB_KEYS: LazyLock<Vec<Opt>> = LazyLock::new(|| {
    static TEXTS: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
        ALL_FIELDS.iter().map(|field| (field.key.replace('_', "-"), field.manual())).collect()
    });
    let all = ALL_FIELDS
        .iter()
        .zip(&*TEXTS)
        .filter(|(field, _)| !POSITIONAL_KEYS.contains(&field.key) && !field.is_set_by_node);
    all.map(|(field, (name, help))| Opt::for_key(field, name).help(help)).collect()
});

impl Command {
    pub(super) const fn new(name: &'static str, effect: Effect, summary: &'static str) -> Self {
        Self {
            name,
            effect,
            is_remote: false,
            args: &[],
            aliases: &[],
            guesses: &[],
            own_options: &[],
            takes_job_keys: false,
            summary,
            description: "",
            for_one_job: None,
        }
    }

    pub(super) const fn args(self, args: &'static [Arg]) -> Self {
        Self { args, ..self }
    }

    pub(super) const fn takes(self, own_options: &'static [Opt]) -> Self {
        Self { own_options, ..self }
    }

    pub(super) const fn takes_job_keys(self) -> Self {
        Self { takes_job_keys: true, ..self }
    }

    pub(super) const fn aliases(self, aliases: &'static [&'static str]) -> Self {
        Self { aliases, ..self }
    }

    pub(super) const fn guesses(self, guesses: &'static [&'static str]) -> Self {
        Self { guesses, ..self }
    }

    pub(super) const fn for_one_job(self, command: &'static str) -> Self {
        Self { for_one_job: Some(command), ..self }
    }

    pub(super) const fn help(self, description: &'static str) -> Self {
        Self { description, ..self }
    }

    /// All options that the command uses, except the settings of a daemon.
    pub fn options(&self) -> impl Iterator<Item = &'static Opt> + Clone + use<> {
        let keys = if self.takes_job_keys { JOB_KEYS.as_slice() } else { &[] };
        let dry_run: &[Opt] = if self.effect == Effect::Changes { &[DRY_RUN] } else { &[] };
        let remote = if self.is_remote { REMOTE } else { &[] };
        let common = dry_run.iter().chain(remote).chain([&HELP]);
        self.own_options.iter().chain(keys).chain(common)
    }

    /// The first word of the name.
    pub(super) fn family(&self) -> &'static str {
        self.name.split_once(' ').map_or(self.name, |(family, _)| family)
    }

    /// The second word of the name.
    pub(super) fn action(&self) -> Option<&'static str> {
        self.name.split_once(' ').map(|(_, action)| action)
    }

    /// Whether `name` runs this command.
    pub(super) fn is_named(&self, name: &str) -> bool {
        self.name == name || self.aliases.contains(&name)
    }

    /// The arguments as the help shows them, each after a space.
    pub(super) fn synopsis(&self) -> String {
        let mut text = String::new();
        for arg in self.args {
            text += if arg.kind == Kind::Program { " -- " } else { " " };
            if arg.is_required {
                text += arg.name;
            } else {
                text += &format!("[{}]", arg.name);
            }
            if arg.repeats {
                text += "...";
            }
        }
        text
    }
}

impl Arg {
    pub(super) const fn new(name: &'static str, kind: Kind) -> Self {
        Self { name, is_required: true, repeats: false, kind, option: None }
    }

    pub(super) const fn for_option(name: &'static str, option: &'static Opt) -> Self {
        Self { option: Some(option), ..Self::new(name, option.kind).optional() }
    }

    pub(super) const fn kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    pub(super) const fn optional(self) -> Self {
        Self { is_required: false, ..self }
    }

    pub(super) const fn repeated(self) -> Self {
        Self { repeats: true, ..self }
    }
}

impl Opt {
    pub(super) const fn flag(name: &'static str) -> Self {
        Self {
            name,
            value: None,
            alias: None,
            short: None,
            kind: Kind::Text,
            repeats: false,
            requires: None,
            excludes: None,
            parameter: None,
            job_key: None,
            help: "",
        }
    }

    pub(super) const fn value(name: &'static str, value: &'static str) -> Self {
        Self { value: Some(value), ..Self::flag(name) }
    }

    fn for_key(field: &JobField, name: &'static str) -> Self {
        let option = match (field.key, field.stored_default) {
            ("run_as_user", _) => Self::value("user", "USER").alias(name),
            ("shell", _) => Self::value(name, "SHELL"),
            (_, "false") => Self::flag(name),
            (_, "{}") | ("notify", _) => Self::value(name, "KEY=VALUE").kind(Kind::Part).repeated(),
            _ => Self::value(name, "VALUE"),
        };
        Self { job_key: Some(field.key), ..option }
    }

    pub(super) const fn repeated(self) -> Self {
        Self { repeats: true, ..self }
    }

    pub(super) const fn short(self, letter: char) -> Self {
        Self { short: Some(letter), ..self }
    }

    pub(super) const fn alias(self, name: &'static str) -> Self {
        Self { alias: Some(name), ..self }
    }

    pub(super) const fn kind(self, kind: Kind) -> Self {
        Self { kind, ..self }
    }

    pub(super) const fn requires(self, option: &'static str) -> Self {
        Self { requires: Some(option), ..self }
    }

    pub(super) const fn excludes(self, option: &'static str) -> Self {
        Self { excludes: Some(option), ..self }
    }

    /// Sends the option as the query parameter of the same name.
    pub(super) const fn sent(self) -> Self {
        self.sent_as(self.name)
    }

    pub(super) const fn sent_as(self, parameter: &'static str) -> Self {
        Self { parameter: Some(parameter), ..self }
    }

    pub(super) const fn help(self, help: &'static str) -> Self {
        Self { help, ..self }
    }

    /// Whether `--NAME` is this option. A key of a job may be spelt as in a file.
    pub fn is_named(&self, name: &str) -> bool {
        [Some(self.name), self.alias, self.job_key].contains(&Some(name))
    }
}

/// A command with options and arguments that fit its description.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommandLine {
    pub(super) command: &'static Command,
    /// The options in the order given. The value of a flag is empty.
    pub(super) options: Vec<(&'static Opt, String)>,
    pub(super) args: Vec<String>,
    /// What was accepted although it has no effect.
    pub(super) warnings: Vec<String>,
}

impl CommandLine {
    pub(super) fn has(&self, option: &str) -> bool {
        self.option(option).is_some()
    }

    pub(super) fn option(&self, option: &str) -> Option<&str> {
        let found = self.options.iter().find(|(given, _)| given.name == option);
        found.map(|(_, value)| value.as_str())
    }

    /// The value of an option that is an integer from 1 to `max`.
    ///
    /// # Errors
    /// A message, if the value is anything else.
    pub(super) fn number(&self, option: &str, max: u64) -> Result<Option<u64>, String> {
        let Some(text) = self.option(option) else { return Ok(None) };
        let number = text.parse().ok().filter(|number| (1..=max).contains(number));
        number.map(Some).ok_or_else(|| {
            let end = if max == u64::MAX { String::new() } else { format!(" to {max}") };
            format!("--{option}: {} is not a number from 1{end}", quoted(text))
        })
    }

    /// The argument at `index`; empty if it was not given.
    pub(super) fn arg(&self, index: usize) -> &str {
        self.args.get(index).map_or("", String::as_str)
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.has(DRY_RUN.name)
    }
}
