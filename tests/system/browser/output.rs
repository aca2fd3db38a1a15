//! The output of a run.

use super::driver::Browser;
use super::{add_job, open, run_to_end};
use crate::common::Agent;
use serde_json::json;

const OUTPUT: &str = "document.querySelector('[aria-label=Output]')";

#[test]
fn following_keeps_characters_whole_and_lets_go_when_the_reader_scrolls_up() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let home = agent.home().display();
    let command = format!(
        r"after() {{ until [ -e {home}/$1 ]; do sleep 0.1; done; }}
        seq 100; printf '10 %%\r100 %%\ncaf\303'; after one; printf '\251\n'; after two; echo last"
    );
    add_job(&agent, "slow", json!({"command": command, "shell": true}));
    let tab = open(&browser, &agent, "#/jobs/slow");
    tab.click(".heading", "Run");
    tab.wait(&format!("{OUTPUT}?.textContent.includes('caf')"));
    std::fs::write(agent.home().join("one"), "").expect("room");
    tab.wait(&format!("{OUTPUT}.textContent.endsWith('\\n100\\n100 %\\ncafé\\n')"));
    assert!(tab.eval(&format!("{OUTPUT}.scrollTop")).as_f64() > Some(0.0));
    tab.eval(&format!("{OUTPUT}.scrollTop = 0"));
    std::fs::write(agent.home().join("two"), "").expect("room");
    tab.sees("Succeeded.");
    assert_eq!(tab.eval(&format!("{OUTPUT}.scrollTop")), 0);
    tab.eval(&format!("{OUTPUT}.scrollTop = {OUTPUT}.scrollHeight"));
    tab.wait(&format!("{OUTPUT}.textContent.endsWith('café\\nlast\\n')"));
}

#[test]
fn a_search_says_that_a_part_is_not_kept() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "cut", json!({"command": "seq 900000", "output_limit": 1 << 20}));
    let tab = open(&browser, &agent, &run_to_end(&agent, "cut"));
    tab.wait(&format!("{OUTPUT}?.textContent.endsWith('\\n900000\\n')"));
    tab.focus("[name=find]");
    tab.write("300000");
    tab.sees("No matching lines in the parts that are kept");
}
