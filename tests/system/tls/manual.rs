//! Follows the recipes in `docs/tls.md`.

use std::net::SocketAddr;

use super::{Site, TOKEN, free_address, reload};
use crate::common::{Agent, Certificate, Client, DEADLINE, Keeper, LOCAL, wait_until};
use bellwether_needs::{Need, has};

/// The examples of the page in their order, for the directory of `site`.
pub(crate) fn examples(site: &Site) -> Vec<String> {
    let dir = site.path().display().to_string();
    let page = include_str!("../../../docs/tls.md")
        .replace("/etc/bellwether", &dir)
        .replace("/etc/prometheus", &dir)
        .replace("192.0.2.1", "127.0.0.1")
        .replace("chgrp bellwether", "chgrp $(id -g)")
        .replace("-g bellwether", "-g $(id -g)");
    // The agent of the test runs as the owner of the files, and not as a member of their group.
    let page = page.replace(" 640 ", " 600 ");
    let blocks = page.split("```").skip(1).step_by(2);
    blocks.map(|block| block.split_once('\n').expect("a language").1.to_owned()).collect()
}

#[test]
fn the_recipes_work() {
    if !has(&[Need::Program("prometheus")]) {
        return;
    }
    let Some(site) = Site::new() else { return };
    let examples = <[String; 12]>::try_from(examples(&site)).expect("each example is tested");
    let [
        make,
        token,
        settings,
        restart,
        ask,
        prometheus,
        renew,
        own,
        collect,
        gate,
        ask_with_own,
        _,
    ] = examples;
    let config = site.file("bellwether.conf");
    let at =
        |agent: &Agent, text: &str| text.replace("127.0.0.1:8443", &agent.address().to_string());

    site.check(&format!("rm tls.*; mv tokens known\n{make}{token}"), 0, "");
    site.write("bellwether.conf", &settings);
    let check = restart.replace("&& systemctl restart bellwether", "bellwether.conf");
    site.check(&check, 0, "OK");
    // The clients of this test have a token already.
    site.check("mv known tokens", 0, "");
    let mut agent = Agent::builder().flag("--config", &config).start();
    let job = serde_json::json!({"name": "backup", "schedule": "@manually", "command": "true"});
    agent.unix().post("/v1/jobs", job).expect(201);
    site.check(&at(&agent, &ask), 0, "NAME");
    scrape(&site, &at(&agent, &prometheus));

    Certificate::new(site.path(), "next", LOCAL);
    let renew = renew.replace("systemctl reload bellwether", &reload(&agent));
    site.check(&format!("mv next.crt fullchain.pem; mv next.key privkey.pem\n{renew}"), 0, "");
    site.check(&at(&agent, &ask), 0, "NAME");

    site.check(&format!("{own}{collect}"), 0, "");
    site.write("bellwether.conf", &format!("{settings}{gate}"));
    agent.restart();
    site.check(&at(&agent, &ask), 22, "403");
    site.check(&at(&agent, &ask_with_own), 0, "NAME");
}

/// Starts Prometheus with `settings`, and waits until it knows when the certificate expires.
fn scrape(site: &Site, settings: &str) {
    site.write("bellwether-token", TOKEN);
    site.write("prometheus.yml", &format!("global: {{scrape_interval: 100ms}}\n{settings}"));
    let address: SocketAddr = free_address();
    let command = format!(
        "exec prometheus --config.file prometheus.yml --storage.tsdb.path tsdb \
                           --web.listen-address {address} --log.level error"
    );
    let _prometheus = Keeper::start(site.shell(&command)).expect("it starts");
    let query = "/api/v1/query?query=bellwether_certificate_expiry_timestamp_seconds-time()";
    let left: f64 = wait_until(DEADLINE, "Prometheus has the metric", || {
        let reply = Client::Tcp(address).try_request("GET", query, &[], None).ok()?;
        let found = Some(reply).filter(|reply| reply.status == 200)?.json();
        found["data"]["result"][0]["value"][1].as_str()?.parse().ok()
    });
    assert_eq!((left / 86_400.0).round(), 365.0);
}
