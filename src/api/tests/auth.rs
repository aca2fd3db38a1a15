//! Tests of tokens: the file that lists them, and who a request is from.

use core::net::IpAddr;

use super::*;

const HOME: &str = "192.0.2.1";

/// What a client sends, from which address, and after how many milliseconds.
struct Sent<'a>(u64, &'a str, &'a str);

fn check(lines: &[(&str, Role, &str)]) -> TokenCheck {
    let lines = lines.iter().map(|(name, role, token)| token_line(name, *role, token).unwrap());
    let mut check = TokenCheck::default();
    check.accept_only(read_tokens(&lines.collect::<Vec<_>>().join("\n")).unwrap());
    check
}

/// The role, the name in the journal, and the reason for a refusal.
fn ask(check: &mut TokenCheck, Sent(ms, from, field): Sent<'_>) -> String {
    let now = Now { mono: Mono(ms * 1_000_000), wall: Wall(NOON.0 + ms as i64) };
    let request = request(&format!("GET /v1\nX: y\n{field}"));
    let token = check.check(&request, from.parse().unwrap(), now.mono);
    let caller = check.caller(&token, now.wall);
    match (caller.role(), caller.origin) {
        (Some(role), CallerOrigin::WithToken) if caller.scope().is_limited() => {
            format!("{} for {}", role.name(), caller.scope())
        }
        (Some(role), CallerOrigin::WithToken) => format!("{} {}", role.name(), caller.who),
        (None, CallerOrigin::WithoutToken(TokenError::Expired(_))) => {
            format!("Expired {}", caller.who)
        }
        (None, CallerOrigin::WithoutToken(why)) => {
            assert_eq!(
                caller.who.to_string(),
                from.parse::<IpAddr>().unwrap().to_canonical().to_string()
            );
            format!("{why:?}")
        }
        other => panic!("{other:?}"),
    }
}

fn basic(text: &str) -> String {
    format!("Authorization: Basic {}", bellwether_base::text::to_base64(text.as_bytes()))
}

#[test]
fn a_client_has_the_role_and_the_name_of_its_token() {
    let mut check = check(&[
        ("ann", Role::Read, "bw_1"),
        ("ci", Role::Run, "bw_2"),
        // A token that replaces another one.
        ("ann", Role::Read, "bw_3"),
    ]);
    for (field, from, wanted) in [
        ("Authorization: Bearer bw_1", HOME, "read ann from 192.0.2.1"),
        ("Authorization: Bearer bw_3", HOME, "read ann from 192.0.2.1"),
        ("authorization:bearer  bw_2", "2001:db8::7", "run ci from 2001:db8::7"),
        ("Authorization: Bearer bw_2", "::ffff:192.0.2.1", "run ci from 192.0.2.1"),
        (&basic("ci:bw_2"), HOME, "run ci from 192.0.2.1"),
        ("x-dkron-token: bw_2", HOME, "run ci from 192.0.2.1"),
        ("X-Dkron-Token: bw_2\nAuthorization: Bearer bw_1", HOME, "read ann from 192.0.2.1"),
        ("X-Dkron-Token: bw_", "192.0.2.3", "Wrong"),
        ("X-Dkron-Token: bw_1\nX-Dkron-Token: bw_2", "192.0.2.3", "Wrong"),
        ("", HOME, "Missing"),
        ("X-Authorization: Bearer bw_1", HOME, "Missing"),
        ("Authorization: Bearer bw_", HOME, "Wrong"),
        ("Authorization: Bearer bw_1 bw_2", HOME, "Wrong"),
        ("Authorization: Bearer", HOME, "Wrong"),
        ("Authorization: bw_1", HOME, "Wrong"),
        ("Authorization: Digest bw_1", HOME, "Wrong"),
        ("Authorization: Bearer bw_1\nAuthorization: Bearer bw_1", HOME, "Wrong"),
        (&basic("ann:bw_2"), "192.0.2.2", "Wrong"),
        (&basic(":bw_2"), "192.0.2.2", "Wrong"),
        (&basic("bw_2"), "192.0.2.2", "Wrong"),
        ("Authorization: Basic ???", "192.0.2.2", "Wrong"),
    ] {
        assert_eq!(ask(&mut check, Sent(0, from, field)), wanted, "{field}");
    }
    check.accept_only(Vec::new());
    assert_eq!(ask(&mut check, Sent(0, HOME, "Authorization: Bearer bw_1")), "Wrong");
}

/// The tokens of `lines`, each of which has a name, a role, the token itself, and its limits.
fn listed(lines: &[&str]) -> Vec<ApiToken> {
    let line = |text: &&str| {
        let words: Vec<&str> = text.split(' ').collect();
        let start = token_line(words[0], Role::from_name(words[1]).unwrap(), words[2]).unwrap();
        format!("{start} {}\n", words[3..].join(" "))
    };
    read_tokens(&lines.iter().map(line).collect::<String>()).unwrap()
}

#[test]
fn a_token_has_its_scope_until_it_expires() {
    let scope = Scope::default().with_jobs("a-*,b").unwrap().with_user("shop").unwrap();
    let rights = TokenRights { role: Role::Run, scope, expires: Some(Wall(NOON.0 + 1_000)) };
    let line = token_line("ci", rights, "t").unwrap();
    assert!(line.ends_with(" jobs=a-*,b user=shop expires=2026-06-01T12:00:01Z"), "{line}");
    let mut check = TokenCheck::default();
    check.accept_only(read_tokens(&line).unwrap());
    let mut at = |ms| ask(&mut check, Sent(ms, HOME, "Authorization: Bearer t"));
    assert_eq!(at(999), "run for jobs named a-* or b that run as shop");
    assert_eq!(at(1_000), "Expired ci from 192.0.2.1");
    let mut world = World::new();
    world.peer = Caller::new(None, "ci", CallerOrigin::WithoutToken(TokenError::Expired(NOON)));
    world.talk(&[("GET /v1/jobs", "401 | ~ the token expired at 2026-06-01T12:00:00Z")]);
}

#[test]
fn a_file_with_an_error_can_narrow_a_token_but_not_widen_it() {
    let expired = "Expired a from 192.0.2.1";
    for (before, after, wanted) in [
        ("a run t", "a write t jobs=x", "run for jobs named x"),
        ("a run t jobs=x", "a run t", "run for jobs named x"),
        ("a run t jobs=x", "a read t jobs=x", "read for jobs named x"),
        ("a run t jobs=x", "a run t jobs=x,y", "Wrong"),
        ("a run t", "a run t urls=http://h/", "run for jobs calling http://h/"),
        ("a run t urls=http://h/", "a run t", "run for jobs calling http://h/"),
        ("a run t jobs=x urls=http://h/", "a run t jobs=x", "Wrong"),
        ("a write t", "a write t user=root", "Wrong"),
        ("a run t", "a audit t", "read a from 192.0.2.1"),
        ("a run t", "a run t expires=2026-01-01T00:00:00Z", expired),
        ("a run t expires=2026-01-01T00:00:00Z", "a run t", expired),
    ] {
        let mut check = TokenCheck::default();
        check.accept_only(listed(&[before]));
        check.narrow_to(&listed(&[after]));
        let got = ask(&mut check, Sent(0, HOME, "Authorization: Bearer t"));
        assert_eq!(got, wanted, "{before}, then {after}");
    }
}

#[test]
fn a_token_is_reported_in_its_last_week_unless_it_has_a_successor() {
    let old = "ci run t expires=2026-06-09T12:00:00Z";
    let day = 86_400_000;
    let mut check = TokenCheck::default();
    check.accept_only(listed(&[old, "ann read u"]));
    let warning = vec!["the token ci expires at 2026-06-09T12:00:00Z".to_owned()];
    for (days, wanted) in
        [(0, None), (1, Some(&warning)), (2, None), (8, Some(&vec![])), (3, Some(&warning))]
    {
        assert_eq!(check.expiring(Wall(NOON.0 + days * day)).as_ref(), wanted, "{days}");
    }
    check.accept_only(listed(&[old, "ci run v expires=2026-09-01T12:00:00Z"]));
    assert_eq!(check.expiring(Wall(NOON.0 + 3 * day)), Some(vec![]));
}

#[test]
fn ten_wrong_tokens_a_second_are_checked_and_known_clients_are_not_locked_out() {
    let mut check = check(&[("ann", Role::Read, "bw_1"), ("ci", Role::Run, "bw_2")]);
    let ann = "Authorization: Bearer bw_1";
    let ci = "Authorization: Bearer bw_2";
    let wrong = "Authorization: Bearer x";
    let mut all = |rows: &[(u64, &str, &str, &str)]| {
        for (at, from, field, wanted) in rows {
            assert_eq!(ask(&mut check, Sent(*at, from, field)), *wanted, "{at} {from} {field}");
        }
    };
    all(&[(0, HOME, ann, "read ann from 192.0.2.1")]);
    all(&[(100, HOME, wrong, "Wrong"); 10]);
    all(&[
        (200, HOME, wrong, "TooMany"),
        (200, HOME, "", "Missing"),
        // A guess, perhaps: nobody has used this token here.
        (200, HOME, ci, "TooMany"),
        (200, HOME, ann, "read ann from 192.0.2.1"),
        (200, "192.0.2.2", ci, "run ci from 192.0.2.2"),
        (200, "192.0.2.2", wrong, "Wrong"),
        (1_099, HOME, wrong, "TooMany"),
        (1_100, HOME, ci, "run ci from 192.0.2.1"),
        (1_100, HOME, wrong, "Wrong"),
    ]);
    // A host usually has a whole IPv6 network for itself.
    for host in 0..10 {
        all(&[(3_000, &format!("2001:db8::{host}:1"), wrong, "Wrong")]);
    }
    all(&[(3_000, "2001:db8::a:1", wrong, "TooMany"), (3_000, "2001:db8:0:1::1", wrong, "Wrong")]);
}

#[test]
fn wrong_tokens_are_counted_for_a_limited_number_of_addresses() {
    let mut check = check(&[]);
    let wrong = "Authorization: Bearer x";
    for _ in 0..10 {
        assert_eq!(ask(&mut check, Sent(0, HOME, wrong)), "Wrong");
    }
    let mut fill = |ms, count: u32| {
        for number in 0..count {
            let from = IpAddr::from((0x0a00_0000 + number).to_be_bytes()).to_string();
            assert_eq!(ask(&mut check, Sent(ms, &from, wrong)), "Wrong");
        }
        ask(&mut check, Sent(ms, HOME, wrong))
    };
    assert_eq!(fill(1, 4_095), "TooMany");
    // One address more, and the oldest is forgotten.
    assert_eq!(fill(2, 4_096), "Wrong");
}

#[test]
fn a_mistake_in_a_token_file_is_told_with_its_line_and_without_its_text() {
    let good = |name: &str| token_line(name, Role::Run, name).unwrap();
    let hash = "0".repeat(64);
    let many = |count| (0..count).map(|number| good(&format!("n{number}")) + "\n").collect();
    let fine: String = many(1_000);
    for (text, count) in [
        ("", 0),
        ("# none\n\n  \n", 0),
        (&format!("{} # until May\r\n\t{}", good("a"), good("b")), 2),
        (&format!("a read {}", "AB".repeat(32)), 1),
        (&fine, 1_000),
    ] {
        assert_eq!(read_tokens(text).map(|tokens| tokens.len()), Ok(count), "{text}");
    }
    for (text, wanted) in [
        ("bw_secret", "1: a line has a name, a role and the SHA-256 of a token"),
        (&format!("\nsecret read {hash} x"), "2: a line has a name, a role"),
        ("secret read secret", "1: the SHA-256 of a token has 64 hexadecimal digits"),
        (&format!("secret read {}", "g".repeat(64)), "1: the SHA-256 of a token has 64"),
        (&format!("secret root {hash}"), "1: the role must be read, audit, run, write or admin"),
        (&format!("a run {hash} job=secret"), "1: a line has a name, a role"),
        (&format!("a run {hash} jobs=a jobs=secret"), "1: a line has a name, a role"),
        (&format!("a run {hash} jobs=a, secret"), "1: jobs must be names of jobs"),
        (&format!("a run {hash} jobs="), "1: jobs must be names of jobs"),
        (&format!("a run {hash} user=secret:x"), "1: user must be the name of a user"),
        (&format!("a run {hash} expires=90d"), "1: expires must be a time"),
        (&format!("a admin {hash} jobs=a"), "1: the role admin cannot be limited"),
        (&format!("a audit {hash} user=a"), "1: the role audit cannot be limited"),
        (&format!("secret! read {hash}"), "1: the name has '!' at column 7"),
        (&format!("{} read {hash}", "n".repeat(101)), "1: the name is 101 bytes long, at most 100"),
        (&format!("{}\n\n{0}", good("a")), "3: this token is already in line 1"),
        (&many(1_001), "1001: this is one more token than the 1000 allowed"),
    ] {
        let said = read_tokens(text).unwrap_err().to_string();
        assert!(said.starts_with(wanted) && !said.contains("secret"), "{said}");
    }
    assert!(token_line("a b", Role::Read, "x").is_err());
    // The name and the longest address fit into the journal.
    let mut check = check(&[(&"n".repeat(100), Role::Read, "t")]);
    let from = "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff";
    let who = ask(&mut check, Sent(0, from, "Authorization: Bearer t"));
    assert!(who.len() - "read ".len() <= store::ACTOR_MAX_BYTES, "{who}");
}

#[test]
fn a_request_is_revoked_unless_its_caller_keeps_all_rights_that_it_had() {
    let jobs = Scope::default().with_jobs("a*").unwrap();
    let user = Scope::default().with_user("ann").unwrap();
    let all = Scope::default();
    let calls = jobs.clone().with_urls("http://h/").unwrap();
    let fewer_calls = jobs.clone().with_urls("http://h/a").unwrap();
    for (before, after, status) in [
        ((Role::Write, &all), (Some(Role::Write), &all), None),
        ((Role::Run, &jobs), (Some(Role::Write), &all), None),
        ((Role::Write, &user), (Some(Role::Admin), &all), None),
        ((Role::Write, &user), (Some(Role::Write), &all), Some(403)),
        ((Role::Admin, &all), (Some(Role::Write), &all), Some(403)),
        ((Role::Run, &all), (Some(Role::Audit), &all), Some(403)),
        ((Role::Write, &all), (Some(Role::Write), &jobs), Some(403)),
        ((Role::Read, &jobs), (Some(Role::Read), &user), Some(403)),
        ((Role::Write, &calls), (Some(Role::Write), &calls), None),
        ((Role::Write, &jobs), (Some(Role::Write), &calls), Some(403)),
        ((Role::Write, &calls), (Some(Role::Write), &fewer_calls), Some(403)),
        ((Role::Read, &all), (None, &all), Some(401)),
    ] {
        let admitted = peer(Some(before.0)).with_scope(before.1.clone());
        let current = peer(after.0).with_scope(after.1.clone());
        let refusal = revocation(&admitted, &current);
        assert_eq!(refusal.map(|refusal| refusal.status), status, "{before:?} {after:?}");
    }
}

#[test]
fn the_fields_of_a_proxy_give_a_person_the_roles_of_its_name_and_its_groups() {
    let rules = [
        "group:domain admins  admin",
        "group:staff read",
        "group:shop write jobs=shop-* jobs=cart user=shop",
        "group:pay write user=pay jobs=pay-*",
        "group:ci run jobs=a",
        "group:cd run jobs=b",
        "user:eve audit",
    ];
    let rules = rules.map(|text| text.parse::<ProxyRole>().unwrap());
    let shop = "write jobs named shop-* or cart that run as shop";
    let pay = "write jobs named pay-* that run as pay";
    let longest = format!("X-Remote-User: {}", "x".repeat(100));
    let ann = |groups: &str| format!("X-Remote-User: ann\nx-remote-groups: {groups}");
    for (line, fields, wanted) in [
        ("GET /v1", "X-User: ann".into(), "None"),
        ("GET /v1", ann("x, domain admins,staff"), "admin all jobs"),
        ("GET /v1", "X-Remote-User: eve".into(), "audit all jobs"),
        ("GET /v1/jobs", ann("shop,staff"), "read all jobs"),
        ("POST /v1/jobs", ann("shop,staff"), shop),
        ("GET /v1/jobs", ann("ci,cd"), "run jobs named a or b"),
        ("DELETE /v1/jobs/cart", ann("pay,shop"), shop),
        ("DELETE /v1/jobs/pay-1", ann("pay,shop"), pay),
        ("DELETE /v1/jobs/other", ann("pay,ci"), pay),
        ("GET /v1", ann("Staff,eve,staff x,"), "NotSignedOn(NoRole)"),
        ("GET /v1", "X-Remote-User: staff".into(), "NotSignedOn(NoRole)"),
        ("GET /v1", longest.clone(), "NotSignedOn(NoRole)"),
        ("GET /v1", longest + "x", "NotSignedOn(NoUser)"),
        ("GET /v1", "X-Remote-Groups: staff".into(), "NotSignedOn(NoUser)"),
        ("GET /v1", "X-Remote-User: uid 0 (root)".into(), "NotSignedOn(NoUser)"),
        ("GET /v1", "X-Remote-User: \u{435}ve".into(), "NotSignedOn(NoUser)"),
        ("GET /v1", ann("staff\nX-Remote-User: ann"), "NotSignedOn(NoUser)"),
        ("GET /v1", ann("staff\nX-Remote-Groups: staff"), "NotSignedOn(NoUser)"),
    ] {
        let request = request(&format!("{line}\n{fields}"));
        let shown = match signed_on(&request, &rules).map(|caller| caller_for(&caller, &request)) {
            Some(caller) => match caller.active_grant() {
                Some(Grant { role, scope }) => format!("{} {scope}", role.name()),
                None => format!("{:?}", caller.origin),
            },
            None => "None".into(),
        };
        assert_eq!(shown, wanted, "{line} {fields}");
    }
}
