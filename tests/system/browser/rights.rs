//! What a page keeps when its token ends or loses rights.

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::sign_in::{sign_in, sign_out};
use super::{TROUBLE, add_job, open};
use crate::common::Agent;
use crate::security::tokens::TokenFile;
use bellwether::api::{Role, token_line};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

const SECRET: &str = "hunter2";
const COMMAND: &str = "document.querySelector('[name=command]')";

/// An agent with one token of Ann, and the job `shop-dump`, which has a secret.
struct Site {
    agent: Agent,
    tokens: TokenFile,
}

impl Site {
    fn start() -> Self {
        let tokens = TokenFile::new(&token_line("ann", Role::Admin, "first").expect("a name"));
        let agent = tokens.agent().start();
        add_job(&agent, "shop-dump", json!({"command": "true", "env": {"PASSWORD": SECRET}}));
        Self { agent, tokens }
    }

    /// Replaces the token.
    fn grant(&mut self, token: &str, role: Role, limits: &str) {
        let line = token_line("ann", role, token).expect("a name");
        self.tokens.write(&format!("{line} {limits}\n"));
        self.agent.signal(libc::SIGHUP);
    }

    fn show_secret<'b>(&self, browser: &'b Browser, token: &str) -> Tab<'b> {
        let tab = open(browser, &self.agent, "#/jobs/shop-dump");
        sign_in(&tab, token);
        tab.click("main", "Show secret values");
        tab.sees(SECRET);
        tab
    }

    fn begin_draft<'b>(&self, browser: &'b Browser, token: &str) -> Tab<'b> {
        let tab = open(browser, &self.agent, "#/jobs/shop-dump/edit");
        sign_in(&tab, token);
        tab.wait(COMMAND);
        tab.focus("[name=command]");
        tab.write("unsaved");
        tab
    }
}

#[track_caller]
fn has_only_the_form(tab: &Tab<'_>) {
    tab.wait("document.querySelector('[name=token]')");
    let left = "main > :not(.heading), dialog[open], .notice, #caller *, #audit-link:not([hidden])";
    assert_eq!(tab.eval(&format!("document.querySelector('{left}')?.outerHTML")), json!(null));
    assert!(tab.eval("document.title").to_string().contains("(?)"));
}

#[test]
fn signing_out_clears_all_tabs_also_without_the_agent() {
    let Some(browser) = Browser::start() else { return };
    let mut site = Site::start();
    let [own, hidden, away] = [(); 3].map(|()| site.show_secret(&browser, "first"));
    let editor = site.begin_draft(&browser, "first");
    hidden.click(".heading", "Disable");
    hidden.sees("Cancel");
    hidden.set_hidden(true);
    away.load("about:blank");
    sign_out(&own);
    away.load(&super::address(&site.agent));
    for tab in [&own, &hidden, &away, &editor] {
        has_only_the_form(tab);
        let stored = tab.eval("JSON.stringify([sessionStorage, localStorage])").to_string();
        assert!(!stored.contains("first") && !stored.contains("unsaved"), "{stored}");
    }
    editor.events("Page.loadEventFired");
    sign_in(&editor, "first");
    editor.wait_for_load();
    editor.wait(&format!("{COMMAND}?.value === 'true'"));

    let other = site.show_secret(&browser, "first");
    site.agent.signal(libc::SIGSTOP);
    editor.eval("setTimeout(() => document.querySelector('.sign-out').click())");
    has_only_the_form(&other);
    site.agent.signal(libc::SIGCONT);
    has_only_the_form(&editor);
}

#[test]
fn a_token_that_ends_clears_the_page_but_its_owner_keeps_a_draft() {
    let Some(browser) = Browser::start() else { return };
    let mut site = Site::start();
    let [shown, hidden] = [(); 2].map(|()| site.show_secret(&browser, "first"));
    let editor = site.begin_draft(&browser, "first");
    hidden.set_hidden(true);
    let soon = Timestamp::now() + SignedDuration::from_secs(4);
    let expiry = format!("expires={soon:.0}");
    for (token, limits) in [("first", &*expiry), ("other", "")] {
        site.grant(token, Role::Admin, limits);
        for tab in [&shown, &hidden, &editor] {
            has_only_the_form(tab);
        }
        site.grant("first", Role::Admin, "");
        hidden.set_hidden(false);
        for tab in [&shown, &editor] {
            sign_in(tab, "first");
        }
        editor.wait(&format!("{COMMAND}?.value.includes('unsaved')"));
        hidden.sees("Definition");
        hidden.set_hidden(true);
        shown.sees("Definition");
    }
    site.grant("other", Role::Admin, "");
    has_only_the_form(&shown);
    inspect(&shown, "revoked");
}

#[test]
fn a_token_that_loses_rights_loses_what_they_have_shown() {
    let Some(browser) = Browser::start() else { return };
    let mut site = Site::start();
    add_job(&site.agent, "payroll", json!({"command": "true"}));
    for (role, limits, header) in
        [(Role::Read, "", "ann · read"), (Role::Write, "jobs=pay*", "ann · write for pay*")]
    {
        site.grant("first", Role::Write, "");
        let hidden = site.show_secret(&browser, "first");
        let editor = site.begin_draft(&browser, "first");
        // More rights take nothing away.
        site.grant("first", Role::Admin, "");
        for tab in [&hidden, &editor] {
            tab.sees("ann · admin");
            tab.events("Page.loadEventFired");
        }
        editor.wait(&format!("{COMMAND}.value.includes('unsaved')"));
        hidden.set_hidden(true);
        site.grant("first", role, limits);
        for tab in [&hidden, &editor] {
            tab.wait_for_load();
            tab.sees(header);
            let kept = tab.eval("document.body.innerHTML + JSON.stringify(sessionStorage)");
            assert!(!kept.to_string().contains(SECRET) && !kept.to_string().contains("unsaved"));
        }
    }
}

#[test]
fn a_token_for_some_jobs_reads_the_audit_log_of_one() {
    let Some(browser) = Browser::start() else { return };
    let mut site = Site::start();
    site.grant("first", Role::Write, "jobs=shop-*");
    let tab = open(&browser, &site.agent, "#/audit");
    sign_in(&tab, "first");
    tab.sees("can only search for one of its jobs by name");
    assert_eq!(tab.eval(TROUBLE), "");
    tab.focus("[name=job]");
    tab.write("shop-dump");
    tab.press("Enter");
    tab.wait("document.querySelector('td')?.innerText === 'create'");
}
