//! `bellwether keygen`: creates keys for the nodes of a cluster, and tokens for clients of the API.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use crate::agent::secrets;
use crate::api::{self, Role};
use crate::cli::command::CommandLine;
use crate::cli::print;
use crate::ident;
use crate::mesh::seal::{KeyPurpose, generate};
use crate::sys::random;
use crate::text::quoted;

/// The worker for which a key is derived, and the file with the server-key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WorkerKey {
    name: String,
    server_key: PathBuf,
}

/// The caller for whom a token is made, and the role.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenCommand {
    name: String,
    role: Role,
}

/// The name of a token that nobody has named.
const TOKEN_NAME: &str = "client";
/// The number of random bytes in a token.
const TOKEN_BYTES: usize = 20;

/// Interprets the command line of `keygen token`.
///
/// # Errors
/// A message about an invalid name or role.
pub(in crate::cli) fn parse_token(line: &CommandLine) -> Result<TokenCommand, String> {
    let name = line.args.first().map_or(TOKEN_NAME, String::as_str);
    let role = line.args.get(1).map_or("read", String::as_str);
    let role = Role::from_name(role).ok_or_else(|| format!("{} is not a role", quoted(role)))?;
    // The token does not matter here.
    api::token_line(name, role, "").map_err(|why| format!("the name {} {why}", quoted(name)))?;
    Ok(TokenCommand { name: name.to_owned(), role })
}

/// Interprets the command line of `keygen`.
///
/// # Errors
/// A message about an invalid name of a worker.
pub(in crate::cli) fn parse_key(line: &CommandLine) -> Result<Option<WorkerKey>, String> {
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
pub(in crate::cli) fn line(worker: Option<&WorkerKey>) -> Result<String, String> {
    if let Some(WorkerKey { name, server_key }) = worker {
        return Ok(secrets::read_file(server_key, KeyPurpose::Server, secrets::Reader::Myself)?
            .worker_line(name));
    }
    let mut secret = [0; 32];
    random::fill(&mut secret).map_err(|error| format!("cannot draw random numbers: {error}"))?;
    Ok(generate(secret))
}

/// Makes a token. Writes it to `err` for the client, and the line for the file of the agents to
/// `out`, so that a shell can add the line to the file without the token itself.
///
/// # Errors
/// When there are no random numbers, or the token cannot be shown.
pub(in crate::cli) fn make_token(
    command: &TokenCommand,
    out: &mut dyn Write,
    err: &mut dyn Write,
) -> Result<ExitCode, String> {
    let TokenCommand { name, role } = command;
    let token = new_token()?;
    let line = api::token_line(name, *role, &token)?;
    let text = include_str!("../help/token.txt").replace("{token}", &token).replace("{name}", name);
    let shown = err.write_all(text.as_bytes()).and_then(|()| err.flush());
    shown.map_err(|error| format!("cannot write the token to standard error: {error}"))?;
    Ok(print(&format!("{line}\n"), out))
}

/// A new token, which nobody can guess.
///
/// # Errors
/// When there are no random numbers.
pub(super) fn new_token() -> Result<String, String> {
    let mut secret = [0; TOKEN_BYTES];
    random::fill(&mut secret).map_err(|error| format!("cannot draw random numbers: {error}"))?;
    let digits: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(format!("bw_{digits}"))
}
