//! A response that repeats the credentials of its request.

use bellwether::job::fields::response::CallResult;
use bellwether_needs::{Need, has};

use super::process::{SENDERS, job};
use super::receiver::{Receiver, redirect};

#[test]
fn the_output_has_no_credential_of_the_request() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    // The server sends the page without its brackets, and what is in them must be masked.
    for (url, header, page) in [
        (
            "HOST/?api_key=k3y-v4lue&page=first-page",
            "",
            "GET /?api_key=[k3y-v4lue]&page=first-page",
        ),
        (
            "HOST/?token=ab%2Fcd%2Bef#top",
            "",
            r"[ab%2Fcd%2Bef] [ab/cd+ef] [ab\/cd+ef] [YWIvY2QrZWY=]",
        ),
        ("HOST/?sig=0123456789abcdef&code=GERMAN", "", "[0123456789abcdef] GERMAN"),
        ("HOST/?token=abcdef(g)&b", "X-Key: one two three", "[abcdef(g)] [one two three]"),
        ("HOST/?a=b&key=500", "", "error 500 at /?a=b&[key=500]"),
        ("ann:hunter2@HOST/", "", "Basic [YW5uOmh1bnRlcjI=] is ann with [hunter2]"),
        ("ann:p%40w@HOST/", "", "Basic [YW5uOnBAdw==] is [ann:p@w]"),
        ("t0ken-1@HOST/", "", "Basic [dDBrZW4tMTo=] is [t0ken-1]"),
        ("HOST/", "Authorization: Basic YW5uOmh1bnRlcjI=", "[YW5uOmh1bnRlcjI=] [hunter2]"),
        ("HOST/", "authorization: Bearer abc.def", "Bearer [abc.def] is not abc.d"),
        ("HOST/", "Authorization: abcdef", "[abcdef]"),
        ("HOST/", "X-Api-Key: /abc+def", "[/abc+def] [%2Fabc%2Bdef]"),
        (
            "HOST/",
            "X-Api-Key: a&b\"c<d",
            r#"[a&b\"c<d] [a\u0026b\"c\u003cd] [a&amp;b&quot;c&lt;d]"#,
        ),
        ("ann:p%40w%C3%B6rd@HOST/", "", r"[p@wörd] [p@w\u00f6rd]"),
        ("HOST/", "X-Api-Key: 500", "[X-Api-Key: 500]"),
        ("HOST/", "X-Upstream: Bearer abcdef", "Bearer [abcdef]"),
        ("HOST/", "Cookie: session=abcdef; dark=1", "session=[abcdef] 1"),
        ("HOST/orders/reminder", "Content-Type: application/json", "application/json reminder"),
    ] {
        let body = page.replace(['[', ']'], "");
        let receiver = Receiver::always(&format!("HTTP/1.1 500 Error\r\n\r\n{body}"));
        let url = format!("http://{}", url.replace("HOST", &receiver.address.to_string()));
        let headers = format!("[{header:?}]");
        let keys = [("headers", &*headers), ("expectBody", &regex_lite::escape(&body))];
        let readable: Vec<&str> = page.split(['[', ']']).step_by(2).collect();
        let wanted = readable.join("********") + "\nHTTP status 500\nexpectBody matches\n";
        for sender in SENDERS {
            assert_eq!(sender.send(&job(&url, &keys), &[]), (0, wanted.clone()), "{sender:?}");
        }
    }
}

#[test]
fn a_secret_is_masked_where_a_server_repeats_it_but_not_in_the_result() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let ok = "200 OK\r\n\r\nok";
    let wait = |seconds: u32| format!("429 X\r\nRetry-After: {seconds}\r\n\r\n");
    let moved = "302 X\r\nLocation: http://localhost/Location\r\n\r\n";
    let none = ("", "");
    // A star stands for the mask.
    for (secret, response, key, code, wanted) in [
        ("200", ok, none, 0, "ok\nHTTP status 200\n"),
        ("HTTP", "200 OK\r\n\r\nHTTP", none, 0, "*\nHTTP status 200\n"),
        ("ok", ok, ("expectBody", "ok"), 0, "*\nHTTP status 200\nexpectBody matches\n"),
        ("e", ok, ("expectBody", "no"), 0, "ok\nHTTP status 200\nexpectBody does not match\n"),
        ("1", &wait(10), none, 0, "\nRetry-After: 10\nHTTP status 429\n"),
        ("1234567", &wait(1_234_567), none, 0, "\nRetry-After: 99999\nHTTP status 429\n"),
        (
            "Location",
            moved,
            ("#no-redirects", ""),
            0,
            "\nLocation: http://localhost/*\nHTTP status 302\n",
        ),
        (
            "abc",
            "200 abc\r\nA: abc\r\n\r\n",
            ("method", "HEAD"),
            0,
            "HTTP/1.1 200 *\r\nA: *\r\n\r\n\nHTTP status 200\n",
        ),
        ("1", "200 OK\r\nContent-Length: 9\r\n\r\n1", none, 18, "*curl: (18)\nHTTP status 200\n"),
    ] {
        let receiver = Receiver::always(&format!("HTTP/1.1 {response}"));
        // A key that is no key of a job is an option for the client.
        let option = if key.0.starts_with('#') { key.0 } else { "#" };
        let input = format!("{}{option}\n", job(&receiver.url(), &[key]));
        let env = [("BELLWETHER_MASKED_VARIABLES", "A B"), ("B", secret)];
        for sender in SENDERS {
            let wanted = (code, wanted.replace('*', "********"));
            assert_eq!(sender.send(&input, &env), wanted, "{sender:?} {secret}");
        }
    }
}

#[test]
fn the_host_of_a_redirect_is_masked() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let target = Receiver::always("HTTP/1.1 200 OK\r\n\r\nok");
    let moved = Receiver::always(&redirect(302, &target.url()));
    let env = [("BELLWETHER_MASKED_VARIABLES", "A"), ("A", "127")];
    for sender in SENDERS {
        let (_, output) = sender.send(&job(&moved.url(), &[("method", "POST")]), &env);
        let redirect = CallResult::read(output.as_bytes()).redirect.map(|it| it.to_string());
        let wanted = "a 302 redirect to ????????.0.0.1 made the request an empty GET";
        assert_eq!(redirect.as_deref(), Some(wanted), "{sender:?}");
    }
}
