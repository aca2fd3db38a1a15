//! What people need who can't see the page, or not well.

use crate::common::Agent;
use crate::driver::Browser;
use crate::{add_job, open};
use serde_json::{Value, json};

/// What a reader can use.
const CONTROLS: [&str; 7] =
    ["button", "link", "textbox", "searchbox", "combobox", "checkbox", "DisclosureTriangle"];

#[test]
fn every_control_has_a_name_and_every_text_enough_contrast() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "good", json!({"command": "true"}));
    add_job(&agent, "bad", json!({"command": "false"}));
    for job in ["good", "bad"] {
        agent.post(&format!("/v1/jobs/{job}/run?wait=10s"), "").expect(200);
    }
    let tab = open(&browser, &agent, "");
    let mut found = Vec::new();
    for (view, text) in [
        ("#/", "Needs attention"),
        ("#/jobs", "good"),
        ("#/jobs/bad", "Definition"),
        ("#/runs", "failed"),
        ("#/nodes", "leader"),
        ("#/new", "schedule"),
    ] {
        tab.go(view, text);
        let tree = tab.call("Accessibility.getFullAXTree", json!({}));
        let nodes = tree["nodes"].as_array().expect("a tree");
        let role = |node: &Value| node["role"]["value"].as_str().unwrap_or_default().to_owned();
        let controls = nodes.iter().filter(|node| CONTROLS.contains(&&*role(node)));
        let nameless = controls.filter(|node| node["name"]["value"].as_str() == Some(""));
        found.extend(nameless.map(|node| format!("{view}: a {} without a name", role(node))));
        let headings = tab.eval("document.querySelectorAll('h1').length");
        assert_eq!(headings, 1, "{view}");
        for is_dark in [false, true] {
            tab.resize(1280, is_dark);
            let weak = tab.eval(WEAK);
            let weak = weak.as_array().expect("a list").iter();
            found.extend(weak.map(|text| format!("{view}, dark {is_dark}: {text}")));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The texts whose contrast with what is behind them is less than 4.5 (WCAG 2.2, 1.4.3), with one
/// text for each family of states.
const WEAK: &str = "(() => {
    const states = ['fine', 'broken', 'absent', 'live', 'off'].map((name) => {
        const state = document.createElement('span');
        state.className = name;
        state.textContent = name;
        document.querySelector('main').append(state);
        return state;
    });
    const numbers = (colour) => colour.match(/[\\d.]+/g).map(Number);
    const light = (colour) => {
        const [red, green, blue] = numbers(colour).map((part) => {
            const share = part / 255;
            return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
        });
        return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
    };
    const behind = (node) => {
        for (let at = node; at; at = at.parentElement) {
            const colour = getComputedStyle(at).backgroundColor;
            if (numbers(colour)[3] !== 0) return colour;
        }
        return 'rgb(255, 255, 255)';
    };
    const hasText = (node) => [...node.childNodes].some((child) =>
        child.nodeType === Node.TEXT_NODE && child.data.trim());
    const weak = [...document.querySelectorAll('body *')].filter((node) => {
        if (!hasText(node) || !node.checkVisibility() || node.disabled) return false;
        const parts = [getComputedStyle(node).color, behind(node)].map(light).sort((a, b) => b - a);
        return (parts[0] + 0.05) / (parts[1] + 0.05) < 4.5;
    });
    for (const state of states) state.remove();
    return weak.map((node) => `${node.className} ${node.textContent}`.slice(0, 80));
})()";
