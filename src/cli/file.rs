//! The configuration file: `key = value` lines, where keys are the names of the flags.
//!
//! A `#` at the start of a line or after a blank begins a comment. A key that accepts several
//! values may be repeated. Reading continues after an error, so that all errors are reported at
//! once.

use super::setting::{Complaint, GivenSetting, Setting, SettingSource};
use super::{flags, quoted};
use crate::text;

/// Maximum size of the file, in bytes.
pub(super) const FILE_MAX_BYTES: usize = 1 << 20;
/// Maximum length of a line, in bytes, without the line end.
pub(super) const LINE_MAX_BYTES: usize = 4 << 10;

/// Finds the setting with this key, or says what is wrong with the key.
pub(super) type FindSetting<'f> = &'f dyn Fn(&str) -> Result<&'static Setting, String>;

/// The settings in the file `name`, which contains `bytes`, and all errors in it.
pub(super) fn parse(
    name: &str,
    bytes: &[u8],
    find: FindSetting<'_>,
) -> (Vec<GivenSetting>, Vec<Complaint>) {
    let content = bytes.strip_prefix(text::BYTE_ORDER_MARK).unwrap_or(bytes);
    let unusable = if bytes.len() > FILE_MAX_BYTES {
        Some(format!("is larger than {FILE_MAX_BYTES} bytes"))
    } else {
        text::other_format(bytes).or_else(|| format_of_dkron(content)).map(str::to_owned)
    };
    if let Some(why) = unusable {
        let (place, text) = (SettingSource::File(name.into(), 0, 0), format!("{name}: {why}"));
        return (Vec::new(), vec![Complaint { place, text }]);
    }
    let mut given: Vec<GivenSetting> = Vec::new();
    let mut complaints = Vec::new();
    for (index, bytes) in lines(content).enumerate() {
        let line = index + 1;
        let mut complain = |column: usize, what: String| {
            let text = format!("{name}:{line}:{column}: {what}");
            complaints
                .push(Complaint { place: SettingSource::File(name.into(), line, column), text });
        };
        match parse_line(bytes, find) {
            Ok(None) => {}
            Ok(Some(ConfigEntry { setting, text, column, key_column })) => {
                match given.iter().find(|given| given.setting == setting).map(|given| &given.place)
                {
                    Some(SettingSource::File(_, first, _)) if setting.values_max == 1 => {
                        let key = setting.name;
                        complain(key_column, format!("{key}: is given again, after line {first}"));
                    }
                    _ => {
                        let place = SettingSource::File(name.into(), line, column);
                        given.push(GivenSetting { setting, text: text.into(), place });
                    }
                }
            }
            Err((column, what)) => complain(column, what),
        }
    }
    (given, complaints)
}

/// The lines without their ends, which are LF, CR LF or CR.
pub(super) fn lines(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes
        .split(|byte| *byte == b'\n')
        .flat_map(|line| line.strip_suffix(b"\r").unwrap_or(line).split(|byte| *byte == b'\r'))
}

/// The error for a file in YAML or JSON, which Dkron reads. It has no line with `key = value`.
fn format_of_dkron(bytes: &[u8]) -> Option<&'static str> {
    let has_key_before = |separator: u8| {
        lines(bytes).any(|line| {
            let is_of_key = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
            let (key, rest) = line.split_at(line.iter().take_while(is_of_key).count());
            key.len() > 1 && rest.trim_ascii_start().first() == Some(&separator)
        })
    };
    if has_key_before(b'=') {
        None
    } else if bytes.trim_ascii_start().starts_with(b"{") {
        Some("this is JSON; write one key = value in each line, without quotes and braces")
    } else {
        has_key_before(b':').then_some(
            "this is YAML; write key = value instead of key: value, without quotes. Repeat the key \
             for each item of a list, and write each tag as tag = KEY=VALUE",
        )
    }
}

struct ConfigEntry<'a> {
    setting: &'static Setting,
    text: &'a str,
    /// The column of the value, counted from 1.
    column: usize,
    key_column: usize,
}

/// Parses one line. Returns `None` if it is empty or a comment. An error contains its column,
/// counted from 1.
fn parse_line<'a>(
    bytes: &'a [u8],
    find: FindSetting<'_>,
) -> Result<Option<ConfigEntry<'a>>, (usize, String)> {
    if bytes.len() > LINE_MAX_BYTES {
        let what = format!("the line is longer than {LINE_MAX_BYTES} bytes");
        return Err((LINE_MAX_BYTES + 1, what));
    }
    // A comment may have any bytes.
    let line = text::utf8(&bytes[..comment_start(bytes)]).map_err(|(at, what)| (at + 1, what))?;
    if let Some((at, c)) = line.char_indices().find(|&(_, c)| c.is_control() && c != '\t') {
        return Err((at + 1, format!("{} is not allowed", text::character(c))));
    }
    let content = line.trim_end();
    let key_at = content.len() - content.trim_start().len();
    if content.is_empty() {
        return Ok(None);
    }
    let Some((key, text)) = content.split_once('=') else {
        let what = format!("{} has no \"=\"; write key = value", quoted(content.trim()));
        return Err((key_at + 1, what));
    };
    let column = content.len() - text.trim_start().len() + 1;
    let (key, text, key_column) = (key.trim(), text.trim(), key_at + 1);
    let setting = find(key).map_err(|what| (key_column, what))?;
    if text.is_empty() {
        return Err((key_column, format!("{key}: has no value; write {key} = {}", setting.value)));
    }
    if text.starts_with(['"', '\'', '“', '”', '„', '‘', '’']) {
        return Err((column, format!("{key}: a value is written without quotes")));
    }
    Ok(Some(ConfigEntry { setting, text, column, key_column }))
}

/// The setting of an agent with this key.
pub(super) fn setting(key: &str) -> Result<&'static Setting, String> {
    if key == "config" {
        return Err("config: a file cannot name another one".into());
    }
    flags::find(key).ok_or_else(|| {
        let hint = flags::suggest(key, flags::all().filter(|setting| setting.name != "config"));
        let hint = hint.map(|near| format!("; did you mean {near}?")).unwrap_or_default();
        let unseen = key.chars().find_map(text::deceptive);
        let unseen = unseen.map(|name| format!("; it has {name}")).unwrap_or_default();
        format!("{} is not a setting{unseen}{hint}", quoted(key))
    })
}

/// Where the comment begins; the length of `line` if there is none.
fn comment_start(line: &[u8]) -> usize {
    let starts =
        |at: &usize| line[*at] == b'#' && (*at == 0 || matches!(line[*at - 1], b' ' | b'\t'));
    (0..line.len()).find(starts).unwrap_or(line.len())
}
