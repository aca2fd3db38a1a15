//! A response that repeats the credentials of its request.

use bellwether_needs::{Need, has};

use super::process::{SENDERS, job};
use super::receiver::Receiver;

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
