//! The tokens with which clients call the API over TCP, and the file that lists them.
//!
//! The file has only the SHA-256 of each token, so nobody who reads it can call. A fast hash is
//! enough, because `bellwether keygen token` makes tokens that nobody can guess.

use core::fmt;
use core::net::IpAddr;
use std::collections::BTreeMap;

use ring::digest::{SHA256, digest};

use bellwether_base::ident;
use bellwether_base::text::{from_hex, to_hex};
use bellwether_base::time::Wall;
use bellwether_cron::civil::{format_utc, parse_rfc3339_strict};

use super::role::Role;
use super::scope::Scope;

/// Maximum number of tokens in a file.
const TOKENS_MAX: usize = 1_000;
/// Maximum number of errors in a file that are reported.
const ERRORS_MAX: usize = 10;
/// Longest name of a token, in bytes. The name and an address must fit into the journal.
const TOKEN_NAME_MAX_BYTES: usize = 100;

/// The SHA-256 of a token.
pub(super) type TokenHash = [u8; 32];

/// A line of a token file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiToken {
    pub(super) name: String,
    pub(super) rights: TokenRights,
    pub(super) hash: TokenHash,
    /// The address from which the token was accepted last.
    pub(super) seen_at: Option<IpAddr>,
}

/// What a token allows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenRights {
    /// What the client may do.
    pub role: Role,
    /// With which jobs. The token file cannot limit it to a node.
    pub scope: Scope,
    /// The first moment at which the token is refused.
    pub expires: Option<Wall>,
}

impl From<Role> for TokenRights {
    fn from(role: Role) -> Self {
        Self { role, scope: Scope::ALL_JOBS, expires: None }
    }
}

impl TokenRights {
    /// Checks that the role and the scope go together.
    ///
    /// # Errors
    /// A message, if the role concerns all jobs and the scope does not.
    pub fn check(&self) -> Result<(), String> {
        self.role.check_scope(&self.scope)
    }

    /// What follows the name in a line of a token file.
    pub(super) fn to_line(&self, hash: &[u8]) -> String {
        let mut line = format!("{} {}", self.role.name(), to_hex(hash));
        if !self.scope.patterns().is_empty() {
            line += &format!(" jobs={}", self.scope.patterns().join(","));
        }
        if let Some(user) = self.scope.user() {
            line += &format!(" user={user}");
        }
        if self.scope.has_urls() {
            line += &format!(" urls={}", self.scope.urls().join(","));
        }
        if let Some(at) = self.expires {
            line += &format!(" expires={}", format_utc(at));
        }
        line
    }

    /// What both allow; `None` if no single role and scope can express that.
    pub(super) fn shared_with(&self, other: &Self) -> Option<Self> {
        let scope = if self.scope == other.scope || other.can_narrow_to(&self.scope) {
            &self.scope
        } else if self.can_narrow_to(&other.scope) {
            &other.scope
        } else {
            return None;
        };
        let expires = match (self.expires, other.expires) {
            (Some(first), Some(second)) => Some(first.min(second)),
            (first, second) => first.or(second),
        };
        Some(Self { role: self.role.shared_with(other.role), scope: scope.clone(), expires })
    }

    /// Whether these rights are for all jobs, and a limit to `scope` adds nothing to them.
    fn can_narrow_to(&self, scope: &Scope) -> bool {
        // A user in the scope permits changes to that user's jobs, which `write` alone does not.
        let adds_rights = self.role == Role::Write && scope.user().is_some();
        !self.scope.is_limited() && !adds_rights
    }
}

/// A mistake in a token file. Its text begins with the number of the line, and shows nothing of the
/// file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenFileError {
    line: usize,
    what: String,
}

impl fmt::Display for TokenFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.line, self.what)
    }
}

/// Reads a token file. Each line has a name, a role and the SHA-256 of the token in hexadecimal
/// digits. `jobs=PATTERNS`, `user=NAME`, `urls=PREFIXES` and `expires=TIME` may follow; a version
/// that does not know one refuses the line. Blank lines and comments after `#` are ignored. A file
/// without tokens lets nobody in. A name may have several tokens, so that one can replace another.
///
/// # Errors
/// The first mistake.
pub fn read_tokens(text: &str) -> Result<Vec<ApiToken>, TokenFileError> {
    let (tokens, errors) = ApiToken::parse_file(text);
    match errors.into_iter().next() {
        Some(error) => Err(error),
        None => Ok(tokens),
    }
}

impl ApiToken {
    /// The valid lines of a token file, and its first errors. A token that is in two lines is valid
    /// in neither.
    pub fn parse_file(text: &str) -> (Vec<Self>, Vec<TokenFileError>) {
        let mut file = TokenFileParser::default();
        let mut errors = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            if let Err(what) = file.add_line(number, line)
                && errors.len() < ERRORS_MAX
            {
                errors.push(TokenFileError { line: number, what });
            }
        }
        (file.tokens, errors)
    }
}

/// A token file while it is read.
#[derive(Default)]
struct TokenFileParser {
    tokens: Vec<ApiToken>,
    /// The last line that has each hash.
    line_numbers: BTreeMap<TokenHash, usize>,
}

impl TokenFileParser {
    fn add_line(&mut self, number: usize, line: &str) -> Result<(), String> {
        let without_comment = line.split('#').next().unwrap_or_default();
        if without_comment.trim().is_empty() {
            return Ok(());
        }
        let token = read_token(without_comment)?;
        if let Some(earlier) = self.line_numbers.insert(token.hash, number) {
            self.tokens.retain(|other| other.hash != token.hash);
            return Err(format!("this token is already in line {earlier}"));
        }
        if self.tokens.len() == TOKENS_MAX {
            return Err(format!("this is one more token than the {TOKENS_MAX} allowed"));
        }
        self.tokens.push(token);
        Ok(())
    }
}

fn read_token(line: &str) -> Result<ApiToken, String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [name, role, hash, ref limits @ ..] = words[..] else {
        return Err(
            "a line has a name, a role and the SHA-256 of a token, as \"bellwether keygen \
                    token\" prints it; the token itself belongs to the client"
                .into(),
        );
    };
    let role = Role::from_name(role).ok_or("the role must be read, audit, run, write or admin")?;
    let hash = from_hex(hash.as_bytes()).ok_or(
        "the SHA-256 of a token has 64 hexadecimal digits; \"bellwether keygen token\" prints it",
    )?;
    check_token_name(name).map_err(|why| format!("the name {why}"))?;
    let mut rights = TokenRights::from(role);
    for word in limits {
        rights = read_limit(rights, word)?;
    }
    rights.check()?;
    Ok(ApiToken { name: name.to_owned(), rights, hash, seen_at: None })
}

/// Adds the limit in `word` to `rights`.
fn read_limit(mut rights: TokenRights, word: &str) -> Result<TokenRights, String> {
    match word.split_once('=') {
        Some(("jobs", patterns)) if rights.scope.patterns().is_empty() => {
            rights.scope = rights.scope.with_jobs(patterns).map_err(|why| format!("jobs {why}"))?;
        }
        Some(("user", user)) if rights.scope.user().is_none() => {
            rights.scope = rights.scope.with_user(user).map_err(|why| format!("user {why}"))?;
        }
        Some(("urls", prefixes)) if !rights.scope.has_urls() => {
            rights.scope = rights.scope.with_urls(prefixes).map_err(|why| format!("urls {why}"))?;
        }
        Some(("expires", time)) if rights.expires.is_none() => {
            let why = "expires must be a time in the form YYYY-MM-DDThh:mm:ssZ";
            rights.expires = Some(parse_rfc3339_strict(time).ok_or(why)?);
        }
        Some(_) | None => {
            return Err("a line has a name, a role and the SHA-256 of a token, and then only \
                        jobs=, user=, urls= and expires=, each at most once"
                .into());
        }
    }
    Ok(rights)
}

/// The line for a token file that accepts `token`, without a line end.
///
/// # Errors
/// If the name is invalid: a clause that can follow it.
pub fn token_line(
    name: &str,
    rights: impl Into<TokenRights>,
    token: &str,
) -> Result<String, String> {
    check_token_name(name)?;
    Ok(format!("{name} {}", rights.into().to_line(&hash_of(token))))
}

fn check_token_name(name: &str) -> Result<(), String> {
    let bytes = name.len();
    if bytes > TOKEN_NAME_MAX_BYTES {
        return Err(format!("is {bytes} bytes long, at most {TOKEN_NAME_MAX_BYTES} are allowed"));
    }
    ident::check_name(name)
}

/// The SHA-256 of a token, or of other bytes.
pub(crate) fn hash_of(token: impl AsRef<[u8]>) -> TokenHash {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, token.as_ref()).as_ref());
    hash
}
