//! Tests of the archive on a simulated disk, and of what is computed from its lines.

mod node;

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Index, NodeId, RequestId};
use bellwether_base::rng::Rng;
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_consensus::journal::Storage;
use bellwether_consensus::journal::sim::{DiskFault, SimStorage, Survival};
use bellwether_job::{MaskRules, Spec};
use bellwether_json::object::ToJson;

use super::files::{WAITING_MAX_BYTES, lines, parse};
use super::refusals::{CALLERS_MAX, REQUESTS_MAX, WINDOW};
use super::verify::FINDINGS_MAX;
use super::*;
use crate::store::{AuditAction, AuditCounts, AuditDetails, AuditEntry};

const DAY_MS: i64 = 86_400_000;
/// A segment of this log is complete with five entries.
const SMALL: Retention = Retention { age: Duration::from_hours(120 * 24), bytes: 12 * 900 };
const LARGE: Retention = Retention { bytes: 1 << 30, ..SMALL };

struct Server {
    disk: SimStorage,
    archive: Archive,
    retention: Retention,
}

impl Server {
    /// A server that has written the changes 1 to `count`.
    fn with(retention: Retention, count: u64) -> Self {
        let archive = Archive::new("n".into(), retention);
        let mut server = Self { disk: SimStorage::new(), archive, retention };
        (1..=count).for_each(|number| server.task(append(number)));
        server.archive.flush(&mut server.disk).unwrap();
        server
    }

    fn restart(&mut self) {
        self.archive = Archive::new("n".into(), self.retention);
        self.archive.flush(&mut self.disk).unwrap();
    }

    fn task(&mut self, task: AuditTask) {
        assert_eq!(self.archive.handle(task, Ok(&self.disk)), None);
    }

    fn ask(&mut self, task: AuditTask) -> ArchiveEvent {
        self.archive.flush(&mut self.disk).unwrap();
        self.archive.handle(task, Ok(&self.disk)).unwrap()
    }

    /// All lines of a search in pages of `count`.
    fn search(
        &mut self,
        log: LogName,
        mut bound: Bound,
        filter: &AuditFilter,
        count: usize,
    ) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            let query = AuditQuery { log, bound, count, filter: filter.clone() };
            let ArchiveEvent::Page(_, Ok(page)) =
                self.ask(AuditTask::Search(RequestId(1), query.into()))
            else {
                panic!("a search has a page")
            };
            assert!(lines(&page.lines).count() <= count && page.lines.len() < 2 * PAGE_BYTES);
            all.extend(page.lines);
            bound = match (bound, page.next) {
                (_, None) => return all,
                (Bound::Before(_), Some(next)) => Bound::Before(next),
                (Bound::Oldest | Bound::After(_), Some(next)) => Bound::After(next),
            };
        }
    }

    fn all(&mut self) -> Vec<u8> {
        self.search(LogName::Changes, Bound::Oldest, &AuditFilter::default(), 1_000)
    }

    /// Copies what is missing from `other`, as a node with one other server would.
    fn fill_from(&mut self, other: &mut Self) {
        self.archive.flush(&mut self.disk).unwrap();
        while let Some((log, missing)) = self.archive.status(None).missing.pop() {
            let node = NodeId::new(1).unwrap();
            let after = missing.start() - 1;
            let ArchiveEvent::Excerpt(_, Some(excerpt)) =
                other.ask(AuditTask::Share(ExcerptRequest { node, log, after }))
            else {
                panic!("the other server has applied these changes")
            };
            self.task(AuditTask::Fill(log, after, excerpt));
            self.archive.flush(&mut self.disk).unwrap();
        }
    }
}

fn refused(path: i32) -> RefusedRequest {
    RefusedRequest { line: format!("GET /{path}"), status: 401, ..RefusedRequest::default() }
}

/// The change `number`, on the day of that number, by ann if it is even.
fn change(number: u64, action: AuditAction) -> AuditedChange {
    let actor = ["uid 1000 (ann)", "bob from 192.0.2.7"][number as usize % 2].to_owned();
    let index = Index(number);
    let wall = Wall(number as i64 * DAY_MS);
    let entry = AuditEntry { index, wall, actor, action, subject: format!("job{}", number % 3) };
    AuditedChange {
        number,
        entry,
        before: Vec::new(),
        after: Vec::new(),
        details: AuditDetails::default(),
        masks: MaskRules::ByType,
        shows_callback_keys: false,
    }
}

fn append(number: u64) -> AuditTask {
    AuditTask::Append(change(number, AuditAction::ClearHistory).into())
}

fn expect(changes: u64) -> AuditTask {
    AuditTask::Expect(AuditCounts { changes, runs: 0 })
}

fn file(first: u64) -> String {
    format!("changes-{first:020}.jsonl")
}

/// The numbers of the entries, with gaps as in `3-5:lost`.
fn numbers(bytes: &[u8]) -> String {
    let shown = lines(bytes).map(|line| match parse(line).unwrap() {
        gap if gap.is_gap() => format!("{}-{}:{}", gap.first(), gap.number, gap.reason),
        entry => entry.number.to_string(),
    });
    shown.collect::<Vec<_>>().join(" ")
}

type Head = BTreeMap<LogName, Position>;

fn verify(bytes: &[u8], head: Head) -> (String, Option<Head>) {
    let mut verifier = Verifier::new(head);
    lines(bytes).for_each(|line| verifier.line(line));
    let (findings, head) = verifier.finish();
    (findings.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "), head)
}

#[test]
fn the_line_of_a_change_never_changes() {
    let job = Spec { name: "job1".into(), command: "true".into(), ..Spec::default() };
    let changed = Spec { command: "echo \"é\"\n".into(), ..job.clone() };
    let before = job.to_bytes();
    let after = changed.to_bytes();
    let mut server = Server::with(LARGE, 0);
    server.task(AuditTask::Append(
        AuditedChange { before, after, ..change(1, AuditAction::Change) }.into(),
    ));
    let wanted = concat!(
        r#"{"number":1,"log":"changes","time":"1970-01-02T00:00:00Z","user":"bob","#,
        r#""from":"192.0.2.7","action":"change","name":"job1","version":1,"#,
        r#""changes":[{"key":"command","old":"true","new":"echo \"é\"\n"}],"#,
        r#""previous":"0000000000000000000000000000000000000000000000000000000000000000"}"#,
        "\n"
    );
    assert_eq!(String::from_utf8(server.all()).unwrap(), wanted);
}

#[test]
fn an_entry_names_the_changed_keys_without_their_secrets() {
    let job = |keys: &str| {
        let json = format!(r#"{{"name":"a","schedule":"@daily"{keys}}}"#);
        Spec::from_bytes(json.as_bytes()).unwrap_or_else(|why| panic!("{json} {why}")).to_bytes()
    };
    let run = |keys: &str| job(&format!(r#","command":"x"{keys}"#));
    let http =
        |url: &str| job(&format!(r#","executor":"http","executor_config":{{"url":"{url}"}}"#));
    for (before, after, wanted) in [
        (Vec::new(), run(""), r#"schedule null "@daily", command null "x""#),
        (run(""), Vec::new(), r#"schedule "@daily" null, command "x" null"#),
        (run(""), run(""), ""),
        (
            run(r#","env":{"A":"hush","B":"1"}"#),
            run(r#","env":{"A":"mum","B":"1"}"#),
            r#"env.A "********" "********""#,
        ),
        (run(""), run(r#","env":{"A":"hush"}"#), r#"env.A null "********""#),
        (
            run(r#","tags":{"a":"1"}"#),
            run(r#","tags":{"b":"2"}"#),
            r#"tags.a "1" null, tags.b null "2""#,
        ),
        (
            http("http://u:hush@h/"),
            http("http://u:mum@h/"),
            r#"executor_config.url "http://u:********@h/" "http://u:********@h/""#,
        ),
        (
            run(""),
            br#"{"name":"a","schedule":"@daily","command":"x","env":{"A":"hush"},"new":1}"#
                .to_vec(),
            r#"env.A null "********""#,
        ),
    ] {
        let entry = AuditedChange { before, after, ..change(1, AuditAction::Change) }.into_entry();
        let shown = entry.changes.iter().map(|it| format!("{} {} {}", it.key, it.old, it.new));
        assert_eq!(shown.collect::<Vec<_>>().join(", "), wanted);
    }
}

#[test]
fn an_entry_has_the_masks_that_all_servers_have() {
    let shell = r#""command":"x""#;
    let http = r#""executor":"http""#;
    for (kind, key, value, by_executor, by_key) in [
        (shell, "url", "http://u:hush@h/", "http://u:hush@h/", "http://u:********@h/"),
        (shell, "headers", "hush", "hush", "********"),
        (http, "headers", "hush", "********", "********"),
        (http, "finalCode", "410", "410", "********"),
        (http, "Headers", "hush", "hush", "********"),
        (http, "url", "http://u:hush@h/", "http://u:********@h/", "http://u:********@h/"),
        (http, "url", "http://u:hu/sh@h/", "http://u:hu/sh@h/", "http://u:********@h/"),
        (http, "url", "http:///u:hush@h/", "http:///u:hush@h/", "http:///u:hush@h/"),
        (http, "method", "PUT", "PUT", "PUT"),
    ] {
        let json = format!(r#"{{"name":"a",{kind},"executor_config":{{"{key}":"{value}"}}}}"#);
        let by_type = match value {
            "http://u:hu/sh@h/" => "********",
            "http:///u:hush@h/" => "http:///u:********@h/",
            _ => by_key,
        };
        for (masks, wanted) in [
            (MaskRules::ByExecutor, by_executor),
            (MaskRules::ByKey, by_key),
            (MaskRules::ByType, by_type),
        ] {
            let before = Spec::from_bytes(json.as_bytes()).unwrap().to_bytes();
            let mut deletion = AuditedChange { before, ..change(1, AuditAction::Delete) };
            deletion.masks = masks;
            let changes = deletion.into_entry().changes;
            let found = changes.iter().find(|it| it.key.raw() == format!("executor_config.{key}"));
            assert_eq!(found.unwrap().old, wanted, "{json} {masks:?}");
        }
    }
}

#[test]
fn an_entry_names_the_user_and_the_source() {
    for (actor, who, wanted) in [
        ("ann from 10.0.0.3", "ann", r#""user":"ann","from":"10.0.0.3""#),
        ("uid 1000", "uid 1000", r#""user":"uid 1000","uid":1000"#),
        ("uid 0 (root) from ::1", "uid 0", r#""user":"root","uid":0,"from":"::1""#),
        ("uid 7 (a (b))", "uid 7", r#""user":"a (b)","uid":7"#),
        ("192.0.2.7", "192.0.2.7", r#""from":"192.0.2.7""#),
        ("uid 0 for uid 9 (a)", "uid 0", r#""user":"uid 0","uid":0,"login":"a","login_uid":9"#),
        ("uid 0 (r) for uid 9", "uid 0", r#""user":"r","uid":0,"login":"uid 9","login_uid":9"#),
        ("192.0.2.7 via proxy", "192.0.2.7", r#""user":"192.0.2.7","via":"proxy""#),
        ("for via proxy", "for", r#""user":"for","via":"proxy""#),
        ("proxy:ann", "proxy:ann", r#""user":"proxy:ann""#),
    ] {
        let json = LogEntry::by(actor, LogName::Runs, 1, Wall(0)).to_json();
        let json = String::from_utf8(json).unwrap();
        assert!(json.contains(&format!("Z\",{wanted},\"action\"")), "{json}");
        assert_eq!(Actor::parse(actor).who, who);
    }
}

#[test]
fn after_a_fault_at_any_step_the_log_is_as_without_it() {
    let wanted = Server::with(SMALL, 12).all();
    let steps = Server::with(SMALL, 12).disk.steps() * 3;
    let faults = [DiskFault::Error, DiskFault::ShortError, DiskFault::ShortNoSpace];
    let crashes = [Survival::Nothing, Survival::Everything, Survival::Writes, Survival::Names];
    let crashes = crashes.into_iter().chain((0..8).map(Survival::Some));
    let crashes = crashes.map(|survival| (DiskFault::Crash, Some(survival)));
    for (fault, survival) in faults.map(|fault| (fault, None)).into_iter().chain(crashes) {
        for step in 0..steps {
            let mut server = Server::with(SMALL, 0);
            server.disk.set_fault(step, fault);
            let mut durable = 0;
            for number in 1..=12 {
                server.task(append(number));
                if number % 2 == 0 && server.archive.flush(&mut server.disk).is_ok() {
                    assert!(server.archive.is_complete());
                    durable = number;
                }
            }
            server.disk.set_fault(u64::MAX, fault);
            if let Some(survival) = survival {
                server.disk.crash(survival);
                server.restart();
                // The journal has only what was not confirmed.
                (durable + 1..=12).for_each(|number| server.task(append(number)));
            }
            assert!(server.all() == wanted, "{fault:?} at {step}, {survival:?}");
        }
    }
}

#[test]
fn a_full_disk_delays_entries_up_to_a_limit_and_then_they_are_missing() {
    let mut server = Server::with(LARGE, 1);
    server.disk.set_capacity(Some(0));
    let subject = "x".repeat(WAITING_MAX_BYTES / 2);
    server.task(append(2));
    assert!(server.archive.flush(&mut server.disk).is_err() && !server.archive.is_complete());
    server.disk.set_capacity(None);
    assert_eq!(numbers(&server.all()), "1 2");
    for number in 4..=6 {
        let mut large = change(number, AuditAction::Pause);
        large.entry.subject.clone_from(&subject);
        server.task(AuditTask::Append(large.into()));
    }
    assert!(server.archive.waiting_bytes() < WAITING_MAX_BYTES + subject.len());
    assert_eq!(server.archive.status(None).missing, [(LogName::Changes, 3..=3)]);
}

#[test]
fn a_search_covers_its_range_with_entries_and_gaps_in_pages_of_any_size() {
    let mut server = Server::with(SMALL, 20);
    (0..2).for_each(|_| server.archive.expire(&mut server.disk, Wall(126 * DAY_MS)).unwrap());
    server.disk.remove(&file(11)).unwrap();
    let any = AuditFilter::default;
    let by = |who: &str| AuditFilter { who: Some(who.into()), ..any() };
    let days =
        AuditFilter { since: Some(Wall(7 * DAY_MS)), until: Some(Wall(8 * DAY_MS)), ..any() };
    for (bound, filter, wanted) in [
        (Bound::Oldest, any(), "6 7 8 9 10 11-15:damaged 16 17 18 19 20"),
        (Bound::After(2), by("nobody"), "3-5:expired 11-15:damaged"),
        (Bound::After(12), any(), "13-15:damaged 16 17 18 19 20"),
        (Bound::After(20), any(), ""),
        (Bound::After(u64::MAX), any(), ""),
        (Bound::Before(u64::MAX), by("ann"), "20 18 16 11-15:damaged 10 8 6"),
        (Bound::Before(13), by("uid 1000"), "11-12:damaged 10 8 6"),
        (Bound::Before(10), by("1000"), "8 6"),
        (Bound::Before(10), by("uid 1000 (ann)"), "8 6"),
        (Bound::Before(10), by("192.0.2.7"), "9 7"),
        (Bound::Before(10), days, "8 7"),
        (Bound::Before(0), any(), ""),
        (Bound::After(15), AuditFilter { name: Some("job1".into()), ..any() }, "16 19"),
        (Bound::After(15), AuditFilter { action: Some("delete"), ..any() }, ""),
    ] {
        for count in [1, 2, 100] {
            let found = server.search(LogName::Changes, bound, &filter, count);
            assert_eq!(numbers(&found), wanted, "{bound:?} {filter:?} {count}");
        }
    }
}

#[test]
fn one_search_reads_and_returns_a_limited_amount() {
    let mut server = Server::with(LARGE, 0);
    for number in 1..=40 {
        let mut large = change(number, AuditAction::Pause);
        (large.entry.subject, large.entry.wall) = ("x".repeat(100_000), Wall(0));
        server.task(AuditTask::Append(large.into()));
    }
    for (who, next) in [(None, 6), (Some("nobody".to_owned()), 22)] {
        let filter = AuditFilter { who, ..AuditFilter::default() };
        let query = AuditQuery { log: LogName::Changes, bound: Bound::Oldest, count: 99, filter };
        let event = server.ask(AuditTask::Search(RequestId(1), query.into()));
        assert_matches!(event, ArchiveEvent::Page(_, Ok(page)) if page.next == Some(next));
    }
}

#[test]
fn runs_and_refusals_displace_only_their_own_kind() {
    let mut server = Server::with(SMALL, 3);
    for number in 1..=500 {
        server.task(AuditTask::Append(change(number, AuditAction::Run).into()));
        let actor = "eve".to_owned();
        let request = refused(0);
        server.task(AuditTask::Refuse(Refusal { wall: Wall(0), actor, request, count: 1 }));
    }
    assert_eq!(numbers(&server.all()), "1 2 3");
    assert!(server.disk.used_bytes() <= 2 * SMALL.bytes + 1_000);
    assert_eq!(server.archive.status(None).overflowed, [LogName::Runs, LogName::Refusals].into());
    for log in [LogName::Runs, LogName::Refusals] {
        let kept = server.search(log, Bound::Oldest, &AuditFilter::default(), 1_000);
        assert!(numbers(&kept).ends_with(" 499 500") && verify(&kept, Head::new()).0.is_empty());
    }
}

#[test]
fn entries_expire_by_segment_but_the_end_of_the_chain_stays() {
    // A segment spans a twelfth of the age: ten days.
    let mut server = Server::with(LARGE, 30);
    for (day, first) in [(131, 1), (132, 12), (132, 12), (9_999, 23), (9_999, 23)] {
        server.archive.expire(&mut server.disk, Wall(day * DAY_MS)).unwrap();
        assert_eq!(parse(lines(&server.all()).next().unwrap()).unwrap().number, first, "{day}");
    }
}

#[test]
fn a_server_fills_its_hole_from_another_one() {
    // How many entries this server has, the first that the other one has, and the result.
    for (own, first, wanted, has_same_end) in [
        (0, 1, "1 2 3 4 5 6 7 8 9 10 11 12", true),
        (3, 1, "1 2 3 4 5 6 7 8 9 10 11 12", true),
        (0, 6, "6 7 8 9 10 11 12", true),
        (3, 6, "1 2 3 4-5:expired 6 7 8 9 10 11 12", false),
    ] {
        let mut server = Server::with(SMALL, own);
        let mut other = Server::with(SMALL, 12);
        if first > 1 {
            other.archive.expire(&mut other.disk, Wall(999 * DAY_MS)).unwrap();
        }
        [expect(10), append(11), append(12)].into_iter().for_each(|task| server.task(task));
        assert!(!server.archive.is_complete());
        server.fill_from(&mut other);
        assert!(server.archive.is_complete());
        let ours = server.all();
        let theirs = other.all();
        assert_eq!(numbers(&ours), wanted);
        assert_eq!(
            lines(&ours).next_back() == lines(&theirs).next_back(),
            has_same_end,
            "{wanted}"
        );
    }
}

#[test]
fn servers_that_have_lost_the_same_entries_have_the_same_gap() {
    let mut server = Server::with(SMALL, 2);
    let mut other = Server::with(SMALL, 2);
    for one in [&mut server, &mut other] {
        [expect(4), append(5)].into_iter().for_each(|task| one.task(task));
    }
    server.fill_from(&mut other);
    other.fill_from(&mut server);
    assert_eq!(numbers(&server.all()), "1 2 3-4:lost 5");
    assert!(server.all() == other.all());
    let (found, head) = verify(&server.all(), Head::new());
    assert_eq!(found, "changes: entries 3 to 4 are recorded as a gap");
    assert_eq!(verify(&server.all(), head.unwrap()).0, "", "a later head includes the gap");
}

#[test]
fn only_the_next_entries_of_the_same_log_are_copied() {
    let all = Server::with(SMALL, 4).all();
    let text = String::from_utf8(all).unwrap();
    let line = |number: usize| format!("{}\n", text.lines().nth(number - 1).unwrap());
    for (after, sent, wanted) in [
        (1, line(2) + &line(3) + &line(4), "1 2 3"),
        (1, line(2) + &line(4), "1 2"),
        (1, line(3), "1"),
        (2, line(3), "1"),
        (1, line(2).replace("changes", "runs"), "1"),
        (1, line(2).replace("previous", "other"), "1"),
        (1, "{}\n\u{0}".into(), "1"),
    ] {
        let mut server = Server::with(SMALL, 1);
        server.task(expect(3));
        server.task(AuditTask::Fill(LogName::Changes, after, Excerpt::Lines(sent.into())));
        assert_eq!(numbers(&server.all()), wanted);
    }
}

#[test]
fn a_changed_or_truncated_log_is_detected() {
    let text = String::from_utf8(Server::with(LARGE, 6).all()).unwrap();
    let all: Vec<&str> = text.split_inclusive('\n').collect();
    let of = |numbers: &[usize]| numbers.iter().map(|number| all[number - 1]).collect::<String>();
    let edited =
        |number: usize| text.replace(all[number - 1], &all[number - 1].replace("job", "x"));
    let head = verify(of(&[1, 2, 3, 4]).as_bytes(), Head::new()).1.unwrap();
    let mut forger = Server::with(LARGE, 1);
    forger.task(AuditTask::Append(change(2, AuditAction::Pause).into()));
    (3..=6).for_each(|number| forger.task(append(number)));
    for (log, wanted) in [
        (text.clone(), ""),
        (of(&[3, 4, 5]), ""),
        (of(&[5, 6]), ""),
        (edited(2), "changes: entry 3 or the one before it was changed"),
        (edited(5), "changes: entry 6 or the one before it was changed"),
        (of(&[1, 2, 3]) + &all[3].replace("job", "x"), "up to 4 differ from those of the head"),
        (String::from_utf8(forger.all()).unwrap(), "up to 4 differ from those of the head"),
        (of(&[1, 3, 4]), "changes: entry 2 is missing or damaged"),
        (of(&[1, 2, 2, 3, 4]), "changes: entry 2 is repeated or out of order"),
        (of(&[1, 2, 3]), "changes: the log ends before entry 4 of the head"),
        (String::new(), "changes: the log ends before entry 4 of the head"),
        (of(&[6]), "entry 4 of the head has expired or was removed"),
        (text.clone() + "x", "a line is not an entry of the audit log"),
        (text.replacen("\"0000", "\"1000", 1), "changes: entry 2 or the one before it was changed"),
    ] {
        let (found, new_head) = verify(log.as_bytes(), head.clone());
        assert!(found.ends_with(wanted) && found.is_empty() == wanted.is_empty(), "{found}\n{log}");
        assert_eq!(new_head.is_some(), wanted.is_empty(), "{found}");
    }
    let (found, _) = verify("x\n".repeat(2 * FINDINGS_MAX).as_bytes(), Head::new());
    assert_eq!(found.split("; ").count(), FINDINGS_MAX);
}

#[test]
fn a_flood_of_refusals_is_counted_in_few_entries_and_hides_no_other_caller() {
    let mut refusals = Refusals::default();
    let now = Now { mono: Mono(5), wall: Wall(0) };
    let mut requests: Vec<_> = (0..5_000).map(|path| ("eve".to_owned(), path)).collect();
    requests.extend([0; 3].map(|path| ("ann".to_owned(), path)));
    requests.extend((0..5_000).map(|caller| (format!("host{caller}"), 0)));
    let add = |(actor, path): &(String, i32)| refusals.add(actor, refused(*path), now);
    let mut entries: Vec<Refusal> = requests.iter().filter_map(add).collect();
    assert_eq!(entries.len(), REQUESTS_MAX + CALLERS_MAX - 1);
    assert_eq!(refusals.poll_timeout(), Some(now.mono + WINDOW));
    entries.extend(refusals.end_window(now.wall));
    assert_eq!(entries.iter().map(|entry| entry.count).sum::<u64>(), requests.len() as u64);
    let of_ann = entries.iter().filter(|entry| entry.actor == "ann").map(|entry| entry.count);
    assert_eq!(of_ann.collect::<Vec<_>>(), [1, 2]);
    assert_eq!((entries.len(), refusals.poll_timeout()), (REQUESTS_MAX + CALLERS_MAX + 2, None));
}

#[test]
fn positions_are_read_as_they_were_written() {
    let head = format!("head a\nchanges 12 {}\nruns 0\n", "ab".repeat(32));
    for (text, wanted) in [
        (head.clone(), Ok(head.clone())),
        (format!("\u{feff}{}\r\n", head.replace('\n', " \r\n")), Ok(head.clone())),
        ("cursor".into(), Ok("cursor\n".into())),
        (String::new(), Err(1)),
        ("changes 1".into(), Err(1)),
        ("head a\nchanges 1 abc".into(), Err(2)),
        ("head a\nchanges -1".into(), Err(2)),
        ("head a\nruns 1\nruns 2".into(), Err(3)),
    ] {
        assert_eq!(text.parse::<Positions>().map(|read| read.to_string()), wanted, "{text}");
    }
}

#[test]
fn damage_at_any_place_ends_every_search_and_fails_the_check() {
    let mut good = Server::with(SMALL, 12);
    let head = verify(&good.all(), Head::new()).1.unwrap();
    for seed in 0..500 {
        let mut rng = Rng::new(seed);
        let mut server = Server { disk: good.disk.clone(), ..Server::with(SMALL, 0) };
        let file = file([1, 6, 11][rng.below(3) as usize]);
        let mut bytes = server.disk.bytes(&file).unwrap().to_vec();
        let at = rng.below(bytes.len() as u64 - 1) as usize;
        let insert: &[u8] =
            [&b"9"[..], b"\n", b"\0", b"\"", b"99999999999999999999"][rng.below(5) as usize];
        match rng.below(3) {
            0 => bytes.truncate(at),
            1 => drop(bytes.remove(at)),
            _ => drop(bytes.splice(at..=at, [insert, b"x"].concat())),
        }
        server.disk.plant(&file, &bytes);
        server.restart();
        server.search(LogName::Changes, Bound::Before(u64::MAX), &AuditFilter::default(), 3);
        assert!(!verify(&server.all(), head.clone()).0.is_empty(), "seed {seed}");
    }
}
