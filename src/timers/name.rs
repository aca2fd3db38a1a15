//! The names of units, and what follows from them: templates, drop-ins and specifiers.

use std::fmt;

use bellwether_base::exec::unit::NAME_MAX_BYTES;
use bellwether_base::text::{decode_escapes, quoted};

/// A name such as `backup.timer`, `dump@.service` or `dump@shop.service`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct UnitName {
    prefix: String,
    /// Empty for a template.
    instance: Option<String>,
    kind: String,
}

impl UnitName {
    /// # Errors
    /// If systemd would not accept the name.
    pub fn parse(text: &str) -> Result<Self, String> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c);
        let (stem, kind) = text.rsplit_once('.').unwrap_or_default();
        let (prefix, instance) = match stem.split_once('@') {
            Some((prefix, instance)) => (prefix, Some(instance.to_owned())),
            None => (stem, None),
        };
        if prefix.is_empty() || text.len() > NAME_MAX_BYTES || !text.chars().all(is_allowed) {
            return Err(format!(
                "{} is not the name of a unit, which has up to {NAME_MAX_BYTES} letters, digits \
                 and :-_.\\@, as in backup.timer",
                quoted(text)
            ));
        }
        Ok(Self { prefix: prefix.into(), instance, kind: kind.into() })
    }

    /// What follows the last dot, such as `timer`.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// The name without its kind.
    pub(super) fn stem(&self) -> String {
        match &self.instance {
            Some(instance) => format!("{}@{instance}", self.prefix),
            None => self.prefix.clone(),
        }
    }

    pub(super) fn with_kind(&self, kind: &str) -> Self {
        Self { kind: kind.into(), ..self.clone() }
    }

    pub(super) fn is_template(&self) -> bool {
        self.instance.as_deref() == Some("")
    }

    /// The template of an instance.
    pub fn template(&self) -> Option<Self> {
        self.instance.as_ref().filter(|instance| !instance.is_empty())?;
        Some(Self { instance: Some(String::new()), ..self.clone() })
    }

    /// What this name means in the unit `user`: a template gets the instance of that unit.
    pub fn used_by(self, user: &Self) -> Self {
        if !self.is_template() {
            return self;
        }
        Self { instance: Some(user.instance.as_ref().unwrap_or(&user.prefix).clone()), ..self }
    }

    /// The directories with drop-ins for this name. A file in one of them hides the files of the
    /// same name in later ones.
    pub fn drop_in_dirs(&self) -> Vec<String> {
        let mut names = vec![self.clone()];
        names.extend(self.template());
        let dashes = self.prefix.rmatch_indices('-').filter(|(at, _)| *at > 0);
        let groups: Vec<&str> = dashes.map(|(at, _)| &self.prefix[..=at]).collect();
        for &group in &groups {
            names.push(Self { prefix: group.into(), instance: None, ..self.clone() });
        }
        if self.instance.is_some() {
            for group in groups {
                let name = Self { prefix: group.into(), ..self.clone() };
                names.push(name.clone());
                names.extend(name.template());
            }
        }
        names.iter().map(|name| format!("{name}.d")).collect()
    }

    /// `text` with the specifiers that follow from the name replaced.
    ///
    /// # Errors
    /// If it has another specifier, such as that for the host.
    pub(super) fn expand(&self, text: &str) -> Result<String, String> {
        let instance = self.instance.as_deref().unwrap_or_default();
        let last = self.prefix.rsplit('-').next().unwrap_or_default();
        let mut out = String::new();
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            if c != '%' {
                out.push(c);
                continue;
            }
            match chars.next() {
                None | Some('%') => out.push('%'),
                Some('n') => out += &self.to_string(),
                Some('N') => out += &self.stem(),
                Some('p') => out += &self.prefix,
                Some('P') => out += &unescaped(&self.prefix),
                Some('i') => out += instance,
                Some('I') => out += &unescaped(instance),
                Some('j') => out += last,
                Some('J') => out += &unescaped(last),
                Some(other) => {
                    return Err(format!("the name does not tell what %{other} is; write it out"));
                }
            }
        }
        Ok(out)
    }
}

impl fmt::Display for UnitName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.stem(), self.kind)
    }
}

/// Undoes systemd-escape(1).
fn unescaped(text: &str) -> String {
    let bytes = decode_escapes(&text.replace('-', "/"), "\\x", 0..=u8::MAX);
    String::from_utf8_lossy(&bytes).into_owned()
}
