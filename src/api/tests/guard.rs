//! Tests of the checks for hosts, web pages and roles.

use super::*;

#[test]
fn network_requests_must_have_a_known_name_in_host() {
    let rows = [
        ("localhost", 200),
        ("LOCALHOST:8080", 200),
        ("127.0.0.1:1", 200),
        ("[::1]:8080", 200),
        ("n1", 200),
        ("N1:80", 200),
        ("cron.example:443", 200),
        ("Cron.Example", 200),
        // A page cannot direct an address to another host.
        ("127.0.0.2", 200),
        ("192.0.2.7:8080", 200),
        ("[::2]", 200),
        ("[2001:db8::1]:8080", 200),
        // Nobody can register these names.
        ("dkron:8080", 200),
        ("cron_1", 200),
        ("cron.localhost", 200),
        ("localhost.", 200),
        ("host.docker.internal:8080", 200),
        ("cron.prod.svc", 200),
        ("cron.prod.svc.cluster.local:8080", 200),
        ("evil.example", 421),
        ("evil.example.", 421),
        ("evil.example..", 421),
        ("localhost.evil.example", 421),
        ("127.0.0.1.evil.example", 421),
        ("127.0.0.1.nip.io", 421),
        ("cron.prod", 421),
        ("evil.cluster.local", 421),
        ("svc.cluster.local.evil.example", 421),
        ("evilsvc.cluster.local", 421),
        ("cron.local", 421),
        ("cron.example.evil", 421),
        ("none", 421),
    ];
    for (host, status) in rows {
        let text = format!("GET /v1/jobs\nHost: {host}");
        let mut world = World::new();
        world.talk(&[(&text, &status.to_string())]);
        for origin in [CallerOrigin::UnixSocket, CallerOrigin::WithToken] {
            world.peer.origin = origin;
            world.talk(&[(&text, "200")]);
        }
    }
    let wanted = "421 | ~ write http-host = cron.corp.example in";
    World::new().talk(&[("GET /v1/jobs\nHost: Cron.Corp.example:80", wanted)]);
    let absolute = "GET http://evil.example/v1/jobs\nHost: localhost";
    World::new().talk(&[(absolute, "421 | ~ \"code\":\"misdirected\"")]);
}

#[test]
fn health_checks_may_name_any_host_or_none() {
    for host in ["none", "evil.example", "10.1.2.3:8080", ""] {
        for path in ["/health", "/ready"] {
            World::new().talk(&[(&format!("GET {path}\nHost: {host}"), "200")]);
        }
        let of_others = if host == "10.1.2.3:8080" { "200" } else { "421" };
        World::new().talk(&[(&format!("GET /v1\nHost: {host}"), of_others)]);
    }
}

#[test]
fn pages_of_other_sites_cannot_change_anything() {
    let rows = [
        ("Sec-Fetch-Site: same-origin", 201),
        ("Sec-Fetch-Site: none", 201),
        ("Sec-Fetch-Site: same-site", 403),
        ("Sec-Fetch-Site: cross-site", 403),
        ("Sec-Fetch-Site: same-origin\nSec-Fetch-Site: same-origin", 403),
        // A proxy has replaced the Host that the browser sent.
        ("Sec-Fetch-Site: same-origin\nHost: dkron\nOrigin: https://cron.example", 201),
        ("Sec-Fetch-Site: same-site\nHost: localhost\nOrigin: http://localhost", 403),
        ("Sec-Fetch-Site: cross-site\nHost: localhost\nOrigin: http://localhost", 403),
        ("Sec-Fetch-Site: \nHost: localhost\nOrigin: http://localhost", 403),
        ("Host: dkron\nOrigin: https://cron.example", 403),
        // DNS rebinding: the page is from the same origin, but its host is not this node.
        ("Sec-Fetch-Site: same-origin\nHost: evil.example\nOrigin: http://evil.example", 421),
        ("Host: evil.example\nOrigin: http://evil.example", 421),
        ("Host: localhost:8080\nOrigin: http://localhost:8080", 201),
        ("Host: localhost:8080\nOrigin: HTTP://LOCALHOST:8080", 403),
        ("Host: localhost:8080\nOrigin: http://LOCALHOST:8080", 201),
        ("Host: localhost:8080\nOrigin: http://localhost:8081", 403),
        ("Host: localhost:8080\nOrigin: https://localhost:8080", 201),
        ("Host: localhost:8080\nOrigin: https://localhost:8081", 403),
        ("Host: localhost:8080\nOrigin: http://localhost", 403),
        ("Host: localhost\nOrigin: null", 403),
        ("Host: localhost\nOrigin: http://evil.example", 403),
        ("Host: localhost\nOrigin: http://localhost\nOrigin: http://localhost", 403),
        ("Referer: http://evil.example/", 201),
    ];
    for (fields, status) in rows {
        let text = put("a", "").replacen('\n', &format!("\n{fields}\n"), 1);
        World::new().talk(&[(&text, &status.to_string())]);
        // Reading is allowed: the browser decides which responses a page may read.
        let read = if status == 421 { "421" } else { "200 | = []" };
        World::new().talk(&[(&format!("GET /v1/jobs\n{fields}"), read)]);
    }
    let text = put("a", "").replacen('\n', "\nOrigin: http://cron.example\n", 1);
    World::new().talk(&[(&text, "403 | ~ proxy_set_header Host $http_host; | ~ http-host")]);
}

#[test]
fn pages_of_sites_that_the_settings_name_can_change_something() {
    for (fields, status) in [
        ("Origin: https://board.example", 201),
        ("Sec-Fetch-Site: cross-site\nOrigin: https://board.example", 201),
        ("Sec-Fetch-Site: cross-site\nOrigin: http://board.example", 403),
        ("Sec-Fetch-Site: cross-site\nOrigin: https://board.example:8443", 403),
        ("Sec-Fetch-Site: cross-site\nOrigin: https://a.board.example", 403),
        ("Origin: https://board.example\nOrigin: https://board.example", 403),
        ("Host: evil.example\nOrigin: https://board.example", 421),
    ] {
        let text = put("a", "").replacen('\n', &format!("\n{fields}\n"), 1);
        World::new().talk(&[(&text, &status.to_string())]);
    }
}

#[test]
fn a_browser_learns_what_the_page_of_a_named_site_may_send_and_see() {
    let mut world = World::new();
    let mut share = |text: &str| {
        let request = request(text);
        let page = ForeignPage::of(&request, &world.hosts)?;
        Some(page.share(world.answer(&request)))
    };
    let origin = "Origin: https://board.example";
    let asks = "Access-Control-Request-Method: PATCH";
    let preflight = share(&format!("OPTIONS /v1/jobs/a\n{origin}\n{asks}")).unwrap();
    let field = |name| header(&preflight, name);
    assert_eq!((preflight.status, field("Vary")), (200, Some("Origin")));
    assert_eq!(field("Access-Control-Allow-Origin"), Some("https://board.example"));
    assert_eq!(field("Access-Control-Allow-Methods"), field("Allow"));
    assert!(field("Access-Control-Allow-Methods").unwrap().contains("PATCH"));
    let fields = field("Access-Control-Allow-Headers").unwrap();
    assert!(["Authorization", "If-Match"].iter().all(|name| fields.contains(name)), "{fields}");
    // No cookie may come along.
    assert_eq!(field("Access-Control-Allow-Credentials"), None);
    let list = share(&format!("GET /v1/jobs\n{origin}")).unwrap();
    assert_eq!(header(&list, "Access-Control-Allow-Origin"), Some("https://board.example"));
    assert_eq!(header(&list, "Access-Control-Allow-Methods"), None);
    let shown = header(&list, "Access-Control-Expose-Headers").unwrap();
    assert!(["X-Total-Count", "ETag", "X-Whom"].iter().all(|name| shown.contains(name)), "{shown}");
    for other in ["", "Origin: https://evil.example", "Origin: null", "Referer: https://x.example"]
    {
        assert_eq!(share(&format!("GET /v1/jobs\n{other}")), None, "{other}");
    }
}

#[test]
fn leaving_by_get_works_for_old_clients_but_not_for_browsers() {
    World::new().talk(&[("GET /v1/leave", "200"), ("GET /v1/leave\nUser-Agent: x", "200")]);
    for field in [
        "Sec-Fetch-Site: none",
        "Sec-Fetch-Site: same-origin",
        "Sec-Fetch-Mode: navigate",
        "Sec-Fetch-Storage-Access: none",
        "Origin: http://localhost",
        "Referer: http://localhost/",
        "Purpose: prefetch",
        "Sec-Purpose: prefetch",
    ] {
        let wanted = "405 | ~ use POST | Allow: POST, OPTIONS";
        World::new().talk(&[(&format!("GET /v1/leave\n{field}"), wanted)]);
    }
    World::new().talk(&[("POST /v1/leave\nSec-Fetch-Site: same-origin", "200")]);
}

#[test]
fn callers_without_a_role_get_a_helpful_error() {
    let mut world = World::new();
    world.peer = peer(None);
    world.talk(&[
        ("GET /v1/jobs", "401 | WWW-Authenticate: Bearer | ~ Unix socket"),
        ("GET /health", "200"),
        ("GET /v1/nothing", "404"),
    ]);
    world.peer.origin = CallerOrigin::UnixSocket;
    world.talk(&[("GET /v1/jobs", "403 | ~ \"code\":\"forbidden\""), ("GET /ready", "200")]);
    for (why, wanted) in [
        (TokenError::Missing, "401 | WWW-Authenticate: Bearer | ~ Authorization: Bearer TOKEN"),
        (
            TokenError::Wrong,
            "401 | WWW-Authenticate: Bearer error=\"invalid_token\" | ~ not in the token-file",
        ),
        (TokenError::TooMany, "429 | Retry-After: 1 | -WWW-Authenticate | ~ try again in a second"),
    ] {
        world.peer.origin = CallerOrigin::WithoutToken(why);
        world.talk(&[("GET /v1/jobs", wanted), ("GET /health", "200"), ("GET /v1/x", "404")]);
    }
    world.peer = peer(Some(Role::Run));
    world.talk(&[(&put("a", ""), "403 | ~ needs the role write; you have run")]);
}
