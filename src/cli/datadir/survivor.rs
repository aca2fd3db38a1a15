//! `bellwether cluster recover`: continues a cluster from one server, after the majority of its
//! voters is lost for good.
//!
//! The server becomes the one voter of a new cluster, whose id shows the old nodes that it has
//! replaced theirs. [`Recovery`] decides what is lost.

use std::path::PathBuf;
use std::process::ExitCode;

use log::{info, warn};

use bellwether_base::english::counted;
use bellwether_base::ident::{Index, NodeId};
use bellwether_base::sort::StableSort;
use bellwether_base::text::abridged;
use bellwether_consensus::journal::{Hard, LogPosition};
use bellwether_consensus::mesh::successor;
use bellwether_cron::civil::format_utc;
use bellwether_node::Recovery;
use bellwether_scheduler::store::{MemberState, Reason, State};
use bellwether_sys::clock;

use super::inspect::{Survey, clause, shown, survey};
use super::quarantine::Consent;
use super::{quarantine, rebuild, recover};
use crate::command::CommandLine;
use crate::commands::reload::SERVICE_DATA_DIR;
use crate::context::{confirm, is_interactive};
use bellwether_agent::FileZones;

/// Most nodes that a message names.
const NAMED_MAX: usize = 10;

/// Which directory to continue from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecoverCommand {
    dir: PathBuf,
    consent: Consent,
}

/// A recovery that is not written yet.
struct RecoveryPlan {
    hard: Hard,
    kept: LogPosition,
    recovery: Recovery,
    /// What the user must know before agreeing.
    warnings: Vec<String>,
}

/// Interprets the command line.
pub(crate) fn parse(line: &CommandLine) -> RecoverCommand {
    let dir = line.args.first().map_or(SERVICE_DATA_DIR, String::as_str).into();
    RecoverCommand { dir, consent: Consent::of(line, line.has("yes")) }
}

/// Carries out the command. The exit code is 0, or 2 if nobody can confirm it.
///
/// # Errors
/// Why the cluster is not recovered.
pub(crate) fn run(command: &RecoverCommand) -> Result<ExitCode, String> {
    let name = shown(&command.dir);
    recover(command, &name).map_err(|why| format!("{name}: {why}"))
}

fn recover(command: &RecoverCommand, name: &str) -> Result<ExitCode, String> {
    let (dir, _rights) = quarantine::open_to_change(&command.dir)?;
    let must_confirm = command.consent == Consent::Missing && is_interactive();
    // No agent may change the journal between the question and the answer.
    let may_change = must_confirm || command.consent == Consent::Given;
    let _lock = if may_change { Some(quarantine::lock(&dir)?) } else { None };
    let (plan, action) = if rebuild::is_unfinished(&dir)? {
        (None, "finish the interrupted recovery")
    } else {
        let found = survey(&dir)?;
        if found.is_sound() && found.kept.index > Index(0) && !found.needs_others() {
            info!("{name}: this server needs no other voter, so there is nothing to recover");
            return Ok(ExitCode::SUCCESS);
        }
        let plan = RecoveryPlan::of(found)?;
        for warning in &plan.warnings {
            warn!("{warning}");
        }
        (Some(plan), "make this server the only voter")
    };
    if must_confirm {
        confirm(action)?;
    } else if let Some(code) =
        command.consent.withheld(&format!("{name}: this would {action}"), "--yes")
    {
        return Ok(code);
    }
    let subdirectory = match plan {
        Some(RecoveryPlan { hard, kept, mut recovery, .. }) => {
            rebuild::replace(&dir, rebuild::SUPERSEDED, &hard, kept, &mut recovery)?
        }
        None => rebuild::put_in_place(&dir)?,
    };
    info!("{name}: this server is the only voter now; the old files are in {subdirectory}");
    info!("start its agent; then reset each other node, workers too, and let it join this one");
    Ok(ExitCode::SUCCESS)
}

impl RecoveryPlan {
    fn of(found: Survey) -> Result<Self, String> {
        if found.is_sound() && found.kept.index == Index(0) {
            return Err("it has no journal; run this command on a server of the cluster".into());
        }
        recover::check_possible(&found)?;
        let before = match found.hard {
            Some(hard) if found.needs_others() => hard,
            _ => return Err("it is damaged; see: bellwether help journal recover".into()),
        };
        let drawn = rebuild::identity(&found)?;
        let hard = Hard { cluster: successor(before.cluster, drawn.cluster.0), ..drawn };
        let Survey { parts, replay, kept, ends, .. } = found;
        let damage = parts.iter().filter_map(|part| Some(clause(part, part.wrong.as_ref()?)));
        let mut warnings: Vec<String> = damage.collect();
        let state = replay.into_state();
        let others = other_nodes(&state, before.node);
        warnings.push(format!(
            "the last record here is from {} (epoch {}, index {}); later changes are lost, even \
             confirmed ones",
            format_utc(state.newest_wall()),
            kept.epoch,
            kept.index
        ));
        let mut recovery = Recovery::new(state, clock::now());
        recovery.give_up(Reason::NodeRemoved, &ends, &FileZones::system());
        recovery.remove_others(before.node, &hard);
        let Recovery { state, lost_runs, lost_due_times, .. } = &recovery;
        warnings.extend([
            format!(
                "kept: {}, with the history of runs but not their output",
                counted(state.jobs().len(), "job")
            ),
            format!(
                "recorded as lost and not started again: open or pending runs ({lost_runs}), and \
                 due times until {} ({lost_due_times})",
                format_utc(state.newest_wall())
            ),
            "processes of runs are not ended, and new runs may overlap with them".to_owned(),
            format!("all other nodes must stay stopped until reset: {others}"),
        ]);
        if state.members().len() > 1 {
            let what = "nodes with job files stay listed as left; their jobs miss their due times \
                        until they rejoin, and bellwether node remove deletes them";
            warnings.push(what.to_owned());
        }
        Ok(Self { hard, kept, recovery, warnings })
    }
}

/// The names of the nodes other than `me`, the servers first.
fn other_nodes(state: &State, me: NodeId) -> String {
    let others = state.members().filter(|member| member.id != me);
    let mut others: Vec<_> = others.filter(|other| other.state != MemberState::Left).collect();
    others.stable_sort_by_key(|member| (!member.server, &member.name));
    let names: Vec<&str> = others.iter().map(|member| &*member.name).collect();
    if names.is_empty() { "none is registered".to_owned() } else { abridged(&names, NAMED_MAX) }
}
