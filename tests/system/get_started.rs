//! The first screen of the README: the script behind `make run`, and the request that follows it.

use std::net::TcpListener;

use bellwether_needs::{Need, has};

use crate::common::{Agent, Builder, Client, isolated, program};

const ANY_PORT: &str = "127.0.0.1:0";

fn make_run(http_addr: &str) -> Builder {
    Agent::builder()
        .stand_in(r#"DATA_DIR=$1 exec sh "$SCRIPT""#)
        .env("SCRIPT", concat!(env!("CARGO_MANIFEST_DIR"), "/examples/run.sh"))
        .env("BELLWETHER", &program().to_string_lossy())
        .env("HTTP_ADDR", http_addr)
}

/// The address in the URL that the script prints for the dashboard.
fn printed_address(script: &mut Agent) -> String {
    let line = script.wait_for_log("Dashboard");
    line.split('/').nth(2).expect("a URL").to_owned()
}

#[test]
fn make_run_shows_the_runs_of_a_job_and_the_dashboard_until_it_is_stopped() {
    let mut script = make_run(ANY_PORT).launch();
    let client = Client::Tcp(printed_address(&mut script).parse().expect("an address"));
    client.get("/ui/").expect(200);
    script.wait_for_log("run succeeded  job=hello");
    script.wait_for_log("Hello, world");
    assert!(script.stop().success());
    assert!(client.try_request("GET", "/health", &[], None).is_err(), "the agent still runs");
    Agent::builder().data_dir(script.data_dir()).start().get("/v1/jobs/hello").expect(404);
}

#[test]
fn make_run_neither_changes_nor_deletes_a_job_of_the_user() {
    let mut agent = Agent::start();
    let job = r#"{"name": "hello", "schedule": "@manually", "command": "true"}"#;
    agent.post("/v1/jobs", job).expect(201);
    agent.stop();
    let mut script = make_run(ANY_PORT).data_dir(agent.data_dir()).launch();
    printed_address(&mut script);
    assert!(script.stop().success());
    agent.restart();
    assert_eq!(agent.get("/v1/jobs/hello").expect(200).json()["command"], "true");
}

#[test]
fn make_run_names_the_remedy_if_its_port_or_its_directory_is_in_use() {
    let listener = TcpListener::bind(ANY_PORT).expect("a free port");
    let taken = listener.local_addr().expect("an address").to_string();
    let other = Agent::start();
    for (script, remedy) in [
        (make_run(&taken), "make run HTTP_ADDR=127.0.0.1:0"),
        (make_run(ANY_PORT).data_dir(other.data_dir()), "DATA_DIR="),
    ] {
        let mut script = script.launch();
        assert_eq!(script.wait().code(), Some(1));
        assert!(script.whole_log().contains(remedy), "{remedy}");
    }
    other.get("/v1/jobs/hello").expect(404);
}

#[test]
fn the_request_in_the_readme_creates_a_job_that_runs() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let mut blocks = include_str!("../../README.md").split("```");
    let request = blocks.find_map(|block| block.strip_prefix("sh\ncurl ")).expect("a request");
    let (options, rest) = request.split_once("127.0.0.1:8080").expect("the default address");
    let mut script = make_run(ANY_PORT).launch();
    let line = format!("curl -q --noproxy '*' {options}{}{rest}", printed_address(&mut script));
    let output = isolated("sh").args(["-c", &line]).output().expect("a shell");
    assert!(output.status.success(), "{output:?}");
    script.wait_for_log("run succeeded  job=disk");
}
