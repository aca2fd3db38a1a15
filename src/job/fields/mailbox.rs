//! Lists of mail addresses, as people write them in a header (RFC 5322, section 3.4).

/// Longest value of `MAILFROM`, in bytes. It fits one line of a header, even encoded.
const SENDER_MAX_BYTES: usize = 400;

/// A mail address or the name of a local user, perhaps with the name of a person.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mailbox<'a> {
    /// The display name as it was written, perhaps in quotes; may be empty.
    pub name: &'a str,
    /// The address, without angle brackets.
    pub address: &'a str,
}

/// Each mailbox in `text`, or a clause that says why an item is none. Commas or semicolons separate
/// the items.
pub fn mailboxes(text: &str) -> impl Iterator<Item = Result<Mailbox<'_>, String>> {
    let mut closer = None;
    let mut is_escaped = false;
    let is_separator = move |c: char| {
        match (std::mem::take(&mut is_escaped), closer, c) {
            (true, ..) => {}
            (_, Some(_), '\\') => is_escaped = true,
            (_, Some(end), _) if c == end => closer = None,
            (_, None, '"') => closer = Some('"'),
            (_, None, '(') => closer = Some(')'),
            (_, None, ',' | ';') => return true,
            _ => {}
        }
        false
    };
    text.split(is_separator).map(str::trim).filter(|item| !item.is_empty()).map(|item| {
        let error = "has an invalid mail address; write ann@example.org";
        Mailbox::read(item).ok_or_else(|| error.into())
    })
}

/// The error for [`has_assignment`].
pub const ASSIGNMENT: &str = "has \"=\" in the name of a user or a host; is a line end missing?";

/// Whether one of `addresses` runs into the next line of its file, which may set a secret.
pub fn has_assignment(addresses: &str) -> bool {
    let mut ends = addresses.split(',').filter_map(|address| address.rsplit('@').next());
    ends.any(|end| end.contains('='))
}

/// The sender in cron's variable `MAILFROM`, if that is an address without a variable.
pub fn sender(value: &str) -> Option<Mailbox<'_>> {
    if value.len() > SENDER_MAX_BYTES || value.contains('$') || has_assignment(value) {
        return None;
    }
    Mailbox::read(value.trim())
}

/// Whether cron's variable `CONTENT_TYPE` asks for HTML.
pub fn is_html(value: &str) -> bool {
    value.split(';').next().is_some_and(|kind| kind.trim().eq_ignore_ascii_case("text/html"))
}

impl<'a> Mailbox<'a> {
    fn read(item: &'a str) -> Option<Self> {
        let commented = item.strip_suffix(')').and_then(|item| item.rsplit_once('('));
        let (rest, comment) = commented.unwrap_or((item, ""));
        let rest = rest.trim();
        let named = rest.strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
        let (name, address) = named.unwrap_or((comment, rest));
        let name = name.trim();
        let address = address.trim();
        let is_strange = |c: char| c.is_whitespace() || "<>()[]:;,\"\\|".contains(c);
        // A separator is missing before such a name.
        let hides_address = name.contains('@') && !name.starts_with('"') && name != address;
        let is_valid = !item.contains(char::is_control)
            && !address.is_empty()
            && !address.contains(is_strange)
            && !address.starts_with('-')
            && !hides_address;
        is_valid.then_some(Self { name, address })
    }

    /// The display name without its quotes.
    pub fn plain_name(&self) -> String {
        match self.name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
            Some(name) => {
                let parts: Vec<_> = name.split("\\\\").map(|part| part.replace('\\', "")).collect();
                parts.join("\\")
            }
            None => self.name.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_name_and_a_wrong_one_spoils_no_other() {
        for (text, wanted) in [
            (" , ", ""),
            ("a@b,root; c@d", "=a@b|=root|=c@d"),
            ("Ann Lee <a@b>, <c@d>", "Ann Lee=a@b|=c@d"),
            (r#""Lee, \"A\\" <a@b>, Jörg<c@d>"#, r#"Lee, "A\=a@b|Jörg=c@d"#),
            ("a@b (Ann, ops), Bob <c@d> (ops)", "Ann, ops=a@b|Bob=c@d"),
            ("a@b <a@b>", "a@b=a@b"),
            ("Ann Lee, a@b", "?|=a@b"),
            ("a@b Bob <c@d>, a@b c@d, Ann <>, Ann <a@b, -f, |x", "?|?|?|?|?|?"),
            ("Ann\nBcc: x <a@b>", "?"),
        ] {
            let shown = |one: Mailbox<'_>| format!("{}={}", one.plain_name(), one.address);
            let all: Vec<_> = mailboxes(text).map(|one| one.map_or("?".into(), shown)).collect();
            assert_eq!(all.join("|"), wanted, "{text}");
        }
    }
}
