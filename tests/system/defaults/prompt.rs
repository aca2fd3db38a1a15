//! A command does what it does at a prompt, or is refused with advice that works.

use serde_json::json;

use super::{manual, plain, run, write};

#[test]
fn what_a_command_sends_to_dev_null_is_discarded_without_a_shell() {
    let agent = plain().start();
    write(&agent.home().join("login"), "echo token; echo error >&2; exit 1");
    for (redirections, output, cause) in [
        ("> /dev/null", "error\n", "discards its standard output"),
        ("2>/dev/null", "token\n", "discards its standard error"),
        (">/dev/null 2>&1", "", "discards its output"),
        ("2>&1 >/dev/null", "error\n", "discards its standard output"),
        (">'/dev/null' -v", "error\n", "discards its standard output"),
        ("2>&1", "token\nerror\n", ""),
    ] {
        let logs = tempfile::tempdir().expect("a directory");
        for processors in [json!({}), json!({"files": {"log_dir": logs.path()}})] {
            let command = format!("sh login {redirections}");
            let keys = json!({"command": command, "shell": false, "processors": processors});
            agent.post("/v1/jobs", manual(&agent, keys)).expect(201);
            let ended = run(&agent, "a");
            assert_eq!(ended["output_bytes"], output.len(), "{ended}");
            assert!(ended["output"].as_str().expect("a text").contains(output), "{ended}");
            assert!(ended["reason"].as_str().expect("a text").contains(cause), "{ended}");
        }
    }
    // A shell in between would drop such a variable, and hide why a program does not start.
    let keys = json!({"command": "printenv a.b 2>/dev/null", "env": {"a.b": "c"}});
    agent.post("/v1/jobs", manual(&agent, keys)).expect(201);
    assert_eq!(run(&agent, "a")["output"], "c\n");
    agent.post("/v1/jobs", manual(&agent, json!({"command": "missing &>/dev/null"}))).expect(201);
    assert!(run(&agent, "a")["reason"].to_string().contains("there is no program"));
}
