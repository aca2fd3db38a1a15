//! What holds for every row of the table of commands.

use std::collections::BTreeSet;

use super::*;
use crate::command::{Arg, Effect, Kind, Opt};
use crate::table;

/// The words of `name`, then `options`, then the required arguments of `command`.
fn words<'a>(command: &Command, name: &'a str, options: &[&'a str]) -> Vec<&'a str> {
    let args = command.args.iter().filter(|arg| arg.is_required).map(|_| "x");
    name.split(' ').chain(options.iter().copied()).chain(args).collect()
}

fn value_for(kind: Kind) -> &'static str {
    match kind {
        Kind::Choice(words) | Kind::Format(words) => words[0],
        Kind::Selector => "a=1",
        _ => "1",
    }
}

#[track_caller]
fn error(line: &[&str]) -> String {
    parse(line).expect_err(&line.join(" ")).errors.concat()
}

/// The commands whose options are in their rows.
fn described() -> impl Iterator<Item = &'static Command> {
    table::rows().filter(|row| !matches!(row.action, Action::Daemon(_))).map(|row| &row.command)
}

#[test]
fn names_are_unambiguous_and_everything_has_help() {
    let mut names = BTreeSet::new();
    for command in commands() {
        let name = command.name;
        assert!(command.aliases.iter().chain([&name]).all(|name| names.insert(*name)), "{name}");
        assert!(!command.description.is_empty(), "{name}");
        assert!(command.for_one_job.is_none_or(|other| table::find(other).is_some()), "{name}");
        for option in command.options() {
            let is_same = |other: &&Opt| {
                other.is_named(option.name) || other.short.is_some() && other.short == option.short
            };
            assert_eq!(command.options().filter(is_same).count(), 1, "{name} {option:?}");
            assert!(!option.help.is_empty(), "{name} {option:?}");
            for other in option.requires.iter().chain(&option.excludes) {
                assert!(command.options().any(|own| own.name == *other), "{name} {option:?}");
            }
        }
    }
}

#[test]
fn an_option_of_another_command_is_an_error_or_a_declared_warning() {
    for command in described() {
        let is_foreign = |option: &&Opt| !command.options().any(|own| own.is_named(option.name));
        for option in commands().flat_map(Command::options).filter(is_foreign) {
            let long = format!("--{}", option.name);
            let given: Vec<_> = [&*long].into_iter().chain(option.value.map(|_| "1")).collect();
            let line = words(command, command.name, &given);
            let wanted = format!("\"{long}\" is not an option of {}", command.name);
            assert!(error(&line).starts_with(&wanted), "{line:?}: {}", error(&line));
        }
    }
}

#[test]
fn a_surplus_argument_is_an_error() {
    let takes_any = |arg: &Arg| arg.repeats && arg.kind != Kind::Selector;
    for command in commands().filter(|command| !command.args.iter().any(takes_any)) {
        let args = command.args.iter().map(|arg| value_for(arg.kind));
        let line: Vec<_> = command.name.split(' ').chain(args).chain(["surplus"]).collect();
        assert!(error(&line).contains("\"surplus\""), "{line:?}: {}", error(&line));
    }
}

#[test]
fn options_mean_the_same_before_the_action() {
    for command in described().filter(|command| command.action().is_some()) {
        for option in command.options() {
            let short = option.short.map(|letter| format!("-{letter}"));
            for name in short.into_iter().chain([format!("--{}", option.name)]) {
                let value = option.value.map(|_| value_for(option.kind));
                let given: Vec<_> = [&*name].into_iter().chain(value).collect();
                let after = words(command, command.name, &given);
                let mut before = after.clone();
                before[1..2 + given.len()].rotate_left(1);
                assert_eq!(parse(&before), parse(&after), "{before:?}");
            }
        }
    }
    assert_eq!(command_line("job --set delete show").command.name, "job show");
}

#[test]
fn each_name_of_a_command_leads_to_its_help() {
    for command in commands() {
        for name in command.aliases.iter().chain([&command.name]) {
            for line in [format!("help -- {name}"), format!("{name} --help"), format!("{name} -h")]
            {
                let words: Vec<_> = line.split(' ').collect();
                assert_eq!(parse(&words), Ok(Invocation::Help(Some(command.name))), "{line}");
            }
            let own = parse(&words(command, command.name, &[]));
            assert_eq!(parse(&words(command, name, &[])), own, "{name}");
        }
    }
}

#[test]
fn each_guess_names_its_command() {
    for command in commands() {
        let action = command.action().filter(|action| table::find(action).is_none());
        for guess in command.guesses.iter().copied().chain(action) {
            let error = error(&guess.split(' ').collect::<Vec<_>>());
            let (_, meant) = error.split_once("did you mean ").expect(&error);
            assert!(meant.contains(command.name), "{guess}: {error}");
        }
    }
}

#[test]
fn the_names_that_people_try_work_or_name_the_right_command() {
    for (line, name) in [
        ("logs a", "output"),
        ("ls", "jobs"),
        ("list", "jobs"),
        ("ps", "status"),
        ("get a", "job show"),
        ("describe a", "job show"),
        ("show a", "job show"),
        ("edit a", "job edit"),
        ("enable a", "job enable"),
        ("disable a", "job disable"),
        ("disabel a", "job disable"),
        ("start a", "run"),
        ("stop a", "kill"),
        ("rm a", "job delete"),
        ("delete a", "job delete"),
        ("apply -f a", "job apply"),
        ("history", "runs"),
        ("resume", "unpause"),
        ("job list", "jobs"),
        ("job run -f a", "run"),
        ("status a", "job show a"),
        ("unpause a", "job enable a"),
        ("nodes drain a", "node drain"),
    ] {
        match parse(&line.split(' ').collect::<Vec<_>>()) {
            Ok(_) => assert_eq!(command_line(line).command.name, name),
            Err(error) => assert!(error.errors[0].contains(name), "{line}: {error}"),
        }
    }
}

#[test]
fn dry_run_is_never_taken_as_the_value_of_another_option() {
    for command in commands().filter(|command| command.effect == Effect::Changes) {
        for option in command.options().filter(|option| option.value.is_some()) {
            let long = format!("--{}", option.name);
            let line = words(command, command.name, &[&long, "--dry-run"]);
            assert!(error(&line).contains("has no value"), "{line:?}");
        }
        let line = words(command, command.name, &["-dry-run"]);
        assert!(error(&line).ends_with("did you mean --dry-run?"), "{line:?}");
    }
}

#[test]
fn options_are_spelt_as_for_getopt_and_end_at_two_dashes() {
    let wanted = command_line("output a --follow --tail 5");
    for line in ["output -fn5 a", "output -f a -n 5", "output -f --tail=5 -- a"] {
        assert_eq!(command_line(line), wanted, "{line}");
    }
    let line = command_line("add x @daily -- df -h -- --help --dry-run");
    assert_eq!(line.args[2..], ["df", "-h", "--", "--help", "--dry-run"]);
    assert_eq!(line.options, []);
}

/// The options and arguments of a line, or its error.
fn meaning(line: &str) -> String {
    match parse(&line.split(' ').collect::<Vec<_>>()) {
        Ok(Invocation::Remote(line)) => {
            let options =
                line.options.iter().map(|(option, value)| format!("{}={value}", option.name));
            format!("{} | {}", options.collect::<Vec<_>>().join(" "), line.args.join(" "))
        }
        Ok(Invocation::Help(name)) => format!("help {}", name.unwrap_or_default()),
        Ok(other) => panic!("{line} is {other:?}"),
        Err(refusal) => refusal.errors.concat(),
    }
}

#[test]
fn each_spelling_of_options_has_its_meaning() {
    for (line, wanted) in [
        ("output a -n5 -f", "tail=5 follow= | a"),
        ("output -fn 5 a", "follow= tail=5 | a"),
        ("output a -nf", "tail=f | a"),
        ("output a -n=5", "tail==5 | a"),
        ("output - --tail=", "tail= | -"),
        ("output a --tail=a=b", "tail=a=b | a"),
        ("output -- --", " | --"),
        ("pause ", " | "),
        ("job apply -yf -", "yes= file=- | "),
        ("job apply -f -y", "file=-y | "),
        ("job -f x apply", "file=x | "),
        ("job -- show a", " | a"),
        ("job run -f a", "follow= | a"),
        ("pause --reason -h", "note=-h | "),
        ("pause --note --other", "note=--other | "),
        ("pause --note --h", "note=--h | "),
        ("pause --note --for=1h", "note=--for=1h | "),
        ("pause --note=--dry-run", "note=--dry-run | "),
        ("add a b --run_as_user u c", "user=u | a b c"),
        ("add a b --run-as-user=u c", "user=u | a b c"),
        ("add a b --env A=1 --env.B 2 --env.C.D=3=4 c", "env=A=1 env=B=2 env=C.D=3=4 | a b c"),
        ("add a b c d --timeout 5", "timeout=5 | a b c d"),
        ("jobs -help", "help jobs"),
        ("jobs -ho", "help jobs"),
        ("jobs --wrong -o -- -h", "\"--wrong\" is not an option of jobs"),
        ("jobs --wrong --failing=1 -h", "help jobs"),
        ("job --wrong show -h", "help job show"),
        ("output a -fh", "help output"),
    ] {
        assert_eq!(meaning(line), wanted, "{line}");
    }
}

#[test]
fn the_first_wrong_option_is_reported_as_it_was_written() {
    for (line, wanted) in [
        ("output a --f", "\"--f\" is not an option of output"),
        ("output a --h", "\"--h\" is not an option of output"),
        ("output a --fol", "\"--fol\" is not an option of output"),
        ("output a --wrong=1 -x", "\"--wrong\" is not an option of output"),
        ("output a --=1", "\"--\" is not an option of output"),
        ("output a ---follow", "\"---follow\" is not an option of output; did you mean --follow?"),
        ("output a -fx", "\"-fx\" is not an option of output"),
        ("output a -xh", "\"-xh\" is not an option of output"),
        ("output a -f-", "\"-f-\" is not an option of output"),
        ("output a -f\u{e4}", "\"-f\u{e4}\" is not an option of output"),
        ("output a -follow", "\"-follow\" is not an option of output; did you mean --follow?"),
        ("output a -ff", "--follow: is given more than once"),
        ("output a --follow=", "--follow: takes no value"),
        ("output a -fn", "--tail: has no value; write --tail N"),
        ("output -n -- a", "--tail: has no value; write --tail N"),
        ("output a b -x", "unexpected argument \"b\""),
        ("pause --reason --help=x --note b", "--note: is given more than once"),
        ("pause --reason --for 1h", "--note: has no value; write --note TEXT"),
        ("add a b c --env.A", "--env: has no value; write --env KEY=VALUE"),
        ("add a b c --timeout.a=1", "\"--timeout.a\" is not an option of add"),
        ("add a b c --timeout 5 d", "it is not clear which words belong to COMMAND"),
        ("add a b c -- d", "it is not clear which words belong to COMMAND"),
        ("add a b df -h", "it is not clear which words belong to COMMAND"),
        ("job --wrong x", "\"--wrong\" is not an option of job"),
    ] {
        assert!(meaning(line).starts_with(wanted), "{line}: {}", meaning(line));
    }
}

#[test]
fn exactly_the_commands_that_use_an_agent_can_be_verbose() {
    for command in commands() {
        let has_option = command.options().any(|option| option.is_named("verbose"));
        assert_eq!(has_option, command.is_remote, "{}", command.name);
    }
    for (line, wanted) in [
        ("job --verbose show a", "verbose= | a"),
        ("pause --reason --verbose", "--note: has no value"),
        ("add a b --verbose rsync", "verbose= | a b rsync"),
        ("add a b -- rsync --verbose", " | a b rsync --verbose"),
        ("add a b rsync --verbose", "it is not clear which words belong to COMMAND"),
    ] {
        assert!(meaning(line).starts_with(wanted), "{line}: {}", meaning(line));
    }
}
