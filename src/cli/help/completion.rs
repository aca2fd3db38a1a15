//! The completions for bash, zsh and fish: made from the tables of commands and settings, and the
//! templates in the directory `help`.

use std::fmt::Write;

use bellwether_core::settings;
use bellwether_core::settings::types::{Setting, ValueKind};

use crate::command::{Command, Kind, Opt};
use crate::parser::{action_list, actions};
use crate::{commands, help, table};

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
struct Scope {
    /// The name and its aliases, each in double quotes and beginning with the program.
    names: Vec<String>,
    /// The words that continue the name, with their summaries.
    subcommands: Vec<(&'static str, String)>,
    options: Vec<Opt>,
    args: Candidates,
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
    let (template, separator, write): (_, _, fn(&Scope) -> String) = match shell {
        InteractiveShell::Bash => (include_str!("completion.bash"), " | ", bash),
        InteractiveShell::Zsh => (include_str!("completion.zsh"), " | ", zsh),
        InteractiveShell::Fish => (include_str!("completion.fish"), " ", fish),
    };
    let scopes = scopes();
    let names: Vec<_> = scopes.iter().map(|scope| scope.names.join(separator)).collect();
    template
        .replace("{names}", &names.join(&format!("{separator}\\\n            ")))
        .replace("{commands}\n", &scopes.iter().map(write).collect::<String>())
}

fn scopes() -> Vec<Scope> {
    let menu = |name: &str, subcommands| Scope {
        names: vec![full_name(name)],
        subcommands,
        options: Vec::new(),
        args: Candidates::Words(&[]),
    };
    let mut scopes = vec![menu("", first_words())];
    for (family, _) in first_words().into_iter().filter(|(word, _)| actions(word).count() > 0) {
        scopes.push(menu(&format!("help {family}"), action_words(family)));
        if table::find(family).is_none() {
            scopes.push(menu(family, action_words(family)));
        }
    }
    scopes.extend(commands().map(scope));
    scopes
}

fn scope(command: &Command) -> Scope {
    let mut kinds = command.args.iter().map(|arg| arg.kind);
    let kind = kinds.find(|kind| *kind != Kind::Text).unwrap_or(Kind::Text);
    let names = [&command.name].into_iter().chain(command.aliases);
    Scope {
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

fn first_words() -> Vec<(&'static str, String)> {
    let mut words: Vec<_> = commands().map(Command::family).collect();
    words.sort_unstable();
    words.dedup();
    let summary = |word| {
        table::find(word).map_or_else(|| action_list(word), |row| row.command.summary.to_owned())
    };
    words.into_iter().map(|word| (word, summary(word))).collect()
}

fn action_words(family: &str) -> Vec<(&'static str, String)> {
    actions(family)
        .filter_map(|command| Some((command.action()?, command.summary.into())))
        .collect()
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
        Kind::Text | Kind::Name | Kind::Schedule | Kind::Part | Kind::Program | Kind::Command => {
            Candidates::Words(&[])
        }
    }
}

fn bash(scope: &Scope) -> String {
    let list = |words: &[&str]| format!("-W \"{}\"", words.join(" "));
    let generator = |candidates| match candidates {
        Candidates::Words(words) => list(words),
        Candidates::Files => "-f".into(),
        Candidates::Directories => "-d".into(),
        Candidates::Values => list(&["$(_bellwether_values)"]),
    };
    let options: Vec<_> = scope.options.iter().map(|option| format!("--{}", option.name)).collect();
    let mut text = format!("        {})\n", scope.names.join(" | "));
    let _ = writeln!(text, "            options=\"{}\"", options.join(" "));
    text.push_str("            case $before in\n");
    for option in scope.options.iter().filter(|option| option.value.is_some()) {
        let short = option.short.map_or(String::new(), |letter| format!("-{letter} | "));
        let words = generator(candidates(option.kind));
        let _ = writeln!(text, "                {short}--{}) words=({words}) ;;", option.name);
    }
    let subcommands: Vec<_> = scope.subcommands.iter().map(|(word, _)| *word).collect();
    let words = match scope.args {
        _ if subcommands.is_empty() => generator(scope.args),
        Candidates::Values => list(&[&subcommands.join(" "), "$(_bellwether_values)"]),
        _ => list(&subcommands),
    };
    text + &format!("                *) words=({words}) ;;\n            esac ;;\n")
}

fn zsh(scope: &Scope) -> String {
    let action = |candidates| match candidates {
        Candidates::Words([]) => " ".to_owned(),
        Candidates::Words(words) => format!("({})", words.join(" ")),
        Candidates::Files => "_files".into(),
        Candidates::Directories => "_files -/".into(),
        Candidates::Values => "_bellwether_values".into(),
    };
    let quoted = |text: String| format!("'{}'", text.replace('\'', "'\\''"));
    let mut text = format!("        {})\n", scope.names.join(" | "));
    for (word, summary) in &scope.subcommands {
        let _ =
            writeln!(text, "            subcommands+=({})", quoted(format!("{word}:{summary}")));
    }
    let mut specs = Vec::new();
    for option in &scope.options {
        let many = if option.repeats { "*" } else { "" };
        let about = about(option).replace('[', "\\[").replace(']', "\\]");
        let action = action(candidates(option.kind));
        let (equals, value) = match (option.value, option.kind) {
            (Some(value), _) => ("=", format!(":{}:{action}", value.replace(':', "\\:"))),
            // A boolean setting takes its value only after `=`, and needs none.
            (None, Kind::Choice(_)) => ("=-", format!("::BOOL:{action}")),
            (None, _) => ("", String::new()),
        };
        specs.push(format!("{many}--{}{equals}[{about}]{value}", option.name));
        specs.extend(option.short.map(|letter| format!("-{letter}[{about}]{value}")));
    }
    let args = match scope.args {
        _ if scope.subcommands.is_empty() => action(scope.args),
        Candidates::Values => "{_bellwether_commands; _bellwether_values}".into(),
        _ => "_bellwether_commands".into(),
    };
    specs.push(format!("*: :{args}"));
    text.push_str("            _arguments :");
    for spec in specs {
        let _ = write!(text, " \\\n                {}", quoted(spec));
    }
    text + " ;;\n"
}

fn fish(scope: &Scope) -> String {
    let values = |candidates| match candidates {
        Candidates::Words(words) => format!("-f -a '{}'", words.join(" ")),
        Candidates::Files => "-F".into(),
        Candidates::Directories => "-f -a '(__fish_complete_directories)'".into(),
        Candidates::Values => "-f -a '(__bellwether_values)'".into(),
    };
    let quoted = |text: &str| format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"));
    let start = format!("complete -c bellwether -n '__bellwether_is {}'", scope.names.join(" "));
    let mut text = format!("{start} {}\n", values(scope.args));
    for (word, summary) in &scope.subcommands {
        let _ = writeln!(text, "{start} -a {word} -d {}", quoted(summary));
    }
    for option in &scope.options {
        let short = option.short.map_or(String::new(), |letter| format!(" -s {letter}"));
        let value = option.value.map(|_| format!(" -r {}", values(candidates(option.kind))));
        let name = option.name;
        let value = value.unwrap_or_default();
        let about = quoted(about(option));
        let _ = writeln!(text, "{start}{short} -l {name}{value} -d {about}");
    }
    text
}

/// The first sentence about `option`, without its full stop.
fn about(option: &Opt) -> &'static str {
    option.help.split(". ").next().unwrap_or_default().trim_end_matches('.')
}
