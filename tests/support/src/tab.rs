//! A page in the browser. Tests read what it shows, and use it with mouse and keyboard.

use std::sync::MutexGuard;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::browser::Browser;

/// Maximum number of times that the script of one wait may fail. With the pauses between them, that takes a minute.
const WAIT_ATTEMPTS_MAX: u32 = 3_000;

/// An open page. Its virtual time stands still until a test advances it.
pub struct Tab {
    browser: MutexGuard<'static, Browser>,
    target: Value,
    session: String,
}

impl Tab {
    /// Opens the file `raft.html`, with `hash` at the end of its address. Returns `None` if there is no browser.
    pub fn open(hash: &str) -> Option<Self> {
        Self::open_with(hash, 1280, 800)
    }

    /// Opens the page like [`open`](Self::open), in a window of this size.
    pub fn open_with(hash: &str, width: u64, height: u64) -> Option<Self> {
        let page = concat!("file://", env!("CARGO_MANIFEST_DIR"), "/../../raft-actor/page/raft.html");
        Self::navigate(&format!("{page}{hash}"), width, height)
    }

    /// Opens the page at this address. Returns `None` if there is no browser.
    pub fn navigate(address: &str, width: u64, height: u64) -> Option<Self> {
        let mut browser = Browser::get()?;
        let target = browser.ask(None, "Target.createTarget", json!({ "url": "about:blank" }))["targetId"].take();
        let attached = browser.ask(None, "Target.attachToTarget", json!({ "targetId": target, "flatten": true }));
        let session = attached["sessionId"].as_str().expect("a session").to_owned();
        let mut tab = Self { browser, target, session };
        for domain in ["Page", "Runtime", "Log", "Network"] {
            tab.ask(&format!("{domain}.enable"), json!({}));
        }
        tab.resize(width, height);
        // If the user prefers reduced motion, the page does not start to play by itself.
        tab.forbid_motion();
        tab.ask("Page.navigate", json!({ "url": address }));
        tab.wait_for("window.raft");
        Some(tab)
    }

    fn ask(&mut self, method: &str, params: Value) -> Value {
        self.browser.ask(Some(&self.session), method, params)
    }

    /// Lets the page animate its steps, which is the default for most users.
    pub fn allow_motion(&mut self) {
        self.prefer_motion("no-preference");
    }

    /// Turns animations off, so that the page shows only the last picture of each step.
    pub fn forbid_motion(&mut self) {
        self.prefer_motion("reduce");
    }

    fn prefer_motion(&mut self, value: &str) {
        let features = json!([{ "name": "prefers-reduced-motion", "value": value }]);
        self.ask("Emulation.setEmulatedMedia", json!({ "features": features }));
    }

    /// Returns the value of a JavaScript expression in the page. If it is a promise, waits for its result.
    pub fn get<T: DeserializeOwned>(&mut self, expression: &str) -> T {
        let answer = self
            .ask("Runtime.evaluate", json!({ "expression": expression, "awaitPromise": true, "returnByValue": true }));
        assert!(answer.get("exceptionDetails").is_none(), "{expression}: {}", answer["exceptionDetails"]);
        serde_json::from_value(answer["result"]["value"].clone())
            .unwrap_or_else(|error| panic!("{expression}: {error}"))
    }

    /// Waits until a JavaScript expression is true in the page.
    pub fn wait_for(&mut self, expression: &str) {
        let poll = format!(
            "new Promise((done) => {{ const look = () => ({expression}) ? done(true) : setTimeout(look, 5); look(); }})"
        );
        let request = json!({ "expression": poll, "awaitPromise": true });
        let mut last = Value::Null;
        for _ in 0..WAIT_ATTEMPTS_MAX {
            // If the page loads another document, this script ends with an error or without a result. Start it again then.
            match self.browser.try_ask(Some(&self.session), "Runtime.evaluate", request.clone()) {
                Ok(answer) if answer["result"]["value"] == true => return,
                Ok(answer) => last = answer,
                Err(error) => {
                    let has_left = ["navigated", "context"].iter().any(|word| error.to_string().contains(word));
                    assert!(has_left, "{expression}: {error}");
                    last = error;
                }
            }
            #[allow(clippy::disallowed_methods, reason = "the browser runs in real time")]
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        panic!("{expression} fails again and again: {last}");
    }

    /// Makes the page draw its current state.
    pub fn draw(&mut self) {
        let _: bool = self.get("raft.show(), true");
    }

    /// Runs JavaScript statements in the page. They may use `await`.
    pub fn run(&mut self, script: &str) {
        let _: bool = self.get(&format!("(async () => {{ {script}\n return true; }})()"));
    }

    /// Returns the text of an element, with plain spaces.
    pub fn text(&mut self, selector: &str) -> String {
        let text: String = self.get(&format!("raft.show(), document.querySelector({}).textContent", json!(selector)));
        text.replace(['\u{a0}', '\u{202f}'], " ")
    }

    /// Returns how many elements that can be seen match a selector.
    pub fn count(&mut self, selector: &str) -> u64 {
        let all = format!("[...document.querySelectorAll({})]", json!(selector));
        self.get(&format!(
            "raft.show(), {all}.filter((one) => one.checkVisibility({{visibilityProperty: true}})).length"
        ))
    }

    /// Lets the page move as for most users, but only during [`watch`](Self::watch). So the test decides how much time
    /// passes between two actions, however busy the machine is.
    pub fn take_over_frames(&mut self) {
        self.run("window.requestAnimationFrame = ((frame) => { window.lastFrame = new Promise((done) => frame(done)); return () => {}; })(requestAnimationFrame); await lastFrame;");
        self.allow_motion();
    }

    /// Plays the frames of this many milliseconds on the screen.
    pub fn watch(&mut self, ms: u64) {
        self.run(&format!(
            "for (let ms = 100; ms <= {ms}; ms += 100) {{ raft.player.tick(100); if (ms % 1000 === 100) raft.show(); }} raft.show();"
        ));
    }

    /// Changes the end of the address, as a link that is pasted into the tab does, and waits until the page has followed.
    pub fn go_to(&mut self, hash: &str) {
        self.run(&format!("history.replaceState(null, '', {}); await raft.followAddress(); raft.show();", json!(hash)));
    }

    /// Loads the page anew in this tab, with `hash` at the end of its address.
    pub fn reload(&mut self, hash: &str) {
        let page: String = self.get("location.href.split('#')[0]");
        for url in ["about:blank".to_owned(), format!("{page}{hash}")] {
            self.ask("Page.navigate", json!({ "url": url }));
        }
        self.wait_for("window.raft");
    }

    /// Opens a file in the page, whose content is the value of a JavaScript expression. Waits until the page has read it.
    pub fn open_file(&mut self, name: &str, content: &str) {
        self.run(&format!(
            "await raft.open(new File([{content}].flat(), {})); raft.player.pause(); raft.show();",
            json!(name)
        ));
    }

    /// Gives the window another size.
    pub fn resize(&mut self, width: u64, height: u64) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.ask("Emulation.setDeviceMetricsOverride", size);
    }

    /// Moves the run to this virtual time.
    pub fn seek(&mut self, us: u64) {
        let _: bool = self.get(&format!("raft.player.seek({us}), true"));
        self.draw();
    }

    /// Sends a request to the lab in the page, and returns the answer.
    pub fn call(&mut self, request: &Value) -> Value {
        self.get(&format!("raft.call({request})"))
    }

    /// Scrolls an element into view, and returns the position of its centre.
    pub fn middle(&mut self, selector: &str) -> (f64, f64) {
        let selector = json!(selector);
        // Draw first, and twice: a change may move the element, and a text of another length may move it again.
        self.get(&format!(
            "(() => {{ raft.show(); raft.show(); const element = document.querySelector({selector}); \
             element.scrollIntoView({{block: 'nearest'}}); const box = element.getBoundingClientRect(); \
             if (!box.width) throw new Error('nobody can click on ' + {selector}); \
             return [box.x + box.width / 2, box.y + box.height / 2]; }})()"
        ))
    }

    /// Clicks on the centre of the first element that matches `selector`.
    pub fn click(&mut self, selector: &str) {
        let at = self.middle(selector);
        self.drag(at, at, 0);
    }

    /// Clicks on the first element that matches `selector` and has this text.
    pub fn click_text(&mut self, selector: &str, text: &str) {
        let selector = json!(selector);
        let label = json!(text);
        let marked: bool = self.get(&format!(
            "(() => {{ for (const old of document.querySelectorAll('[data-clicked]')) delete old.dataset.clicked; \
             const found = [...document.querySelectorAll({selector})].find( \
             (one) => one.checkVisibility() && one.textContent.trim() === {label}); \
             if (found) found.dataset.clicked = true; return Boolean(found); }})()"
        ));
        assert!(marked, "there is no {text:?}");
        self.click("[data-clicked]");
    }

    /// Drags the mouse from one point to another. `modifiers` says which keys are held down: 8 is Shift.
    pub fn drag(&mut self, from: (f64, f64), to: (f64, f64), modifiers: u64) {
        let middle = (f64::midpoint(from.0, to.0), f64::midpoint(from.1, to.1));
        let way = [("mouseMoved", middle), ("mouseMoved", to)].into_iter().filter(|_| from != to);
        for (kind, (x, y)) in
            [("mouseMoved", from), ("mousePressed", from)].into_iter().chain(way).chain([("mouseReleased", to)])
        {
            let held = if kind == "mouseMoved" && (x, y) == from { 0 } else { 1 };
            let event = json!({ "type": kind, "x": x, "y": y, "button": if held == 1 { "left" } else { "none" }, "buttons": held, "clickCount": 1, "modifiers": modifiers });
            self.ask("Input.dispatchMouseEvent", event);
        }
        self.draw();
    }

    /// Presses a key: a character, or a key with a name such as `Enter`.
    pub fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Enter" => (13, "\r"),
            "Escape" => (27, ""),
            "Tab" => (9, ""),
            " " => (32, " "),
            "PageUp" => (33, ""),
            "PageDown" => (34, ""),
            "ArrowLeft" => (37, ""),
            "ArrowRight" => (39, ""),
            "ArrowDown" => (40, ""),
            character => (0, character),
        };
        for kind in ["keyDown", "keyUp"] {
            let text = if kind == "keyDown" { text } else { "" };
            let event = json!({ "type": kind, "key": key, "text": text, "windowsVirtualKeyCode": code });
            self.ask("Input.dispatchKeyEvent", event);
        }
        self.draw();
    }

    /// Enters a text where the focus is, as pasting it does.
    pub fn paste(&mut self, text: &str) {
        self.ask("Input.insertText", json!({ "text": text }));
    }

    /// Returns the page's errors and console messages, and its requests to the network. There should be none.
    pub fn console_errors(&mut self) -> Vec<String> {
        let events = self.browser.take_events(&self.session);
        let bad = events.iter().filter(|event| match event["method"].as_str() {
            Some("Runtime.exceptionThrown" | "Runtime.consoleAPICalled" | "Log.entryAdded") => true,
            Some("Network.requestWillBeSent") => {
                let address = event["params"]["request"]["url"].as_str().unwrap_or_default();
                !["file:", "data:", "blob:"].iter().any(|scheme| address.starts_with(scheme))
            }
            _ => false,
        });
        bad.map(|event| event["params"].to_string()).collect()
    }

    /// Returns the nodes of the accessibility tree, which screen readers use.
    pub fn accessibility(&mut self) -> Vec<Value> {
        let mut tree = self.ask("Accessibility.getFullAXTree", json!({}));
        tree["nodes"].as_array_mut().map(std::mem::take).unwrap_or_default()
    }
}

impl Drop for Tab {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            let target = self.target.take();
            self.browser.ask(None, "Target.closeTarget", json!({ "targetId": target }));
        }
    }
}
