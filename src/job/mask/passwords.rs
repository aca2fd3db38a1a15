//! Guesses where a command has passwords, by the names and options that precede them.
//!
//! It is searched as text, so a password is also found within `sh -c '…'`.

use std::ops::Range;

use crate::fields::url::password_in;
use crate::fields::value::MASK;

/// How the name of a credential ends, as in `PGPASSWORD`.
const NAME_ENDS: [&str; 7] =
    ["password", "passwd", "passphrase", "secret", "token", "apikey", "sshpass"];
/// The last part of such a name, as in `DB_PASS`. Too many words end in these.
const LAST_PARTS: [&str; 5] = ["pass", "pw", "pwd", "auth", "key"];
/// The parameters with which URLs of Azure, S3 and others grant access.
const QUERY_NAMES: [&str; 6] =
    ["code", "jwt", "sig", "signature", "x-amz-signature", "x-goog-signature"];
/// A shorter value is something else, as in `?code=DE`.
const SIGNATURE_MIN_BYTES: usize = 16;
/// What precedes the credential in a header `Authorization`.
const SCHEMES: [&str; 5] = ["Bearer ", ": Basic ", ":Basic ", ": token ", ": Token "];

/// How a program gets its password.
#[derive(Clone, Copy)]
enum Syntax {
    /// Right after this text, as in `-pPASSWORD`.
    Attached(&'static str),
    /// In the word after the option with this letter, which may end a group such as `-su`.
    Next(u8),
    /// After the user, as in `scott/tiger@orcl`.
    Account,
}

/// How the name of a program begins, and how that gets a password.
const PROGRAMS: [(&str, Syntax); 17] = [
    ("mysql", Syntax::Attached(" -p")),
    ("mariadb", Syntax::Attached(" -p")),
    ("7z", Syntax::Attached(" -p")),
    ("curl", Syntax::Attached(" -u")),
    ("curl", Syntax::Next(b'u')),
    ("curl", Syntax::Attached(" --user ")),
    ("lftp", Syntax::Next(b'u')),
    ("sshpass", Syntax::Next(b'p')),
    ("mongo", Syntax::Next(b'p')),
    ("redis-cli", Syntax::Next(b'a')),
    ("ldap", Syntax::Next(b'w')),
    ("sqlcmd", Syntax::Next(b'P')),
    ("ipmitool", Syntax::Next(b'P')),
    ("zip", Syntax::Next(b'P')),
    ("sqlplus", Syntax::Account),
    ("expdp", Syntax::Account),
    ("impdp", Syntax::Account),
];

/// What ends a word outside of quotes.
const WORD_ENDS: &[u8] = b" \t\n;|&<>()`";

/// Where the passwords of `command` are, in order.
pub(super) fn passwords(command: &str) -> Vec<Range<usize>> {
    let text = command.as_bytes();
    let mut found = Vec::new();
    // Those of the programs in this simple command whose password may still come.
    let mut expected: Vec<Syntax> = Vec::new();
    let mut quote = None;
    let mut at = 0;
    while at < text.len() {
        let (before, rest) = text.split_at(at);
        let follows_option = matches!(before, [.., b' ', b'-', _]);
        if before.last().is_some_and(u8::is_ascii_alphanumeric) && !follows_option {
            // Nothing begins within a word.
        } else if let Some(password) = password_at(before, rest, quote, &expected) {
            if password.start == 1 && matches!(rest[0], b'\'' | b'"') {
                quote = quote.or(Some(rest[0]));
            }
            found.push(at + password.start..at + password.end);
            expected.clear();
            at += password.end;
            continue;
        } else if expected.len() < PROGRAMS.len() {
            let named = PROGRAMS.iter().filter(|(name, _)| rest.starts_with(name.as_bytes()));
            expected.extend(named.map(|(_, syntax)| *syntax));
        }
        match rest[0] {
            byte if quote == Some(byte) => quote = None,
            byte @ (b'\'' | b'"') if quote.is_none() => quote = Some(byte),
            b';' | b'|' | b'&' if quote.is_none() => expected.clear(),
            _ => {}
        }
        at += 1;
    }
    found
}

/// Where the values of [`QUERY_NAMES`] are in the URLs of `command`, in order.
pub(super) fn signatures(command: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut start = 0;
    for part in command.split(['?', '&']) {
        if start > 0
            && let Some((name, rest)) = part.split_once('=')
            && QUERY_NAMES.iter().any(|known| known.eq_ignore_ascii_case(name))
        {
            let is_in_value =
                |byte: &u8| byte.is_ascii_alphanumeric() || b"%+-./=_~".contains(byte);
            let length = rest.bytes().take_while(is_in_value).count();
            let at = start + name.len() + 1;
            if length >= SIGNATURE_MIN_BYTES {
                found.push(at..at + length);
            } else if rest.starts_with(MASK) {
                // So a masked export is recognised, and not stored.
                found.push(at..at + MASK.len());
            }
        }
        start += part.len() + 1;
    }
    found
}

/// The password with which `rest` begins, if the text `before` it announces one.
fn password_at(
    before: &[u8],
    rest: &[u8],
    quote: Option<u8>,
    expected: &[Syntax],
) -> Option<Range<usize>> {
    if before.ends_with(b"://") {
        return password_of_url(before, rest);
    }
    let is_announced = expected.iter().any(|syntax| syntax.ends(before))
        || SCHEMES.iter().any(|scheme| before.ends_with(scheme.as_bytes()))
        || ends_in_name(before);
    let is_option = before.ends_with(b" ") && rest.starts_with(b"-");
    if is_announced && !is_option { value(rest, quote) } else { None }
}

impl Syntax {
    /// Whether the password follows `text`.
    fn ends(self, text: &[u8]) -> bool {
        match self {
            Self::Attached(option) => text.ends_with(option.as_bytes()),
            Self::Next(letter) => {
                let Some(text) = text.strip_suffix(&[letter, b' ']) else { return false };
                split_name(text).1.strip_prefix(b"-").is_some_and(|flags| !flags.contains(&b'-'))
            }
            Self::Account => {
                let Some(text) = text.strip_suffix(b"/") else { return false };
                let (before, user) = split_name(text);
                !user.is_empty() && before.last().is_some_and(|byte| b" '\"".contains(byte))
            }
        }
    }
}

/// Whether `text` ends in the name of a credential, as in `A=`, `--a `, `A: ` or `"a":`.
pub(super) fn ends_in_name(text: &[u8]) -> bool {
    let separators: [&[u8]; 5] = [b"=", b": ", b"\":", b":", b" "];
    let Some(separator) = separators.into_iter().find(|it| text.ends_with(it)) else {
        return false;
    };
    let (before, name) = split_name(&text[..text.len() - separator.len()]);
    let name = name.to_ascii_lowercase();
    if separator == b" " && (!name.starts_with(b"--") || name.starts_with(b"--no-")) {
        return false;
    }
    // That of sort(1) is no credential.
    let is_in_query = before.ends_with(b"?") || before.ends_with(b"&");
    if (name == b"key" && !is_in_query) || name == b"--key" {
        return false;
    }
    let last_part = name.rsplit(|byte| b"_-".contains(byte)).next().unwrap_or_default();
    NAME_ENDS.iter().any(|end| name.ends_with(end.as_bytes()))
        || LAST_PARTS.iter().any(|part| last_part == part.as_bytes())
}

/// Splits the name of a variable or an option from the end of `text`.
fn split_name(text: &[u8]) -> (&[u8], &[u8]) {
    let is_in_name = |byte: &&u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
    text.split_at(text.len() - text.iter().rev().take_while(is_in_name).count())
}

/// The value with which `text` begins, within this `quote`. `None` if it is empty, a variable or a
/// path.
fn value(text: &[u8], quote: Option<u8>) -> Option<Range<usize>> {
    let own_quote = text.first().copied().filter(|it| b"'\"".contains(it) && Some(*it) != quote);
    let start = usize::from(own_quote.is_some());
    let is_literal = own_quote == Some(b'\'');
    if !is_literal && b"$/`".contains(text.get(start)?) {
        return None;
    }
    let mut end = start;
    while let Some(&byte) = text.get(end) {
        let is_end = match own_quote {
            Some(own_quote) => byte == own_quote,
            None => WORD_ENDS.contains(&byte) || Some(byte) == quote,
        };
        if is_end {
            break;
        }
        end += if byte == b'\\' && !is_literal { 2 } else { 1 };
    }
    (end > start).then(|| start..end.min(text.len()))
}

/// The password in the authority of a URL, with which `text` begins. In HTTP, a user without one is
/// a token.
fn password_of_url(before: &[u8], text: &[u8]) -> Option<Range<usize>> {
    let authority = text.split(|byte| b"/ \t\n".contains(byte)).next()?;
    let end = authority.iter().rposition(|byte| *byte == b'@')?;
    let credentials = str::from_utf8(&authority[..end]).ok()?;
    let is_http = before.ends_with(b"http://") || before.ends_with(b"https://");
    if !is_http && !credentials.trim_end_matches(':').contains(':') {
        return None;
    }
    password_in(credentials).filter(|password| authority[password.start] != b'$')
}
