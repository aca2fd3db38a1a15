//! The help of the commands and their list in bellwether(1), made from the table of commands.

use std::fmt::Write;

use super::wrapped;
use crate::command::{Command, Kind, Opt};
use crate::parser::actions;
use crate::table::GROUPS;
use crate::{help, table};

const JOB_KEYS: &str = "Each key of bellwether-job(5) is an option, with a value as in a job \
                        file. --user sets run_as_user.";

/// The commands that most people need. With one more, the overview would not fit on a screen.
const COMMON: [&str; 15] = [
    "status",
    "ui",
    "jobs",
    "runs",
    "upcoming",
    "output",
    "why",
    "run",
    "rerun",
    "ack",
    "kill",
    "silence",
    "add",
    "job edit",
    "job disable",
];

/// What the states of jobs and runs mean.
pub(crate) const STATES: &str = include_str!("states.txt");

/// A part of a description.
enum Block<'a> {
    /// Sentences, which may be wrapped anywhere.
    Text(String),
    /// Lines that are shown as they are, with their indentation.
    Literal(Vec<&'a str>),
    /// The end of a paragraph.
    Break,
}

/// The help of a command or a family; the overview for `None`.
pub(crate) fn text(name: Option<&str>) -> String {
    match name {
        None => overview(),
        Some("agent") => help::agent(),
        Some("launcher") => help::launcher(),
        Some(name) => table::find(name).map_or_else(|| family(name), |row| command(&row.command)),
    }
}

fn overview() -> String {
    let common = COMMON.iter().filter_map(|name| table::find(name)).map(|row| &row.command);
    include_str!("overview.txt").replace("{commands}\n", &summaries(common))
}

/// The overview with all commands.
pub(crate) fn all_commands() -> String {
    let groups = GROUPS.iter().map(|(heading, rows)| {
        format!("{heading}:\n{}\n", summaries(rows.iter().map(|row| &row.command)))
    });
    include_str!("all.txt").replace("{commands}\n", &groups.collect::<String>())
}

fn family(name: &str) -> String {
    format!(
        "Usage: bellwether {name} ACTION [OPTION]... [ARGUMENT]...\n\n{}\n\
         For the options of an action: bellwether help {name} ACTION\n",
        summaries(actions(name))
    )
}

fn summaries(commands: impl Iterator<Item = &'static Command>) -> String {
    let width = table::rows().map(|row| row.command.name.len()).max().unwrap_or(0);
    commands.map(|command| format!("  {:<width$} {}\n", command.name, command.summary)).collect()
}

fn command(command: &Command) -> String {
    let name = command.name;
    let mut text = format!("Usage: bellwether {name} [OPTION]...{}\n\n", command.synopsis());
    for block in blocks(command) {
        text += &match block {
            Block::Text(sentences) => wrapped(&sentences, ""),
            Block::Literal(lines) => lines.join("\n") + "\n",
            Block::Break => "\n".into(),
        };
    }
    text.push_str("\nOptions:\n");
    for option in command.options().filter(|option| option.job_key.is_none()) {
        let value = option.value.map_or(String::new(), |value| format!(" {value}"));
        let _ = writeln!(text, "  {}{value}", spellings(option).join(", "));
        text += &wrapped(&option_help(option), "      ");
    }
    if actions(name).next().is_some() {
        let _ = write!(text, "\nSee also:\n{}", summaries(actions(name)));
    }
    text
}

/// The description of a command, and what follows from the rest of its row.
fn blocks(command: &Command) -> Vec<Block<'static>> {
    let mut blocks = Vec::new();
    for line in command.description.lines() {
        match (line.starts_with("  "), blocks.last_mut()) {
            _ if line.is_empty() => blocks.push(Block::Break),
            (true, Some(Block::Literal(lines))) => lines.push(line),
            (true, _) => blocks.push(Block::Literal(vec![line])),
            (false, Some(Block::Text(text))) => text.extend([" ", line]),
            (false, _) => blocks.push(Block::Text(line.to_owned())),
        }
    }
    let mut add = |text| blocks.extend([Block::Break, Block::Text(text)]);
    if command.takes_job_keys {
        let keys = |is_meant: fn(&&Opt) -> bool| {
            let keys = command.options().filter(|option| option.job_key.is_some()).filter(is_meant);
            let mut names: Vec<_> = keys.map(|option| format!("--{}", option.name)).collect();
            names.sort_unstable();
            names.join(", ")
        };
        add(JOB_KEYS.into());
        add(format!("With a value: {}.", keys(|key| key.value.is_some() && !key.repeats)));
        add(format!("With KEY=VALUE, repeatable: {}.", keys(|key| key.kind == Kind::Part)));
        add(format!("Without a value: {}.", keys(|key| key.value.is_none())));
    }
    if !command.aliases.is_empty() {
        add(format!("Also called: {}.", command.aliases.join(", ")));
    }
    blocks
}

/// The names of an option with their dashes, the short one first.
fn spellings(option: &Opt) -> Vec<String> {
    let long = [option.name].into_iter().chain(option.alias).map(|name| format!("--{name}"));
    option.short.map(|letter| format!("-{letter}")).into_iter().chain(long).collect()
}

fn option_help(option: &Opt) -> String {
    let requires = option.requires.map(|other| format!(" Requires --{other}."));
    let excludes = option.excludes.map(|other| format!(" Excludes --{other}."));
    [option.help.to_owned()].into_iter().chain(requires).chain(excludes).collect()
}

/// The commands as subsections of mdoc(7), for bellwether(1).
#[cfg(test)]
pub(crate) fn man_commands() -> String {
    let group = |(heading, rows): &(&str, &[table::CommandRow])| {
        let items: String = rows.iter().map(|row| man_command(&row.command)).collect();
        format!(".Ss {heading}\n.Bl -tag -width Ds\n{items}.El\n")
    };
    GROUPS.iter().map(group).collect()
}

#[cfg(test)]
fn man_command(command: &Command) -> String {
    let has_dry_run = command.effect == crate::command::Effect::Changes;
    let dry_run = if has_dry_run { " Oo Fl -dry-run Oc" } else { "" };
    let args = if command.args.is_empty() { "" } else { " Ar" };
    let synopsis = command.synopsis().replace('|', " | ").replace("--", "\\-\\-");
    let mut text = format!(".It Cm {}{dry_run}{args}{synopsis}\n", command.name);
    if command.name == "next" {
        return text + "Shows when a schedule is due.\nSee\n.Xr bellwether-next 1 .\n";
    }
    for block in blocks(command) {
        text += &match block {
            Block::Text(sentences) => help::man_text(&sentences),
            Block::Literal(lines) => {
                let lines: String = lines.iter().map(|line| format!("{}\n", &line[2..])).collect();
                let lines = lines.replace('\'', "\\(aq").replace('-', "\\-");
                format!(".Bd -literal -offset indent\n{lines}.Ed\n")
            }
            Block::Break => ".Pp\n".into(),
        };
    }
    let (common, specific): (Vec<&Opt>, Vec<&Opt>) =
        command.own_options.iter().partition(|option| table::COMMON_OPTIONS.contains(option));
    if !common.is_empty() {
        let names: Vec<_> = common.into_iter().map(common_option).collect();
        text.push_str(".Pp\n");
        text += &help::man_text(&format!("Common options: {}.", names.join(", ")));
    }
    if specific.is_empty() {
        return text;
    }
    text.push_str(".Bl -tag -width Ds\n");
    for option in specific {
        let names: Vec<_> = spellings(option).iter().map(|s| s.replacen('-', "Fl ", 1)).collect();
        let value = option.value.map_or(String::new(), |value| format!(" Ar {value}"));
        let help = help::man_text(&option_help(option));
        let _ = write!(text, ".It {}{value}\n{help}", names.join(" , "));
    }
    text + ".El\n"
}

/// How a command names an option that bellwether(1) describes once for all commands.
#[cfg(test)]
fn common_option(option: &Opt) -> String {
    match option.kind {
        Kind::Format(formats) => format!("-o {}", formats.join("|")),
        _ => format!("--{}", option.name),
    }
}
