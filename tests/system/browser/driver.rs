//! A real browser, driven over two pipes with the messages of the Chrome DevTools Protocol
//! (<https://chromedevtools.github.io/devtools-protocol/>): JSON texts, each followed by a zero
//! byte.

use crate::common::{DEADLINE, Keeper, isolated, wait_until};
use bellwether::sys::user;
use bellwether::text::from_base64;
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::cell::{Cell, RefCell, RefMut};
use std::fs;
use std::io::{self, BufRead, BufReader, PipeWriter, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Instant;
use tempfile::TempDir;

/// The browser reads commands from descriptor 3 and writes to descriptor 4. The headless shell is
/// the same engine without the windows and services of Chromium, and takes less processor time.
const START: &str = r#"browser=$(command -v chromium-headless-shell) || browser=chromium
    exec "$browser" "$@" 3<&0 4>&1 </dev/null >/dev/null"#;
/// The browser must not ask any other host, not even for its own updates.
const FLAGS: [&str; 9] = [
    "--headless=new",
    "--remote-debugging-pipe",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-gpu",
    "--disable-dev-shm-usage",
];
/// What no test looks at: a first window, extensions, and the bars of each window, which are web
/// pages too. These took more processor time than the dashboard.
const LEAN_FLAGS: [&str; 5] = [
    "--no-startup-window",
    "--disable-extensions",
    "--disable-component-extensions-with-background-pages",
    "--disable-breakpad",
    "--disable-features=InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess,\
     WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,WebUIOmniboxPopup,WebUIReloadButton",
];

/// After so many Tabs, the focus has been everywhere.
const FOCUSABLE_MAX: usize = 100;

/// How many browsers run at once. More would only take the processors from each other.
const BROWSERS_MAX: usize = 3;

static POOL: Mutex<Pool> = Mutex::new(Pool { in_use: 0, waiting: 0, idle: Vec::new() });
static POOL_CHANGED: Condvar = Condvar::new();

/// A start of Chromium costs more than most tests, so a test passes its process on to one that
/// waits. No process is kept for later, because nothing would remove its profile at the end.
struct Pool {
    in_use: usize,
    waiting: usize,
    idle: Vec<Chromium>,
}

/// The right to use one of the browsers.
struct Permit;

/// A browser that shares no cookies, storage, cache or pages with that of another test.
pub(crate) struct Browser {
    /// `None` only after it was passed on.
    chromium: RefCell<Option<Chromium>>,
    context: Value,
    reports_network: Cell<bool>,
    _permit: Permit,
}

/// A process with its own profile. It ends when this is dropped.
struct Chromium {
    commands: PipeWriter,
    messages: Receiver<Value>,
    last_id: u64,
    events: Vec<Value>,
    _keeper: Keeper,
    _profile: TempDir,
}

/// One page of a browser.
pub(crate) struct Tab<'b> {
    browser: &'b Browser,
    session: String,
    reports_network: bool,
}

impl Permit {
    /// Waits until fewer than [`BROWSERS_MAX`] are in use. Also returns an idle process, if any.
    fn take() -> (Self, Option<Chromium>) {
        let mut pool = pool();
        pool.waiting += 1;
        while pool.in_use == BROWSERS_MAX {
            pool = POOL_CHANGED.wait(pool).expect("nothing panics with the lock");
        }
        pool.waiting -= 1;
        pool.in_use += 1;
        (Self, pool.idle.pop())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        pool().in_use -= 1;
        POOL_CHANGED.notify_one();
    }
}

fn pool() -> MutexGuard<'static, Pool> {
    POOL.lock().expect("nothing panics with the lock")
}

impl Chromium {
    fn start() -> Self {
        let profile = tempfile::tempdir().expect("a folder for the profile can be made");
        let (input, commands) = io::pipe().expect("a pipe");
        let (messages, output) = io::pipe().expect("a pipe");
        let mut command = isolated("sh");
        command.args(["-c", START, "chromium"]).args(FLAGS).args(LEAN_FLAGS);
        // The sandbox refuses root.
        if user::uid() == 0 {
            command.arg("--no-sandbox");
        }
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        // The browser finds the zone of the host in ways that the library does not cover.
        command.env_remove("LD_PRELOAD").env("TZ", "UTC");
        command.env("HOME", profile.path()).stdin(input).stdout(output).stderr(Stdio::null());
        let keeper = Keeper::start(command).expect("the browser starts");
        let (sender, receiver) = channel();
        std::thread::spawn(move || {
            for message in BufReader::new(messages).split(0).map_while(Result::ok) {
                let message = serde_json::from_slice(&message).expect("the browser sends JSON");
                if sender.send(message).is_err() {
                    return;
                }
            }
        });
        Self {
            commands,
            messages: receiver,
            last_id: 0,
            events: Vec::new(),
            _keeper: keeper,
            _profile: profile,
        }
    }

    #[track_caller]
    fn call(&mut self, session: Option<&str>, method: &str, params: Value) -> Value {
        self.send(session, method, params);
        self.reply(method)
    }

    #[track_caller]
    fn send(&mut self, session: Option<&str>, method: &str, params: Value) {
        self.last_id += 1;
        let mut message = json!({"id": self.last_id, "method": method, "params": params});
        if let Some(session) = session {
            message["sessionId"] = session.into();
        }
        // `write!` would wake the browser for each token of the JSON.
        self.commands.write_all(format!("{message}\0").as_bytes()).expect("the browser runs");
    }

    /// The result of the next command that ends, which is a call of `method`.
    #[track_caller]
    fn reply(&mut self, method: &str) -> Value {
        loop {
            let reply = self.messages.recv_timeout(DEADLINE).expect("the browser answers");
            if reply.get("id").is_none() {
                self.events.push(reply);
                continue;
            }
            assert!(reply.get("error").is_none(), "{method}: {}", reply["error"]);
            return reply["result"].clone();
        }
    }
}

impl Browser {
    /// Waits for a free browser. `None` skips the test on a host without one. A test calls this
    /// before it starts its agents, which would otherwise wait too.
    pub(crate) fn start() -> Option<Self> {
        if !has(&[Need::Program("chromium")]) {
            return None;
        }
        // The sandbox of Chromium needs them.
        if user::uid() != 0 && !has(&[Need::UserNamespaces]) {
            return None;
        }
        let (permit, idle) = Permit::take();
        let mut chromium = idle.unwrap_or_else(Chromium::start);
        let created = chromium.call(None, "Target.createBrowserContext", json!({}));
        let context = created["browserContextId"].clone();
        let chromium = RefCell::new(Some(chromium));
        Some(Self { chromium, context, reports_network: Cell::new(false), _permit: permit })
    }

    /// Lets the tabs that are opened from now on report their requests, which costs time.
    pub(crate) fn report_network(&self) {
        self.reports_network.set(true);
    }

    /// Opens an empty page in a window of its own: what is hidden asks for nothing.
    pub(crate) fn tab(&self) -> Tab<'_> {
        // Any other window has a toolbar, whose animations cost more than the page.
        let window = json!({
            "url": "about:blank", "browserContextId": self.context,
            "newWindow": true, "windowState": "fullscreen",
        });
        let target = self.call(None, "Target.createTarget", window);
        let target = json!({"targetId": target["targetId"], "flatten": true});
        let session = self.call(None, "Target.attachToTarget", target)["sessionId"].clone();
        let session = session.as_str().expect("a session").to_owned();
        let latency = std::env::var("BROWSER_LATENCY_MS").ok();
        let tab = Tab { browser: self, session, reports_network: self.reports_network.get() };
        for domain in ["Page", "Runtime", "Log"] {
            tab.call(&format!("{domain}.enable"), json!({}));
        }
        if tab.reports_network || latency.is_some() {
            tab.call("Network.enable", json!({}));
        }
        tab.call("Runtime.addBinding", json!({"name": "clickMissed"}));
        // Slow responses reveal a test that does not wait for one.
        if let Some(latency) = latency {
            let conditions = json!({
                "latency": latency.parse::<u32>().expect("a number"),
                "offline": false, "downloadThroughput": -1, "uploadThroughput": -1,
            });
            tab.call("Network.emulateNetworkConditions", conditions);
        }
        tab
    }

    fn chromium(&self) -> RefMut<'_, Chromium> {
        RefMut::map(self.chromium.borrow_mut(), |chromium| chromium.as_mut().expect("it is in use"))
    }

    #[track_caller]
    fn call(&self, session: Option<&str>, method: &str, params: Value) -> Value {
        self.chromium().call(session, method, params)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let mut chromium = self.chromium.take().expect("it is dropped once");
        if std::thread::panicking() {
            return;
        }
        let context = json!({"browserContextId": self.context});
        chromium.call(None, "Target.disposeBrowserContext", context);
        chromium.events.clear();
        let mut pool = pool();
        if pool.idle.len() < pool.waiting {
            pool.idle.push(chromium);
        }
    }
}

impl Tab<'_> {
    /// Sends one command of the protocol, and returns its result.
    #[track_caller]
    pub(crate) fn call(&self, method: &str, params: Value) -> Value {
        self.browser.call(Some(&self.session), method, params)
    }

    /// Loads `url`, and waits until its scripts have begun.
    #[track_caller]
    pub(crate) fn load(&self, url: &str) {
        let loaded = self.call("Page.navigate", json!({"url": url}));
        assert!(loaded.get("errorText").is_none(), "{url}: {loaded}");
        self.wait("document.readyState === 'complete'");
    }

    /// The value of an expression in JavaScript, or of the promise that it returns.
    #[track_caller]
    pub(crate) fn eval(&self, script: &str) -> Value {
        let params = json!({"expression": script, "awaitPromise": true, "returnByValue": true});
        let mut result = self.call("Runtime.evaluate", params);
        assert!(result.get("exceptionDetails").is_none(), "{script}: {result}");
        result["result"]["value"].take()
    }

    /// Waits until `script` is true in the page.
    #[track_caller]
    pub(crate) fn wait(&self, script: &str) {
        let end = Instant::now() + DEADLINE;
        wait_until(2 * DEADLINE, script, || {
            let is_true = self.eval(&format!("!!({script})")) == true;
            assert!(is_true || Instant::now() < end, "not {script}, in\n{:.3000}", self.text());
            is_true.then_some(())
        });
    }

    /// All that the page shows, as text.
    #[track_caller]
    pub(crate) fn text(&self) -> String {
        let text = self.eval("document.body ? document.body.innerText : ''");
        text.as_str().unwrap_or_default().to_owned()
    }

    /// Goes to a view such as `#/jobs`, and waits until it shows `text`.
    #[track_caller]
    pub(crate) fn go(&self, view: &str, text: &str) {
        self.eval("window.before = document.querySelector('main').firstElementChild");
        self.eval(&format!("location.hash = {}", json!(view)));
        self.wait("document.querySelector('main').firstElementChild !== window.before");
        self.sees(text);
    }

    /// Waits until the page shows `text`.
    #[track_caller]
    pub(crate) fn sees(&self, text: &str) {
        self.wait(&format!("document.body.innerText.includes({})", json!(text)));
    }

    /// Sets the width of the page in CSS pixels, and whether the system is dark.
    pub(crate) fn resize(&self, width: u32, is_dark: bool) {
        let size = json!({
            "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": width < 600,
        });
        self.call("Emulation.setDeviceMetricsOverride", size);
        let scheme = if is_dark { "dark" } else { "light" };
        let scheme = json!({"name": "prefers-color-scheme", "value": scheme});
        self.call("Emulation.setEmulatedMedia", json!({"features": [scheme]}));
    }

    /// Minimizes the window of the page, or restores it.
    #[track_caller]
    pub(crate) fn set_hidden(&self, is_hidden: bool) {
        let window = self.call("Browser.getWindowForTarget", json!({}))["windowId"].clone();
        let set = |state: &str| {
            let bounds = json!({"windowId": window, "bounds": {"windowState": state}});
            self.call("Browser.setWindowBounds", bounds);
        };
        // A window that fills the screen can't be minimized.
        if self.eval("document.hidden") != is_hidden {
            set("normal");
        }
        if is_hidden {
            set("minimized");
        }
        self.wait(&format!("document.hidden === {is_hidden}"));
    }

    /// Presses a key that writes nothing, such as `Tab`, or `Enter`.
    #[track_caller]
    pub(crate) fn press(&self, key: &str) {
        let (code, text) = match key {
            "Tab" => (9, None),
            "Enter" => (13, Some("\r")),
            "Escape" => (27, None),
            "ArrowDown" => (40, None),
            _ => panic!("the test does not know the key {key}"),
        };
        let mut event = json!({
            "type": "keyDown", "key": key, "code": key, "windowsVirtualKeyCode": code,
        });
        if let Some(text) = text {
            event["text"] = text.into();
        }
        self.call("Input.dispatchKeyEvent", event.clone());
        event["type"] = "keyUp".into();
        self.call("Input.dispatchKeyEvent", event);
    }

    /// Clicks with the mouse on the first visible link, button or summary inside `area`, a
    /// selector, whose text begins with `text`. Waits until there is one.
    #[track_caller]
    pub(crate) fn click(&self, area: &str, text: &str) {
        let selector = json!(format!(":is({area}) :is(a, button, summary)"));
        self.click_on(&format!(
            "[...document.querySelectorAll({selector})]
                .find((one) => one.checkVisibility() && one.innerText.startsWith({}))",
            json!(text)
        ));
    }

    /// Shows the details of the row with this name.
    #[track_caller]
    pub(crate) fn open_row(&self, name: &str) {
        self.click_on(&format!("document.querySelector('[aria-label=\"Details of {name}\"]')"));
    }

    /// Presses a button of the dialog once that takes a click, and waits until the dialog closes.
    #[track_caller]
    pub(crate) fn confirm(&self, text: &str) {
        self.confirm_and(text, || {});
    }

    /// Like [`Self::confirm`], for a dialog that stays open while `work` waits for its effect.
    #[track_caller]
    pub(crate) fn confirm_and(&self, text: &str, work: impl FnOnce()) {
        self.wait("document.querySelector('dialog[open]:not(:has(:disabled, [aria-busy]))')");
        self.click("dialog[open]", text);
        work();
        self.wait("!document.querySelector('dialog[open]')");
    }

    /// Loads the page again, and waits until it shows `text`.
    #[track_caller]
    pub(crate) fn reload(&self, text: &str) {
        self.events("Page.loadEventFired");
        self.call("Page.reload", json!({}));
        self.wait_for_load();
        self.sees(text);
    }

    /// Waits for the event of a load. Scripts can't be evaluated while a page is replaced.
    #[track_caller]
    pub(crate) fn wait_for_load(&self) {
        wait_until(DEADLINE, "the page is loaded", || {
            self.browser.call(None, "Browser.getVersion", json!({}));
            self.take_events("Page.loadEventFired").pop()
        });
    }

    /// Clicks with the mouse on the element that `script` returns. Waits until there is one, and
    /// until it is where it was a frame earlier. A response may still move it before the click
    /// arrives; the page then does not get that click, and it is repeated.
    #[track_caller]
    pub(crate) fn click_on(&self, script: &str) {
        self.wait(script);
        let middle = format!(
            "(async () => {{
                const place = () => JSON.stringify(({script})?.getBoundingClientRect());
                ({script})?.scrollIntoView({{block: 'center'}});
                const before = place();
                await new Promise(requestAnimationFrame);
                if (!before || before !== place()) return null;
                window.aim?.abort();
                window.aim = new AbortController();
                addEventListener('click', (event) => {{
                    if (!event.detail || before === place()) return;
                    if (({script})?.contains(event.target)) return;
                    event.preventDefault();
                    event.stopImmediatePropagation();
                    clickMissed('');
                }}, {{capture: true, once: true, signal: aim.signal}});
                const {{x, y, width, height}} = JSON.parse(before);
                return {{x: x + width / 2, y: y + height / 2, button: 'left', clickCount: 1}};
            }})()"
        );
        wait_until(DEADLINE, script, || {
            let mut event = Some(self.eval(&middle)).filter(Value::is_object)?;
            for kind in ["mousePressed", "mouseReleased"] {
                event["type"] = kind.into();
                self.call("Input.dispatchMouseEvent", event.clone());
            }
            // No row moves while the pointer is on it.
            self.call("Input.dispatchMouseEvent", json!({"type": "mouseMoved", "x": 0, "y": 0}));
            // Unlike a script, this also gets a reply if the click loads another page.
            self.call("Runtime.getIsolateId", json!({}));
            self.take_events("Runtime.bindingCalled").is_empty().then_some(())
        });
    }

    /// The texts of the visible elements that match `selector`.
    #[track_caller]
    pub(crate) fn texts(&self, selector: &str) -> Vec<String> {
        let script = format!(
            "[...document.querySelectorAll({})].filter((one) => one.checkVisibility())
                .map((one) => one.innerText.trim().replace(/\\s+/g, ' '))",
            json!(selector)
        );
        serde_json::from_value(self.eval(&script)).expect("a list of texts")
    }

    /// Presses Tab until the focus is on an element that matches `selector`.
    #[track_caller]
    pub(crate) fn focus(&self, selector: &str) {
        for _ in 0..FOCUSABLE_MAX {
            if self.eval(&format!("document.activeElement.matches({})", json!(selector))) == true {
                return;
            }
            self.press("Tab");
        }
        panic!("Tab never leads to {selector}, in {}", self.text());
    }

    /// Types `text` on the keyboard.
    #[track_caller]
    pub(crate) fn write(&self, text: &str) {
        const METHOD: &str = "Input.dispatchKeyEvent";
        let mut chromium = self.browser.chromium();
        let session = Some(self.session.as_str());
        // If each key waited for its reply, the browser would draw a frame for each.
        for key in text.chars() {
            chromium.send(session, METHOD, json!({"type": "keyDown", "key": key, "text": key}));
            chromium.send(session, METHOD, json!({"type": "keyUp", "key": key}));
        }
        for _ in 0..2 * text.chars().count() {
            chromium.reply(METHOD);
        }
    }

    /// The events of the page with this name that have come since the last call.
    pub(crate) fn events(&self, method: &str) -> Vec<Value> {
        assert!(self.reports_network || !method.starts_with("Network."), "see report_network");
        // Everything that came before the reply to a new command is there.
        self.eval("0");
        self.take_events(method)
    }

    fn take_events(&self, method: &str) -> Vec<Value> {
        let events = &mut self.browser.chromium().events;
        let (found, others) = events.drain(..).partition(|event: &Value| {
            event["method"] == method && event["sessionId"] == *self.session
        });
        *events = others;
        found.into_iter().map(|mut event: Value| event["params"].take()).collect()
    }

    /// Messages on the console, errors of scripts, and violations of the content security policy.
    pub(crate) fn complaints(&self) -> Vec<Value> {
        let kinds = ["Runtime.consoleAPICalled", "Runtime.exceptionThrown", "Log.entryAdded"];
        kinds.iter().flat_map(|kind| self.events(kind)).collect()
    }

    /// Waits until the page is drawn. With `BROWSER_PICTURES`, writes a picture of it into the
    /// folder of the tests.
    pub(crate) fn shoot(&self, name: &str) {
        if std::env::var_os("BROWSER_PICTURES").is_none() {
            self.eval("new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn)))");
            return;
        }
        let picture = self.call("Page.captureScreenshot", json!({}));
        let picture = from_base64(picture["data"].as_str().expect("a picture")).expect("base64");
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("dashboard");
        fs::create_dir_all(&folder).expect("room for a folder");
        fs::write(folder.join(format!("{name}.png")), picture).expect("room for a picture");
    }
}
