//! The tokens with which clients call the API over TCP, and the file that lists them.
//!
//! The file has only the SHA-256 of each token, so nobody who reads it can call. A fast hash is
//! enough, because `bellwether keygen token` makes tokens that nobody can guess. The agent reads
//! the file and gives each request of a client to [`TokenCheck::caller`].

use core::fmt;
use core::hint::black_box;
use core::net::{IpAddr, Ipv6Addr};
use std::collections::BTreeMap;
use std::time::Duration;

use ring::digest::{SHA256, digest};

use super::authorize::{Caller, CallerOrigin, Role, TokenError};
use crate::http::Request;
use crate::ident;
use crate::text::from_base64;
use crate::time::Mono;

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

/// The SHA-256 of a token.
type TokenHash = [u8; 32];

/// A line of a token file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiToken {
    name: String,
    role: Role,
    hash: TokenHash,
    /// The address from which the token was accepted last.
    seen_at: Option<IpAddr>,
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
/// digits. Blank lines and comments after `#` are ignored. A file without tokens lets nobody in. A
/// name may have several tokens, so that one can replace the other.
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
        let (mut tokens, mut errors) = (Vec::<Self>::new(), Vec::new());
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
    let [name, role, hash] = words[..] else {
        return Err(
            "a line has a name, a role and the SHA-256 of a token, as \"bellwether keygen \
                    token\" prints it; the token itself belongs to the client"
                .into(),
        );
    };
    let role = Role::from_name(role).ok_or("the role must be read, run, write or admin")?;
    let hash = from_hex(hash).ok_or(
        "the SHA-256 of a token has 64 hexadecimal digits; \"bellwether keygen token\" prints it",
    )?;
    check_token_name(name).map_err(|why| format!("the name {why}"))?;
    Ok(ApiToken { name: name.to_owned(), role, hash, seen_at: None })
}

/// The line for a token file that accepts `token`, without a line end.
///
/// # Errors
/// If the name is invalid: a clause that can follow it.
pub fn token_line(name: &str, role: Role, token: &str) -> Result<String, String> {
    check_token_name(name)?;
    let hash: String = hash_of(token).iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("{name} {} {hash}", role.name()))
}

fn check_token_name(name: &str) -> Result<(), String> {
    match name.len() {
        0..=TOKEN_NAME_MAX_BYTES => ident::check_name(name),
        bytes => Err(format!("is {bytes} bytes long, at most {TOKEN_NAME_MAX_BYTES} are allowed")),
    }
}

fn hash_of(token: &str) -> TokenHash {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, token.as_bytes()).as_ref());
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

/// The tokens that are accepted, and how many wrong ones came lately.
#[derive(Debug, Default)]
pub struct TokenCheck {
    tokens: Vec<ApiToken>,
    /// The wrong tokens of each address since the given time.
    wrong: BTreeMap<IpAddr, (Mono, u32)>,
}

impl TokenCheck {
    /// Accepts only these tokens from now on.
    pub fn accept_only(&mut self, tokens: Vec<ApiToken>) {
        self.tokens = tokens;
    }

    /// Applies the valid lines of a file that has an error. They can revoke a token or lower its
    /// role, but grant nothing.
    pub fn narrow_to(&mut self, listed: &[ApiToken]) {
        let roles: BTreeMap<_, _> = listed.iter().map(|token| (token.hash, token.role)).collect();
        self.tokens.retain_mut(|token| {
            let Some(&role) = roles.get(&token.hash) else { return false };
            token.role = token.role.min(role);
            true
        });
    }

    /// How many tokens are accepted.
    pub fn count(&self) -> usize {
        self.tokens.len()
    }

    /// Finds out who sends `request` from the address `from`.
    ///
    /// After too many wrong tokens from an address, only those are accepted that were accepted from
    /// there before. So nobody can guess quickly, and a client with a wrong token does not lock out
    /// the others behind the same proxy.
    pub fn caller(&mut self, request: &Request, from: IpAddr, now: Mono) -> Caller {
        let from = from.to_canonical();
        let refused = |why| Caller {
            role: None,
            who: from.to_string(),
            origin: CallerOrigin::WithoutToken(why),
        };
        let mut sent = request.headers.all("Authorization");
        let credentials = match (sent.next(), sent.next()) {
            (None, _) => return refused(TokenError::Missing),
            (Some(value), None) => Credentials::read(value),
            (Some(_), Some(_)) => None,
        };
        let is_limited = self.is_limited(from, now);
        let found = credentials.and_then(|credentials| self.find(&credentials));
        match found {
            Some(token) if !is_limited || token.seen_at == Some(from) => {
                token.seen_at = Some(from);
                let who = format!("{} from {from}", token.name);
                Caller { role: Some(token.role), who, origin: CallerOrigin::WithToken }
            }
            Some(_) => refused(TokenError::TooMany),
            None if is_limited => refused(TokenError::TooMany),
            None => {
                self.count_wrong(from, now);
                refused(TokenError::Wrong)
            }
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
        let place = network(from);
        if self.wrong.len() >= ADDRESSES_MAX && !self.wrong.contains_key(&place) {
            self.wrong.retain(|_, (since, _)| is_recent(*since, now));
            let oldest = self.wrong.iter().min_by_key(|(_, (since, _))| *since);
            if let Some((&oldest, _)) = oldest.filter(|_| self.wrong.len() >= ADDRESSES_MAX) {
                self.wrong.remove(&oldest);
            }
        }
        let (since, count) = self.wrong.entry(place).or_insert((now, 0));
        if !is_recent(*since, now) {
            (*since, *count) = (now, 0);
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
