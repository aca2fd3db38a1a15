//! Splits the words of a command into options and arguments, with getopts.
//!
//! getopts gets one option at a time. On a whole line it stops at the first error, but the action
//! of a family and a request for help must be found in a wrong line, too.

use std::collections::BTreeMap;
use std::iter::{Enumerate, Peekable};
use std::slice;

use getopts::{Fail, HasArg, Matches, Occur, Options};

use bellwether_base::sort::StableSort;

use super::command::{HELP, Kind, Opt};

pub(super) enum Token<'a> {
    /// An option and its value.
    Option(&'static Opt, String),
    /// An argument and its index among the words.
    Arg(usize, &'a str),
    /// An option that is not known, with its dashes.
    Unknown(String),
    /// A known option that is written wrongly: the message.
    Malformed(String),
}

/// The tokens of `words`, in their order. Of several `options` with one name, the first counts.
pub(super) fn split(
    words: &[String],
    options: impl Iterator<Item = &'static Opt>,
) -> Vec<Token<'_>> {
    let lexer = Lexer::new(options);
    let mut tokens = Vec::new();
    let mut words = words.iter().enumerate().peekable();
    while let Some((index, word)) = words.next() {
        if word == "--" {
            break;
        }
        if word == "-" || !word.starts_with('-') {
            tokens.push(Token::Arg(index, word));
            continue;
        }
        tokens.extend(lexer.read(word, &mut words));
    }
    tokens.extend(words.map(|(index, word)| Token::Arg(index, word)));
    tokens
}

/// The words that have not been read yet, with their indexes.
type Words<'a> = Peekable<Enumerate<slice::Iter<'a, String>>>;

struct Lexer {
    getopts: Options,
    /// The options by each of their names and letters.
    options: BTreeMap<String, &'static Opt>,
}

impl Lexer {
    fn new(all: impl Iterator<Item = &'static Opt>) -> Self {
        let mut options = BTreeMap::new();
        for option in all {
            for name in [Some(option.name), option.alias, option.job_key].into_iter().flatten() {
                options.entry(name.to_owned()).or_insert(option);
            }
            if let Some(letter) = option.short {
                options.entry(letter.to_string()).or_insert(option);
            }
        }
        let mut getopts = Options::new();
        for (name, option) in &options {
            let has_value = if option.value.is_some() { HasArg::Yes } else { HasArg::No };
            if name.len() == 1 {
                getopts.opt(name, "", "", "", has_value, Occur::Multi);
            } else {
                getopts.opt("", name, "", "", has_value, Occur::Multi);
            }
        }
        Self { getopts, options }
    }

    /// The option with this long name. getopts alone would read `--f` as `-f`.
    fn long(&self, name: &str) -> Option<&'static Opt> {
        self.options.get(name).copied().filter(|option| option.is_named(name))
    }

    /// With an empty variable, `--reason $WHY --dry-run` must not become a real change.
    fn may_be_value(&self, word: &str) -> bool {
        match word.strip_prefix("--") {
            Some(name) => !name.is_empty() && self.long(name).is_none(),
            None => true,
        }
    }

    /// Reads `word`, which begins with a dash, and perhaps its value from `rest`.
    fn read(&self, word: &str, rest: &mut Words<'_>) -> Vec<Token<'static>> {
        let Some(text) = word.strip_prefix("--") else {
            // `-dry-run` must not be read as `-d ry-run`.
            if self.long(&word[1..]).is_some_and(|option| *option != HELP) {
                return vec![Token::Unknown(word.into())];
            }
            return self.parse(word, rest);
        };
        let (name, attached) = text.split_at(text.find('=').unwrap_or(text.len()));
        if self.long(name).is_some() {
            return self.parse(word, rest);
        }
        // `--env.A b`, as in a file of jobs, is `--env A=b`.
        if let Some((key, part)) = name.split_once('.')
            && self.long(key).is_some_and(|option| option.kind == Kind::Part)
        {
            let mut tokens = self.parse(&format!("--{key}{attached}"), rest);
            if let [Token::Option(_, value)] = tokens.as_mut_slice() {
                *value = format!("{part}={value}");
            }
            return tokens;
        }
        vec![Token::Unknown(format!("--{name}"))]
    }

    fn parse(&self, word: &str, rest: &mut Words<'_>) -> Vec<Token<'static>> {
        let mut result = self.getopts.parse([word]);
        if let Err(Fail::ArgumentMissing(_)) = result
            && let Some((_, value)) = rest.next_if(|(_, next)| self.may_be_value(next))
        {
            result = self.getopts.parse([word, value]);
        }
        let (name, error) = match result {
            Ok(matches) => return self.tokens(word, &matches),
            Err(Fail::ArgumentMissing(name)) => {
                let Opt { name: long, value, .. } = self.options[&name];
                let value = value.unwrap_or_default();
                (name, Token::Malformed(format!("--{long}: has no value; write --{long} {value}")))
            }
            Err(Fail::UnexpectedArgument(name)) => {
                let long = self.options[&name].name;
                (name, Token::Malformed(format!("--{long}: takes no value")))
            }
            Err(
                Fail::UnrecognizedOption(name)
                | Fail::OptionMissing(name)
                | Fail::OptionDuplicated(name),
            ) => (name, Token::Unknown(word.into())),
        };
        let mut tokens = Vec::new();
        // The letters before a wrong one count, so that `-help` prints the help.
        if !word.starts_with("--")
            && let Some(count @ 1..) = word[1..].find(&name)
        {
            tokens = self.parse(&word[..1 + count], rest);
        }
        tokens.push(error);
        tokens
    }

    /// The options that getopts has found in `word`, in the order of their letters.
    fn tokens(&self, word: &str, matches: &Matches) -> Vec<Token<'static>> {
        let mut names: Vec<&String> = self.options.keys().collect();
        names.stable_sort_by_key(|name| word.find(name.as_str()));
        let mut tokens = Vec::new();
        for name in names {
            for _ in 0..matches.opt_count(name) {
                let value = matches.opt_str(name).unwrap_or_default();
                tokens.push(Token::Option(self.options[name], value));
            }
        }
        tokens
    }
}
