//! `bellwether ack`: acknowledges the incidents of jobs, or a backup that is not restored.

use std::process::ExitCode;

use serde_json::{Value, json};

use bellwether_api_types::types::{Acknowledgement, Job};
use bellwether_base::english::counted;
use bellwether_base::text::escape_control;
use bellwether_scheduler::store::BackupName;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::commands::common::changes::change;
use crate::commands::common::conditions::Conditions;
use crate::commands::common::incidents::clause;
use crate::commands::common::{groups, selection};
use crate::context::CliContext;

pub(crate) fn ack(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let Some(reason) = cx.line.option("reason").filter(|it| !it.trim().is_empty()) else {
        return Err(Failure::usage("ack needs --reason TEXT"));
    };
    let mut body = json!({ "reason": reason });
    if let [path] = &cx.line.args[..]
        && let Some(backup) = BackupName::of_path(path)
    {
        return ack_backup(cx, backup, &body);
    }
    let names = selection::names(&selection::to_change(cx)?);
    let mut on_node = String::new();
    if let Some(node) = cx.line.option("node") {
        body["node"] = node.into();
        on_node = format!(" on {}", escape_control(node));
    }
    let request = |name: &str| ApiRequest::post(&format!("{}/ack", job_path(name))).json(&body);
    let mut conditions = Conditions::check_all(cx, &names, request)?;
    let mut changed = Vec::new();
    let mut unchanged = Vec::new();
    for name in &names {
        let request = conditions.apply(name, request(name));
        let (done, is_changed) = match change::<Acknowledgement>(cx, request) {
            Err(failure) if conditions.leave_out(name, &failure) => continue,
            Err(failure) if selection::is_gone(cx, &failure) => continue,
            result => result.map_err(|it| it.about(name))?,
        };
        if done.late_by_parent {
            log::warn!("{name} is late because its parent is; acknowledge the parent");
        }
        if is_changed {
            report(cx, &done, &on_node)?;
            changed.push(name.as_str());
        } else {
            unchanged.push(name);
        }
    }
    suggest_silence(cx, &changed);
    let (who, verb) = match unchanged[..] {
        [] => return Ok(conditions.exit_code()),
        [name] => (name.to_string(), "has"),
        _ => (counted(unchanged.len(), "job"), "have"),
    };
    let nothing = format!("{who} {verb} nothing to acknowledge{on_node}");
    cx.report(&nothing, &format!("not change {who}"))?;
    if cx.line.has("node") {
        log::info!("only a job for all nodes has incidents of a node; for others, omit --node");
    }
    Ok(conditions.exit_code())
}

fn ack_backup(cx: &CliContext<'_>, backup: BackupName, body: &Value) -> Result<ExitCode, Failure> {
    let request = ApiRequest::post(&format!("{}/ack", job_path(&backup.to_string()))).json(body);
    let (_, is_changed) = change::<Acknowledgement>(cx, request)?;
    if is_changed {
        let what = "that the backups of earlier clusters are not restored";
        cx.report(&format!("acknowledged {what}"), &format!("acknowledge {what}"))?;
    } else {
        cx.report(&format!("{backup} has nothing to acknowledge"), "not change anything")?;
    }
    Ok(ExitCode::SUCCESS)
}

fn report(cx: &CliContext<'_>, done: &Acknowledgement, on_node: &str) -> Result<(), Failure> {
    let name = &done.job_name;
    let what = match done.incident_count {
        0 if !done.late => format!("the killed run of {name}"),
        0 => format!("that {name} is late"),
        count => format!("{} of {name}{on_node}", counted(count, "incident")),
    };
    cx.report(&format!("acknowledged {what}"), &format!("acknowledge {what}"))?;
    for incident in &done.incidents {
        log::info!("{name}: {}", clause(cx, incident));
    }
    for catchup in &done.cancelled_catchups {
        let due = cx.time(catchup.scheduled_for);
        let nodes = groups::hosts(cx, &catchup.nodes);
        log::info!("{name}: this cancels the catch-up of {due} on {nodes}");
    }
    for run in &done.open_runs {
        log::warn!("{name}: the run {run} stays open; to end it: bellwether kill {run}");
    }
    Ok(())
}

/// Says that an acknowledgement is no silence, if one of the jobs is enabled and not silenced.
fn suggest_silence(cx: &CliContext<'_>, names: &[&str]) {
    let alerts_again = |name: &&&str| {
        let job = cx.client.get::<Job>(&job_path(name));
        job.is_ok_and(|job| !job.disabled && job.totals.silence.is_none())
    };
    let (who, words) = match Vec::from_iter(names.iter().filter(alerts_again).take(2))[..] {
        [] => return,
        [name] => (*name, *name),
        _ => ("each enabled job", "JOB..."),
    };
    if cx.line.has("node") {
        log::info!("the next failure of {who} alerts again, within an hour if other nodes fail");
    } else {
        log::info!("the next failure of {who} alerts again");
    }
    log::info!("to prevent that: bellwether silence {words} --for DURATION");
}
