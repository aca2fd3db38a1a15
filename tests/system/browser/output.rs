//! The output of a run.

use super::driver::{Browser, Tab};
use super::editor::check_looks;
use super::{Cluster, add_job, address, open, run_to_end};
use crate::common::Agent;
use serde_json::{Value, json};

const OUTPUT: &str = "document.querySelector('[aria-label=Output]')";
const MATCHES: &str =
    "[...document.querySelectorAll('.line:has(mark)')].map((line) => Number(line.dataset.number))";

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
    tab.confirm("Run");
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
fn a_search_finds_what_a_running_job_prints_later() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let home = agent.home().display();
    let command = format!(
        r"after() {{ until [ -e {home}/$1 ]; do sleep 0.1; done; }}
        echo begun; after one; seq -f 'late %g' 100; after two; echo late again; after three"
    );
    add_job(&agent, "slow", json!({"command": command, "shell": true}));
    let tab = open(&browser, &agent, "#/jobs/slow");
    tab.click(".heading", "Run");
    tab.confirm("Run");
    tab.wait(&format!("{OUTPUT}?.textContent.includes('begun')"));
    tab.focus("[name=find]");
    tab.write("late");
    tab.sees("No matching lines");
    std::fs::write(agent.home().join("one"), "").expect("room");
    tab.sees("100 matching lines");
    tab.eval("document.querySelector('.output').scrollTop = 300");
    std::fs::write(agent.home().join("two"), "").expect("room");
    tab.sees("101 matching lines");
    assert_eq!(tab.eval("document.querySelector('.output').scrollTop"), 300);
    let id = agent.get("/v1/busy").json()[0]["id"].as_str().expect("an id").to_owned();
    assert_eq!(tab.eval("document.querySelector('[download]').download"), format!("slow-{id}.txt"));
}

/// Holds back the output until `release()`, as a node does that has just died.
const HOLDS_OUTPUT: &str = "const send = window.fetch;
    const released = new Promise((resolve) => { window.release = resolve; });
    window.fetch = async (url, options) => {
        if (url.endsWith('/output')) await released;
        return send(url, options);
    };";

#[test]
fn a_run_is_shown_while_its_node_does_not_send_the_output() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "count", json!({"command": "seq 3"}));
    let view = run_to_end(&agent, "count");
    let tab = open(&browser, &agent, "#/jobs");
    tab.sees("count");
    tab.eval(HOLDS_OUTPUT);
    tab.go(&view, "Succeeded.");
    assert_eq!(tab.texts(".output-card .empty"), ["Loading…"]);
    tab.eval("release()");
    tab.sees("1\n2\n3");
}

#[test]
fn a_search_says_that_a_part_is_not_kept() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "cut", json!({"command": "seq 900000", "output_limit": 1 << 20}));
    let view = run_to_end(&agent, "cut");
    let tab = open(&browser, &agent, &view);
    tab.wait(&format!("{OUTPUT}?.textContent.endsWith('\\n900000\\n')"));
    tab.focus("[name=find]");
    tab.write("300000");
    tab.sees("No matching lines in the parts that are kept");
    tab.eval("document.activeElement.select()");
    tab.write("899999");
    tab.sees("1 matching line in the parts that are kept, numbered as in the download");
    assert_eq!(tab.eval(MATCHES), grep(&agent, &view, "899999"));
}

#[test]
fn lines_have_their_numbers_their_context_and_their_emphasis() {
    let Some(browser) = Browser::start() else { return };
    let cluster = Cluster::start();
    let agent = cluster.follower();
    let long = "x".repeat(3 << 19);
    let steps = "a step\r\n".repeat(500);
    let styles = STYLES.map(|(codes, ..)| format!("\x1b[{codes}m{codes}\x1b(B\x1b[m\n")).concat();
    let colours: Vec<String> =
        (0..256).step_by(5).map(|n| format!("\x1b[38;5;{n}mab\x1b[7mcd\x1b[m ")).collect();
    let text = format!(
        "first\n{long} error {long}\nerror\rdone\n{steps}\x1b[1;31man error <b>\x1b[m\n\
         {steps}{styles}{}\nlast error",
        colours.concat()
    );
    let file = cluster.home.path().join("printed");
    std::fs::write(&file, text).expect("room");
    add_job(agent, "loud", json!({"command": format!("cat {}", file.display()), "run_on": "any"}));
    let view = run_to_end(agent, "loud");
    let tab = open(&browser, agent, &view);
    tab.sees("last error");
    let footer = "Math.min(innerHeight, document.querySelector('footer').offsetTop)";
    assert_eq!(tab.eval(&format!("{OUTPUT}.getBoundingClientRect().bottom <= {footer}")), true);
    check_styles(&tab);

    tab.focus("[name=find]");
    tab.write("error");
    tab.sees("4 matching lines");
    assert_eq!(tab.eval(MATCHES), grep(agent, &view, "error"));
    check_looks(&tab, "matches");
    tab.click("[data-number='504']", "Show in context");
    tab.sees("Lines 304 to 704");
    let link = format!("{view}?find=error&line=504");
    assert_eq!(tab.eval("location.hash"), link);
    tab.load(&format!("{}?again{link}", address(agent)));
    tab.sees("Lines 304 to 704");
    assert_eq!(tab.eval(CHOSEN_IN_SIGHT), "an error <b>\n");
    for (button, text) in [
        ("Later lines", "Lines 504 to 904"),
        ("Earlier lines", "Lines 304 to 704"),
        ("All matches", "4 matching lines"),
        ("Start", "Lines 1 to 201"),
    ] {
        tab.click("main", button);
        tab.sees(text);
    }
    assert_eq!(tab.eval(CHOSEN_IN_SIGHT), "first\n");
    check_looks(&tab, "start");
    tab.click("main", "End");
    tab.sees("last error");
    assert_eq!(tab.eval("location.hash"), view);
    tab.go(&format!("{view}?line=9999"), "There is no line 9999");
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

/// The text of the chosen line, unless it is scrolled away or covered.
const CHOSEN_IN_SIGHT: &str = "(() => {
    const line = document.querySelector('.line[aria-current]');
    const {x, y} = line.getBoundingClientRect();
    return line.contains(document.elementFromPoint(x + 5, y + 5)) && line.textContent;
})()";

/// The codes of a style, and a property of CSS with the value that it has on a light page.
const STYLES: [(&str, &str, &str); 8] = [
    ("1", "fontWeight", "700"),
    ("37;41", "backgroundColor", "rgb(179, 38, 30)"),
    ("97;41", "color", "rgb(255, 255, 255)"),
    ("7", "backgroundColor", "rgb(26, 30, 35)"),
    ("38;5;19", "color", "rgb(0, 0, 175)"),
    ("38;5;1;4", "textDecorationLine", "underline"),
    ("48;2;1;2;3", "backgroundColor", "rgb(1, 2, 3)"),
    ("38:2::90:0:120", "color", "rgb(90, 0, 120)"),
];

fn check_styles(tab: &Tab<'_>) {
    for (codes, property, wanted) in STYLES {
        let parts = format!("[...{OUTPUT}.querySelectorAll('span')]");
        let part = format!("{parts}.find((one) => one.textContent === '{codes}')");
        assert_eq!(tab.eval(&format!("getComputedStyle({part}).{property}")), wanted, "{codes}");
    }
    check_looks(tab, "colours");
}

/// The numbers of the lines with `word` in the download of the run at `view`.
fn grep(agent: &Agent, view: &str, word: &str) -> Value {
    let run = view.replace("#/", "/v1/").replace("/runs/", "/executions/");
    let output = agent.get(&format!("{run}/output")).expect(200);
    let text = output.text();
    let matching = text.split('\n').zip(1..).filter(|(line, _)| line.contains(word));
    matching.map(|(_, number)| json!(number)).collect()
}
