//! The command line as a client of agents and of nginx.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

use super::{Site, TOKEN, free_address, reload};
use crate::common::{Agent, Certificate, DEADLINE, Keeper, LOCAL, wait_until};
use bellwether_needs::{Need, has};

#[test]
fn each_mistake_gets_a_message_that_says_what_to_do() {
    let Some(site) = Site::new() else { return };
    Certificate::new(site.path(), "other", LOCAL);
    let agent = site.agent().start();
    let plain = Agent::start();
    let at = agent.address();
    let plain_at = plain.address();
    let https = format!("bellwether jobs --addr https://{at}");
    let trusting = format!("{https} --ca-file tls.crt");
    for (script, code, wanted) in [
        (trusting.clone(), 0, ""),
        (format!("SSL_CERT_FILE=tls.crt {https}/"), 0, ""),
        (format!("SSL_CERT_FILE=other.crt BELLWETHER_CA_FILE=tls.crt {https}"), 0, ""),
        (format!("BELLWETHER_CA_FILE=other.crt {trusting}"), 0, ""),
        (https.clone(), 3, "self-signed, with --ca-file"),
        (format!("{https} --ca-file other.crt"), 3, "is not issued by a CA in other.crt"),
        (format!("{https} --ca-file none"), 3, "none: cannot be read"),
        (format!("{https} --ca-file tls.key"), 3, "tls.key: has no certificate"),
        (format!("{trusting} --client-cert other.crt"), 3, "other.crt: "),
        (format!("{trusting} --client-key other.key"), 3, "--client-key needs --client-cert"),
        (format!("{trusting} --client-cert other.crt --client-key tls.key"), 3, "is not the key"),
        (trusting.replace("https://", ""), 3, "--ca-file needs an address that begins with https"),
        (format!("bellwether status --addr {at}"), 3, &format!("write https://{at}")),
        (format!("bellwether pause --addr http://{at}"), 3, &format!("write https://{at}")),
        (https.replace(&at.to_string(), &plain_at.to_string()), 3, "the port does not use TLS"),
        (trusting.replace("jobs", "status").replace(" --ca", "/cron --ca"), 3, "check the path"),
        (https.replace("https", "htps"), 3, "a URL begins with https://"),
    ] {
        site.check(&script, code, wanted);
    }
    for (options, wanted) in [
        ("", "has no subjectAltName"),
        ("-addext subjectAltName=DNS:a,IP:::1", "is for a, 0::1, not for 127.0.0.1; use such a"),
    ] {
        Certificate::new(site.path(), "tls", options);
        site.check(&format!("{}; {trusting}", reload(&agent)), 3, wanted);
    }
}

#[test]
fn a_port_that_expects_tls_gets_no_token_without_it() {
    let Some(site) = Site::new() else { return };
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = listener.local_addr().expect("it is bound");
    let scripts = [format!("jobs --addr {at}"), format!("pause --addr http://{at}")];
    let count = scripts.len();
    let server = std::thread::spawn(move || {
        let mut heads = Vec::new();
        for stream in listener.incoming().take(count) {
            let mut stream = stream.expect("a connection");
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            heads.extend(lines.take_while(|line| !line.is_empty()));
            let response = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n";
            stream.write_all(response).expect("the client waits");
        }
        heads.join("\n")
    });
    site.write("own.token", TOKEN);
    for script in scripts {
        let script = format!("BELLWETHER_TOKEN_FILE=own.token bellwether {script}");
        site.check(&script, 3, "it may need https://");
    }
    let heads = server.join().expect("it has served both");
    assert!(heads.contains("Host: ") && !heads.contains(TOKEN), "{heads}");
}

#[test]
fn the_settings_of_this_host_lead_to_its_agent() {
    let Some(site) = Site::new() else { return };
    Certificate::new(site.path(), "tls", "-addext subjectAltName=DNS:cron.example.com");
    let agent = site.agent().start();
    let job = serde_json::json!({"name": "found", "schedule": "@manually", "command": "true"});
    agent.unix().post("/v1/jobs", job).expect(201);
    let jobs = "BELLWETHER_CONFIG=agent.conf bellwether jobs";
    let tls = format!("cert-file = tls.crt\nkey-file = unread\nhttp-addr = {}\n", agent.address());
    site.write("agent.conf", &tls);
    site.check(jobs, 0, "found");
    Certificate::new(site.path(), "tls", LOCAL);
    site.check(jobs, 3, "is not the one in tls.crt; if that was renewed, reload the agent");
    site.write("agent.conf", &format!("{tls}data-dir = {}", agent.data_dir().display()));
    site.check(jobs, 0, "found");
}

#[test]
fn the_local_dashboard_reaches_an_agent_that_needs_a_certificate() {
    let Some(site) = Site::new() else { return };
    let ann = Certificate::new(site.path(), "ann", "");
    let agent = site.agent().flag("--trusted-ca-file", &ann.file).start();
    site.check("umask 077; cat ann.crt ann.key > ann.pem", 0, "");
    let options = format!("--addr https://{} --ca-file tls.crt", agent.address());
    site.check(&format!("bellwether jobs {options}"), 1, "give bellwether --client-cert");
    let mut ui =
        site.shell(&format!("BELLWETHER_CLIENT_CERT=ann.pem exec bellwether ui {options}"));
    let (reader, writer) = std::io::pipe().expect("a pipe");
    ui.stdout(writer).stderr(std::process::Stdio::null());
    let _ui = Keeper::start(ui).expect("it starts");
    let mut url = String::new();
    BufReader::new(reader).read_line(&mut url).expect("an address");
    let (base, secret) = url.trim().split_once("/ui/#t=").expect("a secret");
    let pause = format!("curl -fsS -X POST -H 'Origin: {base}' -u ui:{secret} {base}/v1/pause");
    site.check(&pause, 0, "");
    assert_eq!(agent.unix().get("/v1/pause").json()["paused"], true);
}

#[test]
fn nginx_may_serve_the_api_below_a_path_with_and_without_tls() {
    if !has(&[Need::Program("nginx")]) {
        return;
    }
    let Some(site) = Site::new() else { return };
    let mut agent = Agent::builder().flag("--token-file", &site.file("tokens")).start();
    let manual = include_str!("../../../docs/dashboard.md");
    let example = manual.split("```nginx").nth(1).and_then(|rest| rest.split("```").next());
    let example = example.expect("one").replace("127.0.0.1:8080", &agent.address().to_string());
    let https = free_address();
    let http = free_address();
    let dir = site.path().display();
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {dir}/temp;"))
        .concat();
    let settings = format!(
        "daemon off; master_process off; pid {dir}/nginx.pid; error_log {dir}/log; events {{}}
         http {{ access_log off; {temporary} server {{ listen {https} ssl; listen {http};
         root {dir}/none; ssl_certificate tls.crt; ssl_certificate_key tls.key; {example}
         location /old/ {{ return 301 https://{https}/cron/; }} }} }}"
    );
    site.write("nginx.conf", &settings);
    let _nginx = Keeper::start(site.shell("exec nginx -e stderr -c $PWD/nginx.conf"));
    wait_until(DEADLINE, "nginx listens", || TcpStream::connect(http).ok());
    let check = |address: &str, words: &str, code, wanted: &str| {
        let script =
            format!("BELLWETHER_CA_FILE=tls.crt BELLWETHER_ADDR={address} bellwether {words}");
        site.check(&script, code, wanted);
    };
    let cron = format!("https://{https}/cron");
    check(&cron, "add hello @manually echo through nginx", 0, "");
    check(&cron, "run hello --follow", 0, "through nginx");
    check(&cron, "backup jobs.json", 0, "");
    check(&format!("http://{http}/cron/"), "job delete hello", 0, "");
    check(&cron, "restore jobs.json", 0, "");
    check(&format!("http://{http}/cron"), "jobs", 0, "hello");
    let example = super::manual::examples(&site).pop().expect("the last one is for a proxy");
    let example = example.replace("ops.example.com", &https.to_string());
    site.check(&format!("SSL_CERT_FILE=tls.crt {example}"), 0, "hello");
    check(&format!("https://{https}/corn"), "job show hello", 3, "check the path");
    check(&format!("http://{https}/cron"), "status", 3, "it may need https://");
    check(&format!("http://{http}/old"), "pause", 3, &format!("redirects to {cron}/"));
    agent.stop();
    check(&cron, "jobs", 3, "the proxy gets no response from the agent");
    check(&cron, "api POST /v1/pause", 4, "it is unknown whether the change was made");
}

#[test]
fn no_message_repeats_a_token_in_the_address() {
    let Some(site) = Site::new() else { return };
    let agent = site.agent().start();
    let port = agent.address();
    for (address, wanted) in [
        (format!("https://$TOKEN@{port}"), "a URL has no user"),
        (format!("$TOKEN@{port}"), "a URL has no user"),
        (format!("$TOKEN@{port}/cron"), "tried ...@"),
        (format!("http://{port}/$TOKEN@a"), "...@a: "),
        (format!("https://{port}/$TOKEN@a"), "...@a: "),
    ] {
        let script = format!("BELLWETHER_ADDR={address} bellwether jobs --verbose");
        let said = site.check(&script, 3, wanted);
        assert!(!said.contains(TOKEN), "{said}");
    }
}
