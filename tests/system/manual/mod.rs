//! Runs the transcripts of the README and the manual, and compares what they show with what the
//! program prints. "Output in the manual" in tests/README.md says how to write one.

mod page;
mod stage;

use crate::common::{DEADLINE, pass};
use bellwether::cli::command::Effect;
use bellwether::cli::commands;
use bellwether_needs::{Need, has, skip};
use page::{Example, Transcript, is_shown_by, transcripts};
use stage::Stage;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

const STAGES_AT_ONCE: usize = 3;
const BETWEEN_POLLS: Duration = Duration::from_millis(300);
/// How long the output may settle before it is written into the page.
const REWRITE_AFTER: Duration = Duration::from_secs(3);

/// The transcripts of a page that have the same setup. They run in order, on one stage.
struct Story {
    page: String,
    transcripts: Vec<Transcript>,
}

/// Output that a page does not show as it was printed.
struct Difference {
    page: String,
    range: Range<usize>,
    printed: String,
    message: String,
}

#[test]
fn the_pages_show_what_the_program_prints() {
    let stories = Mutex::new(stories());
    let programs = ["bash", "curl", "hostname", "ip", "jq", "nsenter", "perl"].map(Need::Program);
    if !has(&[Need::UserNamespaces, Need::TimeZones]) || !has(&programs) {
        return;
    }
    if !Stage::is_possible() {
        return skip("a PID namespace with its own /proc");
    }
    let results = Mutex::new(Vec::new());
    let next_story = || stories.lock().expect("no holder panics").pop();
    thread::scope(|scope| {
        for _ in 0..STAGES_AT_ONCE {
            scope.spawn(|| {
                while let Some(story) = next_story() {
                    let result = play(&story);
                    results.lock().expect("no holder panics").push(result);
                }
            });
        }
    });
    let mut messages = Vec::new();
    let mut differences = Vec::new();
    for result in results.into_inner().expect("no holder panics") {
        match result {
            Ok(found) => differences.extend(found),
            Err(message) => messages.push(message),
        }
    }
    if is_rewriting() {
        rewrite(differences);
    } else {
        messages.extend(differences.into_iter().map(|it| it.message));
    }
    assert!(messages.is_empty(), "{}", messages.join("\n"));
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn is_rewriting() -> bool {
    env::var_os("TRANSCRIPTS_REWRITE").is_some()
}

fn pages() -> Vec<String> {
    if let Ok(page) = env::var("MANUAL_PAGE") {
        return vec![page];
    }
    let mut pages = vec!["README.md".to_owned()];
    for entry in fs::read_dir(root().join("docs")).expect("the manual") {
        let name = entry.expect("an entry").file_name().to_string_lossy().into_owned();
        if name.ends_with(".md") {
            pages.push(format!("docs/{name}"));
        }
    }
    pages
}

fn stories() -> Vec<Story> {
    let only = env::var("MANUAL_SETUP").ok();
    let mut stories: Vec<Story> = Vec::new();
    for page in pages() {
        let text = fs::read_to_string(root().join(&page)).expect("a page");
        for transcript in transcripts(&text).unwrap_or_else(|error| panic!("{page}:{error}")) {
            let is_its =
                |it: &Story| it.page == page && it.transcripts[0].setup == transcript.setup;
            if let Some(index) = stories.iter().position(is_its) {
                stories[index].transcripts.push(transcript);
            } else if only.as_ref().is_none_or(|only| *only == transcript.setup) {
                stories.push(Story { page: page.clone(), transcripts: vec![transcript] });
            }
        }
    }
    assert!(!stories.is_empty(), "no transcript was found");
    stories
}

fn play(story: &Story) -> Result<Vec<Difference>, String> {
    let place = |transcript: &Transcript| format!("{}:{}", story.page, transcript.line);
    let first = &story.transcripts[0];
    let stage = Stage::start(&first.setup).map_err(|it| format!("{}: {it}", place(first)))?;
    let mut differences = Vec::new();
    for transcript in &story.transcripts {
        for step in &transcript.steps {
            let explain = |it| format!("{}: {it}{}", place(transcript), stage.warnings());
            stage.step(step).map_err(explain)?;
        }
        for example in &transcript.commands {
            let Err(printed) = check(&stage, example) else { continue };
            let message = format!(
                "{}: $ {}\nThe page shows:\n{}TRANSCRIPTS_REWRITE=1 would write:\n{printed}",
                place(transcript),
                example.command.trim_end(),
                example.output,
            );
            let range = example.range.clone();
            differences.push(Difference { page: story.page.clone(), range, printed, message });
        }
    }
    Ok(differences)
}

/// Runs `example`, and returns its output if the page shows another one. A command that changes
/// nothing is repeated, because what it shows may be under way.
fn check(stage: &Stage, example: &Example) -> Result<(), String> {
    let deadline = Instant::now() + if is_rewriting() { REWRITE_AFTER } else { DEADLINE };
    loop {
        let printed = if example.is_shown {
            stage.output_of(&example.command)
        } else {
            stage.output_of_step(&example.command)
        };
        if is_shown_by(&printed, &example.output) {
            return Ok(());
        }
        if (example.is_shown && !only_reads(&example.command)) || Instant::now() > deadline {
            return Err(printed.lines().flat_map(|line| [line.trim_end(), "\n"]).collect());
        }
        pass(BETWEEN_POLLS);
    }
}

fn only_reads(line: &str) -> bool {
    let line = line.strip_prefix("sudo ").unwrap_or(line);
    let Some(words) = line.strip_prefix("bellwether ") else {
        return line.starts_with("cat ") || (line.starts_with("curl ") && !has_request_body(line));
    };
    if words.starts_with("api /") {
        return !has_request_body(words);
    }
    let named = commands().filter(|command| words.starts_with(command.name));
    named.max_by_key(|command| command.name.len()).is_some_and(|it| it.effect == Effect::Reads)
}

fn has_request_body(line: &str) -> bool {
    line.split_whitespace().any(|word| matches!(word, "-d" | "--json" | "-X"))
}

fn rewrite(mut differences: Vec<Difference>) {
    // From the end, so that the other ranges stay valid.
    differences.sort_by_key(|it| it.range.start);
    for difference in differences.into_iter().rev() {
        let path = root().join(&difference.page);
        let mut text = fs::read_to_string(&path).expect("a page");
        text.replace_range(difference.range, &difference.printed);
        fs::write(&path, text).expect("room");
    }
}
