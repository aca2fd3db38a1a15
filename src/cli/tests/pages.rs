//! Help and man pages, as the table of settings makes them.

use bellwether_api_types::types::JobStateName;
use bellwether_job::fields::value::Word;

use super::super::help;
use super::*;
use crate::help::{completion, usage};
use bellwether_config::load;
use bellwether_job::testing::context;
use bellwether_job::{ALL_FIELDS, Draft, Mode, RunTotals, render};
use bellwether_json as json;
use bellwether_settings as settings;
use bellwether_settings::types;
use std::collections::BTreeSet;

/// Set to write the man pages anew instead of comparing them.
const REWRITE: &str = "BELLWETHER_TEST_REWRITE";

#[test]
fn help_fits_eighty_columns() {
    for name in
        commands().flat_map(|command| [command.name, command.family()]).map(Some).chain([None])
    {
        let text = usage::text(name);
        assert!(text.starts_with("Usage: bellwether ") && text.ends_with('\n'));
        for line in text.lines() {
            assert!(line.chars().count() <= 80 && !line.ends_with(' '), "{line}");
        }
    }
}

#[test]
fn the_summaries_of_all_commands_begin_in_one_column() {
    let overview = usage::all_commands();
    let mut columns = BTreeSet::new();
    for command in commands() {
        let line = overview.lines().find(|line| line.ends_with(command.summary)).unwrap();
        columns.insert(line.len() - command.summary.len());
    }
    assert_eq!(columns.len(), 1, "{overview}");
}

#[test]
fn help_fits_on_a_screen_with_the_prompt_and_leads_to_the_rest() {
    let overview = usage::text(None);
    assert!(overview.lines().count() <= 23, "{overview}");
    let is_shown = |summary: &str| overview.lines().any(|line| line.ends_with(summary));
    assert_eq!(commands().filter(|command| is_shown(command.summary)).count(), 15, "{overview}");
    for name in ["status", "ui", "ack", "upcoming"] {
        assert!(overview.contains(&format!("\n  {name} ")), "{name}: {overview}");
    }
    assert!(is_shown("bellwether help --all") && is_shown("bellwether help states"), "{overview}");
    for part in ["--dry-run", "The exit code", "bellwether(1)"] {
        assert!(usage::all_commands().contains(part), "{part}");
    }
}

#[test]
fn help_explains_each_state_of_a_job() {
    let words = BTreeSet::from_iter(usage::STATES.split(|c: char| !c.is_alphabetic()));
    for (_, word) in JobStateName::WORDS {
        assert!(words.contains(word), "{word}");
    }
}

#[test]
fn help_and_completions_name_every_setting_and_verb() {
    let help = usage::text(Some("agent"));
    let shells = [InteractiveShell::Bash, InteractiveShell::Zsh, InteractiveShell::Fish]
        .map(completion::text);
    let has = |text: &str, word: &str| {
        text.split(|c: char| c.is_whitespace() || "\"'[=:*".contains(c)).any(|w| w == word)
    };
    for setting in settings::all() {
        let flag = format!("--{}", setting.name);
        let is_retired = ["follow-cron", "old-handshake"].contains(&setting.name);
        assert_eq!(has(&help, &flag), !is_retired, "{flag}");
        for text in &shells {
            let text = text.replace(" -l ", " --");
            assert_eq!(has(&text, &flag), setting.status == types::Support::Works, "{flag}");
        }
    }
    for text in shells.iter().chain([&usage::all_commands()]) {
        assert!(commands().all(|command| text.contains(command.name)), "{text}");
    }
    for command in commands().filter(|command| command.effect != command::Effect::Serves) {
        let help = usage::text(Some(command.name));
        assert!(
            command.options().all(|option| help.contains(&format!("--{}", option.name))),
            "{help}"
        );
    }
}

#[test]
fn the_example_of_a_configuration_sets_nothing_and_each_of_its_lines_can_be_used() {
    let example = help::example_config();
    assert!(example.lines().all(|line| line.is_empty() || line.starts_with('#')));
    let mut names = BTreeSet::new();
    let mut paths = BTreeSet::new();
    for line in example.lines().filter_map(|line| line.strip_prefix('#')) {
        if !line.starts_with(char::is_alphabetic) {
            continue;
        }
        let name = line.split(' ').next().unwrap();
        assert!(names.insert(name), "{name} comes twice");
        let (_, value) = line.split_once(" = ").unwrap();
        assert!(!value.is_empty(), "{name} has no example");
        assert!(!value.starts_with('/') || paths.insert(value), "{name} has the file of another");
        // Settings about other nodes need a key, and a key of a worker needs servers.
        let beside = match name {
            "worker-key" | "remove-after" => "join = ",
            "notify-on" | "notify-after" | "notify-remind" => "notify-mail = ",
            "client-cert-auth" => "trusted-ca-file = ",
            "socket" => "http-addr = ",
            _ => line,
        };
        let mut text = example.clone();
        for used in [line, "bind-addr = ", "encrypt-file = ", "cert-file = ", "key-file = ", beside]
        {
            text = text.replacen(&format!("\n#{used}"), &format!("\n{used}"), 1);
        }
        if name == "proxy-role" {
            text += "socket-role = user:www-data proxy\n";
        }
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let world = World { find_account: |_| Ok(Some(7)), ..world(&[("LANG", "C")]) };
        let loaded = load::load_file(file.path(), &world);
        assert_eq!(loaded.map(|settings| settings.warnings), Ok(Vec::new()), "{line}");
    }
    let known = settings::all().filter(|setting| setting.status == types::Support::Works);
    let missing: Vec<&str> = known.map(|s| s.name).filter(|name| !names.contains(name)).collect();
    assert_eq!(missing, ["config", "encrypt"]);
}

#[test]
fn man_pages_are_in_step_with_the_tables() {
    for (page, mark, list) in [
        ("bellwether.8", "settings: agent options", help::man_options()),
        ("bellwether.8", "settings: launcher options", help::man_launcher_options()),
        ("bellwether.8", "settings: policy keys", help::man_policy()),
        ("bellwether.8", "settings: options of Dkron", help::man_dkron()),
        ("bellwether.conf.5", "settings: keys", help::man_keys()),
        ("bellwether-job.5", "job fields", help::man_job_keys()),
        ("bellwether.1", "commands", usage::man_commands()),
    ] {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../man").join(page);
        let text = std::fs::read_to_string(&path).unwrap();
        let begin = format!(".\\\" Made from the table of {mark}\n");
        let end = ".\\\" Made until here\n";
        let start = text.find(&begin).unwrap_or_else(|| panic!("{page}: no {mark}")) + begin.len();
        let length = text[start..].find(end).unwrap();
        let (old, rest) = text[start..].split_at(length);
        if std::env::var_os(REWRITE).is_some() {
            std::fs::write(&path, format!("{}{list}{rest}", &text[..start])).unwrap();
        } else {
            assert_eq!(old, list, "{page}: set {REWRITE}=1 to write it anew");
        }
    }
}

#[test]
fn the_page_about_jobs_has_valid_examples_and_all_keys() {
    let page = include_str!("../../../man/bellwether-job.5");
    let (_, examples) = page.split_once(".Sh EXAMPLES").unwrap();
    let texts: Vec<&str> = examples
        .split(".Bd -literal -offset indent\n")
        .skip(1)
        .map(|rest| rest.split(".Ed").next().unwrap())
        .collect();
    assert_eq!(texts.len(), 3);
    for text in texts {
        let draft = Draft::parse(text.as_bytes()).unwrap();
        let parsed = draft.finish(None, Mode::Replace, None, &context()).unwrap();
        assert_eq!(parsed.warnings, [""; 0], "{text}");
    }
    let job = br#"{"name":"a","schedule":"@daily","command":"true"}"#;
    let job = Draft::parse(job).unwrap().finish(None, Mode::Replace, None, &context()).unwrap();
    let mut shown = Vec::new();
    render(job.canonical(), &RunTotals::default(), &mut shown);
    let words: BTreeSet<&str> = page.split_whitespace().collect();
    for key in json::read_object(&shown).unwrap().keys() {
        assert!(words.contains(key.as_str()), "{key}");
    }
}

#[test]
fn the_man_page_has_every_job_key_and_the_chapter_only_real_ones() {
    let page = include_str!("../../../man/bellwether-job.5");
    for field in ALL_FIELDS {
        assert!(page.contains(&format!("\n.It Cm {}\n", field.key)), "{}", field.key);
    }
    let chapter = include_str!("../../../docs/jobs.md");
    let (_, section) = chapter.split_once("## Common keys").unwrap();
    let rows = section.split("\n## ").next().unwrap().lines();
    let cells = rows.filter_map(|row| row.strip_prefix("| `")?.split("` |").next());
    let keys: Vec<&str> = cells.flat_map(|cell| cell.split("`, `")).collect();
    assert!(keys.len() >= 10, "{keys:?}");
    for key in keys {
        assert!(ALL_FIELDS.iter().any(|field| field.key == key), "{key}");
    }
}
