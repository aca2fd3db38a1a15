//! The last message of an agent that cannot start.

use std::fs;
use std::net::TcpListener;

use serde_json::Value;

use super::{serve, serve_mail};
use crate::callbacks::receiver::{Receiver, redirect};
use crate::common::{Agent, DEADLINE, wait_until};

#[test]
fn an_agent_that_cannot_start_says_so_once_and_again_when_it_has_started() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = format!("insecure = true\nbind-addr = {}", taken.local_addr().expect("an address"));
    for (mistake, code) in [("notify-remnd = hunter2", 2), (&*port, 1)] {
        let (webhook, requests) = serve();
        let (smtp, mails) = serve_mail();
        let file = tempfile::NamedTempFile::new().expect("a file");
        let good = format!(
            "notify-webhook = http://{webhook}/\nnotify-mail = ann@example.org\n\
             mail-host = {smtp}\n"
        );
        fs::write(&file, &good).expect("room");
        let path = file.path().display().to_string();
        let mut agent = Agent::builder().flag("--config", &path).flag("--node-name", "n1").start();
        fs::write(&file, format!("{mistake}\n{good}")).expect("room");

        let mut second =
            Agent::builder().flag("--config", &path).data_dir(agent.data_dir()).launch();
        assert!(!second.wait().success());
        assert!(requests.try_recv().is_err(), "the node is running");

        agent.stop();
        agent.kill9_launcher();
        for _ in 0..3 {
            agent.relaunch();
            assert_eq!(agent.wait().code(), Some(code), "{}", agent.log());
        }
        let [(_, body)] = &Vec::from_iter(requests.try_iter())[..] else { panic!("one message") };
        assert!(!body.contains("hunter2"), "{body}");
        let alert: Value = serde_json::from_str(body).expect("JSON");
        assert_eq!(alert["event"], "problem");
        assert_eq!(alert["problem"]["kind"], "cannot_start");
        let mail = mails.recv_timeout(DEADLINE).expect("a mail");
        assert!(mail.contains("Subject: [problem] n1 cannot start"), "{mail}");

        fs::write(&file, &good).expect("room");
        agent.restart();
        let (_, body) = requests.recv_timeout(DEADLINE).expect("its end");
        let end: Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!(end["event"], "problem_recovery");
        assert_eq!((&end["problem"], &end["cluster"]), (&alert["problem"], &alert["cluster"]));
        assert_ne!(end["id"], alert["id"]);
        assert!(mails.recv_timeout(DEADLINE).expect("a mail").contains("Subject: [solved] n1"));
        wait_until(DEADLINE, "the alert is forgotten", || {
            let stored = fs::read(agent.data_dir().join("outages")).expect("the file");
            stored.iter().all(|byte| *byte == 0).then_some(())
        });
    }
}

#[test]
fn an_unconfirmed_last_message_is_not_repeated() {
    let hook = Receiver::always(&redirect(303, "/thanks"));
    let file = tempfile::NamedTempFile::new().expect("a file");
    let good = format!("notify-webhook = {}\n", hook.url());
    fs::write(&file, &good).expect("room");
    let mut agent = Agent::builder().flag("--config", &file.path().to_string_lossy()).start();
    agent.stop();
    agent.kill9_launcher();
    fs::write(&file, format!("notify-remnd = 1h\n{good}")).expect("room");
    for _ in 0..2 {
        agent.relaunch();
        assert_eq!(agent.wait().code(), Some(2), "{}", agent.log());
    }
    assert_eq!(hook.take().len(), 1);
    assert!(agent.whole_log().contains("is unconfirmed"), "{}", agent.whole_log());
}
