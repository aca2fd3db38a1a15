//! `notify`: who is notified when a job fails or recovers.
//!
//! The value is a list of rules. A single rule may also be given as an object. An empty list stands
//! for the rules in the configuration of the agent, and `"none"` for nobody.

use std::time::Duration;

use serde_json::{Map, Value, json};

use bellwether_json::kind;
use bellwether_json::write::Object;

pub use super::events::{EventRole, EventTraits, NotificationKind};
use super::mailbox::mailboxes;
use super::url::is_url;
use super::value::{
    FieldType, Invalid, MASK, OptionalDuration, Word, check_text, instead, requests_nothing,
};
use crate::Feature;
use crate::shell_words::command_words;

/// Most rules of one job.
pub const RULES_MAX: usize = 8;
/// Longest recipient, in bytes.
pub const RECIPIENT_MAX_BYTES: usize = 2_048;
/// Most failures in a row that a rule waits for.
pub const AFTER_MAX: u64 = 1_000;
/// The range of the reminder interval.
const REMIND: OptionalDuration = OptionalDuration {
    range: Duration::from_mins(1)..=Duration::from_hours(365 * 24),
    zero_is_none: true,
};
/// The value that stands for no notifications at all.
const NONE: &str = "none";

/// Who is notified, and what.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotificationRule {
    /// Mail addresses, separated by commas; empty if there is none.
    pub mail: String,
    /// A program with its arguments, which gets the notification as JSON on its standard input.
    pub command: String,
    /// A URL that gets the notification as JSON.
    pub webhook: String,
    /// The events that are notified, in order and without duplicates.
    pub on: Vec<NotificationKind>,
    /// How many failures in a row raise an alert, 1-[`AFTER_MAX`].
    pub after: u64,
    /// The interval of reminders while an alert is active.
    pub remind: Option<Duration>,
    /// Whether `failure` means each failed run, and each notification is a message of its own. Only
    /// the rules for Dkron's webhooks have this.
    pub each_run: bool,
}

impl Default for NotificationRule {
    fn default() -> Self {
        Self {
            mail: String::new(),
            command: String::new(),
            webhook: String::new(),
            on: default_events().collect(),
            after: 1,
            remind: None,
            each_run: false,
        }
    }
}

const MAIL: &str = "mail";
const COMMAND: &str = "command";
const WEBHOOK: &str = "webhook";
const KEYS: [&str; 6] = [MAIL, COMMAND, WEBHOOK, "on", "after", "remind"];
/// The names under which the secret strings of a job are kept when a client sends their masks.
const SECRETS: [[&str; 2]; RULES_MAX] = [
    ["0.command", "0.webhook"],
    ["1.command", "1.webhook"],
    ["2.command", "2.webhook"],
    ["3.command", "3.webhook"],
    ["4.command", "4.webhook"],
    ["5.command", "5.webhook"],
    ["6.command", "6.webhook"],
    ["7.command", "7.webhook"],
];

impl NotificationRule {
    /// Whether the rule asks for notifications about single runs.
    pub fn is_about_runs(&self) -> bool {
        self.each_run || self.on.iter().any(|kind| kind.traits().role == EventRole::Run)
    }

    /// Reads a rule from its JSON object.
    fn from_json(object: &Map<String, Value>) -> Result<Self, Invalid> {
        let mut rule = Self::default();
        for (key, value) in object.iter().filter(|(_, value)| !value.is_null()) {
            let refused = |why: String| Invalid::in_part(key, why);
            let text = || match value {
                Value::String(text) => Ok(text.trim()),
                other => Err(refused(format!("must be a string, not {}", kind(other)))),
            };
            match key.as_str() {
                MAIL => rule.mail = addresses(text()?).map_err(refused)?,
                COMMAND => rule.command = program(text()?).map_err(refused)?,
                WEBHOOK => rule.webhook = url(text()?).map_err(refused)?,
                "on" => rule.on = kinds(value).map_err(refused)?,
                "after" => {
                    let range = 1..=AFTER_MAX;
                    let must = |_| refused(format!("must be {}", u64::describe(&range)));
                    rule.after.read(value, &range).map_err(must)?;
                }
                "remind" => {
                    let must =
                        |_| refused(format!("must be {}", Option::<Duration>::describe(&REMIND)));
                    rule.remind.read(value, &REMIND).map_err(must)?;
                }
                _ => {
                    return Err(refused(format!("is not a key; the keys are {}", KEYS.join(", "))));
                }
            }
        }
        let names_nobody =
            [&rule.mail, &rule.command, &rule.webhook].iter().all(|to| to.is_empty());
        if names_nobody && !rule.on.is_empty() {
            Err(Invalid::because("has no recipient; give mail, command or webhook"))
        } else {
            Ok(rule)
        }
    }

    /// Appends the rule as JSON, without the keys that have their usual values.
    fn write(&self, out: &mut Vec<u8>) {
        let Self { mail, command, webhook, on, after, remind, each_run: _ } = self;
        let mut object = Object::begin(out);
        for (key, text) in [(MAIL, mail), (COMMAND, command), (WEBHOOK, webhook)] {
            if !text.is_empty() {
                object.text(key, text);
            }
        }
        if !on.iter().copied().eq(default_events()) {
            let words: Vec<String> = on.iter().map(|kind| kind.as_str().to_owned()).collect();
            object.list("on", &words);
        }
        if *after > 1 {
            object.number("after", *after);
        }
        if remind.is_some() {
            remind.write(object.key("remind"));
        }
        object.end();
    }
}

/// The rules in the stored value of `notify`; none if that is missing.
pub fn stored_rules(json: &[u8]) -> Vec<NotificationRule> {
    let mut rules = Vec::new();
    // Nearly all jobs have none, and this is read after each of their runs.
    if json == b"[]" {
        return rules;
    }
    if let Ok(json) = serde_json::from_slice(json) {
        let _ = FieldType::read(&mut rules, &json, &());
    }
    rules
}

/// The oldest schema of records that has the stored value of `notify`.
pub(crate) fn schema(json: &[u8]) -> u16 {
    let events = stored_rules(json).into_iter().flat_map(|rule| rule.on);
    events.map(|kind| kind.traits().schema).max().unwrap_or(Feature::Notifications.schema())
}

/// The events of a rule without `on`.
fn default_events() -> impl Iterator<Item = NotificationKind> {
    let choices = NotificationKind::WORDS.iter().map(|(kind, _)| *kind);
    choices.filter(|kind| kind.traits().is_default)
}

/// Mail addresses or names of local users, separated by `, `. Display names are left out.
///
/// # Errors
/// What is wrong with `text`, as a clause.
pub fn addresses(text: &str) -> Result<String, String> {
    check_text(text, RECIPIENT_MAX_BYTES)?;
    let all = mailboxes(text).map(|mailbox| Ok(mailbox?.address));
    Ok(all.collect::<Result<Vec<_>, String>>()?.join(", "))
}

/// A program with its arguments, as it was written.
///
/// # Errors
/// What is wrong with `text`, as a clause.
pub fn program(text: &str) -> Result<String, String> {
    check_text(text, RECIPIENT_MAX_BYTES)?;
    if !text.is_empty() {
        command_words(text).map_err(|mistake| mistake.to_string())?;
    }
    Ok(text.to_owned())
}

/// A URL, as it was written.
///
/// # Errors
/// What is wrong with `text`, as a clause.
pub fn url(text: &str) -> Result<String, String> {
    check_text(text, RECIPIENT_MAX_BYTES)?;
    if text.is_empty()
        || text == MASK
        || is_url(text) && !text.contains(|c: char| c.is_control() || c == ' ')
    {
        Ok(text.to_owned())
    } else {
        // The text may be a secret.
        Err("is not an HTTP URL; it must begin with http:// or https:// and have no blank".into())
    }
}

/// A list of kinds, or a string with commas. `none` stands for an empty list.
///
/// # Errors
/// What is wrong with `json`, as a clause.
pub fn kinds(json: &Value) -> Result<Vec<NotificationKind>, String> {
    let words: Vec<&str> = match json {
        Value::Array(words) => words.iter().map(|word| word.as_str().unwrap_or("")).collect(),
        Value::String(text) if text.trim() == NONE => Vec::new(),
        Value::String(text) => text.split(',').map(str::trim).collect(),
        other => return Err(format!("must be a list of words, not {}", kind(other))),
    };
    let read = |word: &&str| {
        let known = NotificationKind::from_word(&word.to_ascii_lowercase());
        known.ok_or_else(|| format!("must hold {}", NotificationKind::describe(&())))
    };
    let mut kinds: Vec<NotificationKind> = words.iter().map(read).collect::<Result<_, _>>()?;
    kinds.sort_unstable();
    kinds.dedup();
    Ok(kinds)
}

impl FieldType for Vec<NotificationRule> {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let nobody = || NotificationRule { on: Vec::new(), ..NotificationRule::default() };
        let read = |json: &Value| match json {
            Value::Object(object) => NotificationRule::from_json(object),
            other => Err(Invalid::because(format!("must be an object{}", instead(other)))),
        };
        *self = match json {
            Value::String(text) if text.trim() == NONE => vec![nobody()],
            // Files of jobs have only strings.
            Value::String(text) if text.trim_start().starts_with(['[', '{']) => {
                let json = serde_json::from_str(text).map_err(|_| Invalid::Value)?;
                return self.read(&json, &());
            }
            _ if requests_nothing(json) => Self::new(),
            Value::Object(_) => vec![read(json)?],
            Value::Array(rules) if rules.len() > RULES_MAX => {
                let why = format!("has {} rules, at most {RULES_MAX} are allowed", rules.len());
                return Err(Invalid::because(why));
            }
            Value::Array(rules) => {
                let rules = rules.iter().enumerate().map(|(at, rule)| {
                    read(rule).map_err(|invalid| match invalid {
                        Invalid::Because { part, why } => {
                            Invalid::Because { part: format!("[{at}]{part}"), why }
                        }
                        Invalid::Value => Invalid::Value,
                    })
                });
                rules.collect::<Result<_, _>>()?
            }
            _ => return Err(Invalid::Value),
        };
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.push(b'[');
        for (at, rule) in self.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            rule.write(out);
        }
        out.push(b']');
    }

    fn describe((): &()) -> String {
        let keys = KEYS.join(", ");
        format!("\"none\", or an object or a list of objects with the keys {keys}")
    }

    fn json_schema((): &()) -> Value {
        let text = json!({ "type": "string", "maxLength": RECIPIENT_MAX_BYTES });
        let rule = json!({
            "type": "object",
            "properties": {
                (MAIL): text,
                (COMMAND): text,
                (WEBHOOK): { "type": "string", "pattern": "^https?://[!-~]+$" },
                "on": { "type": "array", "items": NotificationKind::json_schema(&()) },
                "after": u64::json_schema(&(1..=AFTER_MAX)),
                "remind": Option::<Duration>::json_schema(&REMIND),
            },
            "additionalProperties": false,
        });
        json!({ "type": "array", "maxItems": RULES_MAX, "items": rule })
    }

    fn texts(&mut self) -> Vec<(&str, &mut String)> {
        let texts = self.iter_mut().zip(&SECRETS).flat_map(|(rule, [command, webhook])| {
            [(*command, &mut rule.command), (*webhook, &mut rule.webhook)]
        });
        texts.filter(|(_, text)| !text.is_empty()).collect()
    }
}

/// For each of the `sent` rules, the `stored` one whose program and webhook its masks stand for. A
/// rule for which that is not certain gets one without either.
pub(crate) fn counterparts(
    sent: &[NotificationRule],
    stored: &[NotificationRule],
) -> Vec<NotificationRule> {
    let mut unused: Vec<Option<&NotificationRule>> = stored.iter().map(Some).collect();
    let mut found = vec![None; sent.len()];
    // A rule that is added before a masked one moves it, like one that is removed.
    let has_mask = |rule: &NotificationRule| rule.command == MASK || rule.webhook == MASK;
    let keeps_places = sent.get(stored.len()..).is_some_and(|added| !added.iter().any(has_mask));
    // First the rules that are as they were, then those that were edited.
    for fits in [NotificationRule::shows, NotificationRule::may_hide] {
        for is_by_place in [true, false] {
            for (at, rule) in sent.iter().enumerate() {
                let fits = |other: &usize| unused[*other].is_some_and(|old| fits(rule, old));
                let mut fitting: Vec<usize> = (0..stored.len()).filter(fits).collect();
                if is_by_place {
                    fitting.retain(|other| keeps_places && *other == at);
                }
                if found[at].is_none()
                    && let [only] = fitting[..]
                {
                    found[at] = unused[only].take();
                }
            }
        }
    }
    found.into_iter().map(|rule| rule.cloned().unwrap_or_default()).collect()
}

impl NotificationRule {
    /// Whether this is `stored`, perhaps with masks.
    fn shows(&self, stored: &Self) -> bool {
        let mut unmasked = self.clone();
        if self.command == MASK && !stored.command.is_empty() {
            unmasked.command.clone_from(&stored.command);
        }
        if self.webhook == MASK && !stored.webhook.is_empty() {
            unmasked.webhook.clone_from(&stored.webhook);
        }
        unmasked == *stored
    }

    /// Whether this rule has masks, and `stored` a value for each.
    fn may_hide(&self, stored: &Self) -> bool {
        let pairs = [(&self.command, &stored.command), (&self.webhook, &stored.webhook)];
        let mut masked = pairs.into_iter().filter(|(sent, _)| *sent == MASK).peekable();
        masked.peek().is_some() && masked.all(|(_, old)| !old.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A client removed the first of two masked rules, and the second one got its webhook.
    #[test]
    fn a_masked_rule_keeps_its_own_webhook_or_none() {
        let rules = |text: &str| -> Vec<NotificationRule> {
            let rule = |word: &str| NotificationRule {
                webhook: word[..1].replace('*', MASK),
                after: word[1..].parse().unwrap(),
                ..NotificationRule::default()
            };
            text.split(' ').map(rule).collect()
        };
        for (stored, sent, wanted) in [
            ("a1 b3", "*1 *3", "a,b"),
            ("a1 b3", "*3", "b"),
            ("a1 b3", "*3 *1", "b,a"),
            ("a1 b3", "c1 *1 *3", ",a,b"),
            ("a1 b3", "*3 *3", "a,b"),
            ("a1 b3", "*5 *6", "a,b"),
            ("a1 b3", "*5", ""),
            ("a1 b1", "*1 *1 c1", "a,b,"),
            ("a1 b1", "*1", ""),
            ("a1 b1", "a1 *1", "a,b"),
            ("a1 b1", "c1 *1 *1", ",,"),
            ("a1", "*5", "a"),
        ] {
            let found = counterparts(&rules(sent), &rules(stored));
            let found: Vec<&str> = found.iter().map(|rule| &*rule.webhook).collect();
            assert_eq!(found.join(","), wanted, "{stored} as {sent}");
        }
    }

    /// The canonical form of `json`, or the message that refuses it.
    fn read(json: &Value) -> String {
        let mut rules = Vec::new();
        match FieldType::read(&mut rules, json, &()) {
            Err(Invalid::Because { part, why }) => return format!("notify{part}: {why}"),
            Err(Invalid::Value) => return "invalid".into(),
            Ok(()) => {}
        }
        let mut out = Vec::new();
        FieldType::write(&rules, &mut out);
        let text = String::from_utf8(out).unwrap();
        let mut again: Vec<NotificationRule> = Vec::new();
        let is_read = FieldType::read(&mut again, &serde_json::from_str(&text).unwrap(), &());
        assert!(is_read.is_ok() && again == rules, "{text} is read as it was written");
        text
    }

    #[test]
    fn rules_are_read_in_every_spelling() {
        for (json, expected) in [
            (json!([]), "[]"),
            (json!(null), "[]"),
            (json!({}), "[]"),
            (json!("none"), r#"[{"on":[]}]"#),
            (json!({ "mail": "ann@example.org" }), r#"[{"mail":"ann@example.org"}]"#),
            (json!({ "mail": " root,bob@x.org ," }), r#"[{"mail":"root, bob@x.org"}]"#),
            (
                json!([{ "command": "notify 'a b'", "on": "success, failure,success" }]),
                r#"[{"command":"notify 'a b'","on":["failure","success"]}]"#,
            ),
            (
                json!({ "webhook": "https://x.org/a?b", "after": "2", "remind": "24h" }),
                r#"[{"webhook":"https://x.org/a?b","after":2,"remind":"24h0m0s"}]"#,
            ),
            (json!({ "mail": "a", "after": 1, "remind": "" }), r#"[{"mail":"a"}]"#),
            (json!({ "mail": "a", "on": null, "after": null }), r#"[{"mail":"a"}]"#),
        ] {
            assert_eq!(read(&json), expected, "{json}");
        }
    }

    #[test]
    fn wrong_rules_are_refused_with_the_place_and_the_reason() {
        let many = vec![json!({ "mail": "a" }); RULES_MAX + 1];
        for (json, expected) in [
            (json!(5), "invalid"),
            (json!("ann@example.org"), "invalid"),
            (json!(many), "notify: has 9 rules, at most 8 are allowed"),
            (
                json!([{ "on": ["late"] }]),
                "notify[0]: has no recipient; give mail, command or webhook",
            ),
            (json!(["a"]), "notify[0]: must be an object"),
            (
                json!({ "mial": "a" }),
                "notify.mial: is not a key; the keys are mail, command, webhook, \
                                      on, after, remind",
            ),
            (
                json!({ "mail": "a\nBcc: b" }),
                "notify.mail: has an invalid mail address; write ann@example.org",
            ),
            (
                json!({ "mail": "-oQ/tmp" }),
                "notify.mail: has an invalid mail address; write ann@example.org",
            ),
            (
                json!({ "webhook": "ftp://x" }),
                "notify.webhook: is not an HTTP URL; it must begin with http:// or https:// and \
                 have no blank",
            ),
            (json!({ "mail": "a", "after": 0 }), "notify.after: must be an integer 1-1000"),
        ] {
            assert_eq!(read(&json), expected, "{json}");
        }
        assert!(read(&json!({ "mail": "a", "on": ["fail"] })).contains("must hold \"failure\""));
        assert!(read(&json!({ "command": "a 'b" })).starts_with("notify.command: "));
        let long = "x".repeat(RECIPIENT_MAX_BYTES + 1);
        assert!(read(&json!({ "mail": long })).contains("at most 2048 are allowed"));
    }

    #[test]
    fn only_the_event_output_needs_a_newer_schema() {
        for (json, wanted) in [
            (r#"[{"mail":"output","on":["success"]}]"#, 5),
            (
                r#"[{"mail":"a"},{"mail":"root","on":["failure","output"]}]"#,
                Feature::Reports.schema(),
            ),
        ] {
            assert_eq!(schema(json.as_bytes()), wanted, "{json}");
        }
    }

    #[test]
    fn only_commands_and_urls_are_secret() {
        let mut rules = Vec::new();
        let json = json!([{ "mail": "a" }, { "command": "b", "webhook": "http://c" }]);
        assert!(FieldType::read(&mut rules, &json, &()).is_ok());
        let texts: Vec<(String, String)> =
            rules.texts().into_iter().map(|(key, text)| (key.into(), text.clone())).collect();
        let expected = [("1.command", "b"), ("1.webhook", "http://c")];
        assert_eq!(texts, expected.map(|(key, text)| (key.to_owned(), text.to_owned())));
    }
}
