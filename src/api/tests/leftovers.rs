//! The processes that ended runs have left.

use bellwether_base::exec::leftover::Leftover;

use super::*;

impl World {
    /// The response if each run that the state knows has left a process, and only `n1` responds.
    pub(super) fn leftovers(&self, query: &LeftoverQuery) -> Response {
        let mut found = Vec::new();
        for job in self.state.jobs().chain(self.state.deleted_jobs()) {
            for run in job.executions().map(|execution| execution.id()) {
                let job = job.name.to_string();
                let is_ending = query.kill.is_some();
                if query.job.as_ref().is_none_or(|name| *name == job)
                    && query.kill.is_none_or(|killed| killed == run)
                {
                    found.push(Leftover { run, job, count: 1, pids: vec![77], is_ending });
                }
            }
        }
        let mut nodes = query.nodes(&self.view());
        nodes.entry(node(1)).and_modify(|said| *said = NodeLeftovers::Found(found));
        query.response(&self.state, &nodes)
    }
}

/// The job `a` of bob, whose run `5-n1-1` has ended.
fn world() -> World {
    let mut world = World::new();
    world.apply(Record::Node(member(1, "n1")));
    world.talk(&[
        (&put("a", r#""run_as_user":"bob""#), "201"),
        ("POST /v1/jobs/a/run", "200 | X-Execution-Group: 5"),
        ("GET /v1/leftovers", r#"200 | = {"runs":[],"unknown":[]}"#),
        ("POST /v1/jobs/a/leftovers/5-n1-1/kill", "409 | ~ has not ended"),
    ]);
    world.end(5, 1, FinalState::Failed, b"");
    world
}

#[test]
fn a_kill_is_audited_and_nodes_that_cannot_tell_are_named() {
    let mut world = world();
    world.apply(Record::Node(Member { server: false, ..member(3, "mute") }));
    let run = r#"{"id":"5-n1-1","job_name":"a","node_name":"n1","processes":1,"pids":[77],"#;
    world.talk(&[
        ("GET /v1/leftovers", &format!(r#"200 | ~ {run}"terminating":false}}"#)),
        ("GET /v1/leftovers", r#"200 | ~ "mute","reason":"the node or its launcher does not"#),
        ("GET /v1/leftovers?job=b", r#"200 | ~ "runs":[]"#),
        ("GET /v1/leftovers?job=a%20b", "400"),
        ("POST /v1/jobs/a/leftovers/5-n1-1/kill?dry-run", "200"),
        ("POST /v1/jobs/a/leftovers/5-none-1/kill", "404"),
        ("POST /v1/jobs/a/leftovers/999-n1-1/kill", "404"),
        ("POST /v1/jobs/a/leftovers/5-skip/kill", "404"),
        ("POST /v1/jobs/a%20b/leftovers/5-n1-1/kill", "404"),
        ("GET /v1/audit?action=kill", "200 | = []"),
        ("POST /v1/jobs/a/leftovers/5-n1-1/kill", &format!(r#"200 | ~ {run}"terminating":true"#)),
        ("GET /v1/audit?action=kill&job=a", "200 | ~ a/5-n1-1"),
        ("POST /v1/jobs/a/leftovers/5-mute-1/kill", "503 | ~ may still be running"),
    ]);
}

#[test]
fn a_new_job_gives_no_right_to_what_an_earlier_job_of_its_name_has_left() {
    let mut world = world();
    world.talk(&[("DELETE /v1/jobs/a", "200"), (&put("a", r#""run_as_user":"ann""#), "201")]);
    for (user, listed, killed) in [("ann", "200 | ! 5-n1", "404"), ("bob", "200 | ~ 5-n1", "200")] {
        let scope = Scope::default().with_user(user).unwrap();
        world.peer = peer(Some(Role::Run)).with_scope(scope);
        world.talk(&[
            ("GET /v1/leftovers", listed),
            ("POST /v1/jobs/a/leftovers/5-n1-1/kill", killed),
        ]);
    }
}
