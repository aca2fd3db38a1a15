//! The Rust paths of released versions whose items have since been renamed or moved.
#![allow(deprecated, reason = "these are what is tested")]
#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use std::any::TypeId;
use std::fs::{self, File, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use bellwether::api::{CallerName, ChangeRequest, DeliveryTools, HostStatus, Principal};
use bellwether::audit::{self, Actor};
use bellwether::exec::policy::{PolicyStatus, UnitGrants, UserState};
use bellwether::ident::{ClusterId, Epoch, Index, JobId, NodeId, NotificationId, RunId};
use bellwether::job::fields::secrets::{SecretUse, Secrets};
use bellwether::job::{Lock, NotificationRule, Spec};
use bellwether::notification::OpenMessage;
use bellwether::run::dispatch::Dispatch;
use bellwether::store::{
    Claim, Ending, Entry, Facts, FinalState, Finding, Finished, FireTrigger, Inputs, Job, JobPut,
    Notification, ProblemCause, ProblemSubject, Record, Servers, Skip, SkipEntry, State,
};
use bellwether::sys::{file, logger, spawn};
use bellwether::time::{Mono, Wall};
use bellwether::{key_value, schedule, store};
use bellwether_needs::{Need, has};

// These only pass the call on. Their signatures are those of version 0.3.0.
type Content<'s> = (Vec<(NotificationId, &'s Notification)>, u32);
const _: for<'s> fn(&OpenMessage, &'s State) -> Content<'s> = OpenMessage::content;
const _: fn(&Dispatch, &State, NodeId) -> bool = Dispatch::has_open_runs;
const _: fn(Mono) -> Option<Mono> = logger::tell_left_out;
const _: fn(&State, &Job) -> Vec<RunId> = |state, job| state.namesake_runs(job).collect();
const _: for<'s> fn(&'s State, &Lock) -> Vec<(&'s Lock, &'s Job)> =
    |state, lock| state.disagreeing(lock).collect();

// The fields are those of version 0.4.0.
const _: fn(ChangeRequest) -> ChangeRequest = |request| {
    let ChangeRequest { lock, settle, record, instead, actor, scope, key, then } = request;
    ChangeRequest { lock, settle, record, instead, actor, scope, key, then }
};

#[test]
fn the_former_warnings_expect_curl_for_a_webhook() {
    let rules = [NotificationRule { webhook: "http://a/".into(), ..NotificationRule::default() }];
    let tools = DeliveryTools { has_mail_server: false, is_missing: &|name| name == "curl" };
    assert_eq!(tools.warnings(&rules, "n1").len(), 1);
}

#[test]
fn the_subject_of_a_notification_is_read_from_its_id() {
    let node = NodeId::new(7).unwrap();
    let problem = Finding::new(ProblemCause::UserRefused, ProblemSubject::Settings, "a").id();
    for (id, wanted) in [
        (JobId(7), (None, None, false)),
        (store::node_subject(node), (Some(node), None, true)),
        (store::problem_subject(problem), (None, Some(problem), true)),
    ] {
        let found =
            (store::subject_node(id), store::subject_problem(id), store::is_about_cluster(id));
        assert_eq!(found, wanted);
    }
}

#[test]
fn a_former_name_is_the_same_type() {
    #[track_caller]
    fn check<Former: 'static, Current: 'static>() {
        assert_eq!(TypeId::of::<Former>(), TypeId::of::<Current>());
    }
    check::<CallerName, Actor>();
    check::<Principal, audit::Principal>();
    check::<key_value::Entry<'_, u8>, key_value::Assignment<'_, u8>>();
    check::<SkipEntry, (Index, Wall, Skip)>();
    check::<spawn::OrRoot, spawn::DirFallback>();
    check::<bellwether_core::cron::Schedule, bellwether::cron::Schedule>();
    check::<bellwether_core::job::ValidJob, bellwether::job::ValidJob>();
    check::<bellwether_core::json::JsonError, bellwether::json::JsonError>();
}

#[test]
fn plain_curl_cannot_treat_every_response_as_dkron_does() {
    for (entry, wanted) in [
        (("body", "x"), true),
        (("method", "POST"), false),
        (("method", "DELETE"), true),
        (("expectBody", "ok"), true),
        (("expectBody", "{\"a\""), true),
        (("expectBody", ".{1,100}"), true),
    ] {
        let config = [("url", "http://a/"), entry];
        let executor_config = config.map(|(key, value)| (key.into(), value.into())).into();
        let spec = Spec { executor_config, ..Spec::default() };
        assert_eq!(bellwether::job::fields::http::needs_more_than_curl(&spec), wanted, "{entry:?}");
    }
}

#[test]
fn an_actor_is_written_and_read() {
    let user = |uid, name: &str| Principal::User { uid, name: Some(name.into()) };
    let mut caller = CallerName::at_socket(user(0, "root"), Some(user(1000, "ann")));
    assert_eq!(caller.short(), "uid 0 (root)");
    for (name, wanted) in [("root", true), ("ann", true), ("uid 1000", true), ("bob", false)] {
        assert_eq!(Actor::of("uid 0 (root) for uid 1000 (ann)").is(name), wanted, "{name}");
        assert_eq!(Actor::is(&caller, name), wanted, "{name}");
    }
    caller.simplify();
    assert_eq!(caller.to_string(), "uid 0 (root)");
}

#[test]
fn a_host_says_what_its_policy_refuses() {
    let mut host = HostStatus::default();
    host.set_policy(Some(PolicyStatus {
        path: Some("/policy".into()),
        users: vec![("ann".into(), UserState::Found)],
        secrets: Some(vec![("db".into(), vec!["ann".into()])]),
        units: UnitGrants {
            patterns: vec!["a.service".into()],
            timers: vec![("a.service".into(), "a.timer".into())],
        },
        ..PolicyStatus::default()
    }));
    let with_unit = |unit: &str| Spec { unit: unit.into(), ..Spec::default() };
    let with_secret = |name: &str| {
        let secrets = Secrets([(name.into(), SecretUse::File)].into());
        Spec { run_as_user: "ann".into(), secrets, ..Spec::default() }
    };
    for (found, wanted) in [
        (host.refusal_of(""), "none"),
        (host.refusal_of("ann"), "none"),
        (host.refusal_of("bob"), r#"does not name "bob""#),
        (host.secret_refusal(&with_secret("db")), "none"),
        (host.secret_refusal(&with_secret("key")), "secrets.key: the policy"),
        (host.refusal_of_job(&with_secret("key")), "secrets.key: the policy"),
        (host.refusal_of_job(&with_unit("a.service")), "none"),
        (host.refusal_of_job(&with_unit("b.service")), "does not list b.service"),
        (host.timer_warning(&with_unit("a.service")), "a.timer"),
        (host.timer_warning(&with_unit("b.service")), "none"),
    ] {
        assert!(found.as_deref().unwrap_or("none").contains(wanted), "{wanted}: {found:?}");
    }
}

#[test]
fn a_file_is_locked_and_a_directory_knows_whether_it_is_in_memory() {
    assert!(file::lock_exclusive(&tempfile::tempfile().unwrap()).unwrap());
    assert!(file::lock_exclusive(&File::open("/dev/null").unwrap()).is_err());
    assert!(!file::Dir::open(Path::new("/proc")).unwrap().is_in_memory());
}

#[test]
fn a_file_of_root_is_read_unless_others_can_write_it() {
    if !has(&[Need::Root]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file");
    fs::write(&path, "text").unwrap();
    for (mode, wanted) in [(0o644, Ok(b"tex".to_vec())), (0o664, Err(ErrorKind::PermissionDenied))]
    {
        fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        assert_eq!(file::check_of_root(&path.metadata().unwrap()).is_ok(), wanted.is_ok());
        assert_eq!(file::read_of_root(&path, 3).map_err(|error| error.kind()), wanted);
    }
}

#[test]
fn the_last_origin_of_a_job_is_its_newest_success() {
    let nodes = [1, 2, 3].map(|id| NodeId::new(id).unwrap());
    let mut state = State::new();
    apply(&mut state, Record::Config(Servers::of(ClusterId(1), nodes.to_vec())));
    let spec = Spec { name: "a".into(), schedule: "@manually".into(), ..Spec::default() };
    let put = JobPut {
        name: spec.name.clone(),
        spec: spec.to_bytes(),
        timing: schedule::timing(&spec),
        facts: Facts { keep: 10, ..Facts::default() },
        mark: None,
        anchor: None,
    };
    let job = JobId(apply(&mut state, Record::JobPut(put)).0);
    for (node, end, wanted) in [
        (nodes[0], FinalState::Failed, None),
        (nodes[1], FinalState::Succeeded, Some(vec![nodes[1]])),
        (nodes[2], FinalState::Failed, Some(vec![nodes[1]])),
    ] {
        add_run(&mut state, job, node, end);
        let origin = state.job(job).unwrap().last_origin(None::<&SkipEntry>);
        assert_eq!(origin.map(|origin| origin.nodes), wanted);
    }
}

fn add_run(state: &mut State, job: JobId, node: NodeId, end: FinalState) {
    let claim = Claim {
        job,
        version: job.0,
        due: None,
        clock_era: 0,
        trigger: FireTrigger::Manual,
        targets: vec![node],
        parent: None,
        inputs: Inputs::default(),
    };
    let run = RunId { group: apply(state, Record::Claim(claim)), node, attempt: 1 };
    let ending = Ending {
        end,
        reason: None,
        exit_code: Some(i32::from(end == FinalState::Failed)),
        signal: None,
        http_status: None,
        started: Wall(0),
        finished: Wall(0),
        duration_ms: 0,
        cpu_ms: 0,
        max_rss_bytes: 0,
        output_bytes: 0,
    };
    apply(state, Record::Finished(Finished { run, ending, tail: Vec::new() }));
}

fn apply(state: &mut State, record: Record) -> Index {
    let index = Index(state.applied().0 + 1);
    let wall = Wall(index.0 as i64 * 1_000);
    state.apply(Entry { index, epoch: Epoch(1), wall, actor: "test".into(), record });
    index
}
