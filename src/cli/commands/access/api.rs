//! `bellwether api`: sends any request to the agent.

use std::process::ExitCode;

use bellwether_base::text::quoted;

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::client::http::RequestBody;
use crate::context::CliContext;
use crate::format::table::copy;

/// Sends the request and prints the body of the response, also that of an error.
pub(crate) fn api(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let data = cx.line.option("data");
    let (method, target) = match cx.line.args.as_slice() {
        [method, target] => (method.to_uppercase(), target.as_str()),
        _ if data.is_some() => ("POST".to_owned(), cx.line.arg(0)),
        _ => ("GET".to_owned(), cx.line.arg(0)),
    };
    check(&method, target).map_err(Failure::usage)?;
    let sent = if cx.is_terminal { indented(target) } else { target.to_owned() };
    let request = ApiRequest::change(&method, &sent).without_timeout();
    let request = match data.map(|data| (data, data.strip_prefix('@'))) {
        None => request,
        Some((data, None)) => request.text(data.to_owned()),
        Some((_, Some(path))) => {
            let unreadable = |error| Failure::refused(format!("{}: {error}", quoted(path)));
            request.body(RequestBody::open(path).map_err(unreadable)?)
        }
    };
    let response = cx.client.exchange(request)?;
    let code = response.exit_code();
    let is_json = response.fields.iter().any(|(name, value)| {
        name.eq_ignore_ascii_case("content-type") && value.starts_with("application/json")
    });
    let printed = copy(cx, response).and_then(|()| {
        // Other bodies, such as the output of a run, are passed on byte for byte.
        if is_json && cx.is_mid_line.get() { cx.print(b"\n") } else { Ok(()) }
    });
    let printed = printed.or_else(Failure::unless_closed_pipe);
    printed.map_err(|failure| Failure::refused(failure.message))?;
    if cx.line.is_dry_run() {
        cx.end_line();
        log::info!("the agent would respond like this; nothing was changed");
    }
    Ok(ExitCode::from(code))
}

fn check(method: &str, target: &str) -> Result<(), String> {
    if method.is_empty() || !method.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return Err(format!("{} is not a method, as GET is", quoted(method)));
    }
    // After a `#` in the path, `?dry-run` would be a part of the fragment.
    let has_fragment = target.split('?').next().is_some_and(|path| path.contains('#'));
    if !target.starts_with('/') || has_fragment || !target.bytes().all(|b| b.is_ascii_graphic()) {
        return Err(format!("{} is not a path of the API, as /v1/jobs is", quoted(target)));
    }
    Ok(())
}

/// `target` with the parameter that makes JSON readable.
fn indented(target: &str) -> String {
    let separator = if target.contains('?') { '&' } else { '?' };
    format!("{target}{separator}pretty")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_readable_json() {
        for (target, expected) in
            [("/v1", "/v1?pretty"), ("/v1/jobs?_start=5", "/v1/jobs?_start=5&pretty")]
        {
            assert_eq!(indented(target), expected);
        }
    }
}
