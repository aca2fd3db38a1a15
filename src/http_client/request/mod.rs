//! Sends the request of an HTTP job, a webhook or a heartbeat, see [`HttpRequest`]. That happens as
//! the user of the job, in a process of its own or in a thread of the [`caller`]. It exits as curl
//! would, and prints what curl would print, with the further lines of [`response`].
//!
//! A request has one *hop* for each URL that it is redirected to. `built_in` sends a hop. If that
//! cannot `connect`, for a reason that curl may overcome, `curl` gets this hop. No byte of it has
//! been sent then, so nothing arrives twice.
//!
//! The launcher does not mask this output, because a short secret could hide the result. So each
//! text from a server or from the environment must pass through the mask here.

mod built_in;
pub mod caller;
mod cancel;
mod connect;
mod curl;
mod failure;
mod hop;
mod message;
mod pool;
mod retry_after;
mod roots;
mod signature;
mod threads;
mod url;

use std::io::{self, Read, Write};
use std::process::ExitCode;
use std::time::Instant;

use bellwether_base::exec::{PREFERS_CURL, PROXY_VARIABLES};
use bellwether_base::mask::{MASKED_VARIABLES, OutputMask};
use bellwether_job::fields::expression;
use bellwether_job::fields::http::{
    OPTIONS_MAX_BYTES, REDIRECTIONS_MAX, SIGNING_KEY, WRITE_FAILED,
};
use bellwether_job::fields::request::HttpRequest;
use bellwether_job::fields::response::{
    self, BODY_DIFFERS, BODY_END_BYTES, BODY_MATCHES, EmptyingRedirect, NOTHING_SENT,
};
use bellwether_job::fields::url::Url;
use bellwether_job::{masked_url, response_mask};
use bellwether_sys::clock;

use crate::Environment;
use crate::head::ResponseHead;
use cancel::Canceller;
use failure::{Code, RequestFailure};
use hop::{Hop, HopEnd, LastBytes, RequestContext, RunOutput};

/// How many of the last bytes of a body are searched.
const BODY_MAX_BYTES: usize = 16 << 20;
/// The longest wait that is printed although a secret is among its digits, in seconds. No retry
/// waits so long.
const UNMASKED_WAIT_MAX: u32 = 99_999;

/// Sends the request on the standard input, and writes the response to `out`.
pub fn run(environment: &Environment, out: &mut dyn Write) -> ExitCode {
    let mut input = String::new();
    let read = io::stdin().take(OPTIONS_MAX_BYTES as u64).read_to_string(&mut input);
    let context = RequestContext {
        environment,
        started: Instant::now(),
        time_limit: None,
        canceller: &Canceller::default(),
        pool: None,
        roots: None,
    };
    let code = read.and_then(|_| send(&input, context, out));
    ExitCode::from(code.unwrap_or(WRITE_FAILED) as u8)
}

fn send(input: &str, context: RequestContext<'_>, out: &mut dyn Write) -> io::Result<i32> {
    let mut request = HttpRequest::read(input);
    let expression = request.expected_body().and_then(|text| expression::compile(text).ok());
    let body = LastBytes::new(if expression.is_some() { BODY_MAX_BYTES } else { 0 });
    let prepared = add_secrets(&mut request, context.environment);
    let mask = mask_for(&request, context.environment);
    let mut output = RunOutput {
        out,
        mask: mask.clone(),
        body,
        end: LastBytes::new(BODY_END_BYTES),
        redirect: None,
        location: None,
    };
    let end = match prepared {
        Ok(()) => send_hops(request, context, &mask, &mut output)?,
        Err(why) => RequestFailure::new(Code::BadArgument, why).into(),
    };
    output.end_body()?;
    let last_line = match expression {
        _ if end.is_unsent => NOTHING_SENT,
        Some(_) if end.code != 0 => "",
        Some(expression) if expression.is_match(&output.body.text()) => BODY_MATCHES,
        Some(_) => BODY_DIFFERS,
        None => "",
    };
    let wait_seconds = end.head.and_then(|head| shown_wait(&head, &mask));
    let printed = output.end.text() + &end.error;
    let lines = match &output.location {
        Some(url) => response::lines_with_location(&printed, url, wait_seconds),
        None => response::lines(&printed, output.redirect.as_ref(), wait_seconds),
    };
    // In one piece: with the status, the output counts as complete.
    output.print([&end.error, &lines, &end.status_line, last_line].concat().as_bytes())?;
    Ok(end.code)
}

fn add_secrets(request: &mut HttpRequest, environment: &Environment) -> Result<(), String> {
    request.add_secrets(&|name| environment.variable(name))?;
    let key = environment.variable(SIGNING_KEY).unwrap_or_default();
    signature::sign(request, &key, clock::now().wall.second())
}

/// The mask for the credentials of `request`, and for all secrets of the run.
fn mask_for(request: &HttpRequest, environment: &Environment) -> OutputMask {
    let url = request.get("url").unwrap_or_default();
    let mut mask = response_mask(url, request.headers(), request.secret_values());
    for name in environment.variable(MASKED_VARIABLES).unwrap_or_default().split(' ') {
        mask.add(environment.raw_variable(name).unwrap_or_default().as_encoded_bytes());
    }
    mask
}

/// The wait that `head` asks for. It must stay a number, so a secret in it is not replaced.
fn shown_wait(head: &ResponseHead, mask: &OutputMask) -> Option<u32> {
    let seconds = retry_after::wait_seconds(head, clock::now().wall)?;
    let digits = seconds.to_string();
    Some(if mask.masked(&digits) == digits { seconds } else { seconds.min(UNMASKED_WAIT_MAX) })
}

/// Follows the redirects, and returns the end of the last hop.
fn send_hops(
    mut request: HttpRequest,
    mut context: RequestContext<'_>,
    mask: &OutputMask,
    output: &mut RunOutput<'_>,
) -> io::Result<HopEnd> {
    let needs_curl = why_only_curl(context.environment);
    let is_like_curl = request.follow_in_place_of_curl();
    let mut last_status = 0;
    loop {
        request.make_well_formed(context.pool.is_some() && needs_curl.is_none());
        let hop = Hop { request: &request, context, mask, last_status };
        let end = match &needs_curl {
            Some(why) => send_with_curl(&hop, why, output)?,
            None => send_hop(&hop, output)?,
        };
        let Some((status, location)) = &end.redirect else {
            if output.redirect.is_none() {
                output.location = end.head.as_ref().and_then(|head| location_in(head, &hop));
            }
            let is_unsent = end.is_unsent && request.connect_limit().is_some();
            return Ok(HopEnd { is_unsent, ..end });
        };
        if is_like_curl {
            last_status = *status;
        }
        let may_be_emptied = has_method_or_body(&request);
        // If a later hop failed on a used connection, the retry would repeat the first one.
        context.pool = None;
        if request.follow(*status, location) {
            if may_be_emptied && !has_method_or_body(&request) {
                let host = Url::parse(location).map_or("?", |url| url.host());
                output.redirect = Some(EmptyingRedirect::new(*status, &mask.masked(host)));
            }
            continue;
        }
        if is_like_curl {
            let why = format!("Maximum ({REDIRECTIONS_MAX}) redirects followed");
            let failure = RequestFailure::new(Code::TooManyRedirects, why);
            return Ok(HopEnd { status_line: end.status_line, ..failure.into() });
        }
        let why = format!("more than {REDIRECTIONS_MAX} redirects");
        return Ok(RequestFailure::new(Code::TooManyRedirects, why).into());
    }
}

/// The masked, absolute URL to which the response with this `head` redirects.
fn location_in(head: &ResponseHead, hop: &Hop<'_>) -> Option<String> {
    if !(300..400).contains(&head.status) {
        return None;
    }
    let location = head.values("Location").find(|value| !value.is_empty())?;
    Some(hop.mask.masked(&masked_url(&url::resolve(hop.url(), location))))
}

fn has_method_or_body(request: &HttpRequest) -> bool {
    request.has("request") || request.has("data-raw")
}

fn send_hop(hop: &Hop<'_>, output: &mut RunOutput<'_>) -> io::Result<HopEnd> {
    // A server may ask for the certificate after the handshake, which only curl supports.
    if hop.request.has("cert")
        && let Ok(curl) = curl::start(hop)
    {
        return curl::finish(hop, curl, output);
    }
    let failure = match connect::open(hop) {
        Ok(prepared) => return built_in::exchange(hop, prepared, output),
        Err(failure) => failure,
    };
    if failure.code.may_work_with_curl()
        && let Ok(curl) = curl::start(hop)
    {
        return curl::finish(hop, curl, output);
    }
    Ok(built_in::unsent(hop, failure))
}

fn send_with_curl(hop: &Hop<'_>, why: &str, output: &mut RunOutput<'_>) -> io::Result<HopEnd> {
    match curl::start(hop) {
        Ok(curl) => curl::finish(hop, curl, output),
        Err(error) => {
            let message = format!("{error}; install curl, which {why} needs");
            Ok(RequestFailure::new(Code::NotStarted, message).into())
        }
    }
}

/// The setting or the variable because of which curl gets all hops.
fn why_only_curl(environment: &Environment) -> Option<&'static str> {
    let (name, value) = PREFERS_CURL;
    if environment.variable(name).is_some_and(|own| own == value) {
        return Some("http-client = curl");
    }
    let is_set = |name: &&str| environment.0.iter().any(|(key, it)| key == name && !it.is_empty());
    PROXY_VARIABLES.into_iter().find(is_set)
}
