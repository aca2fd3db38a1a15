//! `bellwether keygen`: creates keys for the nodes of a cluster, and tokens for clients of the API.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use bellwether_api::{self as api, Role, Scope, TokenRights};
use bellwether_base::ident;
use bellwether_base::text::{quoted, to_hex};
use bellwether_base::time::Wall;
use bellwether_consensus::mesh::seal::{KeyPurpose, generate};
use bellwether_cron::Zone;
use bellwether_cron::moment::{self, Direction};
use bellwether_sys::{clock, random, user};

use crate::command::CommandLine;
use crate::print;
use bellwether_agent::secrets::{self, Reader};

/// The worker for which a key is derived, and the file with the server-key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WorkerKey {
    name: String,
    server_key: PathBuf,
}

/// The caller for whom a token is made, and what it allows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenCommand {
    name: String,
    /// Without the expiry, which depends on the clock.
    rights: TokenRights,
    expires: Option<String>,
}

/// The name of a token that nobody has named.
const TOKEN_NAME: &str = "client";
/// The number of random bytes in a token.
const TOKEN_BYTES: usize = 20;
/// The warning about a token that may change some jobs, whatever their user.
const SHARED_USER: &str = "warning: the jobs of this token can run any command as the default \
                           user, like\nother jobs; --user gives them a user of their own.\n\n";

/// Interprets the command line of `keygen token`.
///
/// # Errors
/// A message about an invalid name, role or limit.
pub(crate) fn parse_token(line: &CommandLine) -> Result<TokenCommand, String> {
    let name = line.args.first().map_or(TOKEN_NAME, String::as_str);
    let role = line.args.get(1).map_or("read", String::as_str);
    let role = Role::from_name(role).ok_or_else(|| format!("{} is not a role", quoted(role)))?;
    // The token does not matter here.
    api::token_line(name, role, "").map_err(|why| format!("the name {} {why}", quoted(name)))?;
    let mut scope = Scope::default();
    if let Some(jobs) = line.option("jobs") {
        scope = scope.with_jobs(jobs).map_err(|why| format!("--jobs: {} {why}", quoted(jobs)))?;
    }
    if let Some(user) = line.option("user") {
        scope = scope.with_user(user).map_err(|why| format!("--user: {} {why}", quoted(user)))?;
    }
    if let Some(urls) = line.option("urls") {
        scope = scope.with_urls(urls).map_err(|why| format!("--urls: {why}"))?;
    }
    let rights = TokenRights { role, scope, expires: None };
    rights.check()?;
    let expires = line.option("expires");
    expires.map(|text| expiry(text, Wall(0))).transpose()?;
    Ok(TokenCommand { name: name.to_owned(), rights, expires: expires.map(str::to_owned) })
}

/// The second that the value of `--expires` means at `now`.
fn expiry(text: &str, now: Wall) -> Result<Wall, String> {
    let at = moment::parse(text, now, &Zone::utc(), Direction::Future);
    let why = match at.map(|moment| moment.at.second().wall()) {
        Ok(at) if at > now => return Ok(at),
        Ok(_) => "is not in the future",
        Err(_) => "is neither a duration such as 90d nor a time such as 2030-01-31",
    };
    Err(format!("--expires: {} {why}", quoted(text)))
}

/// Interprets the command line of `keygen`.
///
/// # Errors
/// A message about an invalid name of a worker.
pub(crate) fn parse_key(line: &CommandLine) -> Result<Option<WorkerKey>, String> {
    let Some((name, file)) = line.option("worker").zip(line.option("server-key")) else {
        return Ok(None);
    };
    ident::check_name(name).map_err(|why| format!("--worker: {} {why}", quoted(name)))?;
    Ok(Some(WorkerKey { name: name.into(), server_key: file.into() }))
}

/// Returns a new key, or the key of `worker` if one is given.
///
/// # Errors
/// When the file with the server-key cannot be used.
pub(crate) fn line(worker: Option<&WorkerKey>) -> Result<String, String> {
    if let Some(WorkerKey { name, server_key }) = worker {
        // Root uses the file of the agent, without being in its group.
        let reader = if user::uid() == 0 { Reader::UnknownAgent } else { Reader::Myself };
        return Ok(secrets::read_file(server_key, KeyPurpose::Server, reader)?.worker_line(name));
    }
    let mut secret = [0; 32];
    random::fill(&mut secret).map_err(|error| format!("cannot draw random numbers: {error}"))?;
    Ok(generate(secret))
}

/// Makes a token. Writes it to `err` for the client, and the line for the file of the agents to
/// `out`, so that a shell can add the line to the file without the token itself.
///
/// # Errors
/// When the expiry has passed, there are no random numbers, or the token cannot be shown.
pub(crate) fn make_token(
    command: &TokenCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitCode, String> {
    let TokenCommand { name, rights, expires } = command;
    let expires = expires.as_ref().map(|text| expiry(text, clock::now().wall)).transpose()?;
    let token = new_token()?;
    let line = api::token_line(name, TokenRights { expires, ..rights.clone() }, &token)?;
    let mut text =
        include_str!("../../help/token.txt").replace("{token}", &token).replace("{name}", name);
    let is_confined = rights.scope.user().is_some() || rights.scope.has_urls();
    if rights.role == Role::Write && rights.scope.is_limited() && !is_confined {
        text.insert_str(0, SHARED_USER);
    }
    let shown = err.write_all(text.as_bytes()).and_then(|()| err.flush());
    shown.map_err(|error| format!("cannot write the token to standard error: {error}"))?;
    Ok(print(&format!("{line}\n"), out))
}

/// A new token, which nobody can guess.
///
/// # Errors
/// When there are no random numbers.
pub(crate) fn new_token() -> Result<String, String> {
    let mut secret = [0; TOKEN_BYTES];
    random::fill(&mut secret).map_err(|error| format!("cannot draw random numbers: {error}"))?;
    Ok(format!("bw_{}", to_hex(&secret)))
}
