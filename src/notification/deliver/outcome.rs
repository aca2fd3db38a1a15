//! Decides from the end of a delivery process whether its message was delivered, or why not.

use bellwether_api_types::reason;
use bellwether_base::exec::order::{EndCause, Exit, ExitStatus, ListedRun, StartFailure};
use bellwether_base::text::shortened;
use bellwether_job::fields::http;
use bellwether_job::fields::notify::addresses;
use bellwether_job::fields::recipient::Recipient;
use bellwether_job::fields::response::CallResult;
use bellwether_job::fields::url::Url;
use bellwether_job::fields::value::MASK;
use bellwether_job::response_mask;
use bellwether_job::shell_words::command_words;

use super::smtp::SmtpLog;
use crate::settings::NotificationSettings;

/// Most bytes of a message or of a response body that an error quotes.
const QUOTE_MAX_BYTES: usize = 300;
/// A word of a URL or of a header counts as a secret from this length on, in bytes.
const SECRET_MIN_BYTES: usize = 8;
/// Begins each line in which a command that succeeds names what it could not deliver.
const NOT_DELIVERED: &str = "not delivered: ";
/// Begins the last line of a command that fails, but can deliver other messages.
const SET_ASIDE: &str = "set aside: ";
/// Most rejected recipients that one line names.
const REJECTED_MAX: usize = 10;

/// Whether `process` has delivered its message to `recipient`, or else why not, in one line.
/// `None` while it runs.
pub fn outcome(
    process: &ListedRun,
    recipient: &Recipient,
    settings: &NotificationSettings,
) -> Option<Result<(), String>> {
    Some(match process {
        ListedRun::Running(..) => return None,
        ListedRun::Failed(failure) => Err(reason::of_start(failure.stage, failure.errno).into()),
        ListedRun::Explained(failure, message) => Err(not_started(failure, message, recipient)),
        ListedRun::Ended(exit) | ListedRun::EndedAbnormally(exit, ..) => match recipient {
            Recipient::Webhook(url) => of_request(exit, url, settings),
            Recipient::Mail(_) if settings.mail_server.is_some() => of_mail(exit),
            Recipient::Mail(_) => of_process(exit, &exit.tail),
            Recipient::Command(command) => {
                let output = String::from_utf8_lossy(&exit.tail);
                of_process(exit, without_arguments(&output, command).as_bytes())
            }
        },
    })
}

/// Why the process for `recipient` has not started. The `message` of the launcher quotes the
/// program, of which the label of the recipient may hide a part.
fn not_started(failure: &StartFailure, message: &[u8], recipient: &Recipient) -> String {
    let label = recipient.label();
    if !matches!(recipient, Recipient::Command(_)) || !label.ends_with(MASK) {
        return quote(&String::from_utf8_lossy(message));
    }
    if label.ends_with(&format!("={MASK}")) && !label.contains('/') {
        return "the command begins with an assignment; write env before it".into();
    }
    if label.ends_with(&format!(" {MASK}")) {
        return "the name of the program has a blank; remove the quotes around the command".into();
    }
    reason::of_start(failure.stage, failure.errno).into()
}

/// `output` without the arguments of `command` that may be secrets. Programs repeat a wrong one.
fn without_arguments(output: &str, command: &str) -> String {
    let argv = command_words(command).map(|words| words.into_argv()).unwrap_or_default();
    // The scripts, files and options of a command explain its errors.
    let arguments = argv.iter().skip(1).filter(|it| it.split_whitespace().count() <= 2);
    let words = arguments.flat_map(|argument| argument.split(['=', ':', ' ']));
    let secrets = words.filter(|word| word.starts_with("//") || !word.starts_with(['/', '-']));
    let secrets = secrets.filter(|word| word.len() >= SECRET_MIN_BYTES);
    secrets.fold(output.to_owned(), |output, secret| output.replace(secret, MASK))
}

/// Whether a webhook has refused this very request, and is not just unavailable at the moment.
pub fn is_rejection(process: &ListedRun) -> bool {
    let (ListedRun::Ended(exit) | ListedRun::EndedAbnormally(exit, ..)) = process else {
        return false;
    };
    let status = CallResult::read(&exit.tail).status.unwrap_or(0);
    status >= 300 && !matches!(status, 408 | 429 | 502..=504)
}

/// Whether the webhook `recipient` may have handled the message, although the [`outcome`] is an
/// error. Such a message must not be sent again.
pub fn is_unconfirmed(process: &ListedRun, recipient: &Recipient) -> bool {
    let (ListedRun::Ended(exit) | ListedRun::EndedAbnormally(exit, ..)) = process else {
        return false;
    };
    matches!(recipient, Recipient::Webhook(_)) && may_be_handled(exit)
}

/// Many servers accept a `POST` with 302 or 303, and so does a proxy that only wants a sign-in.
fn may_be_handled(exit: &Exit) -> bool {
    exit.status == ExitStatus::Code(0)
        && matches!(CallResult::read(&exit.tail).status, Some(302 | 303))
}

/// Whether the failed command of `recipient` asks that later messages do not wait for this one.
pub fn is_set_aside(process: &ListedRun, recipient: &Recipient) -> bool {
    let (ListedRun::Ended(exit), Recipient::Command(_)) = (process, recipient) else {
        return false;
    };
    let output = String::from_utf8_lossy(&exit.tail);
    output.lines().next_back().is_some_and(|line| line.starts_with(SET_ASIDE))
}

/// The addresses that a `process` whose [`outcome`] is a success has not reached, in one line.
pub fn unreached(
    process: &ListedRun,
    recipient: &Recipient,
    settings: &NotificationSettings,
) -> Option<String> {
    let (ListedRun::Ended(exit) | ListedRun::EndedAbnormally(exit, ..)) = process else {
        return None;
    };
    let rejected = match recipient {
        Recipient::Webhook(_) => return None,
        Recipient::Mail(_) if settings.mail_server.is_some() => SmtpLog::new(&exit.tail).rejected(),
        Recipient::Mail(_) | Recipient::Command(_) => {
            let output = String::from_utf8_lossy(&exit.tail);
            output
                .lines()
                .filter_map(|line| Some(line.strip_prefix(NOT_DELIVERED)?.into()))
                .collect()
        }
    };
    if rejected.is_empty() { None } else { Some(listed(&rejected)) }
}

/// The addresses that the mail server has deferred while `process` has delivered its mail to
/// others, and whether it has rejected no address for good. `None` if there are none.
pub fn deferred(
    process: &ListedRun,
    recipient: &Recipient,
    settings: &NotificationSettings,
) -> Option<(String, bool)> {
    let (ListedRun::Ended(exit) | ListedRun::EndedAbnormally(exit, ..)) = process else {
        return None;
    };
    let is_smtp = matches!(recipient, Recipient::Mail(_)) && settings.mail_server.is_some();
    if !is_smtp {
        return None;
    }
    let log = SmtpLog::new(&exit.tail);
    let (deferred, others): (Vec<_>, Vec<_>) =
        log.rejections().partition(|(_, reply)| reply.starts_with('4'));
    let list = Vec::from_iter(deferred.into_iter().map(|(address, _)| address)).join(", ");
    Some((addresses(&list).ok().filter(|list| !list.is_empty())?, others.is_empty()))
}

fn of_mail(exit: &Exit) -> Result<(), String> {
    let log = SmtpLog::new(&exit.tail);
    of_process(exit, log.errors().as_bytes()).map_err(|why| match exit.status {
        ExitStatus::Code(code) => listed(&[vec![why], log.details(code)].concat()),
        ExitStatus::Signal(_) => why,
    })
}

fn listed(clauses: &[String]) -> String {
    let mut shown: Vec<String> = clauses.iter().take(REJECTED_MAX).map(|it| quote(it)).collect();
    let left_out = clauses.len() - shown.len();
    if left_out > 0 {
        shown.push(format!("and {left_out} more"));
    }
    shown.join("; ")
}

fn of_request(exit: &Exit, url: &str, settings: &NotificationSettings) -> Result<(), String> {
    let result = CallResult::read(&exit.tail);
    let body = masked(&String::from_utf8_lossy(result.without_status), url, settings);
    let status = result.status.unwrap_or(0);
    if status >= 400 {
        return Err(with_body(format!("HTTP status {status}"), &body, exit));
    }
    of_process(exit, body.as_bytes())?;
    if status < 300 {
        return Ok(());
    }
    let doubt = if may_be_handled(exit) { reason::UNCONFIRMED } else { "" };
    let mut why = format!("{doubt}HTTP status {status}");
    if let Some(target) = result.location.and_then(|it| shown_target(it, url, settings)) {
        why += &format!("; its redirect to {target} was not followed");
    }
    Err(why)
}

/// The server and the path in the `location` to which `url` redirects, without secrets.
fn shown_target(location: &str, url: &str, settings: &NotificationSettings) -> Option<String> {
    let target = location.split(['?', '#']).next()?;
    let path = target.splitn(4, '/').nth(3);
    // The client cuts a long URL, and no mask knows the start of a secret.
    let path =
        if target.ends_with('…') { path.map(|_| "…")? } else { path.unwrap_or_default() };
    let path = format!("/{path}");
    let server = Url::parse(target).ok()?.origin();
    let parts = server.split_inclusive("://").chain([&*path]);
    Some(quote(&parts.map(|part| masked(part, url, settings)).collect::<String>()))
}

fn of_process(exit: &Exit, output: &[u8]) -> Result<(), String> {
    let output = String::from_utf8_lossy(output);
    let how = match (exit.status, exit.cause) {
        (ExitStatus::Code(0), _) => return Ok(()),
        (_, EndCause::TimedOut) => "timed out".to_owned(),
        (ExitStatus::Signal(signal), _) => format!("signal {signal}"),
        (ExitStatus::Code(code), _) => {
            if let Some(line) = CallResult::read(output.as_bytes()).error_range(code) {
                let message = format!("exit code {code}: {}", quote(&output[line.clone()]));
                // With --fail-with-body, the message is before, within or after the body.
                let body = [&output[..line.start], &output[line.end..]].concat();
                let has_body = code == http::UNEXPECTED;
                return Err(if has_body { with_body(message, &body, exit) } else { message });
            }
            format!("exit code {code}")
        }
    };
    let last = output.rsplit(['\n', '\r']).find(|line| !line.trim().is_empty());
    Err(last.map(|line| format!("{how}: {}", quote(line))).unwrap_or(how))
}

/// Adds the start of a response body to `message`, unless the launcher has kept only its end.
fn with_body(message: String, body: &str, exit: &Exit) -> String {
    let is_complete = exit.output_bytes <= exit.tail.len() as u64;
    if is_complete && !body.trim().is_empty() {
        format!("{message}: {}", quote(body))
    } else {
        message
    }
}

/// `body` without the secrets of the request. Error pages often repeat the path or a token, which
/// neither the log nor the role `run` may see.
fn masked(body: &str, url: &str, settings: &NotificationSettings) -> String {
    let (credentials, path) = Url::parse(url).map_or((url, ""), |url| (url.credentials, url.path));
    let sent_path = Url::parse(url).map(|url| url.escaped_path()).unwrap_or_default();
    let formats = settings.webhook.iter().chain(&settings.start_webhook);
    let headers = formats.filter(|format| format.url == url).flat_map(|format| &format.headers);
    let mut mask = response_mask(url, headers.clone().map(String::as_str), &[]);
    // Unlike those of a job, the whole URL and the headers of a webhook are secret.
    let fields = headers.filter_map(|header| header.split_once(':'));
    let values = fields.filter(|(name, _)| !names_media_type(name)).map(|(_, value)| value);
    let parts = [path, &sent_path, credentials].into_iter().chain(values);
    let words = parts.flat_map(|part| part.split(['/', '?', '&', '=', ':', '@', ' ']));
    let words = words.filter(|word| word.len() >= SECRET_MIN_BYTES);
    let halves = path.splitn(2, '?').chain(sent_path.splitn(2, '?'));
    for secret in halves.filter(|part| part.len() > 1).chain(words) {
        mask.add(secret.as_bytes());
    }
    mask.masked(body)
}

fn names_media_type(header: &str) -> bool {
    header.eq_ignore_ascii_case("Content-Type") || header.eq_ignore_ascii_case("Accept")
}

/// The start of `text`, in one line.
fn quote(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.len() > QUOTE_MAX_BYTES {
        format!("{}…", shortened(&line, QUOTE_MAX_BYTES))
    } else {
        line
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::{StartFailure, StartStage};
    use bellwether_base::time::Wall;

    use super::*;
    use crate::WebhookFormat;

    const URL: &str = "https://ann:password1@a.example/hook/x?token=12345678";

    fn exit(code: i32, output: &str) -> Exit {
        Exit {
            status: ExitStatus::Code(code),
            cause: EndCause::Own,
            started: Wall(0),
            finished: Wall(0),
            duration_ms: 0,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: output.len() as u64,
            tail: output.into(),
        }
    }

    /// `wanted` is empty if the message was delivered.
    #[track_caller]
    fn check(process: &ListedRun, recipient: &Recipient, wanted: &str) {
        let headers =
            vec!["Authorization: Bearer abcdefgh".into(), "Accept: application/json".into()];
        let webhook = Some(WebhookFormat { url: URL.into(), template: None, headers });
        let settings = NotificationSettings { webhook, ..NotificationSettings::default() };
        let wanted = if wanted.is_empty() { Ok(()) } else { Err(wanted.to_owned()) };
        assert_eq!(outcome(process, recipient, &settings), Some(wanted));
    }

    #[test]
    fn a_failed_request_has_the_start_of_the_response_without_secrets() {
        let response =
            |status: u16, body: &str| exit(0, &format!("{body}\nHTTP status {status}\n"));
        let long = "x".repeat(QUOTE_MAX_BYTES);
        for (exit, wanted) in [
            (response(200, "\nHTTP status 500\n"), ""),
            (response(429, "slow\nRetry-After: 5"), "HTTP status 429: slow"),
            (response(500, ""), "HTTP status 500"),
            (response(401, "Basic YW5uOnBhc3N3b3JkMQ=="), "HTTP status 401: Basic ********"),
            (response(406, "no application/json"), "HTTP status 406: no application/json"),
            (response(400, "{\n  \"no\": 1\n}"), "HTTP status 400: { \"no\": 1 }"),
            (response(400, &format!("{long}y")), &format!("HTTP status 400: {long}…")),
            (Exit { output_bytes: 99_999, ..response(400, "</html>") }, "HTTP status 400"),
            (response(404, "Cannot POST /hook/x"), "HTTP status 404: Cannot POST ********"),
            (
                response(401, "abcdefgh 12345678 password1"),
                "HTTP status 401: ******** ******** ********",
            ),
            (exit(7, "curl: (7) refused\n\nHTTP status 000\n"), "exit code 7: curl: (7) refused"),
        ] {
            check(&ListedRun::Ended(exit), &Recipient::Webhook(URL.into()), wanted);
        }
    }

    #[test]
    fn a_redirect_is_no_delivery_and_is_named_without_secrets() {
        let to = Recipient::Webhook(URL.into());
        for (status, location, start, target) in [
            (302, "https://b:c@d/?key", "unconfirmed: ", "https://d/"),
            (303, "https://d/thanks?ke…", "unconfirmed: ", "https://d/thanks"),
            (302, "", "unconfirmed: ", ""),
            (301, "https://d/hook/x", "", "https://d********"),
            (307, "https://d/new/1234567…", "", "https://d/…"),
            (308, "https://passwor…", "", ""),
            (304, "", "", ""),
        ] {
            let output = format!("moved\nLocation: {location}\nHTTP status {status}\n");
            let process = ListedRun::Ended(exit(0, &output));
            let mut wanted = format!("{start}HTTP status {status}");
            if !target.is_empty() {
                wanted += &format!("; its redirect to {target} was not followed");
            }
            check(&process, &to, &wanted);
            assert_eq!(is_unconfirmed(&process, &to), !start.is_empty(), "{wanted}");
            assert!(!is_unconfirmed(&process, &Recipient::Command("a".into())));
        }
    }

    #[test]
    fn a_command_can_name_the_recipients_that_it_has_not_reached() {
        let many = "not delivered: a\n".repeat(REJECTED_MAX + 2);
        for (output, wanted) in [
            ("sent; not delivered: none\n", None),
            ("sent\nnot delivered: a: 550\nnot delivered: b\n", Some("a: 550; b".to_owned())),
            (&many, Some("a; ".repeat(REJECTED_MAX) + "and 2 more")),
        ] {
            let process = ListedRun::Ended(exit(0, output));
            let to = Recipient::Command("a".into());
            let found = unreached(&process, &to, &NotificationSettings::default());
            assert_eq!(found, wanted);
        }
    }

    #[test]
    fn a_failed_process_has_the_line_with_its_reason() {
        let command = Recipient::Command("notify".into());
        for (exit, wanted) in [
            (exit(0, "\nHTTP status 500\n"), ""),
            (exit(1, ""), "exit code 1"),
            (exit(1, "curl: (7) first try\nlast\n\n"), "exit code 1: last"),
            (exit(60, "curl: (60) SSL\nMore details\n"), "exit code 60: curl: (60) SSL"),
            (exit(22, "curl: (22) 400\nno_text"), "exit code 22: curl: (22) 400: no_text"),
            (exit(22, "no_textcurl: (22) 400\n"), "exit code 22: curl: (22) 400: no_text"),
            (Exit { cause: EndCause::TimedOut, ..exit(143, "waiting") }, "timed out: waiting"),
        ] {
            check(&ListedRun::Ended(exit), &command, wanted);
        }
        let failure = StartFailure { stage: StartStage::User, errno: 0, at: Wall(0) };
        check(&ListedRun::Failed(failure), &command, "the launcher rejected the user");
        check(&ListedRun::Explained(failure, b"no user\n".into()), &command, "no user");
    }
}
