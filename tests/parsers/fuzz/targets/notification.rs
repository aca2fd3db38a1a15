//! Notification templates, and the responses of webhooks.

use super::checks::{check_message, split_once};
use bellwether::exec::order::{EndCause, Exit, ExitStatus, ListedRun};
use bellwether::notification::{
    BodyType, NotificationSettings, Recipient, TEMPLATE_MAX_BYTES, TEMPLATE_NAMES_MAX, Template,
    TemplateValue, outcome,
};
use bellwether::time::Wall;
use serde_json::Value;

/// The longest escape sequence for one byte, `\u001b` in a form, has eight bytes.
const ESCAPED_MAX_BYTES: usize = 8;
const SECRET: &str = "s3cr3t-t0k3n";

/// The input is a template, a NUL and a value, such as the output of a job. The value cannot change
/// the structure of JSON, XML or a form, and puts no terminal command into a mail.
pub(crate) fn template_fill(bytes: &[u8]) {
    let (text, value) = split_once(bytes, 0);
    let text = String::from_utf8_lossy(text);
    let value = String::from_utf8_lossy(value);
    let template = match Template::read(&text) {
        Ok(template) => template,
        Err(error) => return check_message(&error),
    };
    let fill = |body_type, text: &str| {
        template.fill(body_type, |_| TemplateValue { text: text.into(), json: None })
    };
    let body_type = template.body_type(&[]);
    let plain = fill(body_type, "x");
    let filled = fill(body_type, &value);
    assert!(text.len() <= TEMPLATE_MAX_BYTES);
    assert!(filled.len() <= text.len() + TEMPLATE_NAMES_MAX * ESCAPED_MAX_BYTES * value.len());
    assert!(text.contains("{{") || filled == text);
    let count = |text: &str, is_special: fn(char) -> bool| text.matches(is_special).count();
    match body_type {
        BodyType::Json => {
            if serde_json::from_str::<Value>(&plain).is_ok() {
                assert!(serde_json::from_str::<Value>(&filled).is_ok(), "{filled:?}");
                assert_eq!(structure(&filled), structure(&plain), "{filled:?}");
            }
        }
        BodyType::Form => {
            let is_special = |c: char| !c.is_ascii_graphic() || "&=+;\"".contains(c);
            assert_eq!(count(&filled, is_special), count(&plain, is_special), "{filled:?}");
        }
        BodyType::Markup if !text.contains("<![CDATA[") => {
            let is_special = |c: char| "<>\"'".contains(c);
            assert_eq!(count(&filled, is_special), count(&plain, is_special), "{filled:?}");
        }
        BodyType::Markup | BodyType::Plain => {}
    }
    let mail = fill(BodyType::Plain, &value);
    let is_special = |c: char| c.is_control() && c != '\n' && c != '\t';
    assert!(count(&mail, is_special) <= count(&text, is_special), "{mail:?}");
}

/// The input is what curl has printed, which includes the response of another host. The reason for
/// a failure is one short line without the secret in the URL. The log and the clients escape it.
pub(crate) fn webhook_outcome(bytes: &[u8]) {
    let recipient = Recipient::Webhook(format!("https://example.org/hook?token={SECRET}"));
    for code in [0, 7, 22] {
        let exit = Exit {
            status: ExitStatus::Code(code),
            cause: EndCause::Own,
            started: Wall(0),
            finished: Wall(0),
            duration_ms: 0,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: bytes.len() as u64,
            tail: bytes.to_vec(),
        };
        let result = outcome(&ListedRun::Ended(exit), &recipient, &NotificationSettings::default());
        match result.expect("the process has ended") {
            // After a redirect, the message may have arrived although curl fails.
            Ok(()) => assert!(code == 0 || bytes.starts_with(b"HTTP/")),
            Err(why) => {
                assert!(!why.contains(['\n', '\r']), "{why:?}");
                assert!(why.len() < 1_100 && !why.contains(SECRET), "{why}");
            }
        }
    }
}

/// Valid JSON without the content of its strings.
fn structure(json: &str) -> String {
    let unescaped = json.replace("\\\\", "").replace("\\\"", "");
    unescaped.split('"').step_by(2).collect::<Vec<_>>().join("\"\"")
}
