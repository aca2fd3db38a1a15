//! How a program for version 0.5.0 reads [`Notification::job`](crate::store::Notification::job).

use bellwether_base::ident::{JobId, NodeId};

use crate::store::notifications::Subject;
use crate::store::record::problem::ProblemId;

/// What stands in place of a job in the notifications and alerts about `node`.
pub fn node_subject(node: NodeId) -> JobId {
    Subject::Node(node).stored()
}

/// The node that `subject` stands for; `None` if it is a job.
pub fn subject_node(subject: JobId) -> Option<NodeId> {
    if let Subject::Node(node) = Subject::from_stored(subject) { Some(node) } else { None }
}

/// What stands in place of a job in the notifications and alerts about a standing problem.
pub fn problem_subject(problem: ProblemId) -> JobId {
    Subject::Problem(problem).stored()
}

/// The standing problem that `subject` stands for; `None` if it is a job or a node.
pub fn subject_problem(subject: JobId) -> Option<ProblemId> {
    if let Subject::Problem(id) = Subject::from_stored(subject) { Some(id) } else { None }
}

/// Whether `subject` is a node or a standing problem, whose recipients are those in the settings.
pub fn is_about_cluster(subject: JobId) -> bool {
    Subject::from_stored(subject).job().is_none()
}
