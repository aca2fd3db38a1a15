//! Runs the fuzz targets without a fuzzer, on the inputs in `testdata/fuzz` and on random changes
//! of these inputs.
//!
//! A failure prints the target and the seed. `BELLWETHER_FUZZ_SEED=17` repeats it, and
//! `BELLWETHER_FUZZ_SEEDS=100000` tries more seeds. Inputs that have caused a failure are stored as
//! files.

mod targets;

use bellwether::rng::Rng;
use std::panic::{RefUnwindSafe, catch_unwind};
use std::path::Path;
use targets::{
    client, config, cron, crontab, gossip, http, job, journal, launcher, notification, restore,
    seal, secrets, time, timer, tls, wire,
};

/// The default number of seeds.
const SEEDS: u64 = 2_000;

/// Most changes made to one input.
const CHANGES_MAX: u64 = 8;

#[test]
fn each_text_is_a_schedule_or_causes_an_error_with_a_valid_position() {
    fuzz("cron_parse", SEEDS, &WORDS_OF_CRON, cron::cron_parse);
}

#[test]
fn the_next_due_time_is_later_and_matches_the_schedule() {
    fuzz("cron_next", SEEDS, &WORDS_OF_CRON, cron::cron_next);
}

#[test]
fn each_body_is_a_job_or_causes_an_error() {
    fuzz("job_read", SEEDS, &WORDS_OF_JSON, job::job_read);
}

#[test]
fn each_file_is_a_job_or_causes_an_error() {
    fuzz("file_read", SEEDS, &WORDS_OF_FILES, job::file_read);
}

#[test]
fn the_http_parser_finishes_and_finds_the_same_requests_in_pieces() {
    fuzz("http_bytes", SEEDS / 4, &WORDS_OF_HTTP, http::http_bytes);
}

#[test]
fn journal_files_are_refused_or_always_opened_with_the_same_result() {
    fuzz("journal_open", SEEDS, &[], journal::journal_open);
}

#[test]
fn only_messages_that_were_encrypted_with_the_key_are_accepted() {
    fuzz("seal_open", SEEDS, &[], seal::seal_open);
}

#[test]
fn gossip_messages_are_invalid_or_encoded_to_the_same_bytes_and_harm_no_node() {
    fuzz("gossip_decode", SEEDS / 4, &[], gossip::gossip_decode);
}

#[test]
fn frames_are_invalid_or_encoded_to_the_same_bytes() {
    fuzz("wire_decode", SEEDS * 10, &[], wire::wire_decode);
}

#[test]
fn launcher_requests_have_one_encoding_and_are_the_same_in_pieces() {
    fuzz("launcher_request", SEEDS, &[], launcher::launcher_request);
}

#[test]
fn launcher_replies_have_one_encoding_and_are_the_same_in_pieces() {
    fuzz("launcher_reply", SEEDS, &[], launcher::launcher_reply);
}

#[test]
fn a_policy_with_an_error_never_grants_more() {
    fuzz("launcher_policy", SEEDS, &WORDS_OF_SETTINGS, launcher::launcher_policy);
}

#[test]
fn the_messages_of_a_caller_have_one_encoding() {
    fuzz("launcher_caller", SEEDS, &[], launcher::launcher_caller);
}

#[test]
fn the_upgrade_state_has_one_encoding() {
    fuzz("launcher_upgrade", SEEDS, &[], launcher::launcher_upgrade);
}

#[test]
fn each_configuration_file_is_valid_or_causes_printable_errors() {
    fuzz("config_read", SEEDS, &WORDS_OF_SETTINGS, config::config_read);
}

#[test]
fn each_command_line_is_valid_or_causes_printable_errors() {
    fuzz("args_parse", SEEDS, &WORDS_OF_SETTINGS, config::args_parse);
}

#[test]
fn a_restore_finds_the_same_objects_in_pieces() {
    fuzz("restore_read", SEEDS, &WORDS_OF_JSON, restore::restore_read);
}

#[test]
fn each_crontab_is_imported_as_a_job_file() {
    fuzz("crontab_import", SEEDS, &WORDS_OF_CRON, crontab::crontab_import);
}

#[test]
fn each_timer_is_imported_as_a_job_file_or_left_out() {
    fuzz("timer_import", SEEDS, &WORDS_OF_TIMERS, timer::timer_import);
}

#[test]
fn a_token_file_with_an_error_never_grants_more() {
    fuzz("tokens_read", SEEDS, &WORDS_OF_SETTINGS, secrets::tokens_read);
}

#[test]
fn an_error_in_a_key_file_shows_no_key() {
    fuzz("keys_read", SEEDS, &WORDS_OF_SETTINGS, secrets::keys_read);
}

#[test]
fn no_block_of_a_pem_file_is_dropped_in_silence() {
    fuzz("pem_read", SEEDS, &WORDS_OF_PEM, tls::pem_read);
}

#[test]
fn a_changed_certificate_is_refused_with_a_printable_reason() {
    fuzz("x509_read", SEEDS, &[], tls::x509_read);
}

#[test]
fn a_value_does_not_change_the_structure_of_a_template() {
    fuzz("template_fill", SEEDS, &WORDS_OF_JSON, notification::template_fill);
}

#[test]
fn the_failure_of_a_webhook_is_one_line_without_secrets() {
    fuzz("webhook_outcome", SEEDS, &WORDS_OF_JSON, notification::webhook_outcome);
}

#[test]
fn the_client_reads_exactly_the_body_that_was_sent() {
    fuzz("response_read", SEEDS, &WORDS_OF_HTTP, client::response_read);
}

#[test]
fn times_and_durations_survive_a_round_trip() {
    fuzz("time_parse", SEEDS, &WORDS_OF_CRON, time::time_parse);
}

#[test]
fn each_directory_of_inputs_has_a_cargo_fuzz_program() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| std::fs::read_to_string(root.join("fuzz").join(path)).expect(path);
    for entry in std::fs::read_dir(root.join("tests/testdata/fuzz")).expect("it exists") {
        let name = entry.expect("it is readable").file_name().to_string_lossy().into_owned();
        let program = format!("fuzz_targets/{name}.rs");
        assert!(read("Cargo.toml").contains(&program), "fuzz/Cargo.toml lacks {program}");
        assert!(read(&program).contains(&format!("::{name}(bytes)")), "{program}");
    }
}

const WORDS_OF_SETTINGS: [&str; 12] =
    ["\n", "\r", "\t", " = ", "=", ",", " #", ":", "--", "\u{1b}[2J", "\u{9b}", "\u{feff}"];

const WORDS_OF_TIMERS: [&str; 22] = [
    "\n",
    "\\\n",
    "\nOnCalendar=",
    "\nUnit=",
    "\nRandomizedDelaySec=",
    "*",
    "..",
    ",",
    "/",
    "~",
    "-",
    ":",
    " ",
    ".5",
    "0",
    "29",
    "Sun",
    " UTC",
    "%i",
    "infinity",
    "18446744073709",
    "\u{1b}[2J",
];

const WORDS_OF_PEM: [&str; 12] = [
    "\n",
    "\r\n",
    " ",
    "#",
    "=",
    "\0",
    "\u{feff}",
    "-----",
    "-----BEGIN ",
    "-----END ",
    "-----BEGIN CERTIFICATE-----",
    "-----END CERTIFICATE-----",
];

const WORDS_OF_CRON: [&str; 32] = [
    "*",
    "?",
    "*/5",
    "0",
    "7",
    "31",
    "59",
    "60",
    "-",
    ",",
    "/",
    " ",
    "\t",
    "~",
    "~/15",
    "H",
    "L",
    "L-3",
    "LW",
    "W",
    "15W",
    "#",
    "5#3",
    "FRI",
    "SUN",
    "JAN",
    "FRIL",
    "@every ",
    "1h30m",
    "@at ",
    "CRON_TZ=",
    "999999999999",
];

const WORDS_OF_JSON: [&str; 20] = [
    "{",
    "}",
    "[",
    "]",
    ":",
    ",",
    "\"",
    "\\u0000",
    "\\ud800",
    "null",
    "true",
    "1e999",
    "-0",
    "\"a\"",
    "\"name\":",
    "\"schedule\":",
    "\"tags\":",
    "\"timezone\":",
    "\"retries\":",
    "\u{1b}[2J",
];

const WORDS_OF_FILES: [&str; 18] = [
    "[a]",
    "\n",
    "\r\n",
    "\r",
    " = ",
    "=",
    " <<END\n",
    "\nEND\n",
    "END_",
    "# ",
    ".",
    "{}",
    "{\"a\":\"b\"}",
    "tags.",
    "env.",
    "processors.",
    "notify.",
    "executor_config.",
];

const WORDS_OF_HTTP: [&str; 20] = [
    "GET ",
    "POST ",
    " HTTP/1.1",
    " HTTP/1.0",
    "\r\n",
    "\n",
    "\r\n\r\n",
    "Host: a\r\n",
    ":",
    " ",
    "Content-Length: 3\r\n",
    "Transfer-Encoding: chunked\r\n",
    "0\r\n\r\n",
    "3\r\nabc\r\n",
    "%2f",
    "/v1/jobs",
    "?a=b",
    "Expect: 100-continue\r\n",
    "Connection: close\r\n",
    "\u{0}",
];

fn fuzz(target: &str, seeds: u64, words: &[&str], check: fn(&[u8])) {
    let corpus = corpus(target);
    for (name, bytes) in &corpus {
        run(target, &format!("the file {name}"), bytes, check);
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let seeds = match number("BELLWETHER_FUZZ_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("BELLWETHER_FUZZ_SEEDS").unwrap_or(seeds),
    };
    for seed in seeds {
        let bytes = made(&mut Rng::new(seed), &corpus, words);
        run(target, &format!("seed {seed}"), &bytes, check);
    }
}

fn run(target: &str, what: &str, bytes: &[u8], check: impl Fn(&[u8]) + RefUnwindSafe) {
    let shown = String::from_utf8_lossy(bytes);
    assert!(catch_unwind(|| check(bytes)).is_ok(), "{target} fails with {what}: {shown:?}");
}

/// A stored input with some random changes.
fn made(rng: &mut Rng, corpus: &[(String, Vec<u8>)], words: &[&str]) -> Vec<u8> {
    let below = |rng: &mut Rng, bound: usize| rng.below(bound as u64) as usize;
    let mut bytes = corpus[below(rng, corpus.len())].1.clone();
    for _ in 0..=rng.below(CHANGES_MAX) {
        let at = below(rng, bytes.len() + 1);
        let end = (at + below(rng, 8)).min(bytes.len());
        match rng.below(6) {
            0 if at < bytes.len() => bytes[at] = rng.next_u64() as u8,
            1 if at < bytes.len() => bytes[at] ^= 1 << rng.below(8),
            2 => drop(bytes.drain(at..end)),
            3 => {
                let other = &corpus[below(rng, corpus.len())].1;
                let from = below(rng, other.len() + 1);
                bytes.splice(at..end, other[from..].iter().copied());
            }
            4 => bytes.insert(at, rng.next_u64() as u8),
            _ if words.is_empty() => bytes.truncate(end),
            _ => drop(bytes.splice(at..end, words[below(rng, words.len())].bytes())),
        }
    }
    bytes
}

/// The stored inputs of a target, with their file names.
fn corpus(target: &str) -> Vec<(String, Vec<u8>)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata/fuzz").join(target);
    let mut files: Vec<(String, Vec<u8>)> = std::fs::read_dir(&dir)
        .expect("each target has its folder")
        .map(|entry| entry.expect("a folder can be read"))
        .map(|entry| {
            let bytes = std::fs::read(entry.path()).expect("a file can be read");
            (entry.file_name().to_string_lossy().into_owned(), bytes)
        })
        .collect();
    files.sort();
    assert!(files.len() >= 5, "{target} has too few inputs to begin with");
    files
}
