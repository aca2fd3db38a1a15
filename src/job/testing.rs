//! Test helpers of this module: a fixed context and random jobs.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use bellwether_base::rng::Rng;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::Zone;

use bellwether_base::exec::{ProcessLimits, RunLimits};

use super::fields::exit_codes::ExitCodes;
use super::fields::limits::Limits;
use super::fields::lock::LockScope;
use super::fields::notify::{NotificationKind, NotificationRule};
use super::fields::params::{Param, Params};
use super::fields::policy::ParentOn;
use super::fields::process::Executor;
use super::fields::secrets::{SecretUse, Secrets};
use super::fields::value::{TIME_MAX, Word};
use super::spec::SentValues;
use super::{
    Catchup, Concurrency, Context, Counts, Processors, RunOn, RunTotals, Shell, Spec, Status,
};

/// A context with three time zones, which all behave like UTC.
pub fn context() -> Context<'static> {
    static ZONES: LazyLock<BTreeMap<String, Zone>> = LazyLock::new(|| {
        let names = ["UTC", "Europe/Paris", "Asia/Tokyo"];
        names.into_iter().map(|name| (name.to_owned(), Zone::utc())).collect()
    });
    Context {
        zones: &*ZONES,
        default_zone: "UTC",
        default_run_on: RunOn::All,
        now: Second(1_800_000_000),
        nodes: 1,
    }
}

/// A random text with characters that need escaping in JSON, headers, shells or `K=V,K=V`.
pub(super) fn random_text(rng: &mut Rng, max_chars: u64) -> String {
    let alphabet = [
        'a', 'Z', '0', ' ', '"', '\\', '\n', '\t', '\u{1}', '\u{7f}', 'é', '😀', ',', '=', '{',
        '\'',
    ];
    (0..rng.below(max_chars + 1)).map(|_| alphabet[rng.below(16) as usize]).collect()
}

/// A random definition that is valid under [`context`].
#[expect(clippy::too_many_lines, reason = "one line for each key")]
pub fn random_spec(rng: &mut Rng) -> Spec {
    let texts = |rng: &mut Rng, name: &str| {
        (0..rng.below(4)).map(|n| (format!("{name}{n}"), random_text(rng, 6))).collect()
    };
    let seconds = |rng: &mut Rng, max: u64| Duration::from_millis(1_000 + rng.below(max * 1_000));
    let mut spec = Spec {
        name: format!("job-{}", rng.below(1_000)),
        displayname: random_text(rng, 8),
        schedule: ["@hourly", "CRON_TZ=Asia/Tokyo * * * * *", "0 0 30 2 *"][rng.below(3) as usize]
            .into(),
        timezone: "Europe/Paris".into(),
        owner: random_text(rng, 8),
        owner_email: random_text(rng, 8),
        disabled: rng.chance(1, 2),
        metadata: texts(rng, "m"),
        parent_job: ["", "other"][rng.below(2) as usize].into(),
        retries: rng.below(11),
        retry_backoff: seconds(rng, 290),
        concurrency: Concurrency::WORDS[rng.below(4) as usize].0,
        command: format!("run '{}'", random_text(rng, 12).replace('\'', "")),
        shell: [Shell::None, Shell::Standard, Shell::At("/bin/bash".into())][rng.below(3) as usize]
            .clone(),
        payload: random_text(rng, 12),
        env: texts(rng, "E"),
        cwd: ["", "/", "/srv/a b"][rng.below(3) as usize].into(),
        timeout: rng.chance(1, 2).then(|| seconds(rng, 9_000)),
        kill_grace: seconds(rng, 3_000),
        start_deadline: seconds(rng, 80_000),
        catchup: Catchup::WORDS[rng.below(3) as usize].0,
        catchup_window: rng.chance(1, 2).then(|| seconds(rng, 90_000)),
        catchup_max: 1 + rng.below(10_000),
        run_on: [RunOn::All, RunOn::Any, RunOn::Count(1 + rng.below(1_024))][rng.below(3) as usize],
        keep: rng.below(10_001),
        output_limit: (1 << 20) + rng.below(1 << 40) / 2,
        idempotent: rng.chance(1, 2),
        note: random_text(rng, 20),
        executor: Executor::WORDS[rng.below(2) as usize].0,
        executor_config: texts(rng, "x"),
        tags: BTreeMap::new(),
        starts_at: None,
        expires_at: None,
        run_as_user: ["", "www-data"][rng.below(2) as usize].into(),
        processors: Processors {
            log: rng.chance(1, 2),
            syslog: rng.chance(1, 2),
            files: ["", "/var/log/\"x, }é"][rng.below(2) as usize].into(),
        },
        ephemeral: rng.chance(1, 2),
        queue_max: 1 + rng.below(100),
        limits: random_limits(rng),
        notify: (0..rng.below(3)).map(|_| random_rule(rng)).collect(),
        expect: rng.chance(1, 3).then(|| seconds(rng, 90_000) + Duration::from_mins(1)),
        warn_after: rng.chance(1, 3).then(|| seconds(rng, 90_000)),
        disabled_reason: String::new(),
        success_codes: Some(ExitCodes::new((0..rng.below(3)).map(|_| rng.below(256) as u8)))
            .filter(|codes| *codes != ExitCodes::NONE)
            .unwrap_or(ExitCodes::ZERO),
        secrets: Secrets::default(),
        disabled_until: None,
        lock: if rng.chance(1, 2) { format!("lock{}", rng.next_u64()) } else { String::new() },
        lock_slots: 1 + rng.below(3),
        lock_scope: if rng.chance(1, 2) { LockScope::Node } else { LockScope::Cluster },
        lock_timeout: seconds(rng, 90_000),
        kill_leftovers: rng.chance(1, 2),
        run_as_uid: None,
        source_file: String::new(),
        source_disabled: false,
        unit: String::new(),
        spread: None,
        skip_codes: ExitCodes::NONE,
        params: Params::default(),
        parent_on: ParentOn::Success,
        rolling: 0,
        sent: SentValues::default(),
    };
    if !spec.run_as_user.is_empty() && spec.kill_leftovers {
        spec.run_as_uid = Some((spec.lock_slots as u32 - 1) * 1_000);
    }
    if spec.disabled {
        spec.disabled_reason = random_text(rng, 8);
        spec.disabled_until = rng.chance(1, 2).then_some(TIME_MAX);
    }
    if spec.schedule.starts_with("CRON_TZ") {
        spec.timezone = "Asia/Tokyo".into();
    }
    if spec.executor == Executor::Http {
        spec.executor_config.insert("url".into(), "http://localhost/".into());
        spec.success_codes = ExitCodes::ZERO;
    }
    if rng.chance(1, 2) {
        spec.tags.insert("dc".into(), "north".into());
    }
    if rng.chance(1, 3) {
        spec.tags.insert("role".into(), "web:2".into());
        spec.run_on = RunOn::All;
    }
    if rng.chance(1, 3) {
        let how = match spec.executor {
            Executor::Shell => SecretUse::File,
            Executor::Http => SecretUse::Header("Authorization: Bearer".into()),
        };
        let variable = SecretUse::Variable("TOKEN".into());
        spec.secrets = Secrets([("a.b".into(), how), ("c".into(), variable)].into());
    }
    if rng.chance(1, 2) {
        let starts = Wall(rng.below(TIME_MAX.0 as u64 / 2) as i64);
        spec.starts_at = Some(starts);
        spec.expires_at = Some(Wall(starts.0 + 1 + rng.below(TIME_MAX.0 as u64 / 2) as i64));
    }
    add_random_starts(&mut spec, rng);
    spec
}

/// Sets the keys that exclude others.
fn add_random_starts(spec: &mut Spec, rng: &mut Rng) {
    if spec.parent_job.is_empty() {
        spec.spread = rng.chance(1, 3).then(|| Duration::from_secs(1 + rng.below(60)));
    } else if spec.counted_tag().is_none() && rng.chance(1, 3) {
        spec.run_on = RunOn::Parent;
    }
    if !spec.parent_job.is_empty() && rng.chance(1, 2) {
        spec.parent_on = if rng.chance(1, 2) { ParentOn::Failure } else { ParentOn::Always };
    }
    spec.rolling = rng.below(3);
    if spec.check_rolling().is_err() {
        spec.rolling = 0;
    }
    if spec.executor == Executor::Http {
        return;
    }
    if !spec.success_codes.contains(75) && rng.chance(1, 3) {
        spec.skip_codes = ExitCodes::new([75]);
    }
    for number in 0..rng.below(3) {
        let param = Param { default: Some(random_text(rng, 6)), pattern: Some("(?s).*".into()) };
        spec.params.0.insert(format!("P{number}"), param);
    }
    if rng.chance(1, 8) {
        *spec = Spec {
            name: spec.name.clone(),
            schedule: spec.schedule.clone(),
            timezone: spec.timezone.clone(),
            unit: "backup@home.service".into(),
            ..Spec::default()
        };
    }
}

fn random_limits(rng: &mut Rng) -> Limits {
    let process = ProcessLimits {
        memory: rng.chance(1, 2).then(|| rng.below(1 << 40) + (1 << 20)),
        cpu_seconds: rng.chance(1, 3).then(|| 1 + rng.below(9_000)),
        open_files: rng.chance(1, 3).then(|| 3 + rng.below(9_000)),
        processes: rng.chance(1, 3).then(|| 1 + rng.below(9_000)),
        nice: rng.chance(1, 3).then(|| rng.below(20)),
    };
    let run = RunLimits {
        memory: rng.chance(1, 3).then(|| rng.below(1 << 40) + (1 << 20)),
        cpu_percent: rng.chance(1, 3).then(|| 1 + rng.below(9_000)),
        tasks: rng.chance(1, 3).then(|| 1 + rng.below(9_000)),
    };
    Limits { process, run }
}

fn random_rule(rng: &mut Rng) -> NotificationRule {
    let on = NotificationKind::WORDS.iter().map(|(kind, _)| *kind);
    NotificationRule {
        mail: ["", "ops@example.org, root"][rng.below(2) as usize].into(),
        command: ["", "tell 'a \"b\"'"][rng.below(2) as usize].into(),
        webhook: "http://127.0.0.1/".into(),
        on: on.filter(|_| rng.chance(1, 2)).collect(),
        after: 1 + rng.below(3),
        remind: rng.chance(1, 2).then(|| Duration::from_secs(60 + rng.below(9_000))),
        each_run: false,
    }
}

/// Random counts and times.
pub fn random_totals(rng: &mut Rng) -> RunTotals {
    let at = |rng: &mut Rng| Wall(rng.below(TIME_MAX.0 as u64) as i64);
    RunTotals {
        counts: Counts {
            success_count: rng.next_u64(),
            error_count: rng.below(9),
            missed_count: rng.below(9),
            last_success: rng.chance(1, 2).then(|| at(rng)),
            last_error: rng.chance(1, 2).then(|| at(rng)),
            status: Status::WORDS[rng.below(4) as usize].0,
        },
        next: rng.chance(1, 2).then(|| at(rng)),
        dependent_jobs: (0..rng.below(3)).map(|_| random_text(rng, 5).into()).collect(),
        version: rng.next_u64(),
        created_at: at(rng),
        updated_at: at(rng),
        recent: random_text(rng, 5).into(),
        failures_in_a_row: rng.below(9) as u32,
        silence: None,
        planned_silences: Vec::new(),
        undelivered: Vec::new(),
        warnings: (0..rng.below(3)).map(|_| random_text(rng, 5).into()).collect(),
    }
}
