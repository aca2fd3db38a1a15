//! The header field that names the claim of the runs that a request has started.

use bellwether_base::ident::Index;
use bellwether_http::Response;

const GROUP_FIELD: &str = "X-Execution-Group";

/// The claim that `response` names, if a run was started. The response may be that of the leader
/// to a forwarded request.
pub fn group_of(response: &Response) -> Option<Index> {
    let (_, group) = response.headers.iter().find(|(name, _)| *name == GROUP_FIELD)?;
    group.parse().ok().map(Index)
}

pub(crate) fn with_group(response: Response, group: Index) -> Response {
    response.header(GROUP_FIELD, group.to_string())
}
