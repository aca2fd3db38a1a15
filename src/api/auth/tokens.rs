//! The tokens with which clients call the API over TCP, and the file that lists them.
//!
//! The file has only the SHA-256 of each token, so nobody who reads it can call. A fast hash is
//! enough, because `bellwether keygen token` makes tokens that nobody can guess. The agent reads
//! the file and gives each request of a client to [`TokenCheck::check`].

use core::fmt;
use core::hint::black_box;
use core::net::{IpAddr, Ipv6Addr};
use std::collections::BTreeMap;
use std::time::Duration;

use ring::digest::{SHA256, digest};

use bellwether_base::ident;
use bellwether_base::text::from_base64;
use bellwether_base::time::{Mono, Wall};
use bellwether_core::audit::{AccessRule, Actor, Principal};
use bellwether_core::cron::civil::{format_utc, parse_rfc3339_strict};
use bellwether_http::Request;

use super::caller::{Caller, CallerOrigin, Grant, TokenError};
use super::role::Role;
use super::scope::Scope;

/// Maximum number of tokens in a file.
const TOKENS_MAX: usize = 1_000;
/// Maximum number of errors in a file that are reported.
const ERRORS_MAX: usize = 10;
/// Longest name of a token, in bytes. The name and an address must fit into the journal.
const TOKEN_NAME_MAX_BYTES: usize = 100;
/// How many wrong tokens an address may send in each [`WINDOW`]. Further ones get 429.
const WRONG_MAX: u32 = 10;
const WINDOW: Duration = Duration::from_secs(1);
/// For how many addresses wrong tokens are counted. Above this limit, the oldest count is lost.
const ADDRESSES_MAX: usize = 4_096;
/// How long before a token expires the agent warns of it, in milliseconds.
const WARNING_MS: i64 = 7 * 24 * 3_600_000;

/// How much of the hash of a token the audit log shows.
const HASH_SHOWN_BYTES: usize = 4;

/// The SHA-256 of a token.
type TokenHash = [u8; 32];

/// A line of a token file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiToken {
    name: String,
    rights: TokenRights,
    hash: TokenHash,
    /// The address from which the token was accepted last.
    seen_at: Option<IpAddr>,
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
        Self { role, scope: Scope::default(), expires: None }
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
    fn with_hash(&self, hash: &[u8]) -> String {
        let hash: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
        let mut line = format!("{} {hash}", self.role.name());
        if !self.scope.patterns().is_empty() {
            line += &format!(" jobs={}", self.scope.patterns().join(","));
        }
        if let Some(user) = self.scope.user() {
            line += &format!(" user={user}");
        }
        if let Some(at) = self.expires {
            line += &format!(" expires={}", format_utc(at));
        }
        line
    }

    /// What both allow; `None` if they have different scopes.
    fn shared_with(&self, other: &Self) -> Option<Self> {
        let (scope, rest) = if self.scope.is_limited() { (self, other) } else { (other, self) };
        // A user in the scope also permits changes to that user's jobs, which is not always less.
        let is_wider = scope.scope.user().is_some() && rest.role == Role::Write;
        let is_within = scope.scope == rest.scope || !(rest.scope.is_limited() || is_wider);
        if !is_within {
            return None;
        }
        Some(Self {
            role: self.role.shared_with(other.role),
            scope: scope.scope.clone(),
            expires: self.expires.into_iter().chain(other.expires).min(),
        })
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
/// digits. `jobs=PATTERNS`, `user=NAME` and `expires=TIME` may follow; released versions refuse a
/// line that has them. Blank lines and comments after `#` are ignored. A file without tokens lets
/// nobody in. A name may have several tokens, so that one can replace the other.
///
/// # Errors
/// The first mistake.
pub fn read_tokens(text: &str) -> Result<Vec<ApiToken>, TokenFileError> {
    let (tokens, errors) = ApiToken::parse_file(text);
    errors.into_iter().next().map_or(Ok(tokens), Err)
}

impl ApiToken {
    /// The valid lines of a token file, and its first errors. A token that is in two lines is valid
    /// in neither.
    pub fn parse_file(text: &str) -> (Vec<Self>, Vec<TokenFileError>) {
        let mut lines = BTreeMap::new();
        let mut tokens = Vec::<Self>::new();
        let mut errors = Vec::new();
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.split('#').next().unwrap_or_default();
            if text.trim().is_empty() {
                continue;
            }
            let token = read_token(text).and_then(|token| {
                if let Some(first) = lines.insert(token.hash, line) {
                    tokens.retain(|other| other.hash != token.hash);
                    return Err(format!("this token is already in line {first}"));
                }
                if tokens.len() == TOKENS_MAX {
                    return Err(format!("this is one more token than the {TOKENS_MAX} allowed"));
                }
                Ok(token)
            });
            match token {
                Ok(token) => tokens.push(token),
                Err(what) if errors.len() < ERRORS_MAX => {
                    errors.push(TokenFileError { line, what });
                }
                Err(_) => {}
            }
        }
        (tokens, errors)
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
    let hash = from_hex(hash).ok_or(
        "the SHA-256 of a token has 64 hexadecimal digits; \"bellwether keygen token\" prints it",
    )?;
    check_token_name(name).map_err(|why| format!("the name {why}"))?;
    let rights = limits.iter().try_fold(role.into(), |rights, word| read_limit(rights, word))?;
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
        Some(("expires", time)) if rights.expires.is_none() => {
            let why = "expires must be a time in the form YYYY-MM-DDThh:mm:ssZ";
            rights.expires = Some(parse_rfc3339_strict(time).ok_or(why)?);
        }
        Some(_) | None => {
            return Err("a line has a name, a role and the SHA-256 of a token, and then only \
                        jobs=, user= and expires=, each at most once"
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
    Ok(format!("{name} {}", rights.into().with_hash(&hash_of(token))))
}

fn check_token_name(name: &str) -> Result<(), String> {
    match name.len() {
        0..=TOKEN_NAME_MAX_BYTES => ident::check_name(name),
        bytes => Err(format!("is {bytes} bytes long, at most {TOKEN_NAME_MAX_BYTES} are allowed")),
    }
}

/// The SHA-256 of a token, or of other bytes.
pub(crate) fn hash_of(token: impl AsRef<[u8]>) -> TokenHash {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, token.as_ref()).as_ref());
    hash
}

fn from_hex(text: &str) -> Option<TokenHash> {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let mut hash = [0; 32];
    if text.len() != 2 * hash.len() {
        return None;
    }
    for (byte, pair) in hash.iter_mut().zip(text.as_bytes().chunks(2)) {
        *byte = digit(pair[0])? << 4 | digit(pair[1])?;
    }
    Some(hash)
}

/// The token of a request. [`TokenCheck::caller`] says what it allows at a given moment.
#[derive(Clone, Debug)]
pub struct CheckedToken {
    from: IpAddr,
    /// The hash and the name of the token.
    found: Result<(TokenHash, String), TokenError>,
}

/// The tokens that are accepted, and how many wrong ones came lately.
#[derive(Debug, Default)]
pub struct TokenCheck {
    tokens: Vec<ApiToken>,
    /// The wrong tokens of each address since the given time.
    wrong: BTreeMap<IpAddr, (Mono, u32)>,
    /// The minute for which [`TokenCheck::expiring`] has looked at these tokens.
    checked_minute: Option<i64>,
    /// What it has found last.
    expiring: Vec<String>,
}

impl TokenCheck {
    /// Accepts only these tokens from now on.
    pub fn accept_only(&mut self, tokens: Vec<ApiToken>) {
        self.tokens = tokens;
        self.checked_minute = None;
    }

    /// Applies the valid lines of a file that has an error. They can revoke a token or reduce its
    /// rights, but grant nothing.
    pub fn narrow_to(&mut self, listed: &[ApiToken]) {
        let listed: BTreeMap<_, _> = listed.iter().map(|it| (it.hash, &it.rights)).collect();
        self.tokens.retain_mut(|token| {
            let shared = listed.get(&token.hash).and_then(|other| token.rights.shared_with(other));
            let Some(shared) = shared else { return false };
            token.rights = shared;
            true
        });
        self.checked_minute = None;
    }

    /// A message for each name whose last token expires within a week; `None` if these are the same
    /// as at the last call. Looks at the tokens once a minute, and after they have changed.
    pub fn expiring(&mut self, now: Wall) -> Option<Vec<String>> {
        let minute = now.second().0.div_euclid(60);
        if self.checked_minute.replace(minute) == Some(minute) {
            return None;
        }
        let mut last = BTreeMap::<&str, Wall>::new();
        for ApiToken { name, rights, .. } in &self.tokens {
            let at = rights.expires.unwrap_or(Wall(i64::MAX));
            last.entry(name).and_modify(|last| *last = at.max(*last)).or_insert(at);
        }
        let soon = last.into_iter().filter(|(_, at)| now < *at && at.0 - WARNING_MS <= now.0);
        let found: Vec<String> = soon
            .map(|(name, at)| format!("the token {name} expires at {}", format_utc(at)))
            .collect();
        if found == self.expiring {
            return None;
        }
        self.expiring.clone_from(&found);
        Some(found)
    }

    /// The tokens that are accepted, for the audit log. The start of its hash tells a token from
    /// another one of the same name.
    pub fn access_rules(&self) -> Vec<AccessRule> {
        let mut rules = Vec::new();
        for token in &self.tokens {
            let value = token.rights.with_hash(&token.hash[..HASH_SHOWN_BYTES]);
            rules.push(AccessRule::new(format!("token {}", token.name), value));
        }
        rules
    }

    /// How many tokens are accepted.
    pub fn count(&self) -> usize {
        self.tokens.len()
    }

    /// Finds the token of `request`, which comes from the address `from`.
    ///
    /// After too many wrong tokens from an address, only those are accepted that were accepted from
    /// there before. So nobody can guess quickly, and a client with a wrong token does not lock out
    /// the others behind the same proxy.
    pub fn check(&mut self, request: &Request, from: IpAddr, now: Mono) -> CheckedToken {
        let from = from.to_canonical();
        let mut sent = request.headers.all("Authorization");
        let credentials = match (sent.next(), sent.next()) {
            (None, _) => return CheckedToken { from, found: Err(TokenError::Missing) },
            (Some(value), None) => Credentials::read(value),
            (Some(_), Some(_)) => None,
        };
        let is_limited = self.is_limited(from, now);
        let found = match credentials.and_then(|credentials| self.find(&credentials)) {
            Some(token) if !is_limited || token.seen_at == Some(from) => {
                token.seen_at = Some(from);
                Ok((token.hash, token.name.clone()))
            }
            Some(_) => Err(TokenError::TooMany),
            None if is_limited => Err(TokenError::TooMany),
            None => {
                self.count_wrong(from, now);
                Err(TokenError::Wrong)
            }
        };
        CheckedToken { from, found }
    }

    /// Who has sent `token`, with the rights that it has at `now`.
    pub fn caller(&self, token: &CheckedToken, now: Wall) -> Caller {
        let refused = |who, why| Caller::new(None, who, CallerOrigin::WithoutToken(why));
        let anonymous = Actor::anonymous(Some(token.from));
        let (hash, name) = match &token.found {
            Ok(found) => found,
            Err(why) => return refused(anonymous, *why),
        };
        let who = Actor { principal: Principal::Token(name.clone()), ..anonymous };
        let Some(line) = self.tokens.iter().find(|line| line.hash == *hash) else {
            return refused(who, TokenError::Wrong);
        };
        let TokenRights { role, scope, expires } = line.rights.clone();
        if let Some(at) = expires
            && at <= now
        {
            return refused(who, TokenError::Expired(at));
        }
        Caller {
            grants: vec![Grant { role, scope }],
            who,
            origin: CallerOrigin::WithToken,
            expires,
        }
    }

    /// The line of a token. Takes equally long for all tokens, so that the time tells nothing about
    /// those in the file.
    fn find(&mut self, sent: &Credentials) -> Option<&mut ApiToken> {
        let hash = hash_of(&sent.token);
        let mut found = None;
        for token in &mut self.tokens {
            let pairs = token.hash.iter().zip(&hash);
            if black_box(pairs.fold(0, |sum, (a, b)| sum | (a ^ b))) == 0 {
                found = Some(token);
            }
        }
        found.filter(|token| sent.name.as_ref().is_none_or(|name| *name == token.name))
    }

    fn is_limited(&self, from: IpAddr, now: Mono) -> bool {
        let counted = self.wrong.get(&network(from));
        counted.is_some_and(|(since, count)| *count >= WRONG_MAX && is_recent(*since, now))
    }

    fn count_wrong(&mut self, from: IpAddr, now: Mono) {
        let prefix = network(from);
        if self.wrong.len() >= ADDRESSES_MAX && !self.wrong.contains_key(&prefix) {
            self.wrong.retain(|_, (since, _)| is_recent(*since, now));
            let oldest = self.wrong.iter().min_by_key(|(_, (since, _))| *since);
            if self.wrong.len() >= ADDRESSES_MAX
                && let Some((&oldest, _)) = oldest
            {
                self.wrong.remove(&oldest);
            }
        }
        let (since, count) = self.wrong.entry(prefix).or_insert((now, 0));
        if !is_recent(*since, now) {
            *since = now;
            *count = 0;
        }
        *count += 1;
    }
}

fn is_recent(since: Mono, now: Mono) -> bool {
    now.since(since) < WINDOW
}

/// The address, or its network if it is an IPv6 address: one client usually has 2^64 of these.
fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)))
        }
    }
}

/// What a client sends in `Authorization`.
struct Credentials {
    /// The name, which only the scheme Basic has.
    name: Option<String>,
    token: String,
}

impl Credentials {
    /// Reads `Bearer TOKEN` (RFC 6750), or `Basic` and `NAME:TOKEN` in base64 (RFC 7617).
    fn read(value: &str) -> Option<Self> {
        let (scheme, sent) = value.split_once(' ')?;
        let sent = sent.trim_start();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Self { name: None, token: sent.to_owned() });
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let sent = String::from_utf8(from_base64(sent).ok()?).ok()?;
        let (name, token) = sent.split_once(':')?;
        Some(Self { name: Some(name.to_owned()), token: token.to_owned() })
    }
}
