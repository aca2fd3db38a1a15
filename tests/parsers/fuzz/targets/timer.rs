//! The import of a timer of systemd.

use super::checks::{check_message, split_once};
use super::zones::{RULES, zone};
use bellwether::job::node_files::Source;
use bellwether::job_files::{FileKind, check, local_context};
use bellwether::time::Wall;
use bellwether::timers::{Host, Import, Timer, Unit, UnitName};
use std::collections::BTreeMap;

/// The keys that an import writes. Any other key was injected by a value.
const KEYS: [&str; 13] = [
    "name",
    "displayname",
    "unit",
    "run_on",
    "tags",
    "concurrency",
    "schedule",
    "timezone",
    "starts_at",
    "expires_at",
    "catchup",
    "catchup_window",
    "spread",
];

/// The bytes are a timer, and after a form feed its service. The result is a valid job file, or the
/// reason why there is none. Each remark is printable and names the timer.
pub(crate) fn timer_import(bytes: &[u8]) {
    let (timer_bytes, service_bytes) = split_once(bytes, b'\x0c');
    let name = UnitName::parse("a-b@c\\x2dd.timer").expect("a name");
    let local = zone(RULES[bytes.len() % RULES.len()]);
    let names = ["UTC", "Europe/Paris", local.name()];
    let zones = BTreeMap::from(names.map(|name| (name.to_owned(), local.clone())));
    let context = local_context(&zones, Wall(1_800_000_000_000));
    let node = bytes.len().is_multiple_of(5).then_some("db1");
    let mut import = Import::new(Host { context, zone: &local, node });
    let mut unit = Unit::new(name.clone());
    unit.add("a\n[b]", timer_bytes);
    match Timer::of(&unit) {
        Ok(timer) => {
            let mut service = Unit::new(timer.service.clone());
            service.add("service", service_bytes);
            import.add(timer, (!service_bytes.is_empty()).then_some(&service));
        }
        Err(why) => import.leave_out(&name, &why),
    }
    for remark in &import.remarks {
        check_message(remark);
        assert!(remark.starts_with(&format!("{name}: ")), "{remark}");
    }
    let text = import.text();
    assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
    let source = Source { node: "db1".into(), path: "/a.conf".into() };
    let kind = if node.is_some() { FileKind::Applied } else { FileKind::Jobs };
    let checked = check(text.as_bytes(), &source, kind, &Default::default(), &context);
    assert_eq!(checked.errors, [], "{text}");
    let left_out = format!("{name}: left out: ");
    assert_eq!(checked.jobs.is_empty(), import.remarks.iter().any(|it| it.starts_with(&left_out)));
    for (job, _) in &checked.jobs {
        assert!(job.keys.keys().all(|key| KEYS.contains(&key.as_str())), "{text}");
        let concurrency = &job.keys["concurrency"];
        assert!(concurrency == "queue" || concurrency == "forbid", "runs must not overlap: {text}");
    }
}
