//! `bellwether journal recover`: makes a damaged data directory usable again.
//!
//! All records before the first damage become the snapshot of a new cluster with a new node. As the
//! cluster and the node are new, promises in lost records have no effect, and old runs are not
//! confused with new ones.

use std::path::Path;
use std::process::ExitCode;

use log::{info, warn};

use bellwether_base::ident::Index;
use bellwether_consensus::journal::OpenError;
use bellwether_node::Recovery;
use bellwether_scheduler::store::Reason;
use bellwether_sys::clock;

use super::inspect::{Survey, clause, shown, survey};
use super::quarantine::Consent;
use super::rebuild::node_before;
use super::{quarantine, rebuild};
use bellwether_agent::FileZones;

/// Logs what would be lost, and with `consent` recovers the directory. The exit code is 0, or 2
/// if the consent is missing.
pub(crate) fn run(path: &Path, consent: Consent) -> Result<ExitCode, String> {
    let (dir, _rights) = quarantine::open_to_change(path)?;
    let name = shown(path);
    if rebuild::is_unfinished(&dir)? {
        let plan = format!("{name}: a recovery was interrupted; this would finish it");
        if let Some(code) = consent.withheld(&plan, "--accept-loss") {
            return Ok(code);
        }
        let _lock = quarantine::lock(&dir)?;
        let subdirectory = rebuild::put_in_place(&dir)?;
        info!("{name}: the recovery is finished; the old files are in {subdirectory}");
        return Ok(ExitCode::SUCCESS);
    }
    let found = survey(&dir)?;
    if found.is_sound() {
        info!("{name}: nothing is damaged, and there is nothing to recover");
        if found.needs_others() {
            info!("if the other servers are lost for good, see: bellwether help cluster recover");
        }
        return Ok(ExitCode::SUCCESS);
    }
    check_possible(&found)?;
    for message in losses(&found) {
        warn!("{name}: {message}");
    }
    let plan = format!("{name}: this would keep what is left, and lose the rest");
    if let Some(code) = consent.withheld(&plan, "--accept-loss") {
        return Ok(code);
    }
    let _lock = quarantine::lock(&dir)?;
    // Inspect the directory again now that it is locked, because the files may have changed in the
    // meantime.
    let found = survey(&dir)?;
    check_possible(&found)?;
    let hard = rebuild::identity(&found)?;
    let kept = found.kept;
    let before = node_before(&found);
    let loses_records = loses_records(&found);
    let mut recovery = Recovery::new(found.replay.into_state(), clock::now());
    if loses_records {
        recovery.give_up(Reason::StoreReplaced, &[], &FileZones::system());
    }
    recovery.leave(&recovery.state.members().cloned().collect::<Vec<_>>(), before, &hard);
    let subdirectory = rebuild::replace(&dir, rebuild::DAMAGED, &hard, kept, &mut recovery)?;
    let last = recovery.state.applied();
    info!(
        "{name}: recovered up to the record at index {last}, as a new cluster; the damaged files \
         are in {subdirectory}"
    );
    Ok(ExitCode::SUCCESS)
}

/// Returns an error if the problem is not damage, or if the damage leaves nothing to recover.
pub(super) fn check_possible(found: &Survey) -> Result<(), String> {
    for part in &found.parts {
        match &part.wrong {
            Some(wrong @ (OpenError::Newer { .. } | OpenError::Foreign { .. })) => {
                return Err(wrong.to_string());
            }
            Some(wrong @ (OpenError::Storage(_) | OpenError::Exists { .. })) => {
                return Err(clause(part, wrong));
            }
            Some(OpenError::Damaged(_) | OpenError::Unread { .. } | OpenError::Missing { .. })
            | None => {}
        }
    }
    let state = found.replay.state();
    if found.kept.index == Index(0) || node_before(found).is_none() {
        let wrong = found.first_wrong().map(|(part, wrong)| clause(part, wrong));
        return Err(format!(
            "its jobs cannot be recovered: {}, and there is no intact record before that; restore \
             it from a backup, or start afresh with: bellwether reset",
            wrong.unwrap_or_default()
        ));
    }
    if state.applied() != found.kept.index {
        return Err("its intact records are incomplete".to_owned());
    }
    Ok(())
}

/// Whether records are lost, as far as that is known.
fn loses_records(found: &Survey) -> bool {
    found.parts.iter().any(|part| part.file.starts_with("journal") && part.wrong.is_some())
}

/// Messages that describe what is damaged and which data is lost.
fn losses(found: &Survey) -> Vec<String> {
    let damaged = found.parts.iter().filter_map(|part| Some(clause(part, part.wrong.as_ref()?)));
    let mut messages: Vec<String> = damaged.collect();
    let state = found.replay.state();
    let kept = found.kept.index;
    if loses_records(found) {
        let lasts = found.parts.iter().filter_map(|part| part.indexes.map(|(_, last)| last));
        let known = lasts.max().filter(|&last| last > kept);
        let end = known.map_or(" on".to_owned(), |last| format!(" to {last} or later"));
        messages.push(format!(
            "all records from index {}{end} are lost; jobs that were due since then do not run, \
             because they may have run already",
            found.kept.next()
        ));
    } else {
        messages.push("no record is lost".to_owned());
    }
    messages.push("the output of ended runs is lost".to_owned());
    let newest = bellwether_cron::civil::format_utc(state.newest_wall());
    messages.push(format!(
        "all records up to index {kept} are kept, the last one from {newest}, with {} jobs; {} \
         open runs end as lost",
        state.jobs_by_name().len(),
        state.open_runs().len()
    ));
    messages
}
