//! Token files, the `Authorization` header, and key files.

use super::checks::{check_message, split_once};
use bellwether::api::{ApiToken, Role, TokenCheck, read_tokens, token_line};
use bellwether::http::{Headers, Method, Request};
use bellwether::mesh::seal::{KEY_LENGTHS, KEYS_MAX, KeyPurpose, Keys};
use bellwether::text::{from_base64, to_base64};
use bellwether::time::Now;
use std::net::Ipv4Addr;

/// The tokens whose hashes are in the seed inputs, with their roles before the file is read.
const TOKENS: [(&str, Option<Role>); 3] =
    [("first", Some(Role::Write)), ("second", Some(Role::Read)), ("third", None)];

/// The input is a token file, a NUL and the value of an `Authorization` header. Errors show no
/// secret, a file with an error never grants more, and a header without a token gets no role.
pub(crate) fn tokens_read(bytes: &[u8]) {
    let (file, header) = split_once(bytes, 0);
    let file = String::from_utf8_lossy(file);
    let header = String::from_utf8_lossy(header);
    let (tokens, errors) = ApiToken::parse_file(&file);
    assert!(tokens.len() <= 1_000 && errors.len() <= 10);
    assert_eq!(read_tokens(&file).err().as_ref(), errors.first());
    errors.iter().for_each(|error| check_secret_message(&error.to_string(), &file));
    let (twice, _) = ApiToken::parse_file(&format!("{file}\n{file}"));
    assert_eq!(twice, [], "a token in two lines is valid in neither");

    let lines = TOKENS.iter().filter_map(|(token, role)| token_line("ci", (*role)?, token).ok());
    let mut check = TokenCheck::default();
    check.accept_only(read_tokens(&lines.collect::<Vec<_>>().join("\n")).expect("they are valid"));
    if role(&mut check, &header).is_some() {
        let sent = header.split_once(' ').expect("it has a scheme").1.trim_start();
        let is_sent = |token| sent == token || sent == to_base64(format!("ci:{token}").as_bytes());
        assert!(TOKENS.iter().any(|(token, _)| is_sent(*token)), "{header:?}");
    }
    check.narrow_to(&tokens);
    let mut listed = TokenCheck::default();
    listed.accept_only(tokens);
    for (token, before) in TOKENS {
        let header = format!("Bearer {token}");
        let shared = before.zip(role(&mut listed, &header)).map(|(old, new)| old.shared_with(new));
        // A token with a new user is revoked.
        let after = role(&mut check, &header);
        assert!(after == shared || (after.is_none() && file.contains("user=")), "{token}");
    }
}

/// A valid file has one key of an allowed length in each line that is not blank, and each key has
/// one encoding. An error has a position in the file and shows no secret.
pub(crate) fn keys_read(bytes: &[u8]) {
    let file = String::from_utf8_lossy(bytes);
    match Keys::parse(&file, KeyPurpose::Gossip) {
        Ok(keys) => {
            let words = file.lines().filter_map(|line| line.split('#').next()).map(str::trim);
            let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
            assert!(words.len() <= KEYS_MAX && words.len() == keys.ids().count());
            for word in words {
                let secret = from_base64(word).expect("it was accepted");
                assert!(KEY_LENGTHS.contains(&secret.len()) && to_base64(&secret) == word);
            }
            check_secret_message(&format!("{keys:?}"), &file);
        }
        Err(error) => {
            let line = file.split('\n').nth(error.line - 1).expect("the line exists");
            assert!((1..=line.len() + 1).contains(&error.column), "{error}");
            check_secret_message(&error.to_string(), &file);
        }
    }
}

/// The message has no word of `file` that is long enough to be a key or a token.
fn check_secret_message(message: &str, file: &str) {
    check_message(message);
    let mut secrets = file.split_whitespace().filter(|word| word.len() >= 20);
    assert!(!secrets.any(|secret| message.contains(secret)), "{message}");
}

fn role(check: &mut TokenCheck, authorization: &str) -> Option<Role> {
    let mut headers = Headers::default();
    headers.push("Authorization", authorization);
    let request = Request {
        method: Method::from_name("GET"),
        path: "/".into(),
        query: Vec::new(),
        headers,
        body: Vec::new(),
        host: None,
        version_10: true,
    };
    let now = Now::default();
    let token = check.check(&request, Ipv4Addr::LOCALHOST.into(), now.mono);
    check.caller(&token, now.wall).role()
}
