//! Job definitions from strangers.

use super::checks::check_message;
use super::zones::{RULES, zone};
use bellwether::cron::Zone;
use bellwether::job::format::file;
use bellwether::job::spec::SPEC_MAX_BYTES;
use bellwether::job::{Context, Draft, Mode, RunTotals, Spec, ValidJob, render};
use bellwether::time::Second;
use std::collections::BTreeMap;

fn zones() -> BTreeMap<String, Zone> {
    [Zone::utc(), zone(RULES[1])].map(|zone| (zone.name().to_owned(), zone)).into()
}

fn context(zones: &BTreeMap<String, Zone>) -> Context<'_> {
    Context {
        zones,
        default_zone: "UTC",
        default_run_on: bellwether::job::RunOn::All,
        now: Second(0),
        nodes: 1,
    }
}

/// Any text is a job file or gets a sentence fit for a terminal; the file that is written for the
/// job means the same job.
pub(crate) fn file_read(bytes: &[u8]) {
    let zones = zones();
    let context = context(&zones);
    let read = |text: &str| -> Result<ValidJob, String> {
        let job = file::parse_one(text).map_err(|(_, what)| what)?;
        Draft::of(job.keys)
            .finish(None, Mode::Replace, None, &context)
            .map_err(|error| error.to_string())
    };
    match read(&String::from_utf8_lossy(bytes)) {
        Err(refusal) => check_message(&refusal),
        Ok(parsed) => {
            let mut shown = Vec::new();
            render(parsed.canonical(), &RunTotals::default(), &mut shown);
            let written = file::write(&serde_json::from_slice(&shown).expect("JSON"), &context);
            let again = read(&written).unwrap_or_else(|why| panic!("{why}\n{written}"));
            assert_eq!(again.spec(), parsed.spec(), "{written}");
        }
    }
}

/// Any body is a job or gets a sentence fit for a terminal; a job's stored form is the same job,
/// and what a job shows of itself is read again in both modes.
pub(crate) fn job_read(bytes: &[u8]) {
    let zones = zones();
    let context = context(&zones);
    let read = |stored: Option<&Spec>, mode| {
        Draft::parse(bytes)?.finish(stored, mode, None, &context).map_err(|error| error.to_string())
    };
    let _ = Spec::from_bytes(bytes);
    for mode in [Mode::Replace, Mode::Merge] {
        let parsed = match read(None, mode) {
            Ok(parsed) => parsed,
            Err(refusal) => {
                check_message(&refusal);
                continue;
            }
        };
        let note = Default::default();
        let disabled_reason = Default::default();
        let counted = Spec { disabled: false, note, disabled_reason, ..parsed.spec().clone() };
        assert!(counted.to_bytes().len() <= SPEC_MAX_BYTES);
        let stored = Spec::from_bytes(parsed.canonical()).expect("a stored job is read again");
        assert_eq!(&stored, parsed.spec());
        assert_eq!(stored.to_bytes(), parsed.canonical());
        let again = read(Some(&stored), mode).expect("the same job again");
        assert_eq!(again.spec(), parsed.spec());
    }
}
