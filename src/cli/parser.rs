//! Finds the command that a command line names, and checks the rest against its description.
//!
//! Options may stand anywhere after the first word, also before the action of a family. `--` ends
//! them. Long options are never abbreviated, so that a new option cannot change an old script.

use bellwether_base::english::did_you_mean;
use bellwether_base::text::{escape_control, nearest, quoted};

use super::command::{Command, CommandLine, FORMATS, HELP, Kind, Opt, VERBOSE};
use super::lexer::{self, Token};
use super::table::CommandRow;
use super::{UsageError, commands, table};

/// What the words of a command line name.
pub(super) enum Named {
    /// A command, and the words that are not a part of its name.
    Command(&'static CommandRow, Vec<String>),
    /// A family, such as `job`, without an action.
    Family { name: &'static str, wants_help: bool },
}

/// Finds the command whose name begins with `first`.
///
/// # Errors
/// When there is none. The message names the commands that may be meant.
pub(super) fn find(first: &str, rest: &[String]) -> Result<Named, UsageError> {
    let is_related = |command: &&Command| {
        let mut names = command.aliases.iter().chain([&command.name]);
        names.any(|name| name.split(' ').next() == Some(first))
    };
    // The family's own actions come first: in `job -f x apply`, -f is not that of `job run`.
    let related = actions(first).chain(commands().filter(is_related));
    let tokens = lexer::split(rest, related.flat_map(Command::options));
    let action = tokens.iter().find_map(|token| match token {
        Token::Arg(index, word) => Some((*index, *word)),
        _ => None,
    });
    let named = action.and_then(|(at, word)| Some((at, table::find(&format!("{first} {word}"))?)));
    if let Some((at, row)) = named {
        return Ok(Named::Command(row, [&rest[..at], &rest[at + 1..]].concat()));
    }
    let family = actions(first).next().map(Command::family);
    match (table::find(first), family, action) {
        (Some(row), Some(family), Some((_, word)))
            if !row.command.args.is_empty() && meant(&format!("{family} {word}")).is_empty() =>
        {
            Ok(Named::Command(row, rest.to_vec()))
        }
        (_, Some(family), Some((_, word))) => {
            // The word may be the value of a misspelt option.
            let message = match tokens.first() {
                Some(Token::Unknown(option)) => not_an_option(option, family),
                _ => unknown_action(family, word),
            };
            Err(UsageError::of(Some(family), message))
        }
        (Some(row), ..) => Ok(Named::Command(row, rest.to_vec())),
        (None, Some(name), None) => {
            Ok(Named::Family { name, wants_help: position(&tokens, &HELP).is_some() })
        }
        (None, None, _) => Err(UsageError::of(None, unknown_command(first))),
    }
}

/// Parses the words after the name of `command`. Returns `None` if they ask for its help.
///
/// # Errors
/// A message about the first word that does not fit, or about what is missing.
pub(super) fn parse(
    command: &'static Command,
    words: &[String],
) -> Result<Option<CommandLine>, String> {
    let tokens = lexer::split(words, command.options());
    // `add x @daily df -h` must not exit with 0 without adding the job.
    if follows_program(command, &tokens, &HELP) {
        return Err(ambiguous_program(command));
    }
    if position(&tokens, &HELP).is_some() {
        return Ok(None);
    }
    // Many programs have this option, and the job would silently lack it.
    if follows_program(command, &tokens, &VERBOSE) {
        return Err(ambiguous_program(command));
    }
    let mut line =
        CommandLine { command, options: Vec::new(), args: Vec::new(), warnings: Vec::new() };
    let mut previous = 0;
    for token in tokens {
        match token {
            Token::Option(option, value) => add_option(&mut line, option, value)?,
            Token::Arg(index, word) => {
                if words[..index].last().is_some_and(|it| it == "--") && skips_schedule(&line, word)
                {
                    line.args.push(String::new());
                }
                add_arg(&mut line, word, index == previous + 1)?;
                previous = index;
            }
            Token::Unknown(option) => return Err(unknown_option(command, &option)),
            Token::Malformed(message) => return Err(message),
        }
    }
    if line.args.len() < command.args.iter().filter(|arg| arg.is_required).count() {
        return Err(format!("{} needs{}", command.name, command.synopsis()));
    }
    for (Opt { name, requires, excludes, .. }, _) in &line.options {
        if let Some(other) = requires.filter(|other| !line.has(other)) {
            return Err(format!("--{name} can only be used with --{other}"));
        }
        if let Some(other) = excludes.filter(|other| line.has(other)) {
            return Err(format!("--{name} cannot be used with --{other}"));
        }
    }
    Ok(Some(line))
}

/// The commands of a family that have an action word.
pub(super) fn actions(family: &str) -> impl Iterator<Item = &'static Command> {
    commands().filter(move |command| command.family() == family && command.action().is_some())
}

/// The action words of a family, separated by commas.
pub(super) fn action_list(family: &str) -> String {
    actions(family).filter_map(Command::action).collect::<Vec<_>>().join(", ")
}

fn position(tokens: &[Token<'_>], wanted: &Opt) -> Option<usize> {
    tokens.iter().position(|token| matches!(token, Token::Option(option, _) if *option == wanted))
}

/// Whether `option` first stands after the name of another program, for which it may be meant.
fn follows_program(command: &Command, tokens: &[Token<'_>], option: &Opt) -> bool {
    let Some(at) = position(tokens, option) else { return false };
    let args = tokens[..at].iter().filter(|token| matches!(token, Token::Arg(..))).count();
    command.args.iter().take(args).any(|arg| arg.kind == Kind::Program)
}

/// Whether `word`, the first after `--`, stands in the place of an optional schedule, and is none.
/// Scripts may have the schedule after `--`, too.
fn skips_schedule(line: &CommandLine, word: &str) -> bool {
    let next = line.command.args.get(line.args.len());
    next.is_some_and(|arg| arg.kind == Kind::Schedule && !arg.is_required)
        && !word.trim().is_empty()
        && bellwether_cron::parse(word.trim()).is_err()
}

fn add_option(line: &mut CommandLine, option: &'static Opt, value: String) -> Result<(), String> {
    let name = option.name;
    let command = line.command.name;
    let is_other_format = matches!(option.kind, Kind::Format(own) if !own.contains(&&*value));
    if is_other_format && FORMATS.contains(&&*value) {
        line.warnings.push(format!("--{name} {value} has no effect on {command}"));
    } else if line.has(name) && !option.repeats {
        return Err(format!("--{name}: is given more than once"));
    } else {
        check_value(option.kind, &value).map_err(|why| format!("--{name}: {why}"))?;
        line.options.push((option, value));
    }
    Ok(())
}

/// Adds an argument. `is_adjacent` is whether it directly follows the previous one.
fn add_arg(line: &mut CommandLine, word: &str, is_adjacent: bool) -> Result<(), String> {
    let args = line.command.args;
    let mut place = line.args.len();
    if args.last().is_some_and(|last| last.kind == Kind::Selector) {
        if word.contains('=') {
            line.args.push(word.to_owned());
            return Ok(());
        }
        place = line.args.iter().filter(|given| !given.contains('=')).count();
        if place + 1 >= args.len() {
            return Err(unexpected_arg(line.command, word));
        }
    }
    let arg = match (args.get(place), args.last()) {
        (Some(arg), _) => arg,
        // In `rsync --timeout 5 a b`, the option is not meant for this program.
        (None, Some(last)) if last.kind == Kind::Program && !is_adjacent => {
            return Err(ambiguous_program(line.command));
        }
        (None, Some(last)) if last.repeats => last,
        (None, _) => return Err(unexpected_arg(line.command, word)),
    };
    check_value(arg.kind, word).map_err(|why| format!("{}: {why}", arg.name))?;
    if let Some(option) = arg.option {
        add_option(line, option, word.to_owned())?;
    }
    line.args.push(word.to_owned());
    Ok(())
}

fn check_value(kind: Kind, value: &str) -> Result<(), String> {
    match kind {
        Kind::Name | Kind::NameOf(_) if value.is_empty() => Err("must not be empty".into()),
        Kind::Choice(words) | Kind::Format(words) if !words.contains(&value) => Err(match words {
            [only] => format!("{} is not {only}", quoted(value)),
            _ => format!("{} is none of {}", quoted(value), words.join(", ")),
        }),
        _ => Ok(()),
    }
}

fn ambiguous_program(command: &Command) -> String {
    format!(
        "it is not clear which words belong to COMMAND; write {}{}, and quote an argument that has \
         spaces",
        command.name,
        command.synopsis()
    )
}

fn not_an_option(option: &str, command: &str) -> String {
    format!("{} is not an option of {command}", quoted(option))
}

fn unknown_option(command: &Command, option: &str) -> String {
    let name = option.trim_start_matches('-');
    let names = command.options().flat_map(|option| option.alias.into_iter().chain([option.name]));
    let similar = names.clone().find(|known| *known == name).or_else(|| nearest(name, names));
    let program = command.args.last().filter(|arg| arg.kind == Kind::Program);
    let hint = match (similar, program) {
        (Some(similar), _) => did_you_mean([format!("--{similar}")]),
        (None, Some(arg)) => format!("; if it is a part of {}, write -- before that", arg.name),
        (None, None) => String::new(),
    };
    not_an_option(option, command.name) + &hint
}

fn unexpected_arg(command: &Command, word: &str) -> String {
    let singular = command.name.strip_suffix('s');
    let action = singular.and_then(|family| table::find(&format!("{family} {word}")));
    let hint = match (action, command.for_one_job) {
        (Some(row), _) => did_you_mean([row.command.name]),
        (None, Some(other)) => {
            format!("; for one job: bellwether {other} {}", escape_control(word))
        }
        (None, None) if command.args.iter().any(|arg| arg.kind == Kind::Schedule) => {
            "; a schedule needs quotes".into()
        }
        (None, None) => String::new(),
    };
    format!("unexpected argument {}{hint}", quoted(word))
}

fn unknown_action(family: &str, word: &str) -> String {
    match meant(&format!("{family} {word}")).as_slice() {
        [] => format!(
            "{} is not an action of {family}, which has: {}",
            quoted(word),
            action_list(family)
        ),
        names => format!(
            "{} is not an action of {family}{}",
            quoted(word),
            did_you_mean(names.iter().copied())
        ),
    }
}

fn unknown_command(word: &str) -> String {
    let shown = quoted(word);
    if word.starts_with('-') {
        return format!("{shown} is not an option here; options follow the command");
    }
    let hint = match word {
        "leave" => "; stop the agent, then see: bellwether help node remove".into(),
        _ => did_you_mean(meant(word)),
    };
    format!("{shown} is not a command{hint}")
}

/// The commands that an unknown name may stand for: those that list it as a guess or have it as
/// their action, or else one that is a typing error away.
fn meant(name: &str) -> Vec<&'static str> {
    let is_meant =
        |command: &&Command| command.guesses.contains(&name) || command.action() == Some(name);
    let guessed: Vec<_> = commands().filter(is_meant).map(|command| command.name).collect();
    if !guessed.is_empty() {
        return guessed;
    }
    let names = commands().flat_map(|command| [command.name, command.family()]);
    let by_alias = || {
        let is_similar = |command: &&Command| {
            let others = command.aliases.iter().copied().chain(command.action());
            nearest(name, others).is_some()
        };
        commands().find(is_similar).map(|command| command.name)
    };
    nearest(name, names).or_else(by_alias).into_iter().collect()
}
