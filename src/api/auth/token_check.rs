//! Authenticates the clients that call the API over TCP.
//!
//! The agent gives each request to [`TokenCheck::check`] once, which finds its token. Whenever the
//! rights of the request matter, [`TokenCheck::caller`] says what that token allows at the moment.

use core::net::IpAddr;
use std::collections::BTreeMap;

use subtle::ConstantTimeEq;

use bellwether_base::text::from_base64;
use bellwether_base::time::{Mono, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_http::Request;
use bellwether_scheduler::audit::{AccessRule, Actor, Principal};

use super::caller::{Caller, CallerOrigin, Grant, TokenError};
use super::rate_limit::RateLimit;
use super::tokens::{ApiToken, TokenHash, TokenRights, hash_of};

/// How long before a token expires the agent warns of it, in milliseconds.
const WARNING_MS: i64 = 7 * 24 * 3_600_000;
/// How much of the hash of a token the audit log shows.
const HASH_SHOWN_BYTES: usize = 4;

/// The tokens that are accepted, and how many wrong ones came lately.
#[derive(Debug, Default)]
pub struct TokenCheck {
    tokens: Vec<ApiToken>,
    rate_limit: RateLimit,
    /// The minute in which [`TokenCheck::expiring`] has last checked these tokens.
    checked_minute: Option<i64>,
    /// The warnings that it has found then.
    expiry_warnings: Vec<String>,
}

/// The result of [`TokenCheck::check`]. It has no rights, because these may change.
#[derive(Clone, Debug)]
pub struct CheckedToken {
    from: IpAddr,
    result: Result<KnownToken, TokenError>,
}

/// A token that was in the file when the request arrived.
#[derive(Clone, Debug)]
struct KnownToken {
    hash: TokenHash,
    name: String,
}

impl TokenCheck {
    /// Finds the token of `request`, which comes from the address `from`.
    pub fn check(&mut self, request: &Request, from: IpAddr, now: Mono) -> CheckedToken {
        let from = from.to_canonical();
        CheckedToken { from, result: self.authenticate(request, from, now) }
    }

    /// Who has sent `checked`, with the rights that this token has at `now`.
    pub fn caller(&self, checked: &CheckedToken, now: Wall) -> Caller {
        let address = Some(checked.from);
        let known = match &checked.result {
            Ok(known) => known,
            Err(why) => return refused(Actor::anonymous(address), *why),
        };
        let who = Actor { principal: Principal::Token(known.name.clone()), login: None, address };
        // The token may have been removed from the file since it was checked.
        let Some(token) = self.tokens.iter().find(|token| token.hash == known.hash) else {
            return refused(who, TokenError::Wrong);
        };
        let TokenRights { role, scope, expires } = token.rights.clone();
        if let Some(at) = expires
            && at <= now
        {
            return refused(who, TokenError::Expired(at));
        }
        let grants = vec![Grant { role, scope }];
        Caller { grants, who, origin: CallerOrigin::WithToken, expires }
    }

    /// Accepts only these tokens from now on.
    pub fn accept_only(&mut self, tokens: Vec<ApiToken>) {
        self.tokens = tokens;
        self.checked_minute = None;
    }

    /// Applies the valid lines of a file that has an error. They can revoke a token or reduce its
    /// rights, but grant nothing.
    pub fn narrow_to(&mut self, listed: &[ApiToken]) {
        let listed: BTreeMap<TokenHash, &TokenRights> =
            listed.iter().map(|token| (token.hash, &token.rights)).collect();
        for token in std::mem::take(&mut self.tokens) {
            if let Some(listed_rights) = listed.get(&token.hash)
                && let Some(rights) = token.rights.shared_with(listed_rights)
            {
                self.tokens.push(ApiToken { rights, ..token });
            }
        }
        self.checked_minute = None;
    }

    /// A message for each name whose last token expires within a week; `None` if these are the same
    /// as at the last call. Checks the tokens once a minute, and after they have changed.
    pub fn expiring(&mut self, now: Wall) -> Option<Vec<String>> {
        let minute = now.second().0.div_euclid(60);
        if self.checked_minute == Some(minute) {
            return None;
        }
        self.checked_minute = Some(minute);
        let warnings = expiry_warnings(&self.tokens, now);
        if warnings == self.expiry_warnings {
            return None;
        }
        self.expiry_warnings.clone_from(&warnings);
        Some(warnings)
    }

    /// The tokens that are accepted, for the audit log. The start of its hash tells a token from
    /// another one of the same name.
    pub fn access_rules(&self) -> Vec<AccessRule> {
        let mut rules = Vec::new();
        for token in &self.tokens {
            let value = token.rights.to_line(&token.hash[..HASH_SHOWN_BYTES]);
            rules.push(AccessRule::new(format!("token {}", token.name), value));
        }
        rules
    }

    /// How many tokens are accepted.
    pub fn count(&self) -> usize {
        self.tokens.len()
    }

    /// After too many wrong tokens from an address, only those are accepted that were accepted from
    /// there before. So nobody can guess quickly, and a client with a wrong token does not lock out
    /// the others behind the same proxy.
    fn authenticate(
        &mut self,
        request: &Request,
        from: IpAddr,
        now: Mono,
    ) -> Result<KnownToken, TokenError> {
        let mut sent: Vec<_> =
            request.headers.all("Authorization").map(Credentials::parse).collect();
        if sent.is_empty() {
            let tokens = request.headers.all("X-Dkron-Token");
            sent.extend(tokens.map(|token| Some(Credentials { name: None, token: token.into() })));
        }
        if sent.is_empty() {
            return Err(TokenError::Missing);
        }

        let mut found = None;
        if let [Some(credentials)] = &sent[..] {
            found = find_token(&mut self.tokens, credentials);
        }
        let is_known_client = found.as_ref().is_some_and(|token| token.seen_at == Some(from));
        if self.rate_limit.is_reached(from, now) && !is_known_client {
            return Err(TokenError::TooMany);
        }
        let Some(token) = found else {
            self.rate_limit.count(from, now);
            return Err(TokenError::Wrong);
        };
        token.seen_at = Some(from);
        Ok(KnownToken { hash: token.hash, name: token.name.clone() })
    }
}

/// What a client sends in `Authorization` or `X-Dkron-Token`.
struct Credentials {
    /// The name, which only the scheme Basic has.
    name: Option<String>,
    token: String,
}

impl Credentials {
    /// Reads `Bearer TOKEN` (RFC 6750), or `Basic` and `NAME:TOKEN` in base64 (RFC 7617).
    fn parse(value: &str) -> Option<Self> {
        let (scheme, sent) = value.split_once(' ')?;
        let sent = sent.trim_start();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Self { name: None, token: sent.to_owned() });
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let decoded = String::from_utf8(from_base64(sent).ok()?).ok()?;
        let (name, token) = decoded.split_once(':')?;
        Some(Self { name: Some(name.to_owned()), token: token.to_owned() })
    }
}

/// The token that a client has `sent`. Compares it with all `tokens`, so that the time tells
/// nothing about them.
fn find_token<'t>(tokens: &'t mut [ApiToken], sent: &Credentials) -> Option<&'t mut ApiToken> {
    let hash = hash_of(&sent.token);
    let mut found = None;
    for token in tokens {
        if bool::from(token.hash.ct_eq(&hash)) {
            found = Some(token);
        }
    }
    let token = found?;
    if let Some(name) = &sent.name
        && *name != token.name
    {
        return None;
    }
    Some(token)
}

fn refused(who: Actor, why: TokenError) -> Caller {
    Caller::new(None, who, CallerOrigin::WithoutToken(why))
}

fn expiry_warnings(tokens: &[ApiToken], now: Wall) -> Vec<String> {
    let mut last_expiry_by_name = BTreeMap::<&str, Wall>::new();
    for token in tokens {
        let expiry = token.rights.expires.unwrap_or(Wall(i64::MAX));
        let last = last_expiry_by_name.entry(&token.name).or_insert(expiry);
        *last = expiry.max(*last);
    }
    let mut warnings = Vec::new();
    for (name, expiry) in last_expiry_by_name {
        if now < expiry && expiry.0 - WARNING_MS <= now.0 {
            warnings.push(format!("the token {name} expires at {}", format_utc(expiry)));
        }
    }
    warnings
}
