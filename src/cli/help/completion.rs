//! The completions for bash, zsh and fish: made from the tables of commands and settings, and the
//! templates in the directory `help`.

use std::fmt::Write;

use bellwether_job::shell_words::shell_word;
use bellwether_settings as settings;
use bellwether_settings::types::{Setting, ValueKind};

use crate::command::{Command, Kind, Opt};
use crate::parser::{action_list, actions};
use crate::{commands, help, table};

/// Expands to [`Candidates::Values`] in bash.
const BASH_VALUES: &str = "$(_bellwether_values)";

/// A shell with a completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InteractiveShell {
    /// GNU bash.
    Bash,
    /// The Z shell.
    Zsh,
    /// The friendly interactive shell.
    Fish,
}

/// What can follow the name of the program, of a family or of a command.
struct CompletionScope {
    /// The name and its aliases, each in double quotes and beginning with the program.
    names: Vec<String>,
    subcommands: Vec<Subcommand>,
    options: Vec<Opt>,
    args: Candidates,
}

/// A word that continues the name of a [`CompletionScope`].
struct Subcommand {
    word: &'static str,
    summary: String,
}

/// What a shell proposes for a value.
#[derive(Clone, Copy)]
enum Candidates {
    Words(&'static [&'static str]),
    Files,
    Directories,
    /// What `completion --word` prints.
    Values,
}

impl InteractiveShell {
    /// The shell with this name.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        match name {
            "bash" => Some(Self::Bash),
            "zsh" => Some(Self::Zsh),
            "fish" => Some(Self::Fish),
            _ => None,
        }
    }
}

/// The completion for `shell`.
pub(crate) fn text(shell: InteractiveShell) -> String {
    match shell {
        InteractiveShell::Bash => fill(include_str!("completion.bash"), " | ", bash),
        InteractiveShell::Zsh => fill(include_str!("completion.zsh"), " | ", zsh),
        InteractiveShell::Fish => fill(include_str!("completion.fish"), " ", fish),
    }
}

/// `separator` goes between the patterns of a case. `write` makes the code for one scope.
fn fill(template: &str, separator: &str, write: fn(&CompletionScope) -> String) -> String {
    let scopes = scopes();
    let names: Vec<_> = scopes.iter().map(|scope| scope.names.join(separator)).collect();
    template
        .replace("{names}", &names.join(&format!("{separator}\\\n            ")))
        .replace("{commands}\n", &scopes.iter().map(write).collect::<String>())
}

fn scopes() -> Vec<CompletionScope> {
    let mut scopes = vec![menu("", first_words())];
    for Subcommand { word: family, .. } in first_words() {
        if actions(family).next().is_none() {
            continue;
        }
        scopes.push(menu(&format!("help {family}"), action_words(family)));
        if table::find(family).is_none() {
            scopes.push(menu(family, action_words(family)));
        }
    }
    scopes.extend(commands().map(scope));
    scopes
}

/// A scope with nothing but subcommands.
fn menu(name: &str, subcommands: Vec<Subcommand>) -> CompletionScope {
    let names = vec![full_name(name)];
    CompletionScope { names, subcommands, options: Vec::new(), args: Candidates::Words(&[]) }
}

fn scope(command: &Command) -> CompletionScope {
    let mut kinds = command.args.iter().map(|arg| arg.kind);
    let kind = kinds.find(|kind| *kind != Kind::Text).unwrap_or(Kind::Text);
    let names = [&command.name].into_iter().chain(command.aliases);
    CompletionScope {
        names: names.map(|name| full_name(name)).collect(),
        subcommands: if kind == Kind::Command { first_words() } else { action_words(command.name) },
        options: match command.name {
            "agent" => help::works().map(option_of).collect(),
            "launcher" => settings::LAUNCHER.iter().map(option_of).collect(),
            _ => command.options().copied().collect(),
        },
        args: candidates(kind),
    }
}

fn full_name(name: &str) -> String {
    format!("\"{}\"", format!("bellwether {name}").trim_end())
}

fn first_words() -> Vec<Subcommand> {
    let mut words: Vec<_> = commands().map(Command::family).collect();
    words.sort_unstable();
    words.dedup();
    let mut subcommands = Vec::new();
    for word in words {
        let summary = match table::find(word) {
            Some(row) => row.command.summary.to_owned(),
            None => action_list(word),
        };
        subcommands.push(Subcommand { word, summary });
    }
    subcommands
}

fn action_words(family: &str) -> Vec<Subcommand> {
    let mut subcommands = Vec::new();
    for command in actions(family) {
        if let Some(word) = command.action() {
            subcommands.push(Subcommand { word, summary: command.summary.into() });
        }
    }
    subcommands
}

fn option_of(setting: &'static Setting) -> Opt {
    let with_value = Opt::value(setting.name, setting.value);
    let option = match &setting.kind {
        ValueKind::Flag => Opt::flag(setting.name).kind(Kind::Choice(&["true", "false"])),
        ValueKind::Word(words, _) => with_value.kind(Kind::Choice(words)),
        ValueKind::Path if setting.value == "DIR" => with_value.kind(Kind::Directory),
        ValueKind::Path => with_value.kind(Kind::File),
        _ => with_value,
    };
    Opt { repeats: setting.values_max > 1, ..option.help(setting.help) }
}

fn candidates(kind: Kind) -> Candidates {
    match kind {
        Kind::Choice(words) | Kind::Format(words) => Candidates::Words(words),
        Kind::File => Candidates::Files,
        Kind::Directory => Candidates::Directories,
        Kind::NameOf(_) | Kind::TextOf(_) => Candidates::Values,
        Kind::Text
        | Kind::Name
        | Kind::Schedule
        | Kind::Selector
        | Kind::Part
        | Kind::Program
        | Kind::Command => Candidates::Words(&[]),
    }
}

fn bash(scope: &CompletionScope) -> String {
    let options: Vec<_> = scope.options.iter().map(|option| format!("--{}", option.name)).collect();
    let mut text = format!("        {})\n", scope.names.join(" | "));
    let _ = writeln!(text, "            options=\"{}\"", options.join(" "));
    text.push_str("            case $before in\n");
    for option in scope.options.iter().filter(|option| option.value.is_some()) {
        let short = match option.short {
            Some(letter) => format!("-{letter} | "),
            None => String::new(),
        };
        let words = compgen_options(candidates(option.kind));
        let _ = writeln!(text, "                {short}--{}) words=({words}) ;;", option.name);
    }
    let mut subcommands: Vec<_> = scope.subcommands.iter().map(|one| one.word).collect();
    let words = if subcommands.is_empty() {
        compgen_options(scope.args)
    } else {
        if matches!(scope.args, Candidates::Values) {
            subcommands.push(BASH_VALUES);
        }
        compgen_words(&subcommands)
    };
    text + &format!("                *) words=({words}) ;;\n            esac ;;\n")
}

fn compgen_options(candidates: Candidates) -> String {
    match candidates {
        Candidates::Words(words) => compgen_words(words),
        Candidates::Files => "-f".into(),
        Candidates::Directories => "-d".into(),
        Candidates::Values => compgen_words(&[BASH_VALUES]),
    }
}

fn compgen_words(words: &[&str]) -> String {
    format!("-W \"{}\"", words.join(" "))
}

fn zsh(scope: &CompletionScope) -> String {
    let mut text = format!("        {})\n", scope.names.join(" | "));
    for Subcommand { word, summary } in &scope.subcommands {
        let item = shell_word(&format!("{word}:{summary}"));
        let _ = writeln!(text, "            subcommands+=({item})");
    }
    let mut specs: Vec<String> = scope.options.iter().flat_map(zsh_specs).collect();
    let args = if scope.subcommands.is_empty() {
        zsh_action(scope.args)
    } else if matches!(scope.args, Candidates::Values) {
        "{_bellwether_commands; _bellwether_values}".into()
    } else {
        "_bellwether_commands".into()
    };
    specs.push(format!("*: :{args}"));
    text.push_str("            _arguments :");
    for spec in specs {
        let _ = write!(text, " \\\n                {}", shell_word(&spec));
    }
    text + " ;;\n"
}

/// The arguments of `_arguments` for the long and the short form of `option`.
fn zsh_specs(option: &Opt) -> Vec<String> {
    let many = if option.repeats { "*" } else { "" };
    let about = about(option).replace('[', "\\[").replace(']', "\\]");
    let action = zsh_action(candidates(option.kind));
    let mut equals = "";
    let mut value = String::new();
    if let Some(placeholder) = option.value {
        equals = "=";
        value = format!(":{}:{action}", placeholder.replace(':', "\\:"));
    } else if matches!(option.kind, Kind::Choice(_)) {
        // A boolean setting takes its value only after `=`, and needs none.
        equals = "=-";
        value = format!("::BOOL:{action}");
    }
    let mut specs = vec![format!("{many}--{}{equals}[{about}]{value}", option.name)];
    if let Some(letter) = option.short {
        specs.push(format!("-{letter}[{about}]{value}"));
    }
    specs
}

fn zsh_action(candidates: Candidates) -> String {
    match candidates {
        Candidates::Words([]) => " ".to_owned(),
        Candidates::Words(words) => format!("({})", words.join(" ")),
        Candidates::Files => "_files".into(),
        Candidates::Directories => "_files -/".into(),
        Candidates::Values => "_bellwether_values".into(),
    }
}

fn fish(scope: &CompletionScope) -> String {
    let start = format!("complete -c bellwether -n '__bellwether_is {}'", scope.names.join(" "));
    let mut text = format!("{start} {}\n", fish_values(scope.args));
    for Subcommand { word, summary } in &scope.subcommands {
        let _ = writeln!(text, "{start} -a {word} -d {}", fish_quoted(summary));
    }
    for option in &scope.options {
        text.push_str(&start);
        if let Some(letter) = option.short {
            let _ = write!(text, " -s {letter}");
        }
        let _ = write!(text, " -l {}", option.name);
        if option.value.is_some() {
            let _ = write!(text, " -r {}", fish_values(candidates(option.kind)));
        }
        let _ = writeln!(text, " -d {}", fish_quoted(about(option)));
    }
    text
}

fn fish_values(candidates: Candidates) -> String {
    match candidates {
        Candidates::Words(words) => format!("-f -a '{}'", words.join(" ")),
        Candidates::Files => "-F".into(),
        Candidates::Directories => "-f -a '(__fish_complete_directories)'".into(),
        Candidates::Values => "-f -a '(__bellwether_values)'".into(),
    }
}

fn fish_quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// The first sentence about `option`, without its full stop.
fn about(option: &Opt) -> &'static str {
    option.help.split(". ").next().unwrap_or_default().trim_end_matches('.')
}
