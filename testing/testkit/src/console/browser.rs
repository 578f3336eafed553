//! A headless Chromium, controlled through WebDriver.

use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::http;
use crate::process::{Process, free_port, wait_until};

/// How long anything may take on a busy machine.
pub const LIMIT: Duration = Duration::from_secs(60);

/// Dropping it closes the browser.
#[derive(Debug)]
pub struct Browser {
    _driver: Process,
    port: u16,
    /// The path of the WebDriver session.
    session: String,
}

impl Browser {
    /// Starts a browser that keeps its files and its downloads in `dir`.
    pub fn start(dir: &Path) -> Self {
        let port = free_port();
        let temporary = [("TMPDIR", dir.to_str().unwrap())];
        let driver =
            Process::start_with_env("chromedriver", [format!("--port={port}")], &temporary);
        let mut driver = driver.expect("chromium-driver must be installed: run `./dev setup test`");
        driver.wait_for_port(port, LIMIT).unwrap();
        let mut browser = Browser { _driver: driver, port, session: "/session".to_owned() };
        let options = json!({
            // Chromium has no sandbox if root runs it, and containers have little shared memory.
            "args": [
                "--headless", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu",
                "--hide-scrollbars", "--no-proxy-server",
            ],
            "prefs": {"download.default_directory": dir},
        });
        let session = browser
            .post("", &json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": options}}}));
        browser.session = format!("/session/{}", session["sessionId"].as_str().unwrap());
        let size = json!({"width": 1200, "height": 760, "deviceScaleFactor": 1, "mobile": false});
        browser.post(
            "/goog/cdp/execute",
            &json!({"cmd": "Emulation.setDeviceMetricsOverride", "params": size}),
        );
        browser
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Result<Value, String> {
        let line = format!("{method} {}{path} HTTP/1.1", self.session);
        let reply = http::request(self.port, &line, &["Host: localhost"], body)
            .map_err(|error| error.to_string())?;
        let mut answer: Value =
            serde_json::from_str(&reply.body).map_err(|error| error.to_string())?;
        if reply.status == 200 {
            Ok(answer["value"].take())
        } else {
            Err(answer["value"]["message"].to_string())
        }
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        self.send("POST", path, &body.to_string())
            .unwrap_or_else(|error| panic!("{path} {body}: {error}"))
    }

    fn try_script(&self, script: &str) -> Result<Value, String> {
        self.send("POST", "/execute/sync", &json!({"script": script, "args": []}).to_string())
    }

    /// Runs the body of a function in the page.
    pub fn script(&self, script: &str) -> Value {
        self.try_script(script).unwrap()
    }

    /// Does something that leads to another page of the console, and waits for all of it.
    fn navigate(&self, action: impl FnOnce()) {
        self.script("window.isLeft = true");
        action();
        let is_new = "return !window.isLeft && document.readyState == 'complete' && \
                      !!document.querySelector('main')";
        assert!(
            wait_until(LIMIT, || self.try_script(is_new) == Ok(true.into())),
            "no new page after {}",
            self.text("body")
        );
        self.save_screenshot();
    }

    /// Saves a picture of the page in the directory `$BINLOG_SCREENSHOTS`, if that is set.
    fn save_screenshot(&self) {
        let Some(dir) = std::env::var_os("BINLOG_SCREENSHOTS") else { return };
        let number = std::fs::read_dir(&dir).unwrap().count();
        let file = Path::new(&dir).join(format!("{number:03}.png"));
        std::fs::write(file, self.picture("light")).unwrap();
    }

    /// Loads a page.
    pub fn open(&self, url: &str) {
        self.navigate(|| drop(self.post("/url", &json!({"url": url}))));
    }

    /// Loads a page again and again while its text `is_old`. Pages end at the slowest pump.
    #[track_caller]
    pub fn reload_while(&self, url: &str, is_old: impl Fn(&str) -> bool) {
        let has_changed = wait_until(LIMIT, || {
            self.open(url);
            !is_old(&self.text("main"))
        });
        assert!(has_changed, "the page stays:\n{}", self.text("main"));
    }

    /// Loads a page again and again until it has this text.
    #[track_caller]
    pub fn reload_until(&self, url: &str, expected: &str) {
        self.reload_while(url, |page| !page.contains(expected));
    }

    /// The last command of the page that contains `part`, as its button would copy it.
    #[track_caller]
    pub fn command(&self, part: &str) -> String {
        let commands = self.script(
            "return [...document.querySelectorAll('.command code')].map(code => code.textContent)",
        );
        let commands: Vec<String> = serde_json::from_value(commands).unwrap();
        let command = commands.into_iter().rfind(|command| command.contains(part));
        command.unwrap_or_else(|| panic!("no command with {part:?} in:\n{}", self.text("main")))
    }

    /// The text of the first element with this CSS selector. Numbers have normal spaces.
    pub fn text(&self, selector: &str) -> String {
        let text = self.script(&format!(
            "return document.querySelector({})?.innerText ?? ''",
            json!(selector)
        ));
        text.as_str().unwrap().replace('\u{202f}', " ")
    }

    /// Fails unless the page has this text.
    #[track_caller]
    pub fn sees(&self, expected: &str) {
        let text = self.text("main");
        assert!(text.contains(expected), "{expected:?} is not in:\n{text}");
    }

    fn find(&self, xpath: &str) -> Value {
        let found =
            self.send("POST", "/element", &json!({"using": "xpath", "value": xpath}).to_string());
        found.unwrap_or_else(|error| panic!("{error} in:\n{}", self.text("body")))
    }

    /// Clicks the first element with this XPath.
    pub fn click(&self, xpath: &str) {
        let element = self.find(xpath);
        let id = element.as_object().unwrap().values().next().unwrap().as_str().unwrap();
        self.post(&format!("/element/{id}/click"), &json!({}));
    }

    /// Clicks an element, and waits for the next page.
    pub fn follow(&self, xpath: &str) {
        self.navigate(|| self.click(xpath));
    }

    /// Follows the first link or button of the content with this text.
    pub fn choose(&self, label: &str) {
        self.follow(&format!("//main//*[self::a or self::button][.='{label}']"));
    }

    /// Presses a key, and waits for the next page.
    pub fn press(&self, key: &str) {
        let actions = json!([{"type": "keyDown", "value": key}, {"type": "keyUp", "value": key}]);
        self.act(&json!({"type": "key", "id": "keys", "actions": actions}));
    }

    /// Drags from the middle of an element to the right, and waits for the next page.
    pub fn drag(&self, xpath: &str, pixels: i32) {
        let to =
            |x: i32| json!({"type": "pointerMove", "origin": self.find(xpath), "x": x, "y": 0});
        let [down, up] =
            ["pointerDown", "pointerUp"].map(|action| json!({"type": action, "button": 0}));
        self.act(
            &json!({"type": "pointer", "id": "mouse", "actions": [to(0), down, to(pixels), up]}),
        );
    }

    fn act(&self, source: &Value) {
        self.navigate(|| drop(self.post("/actions", &json!({"actions": [source]}))));
    }

    /// Returns the visible part of the page as a PNG. `scheme` is `light` or `dark`.
    pub fn picture(&self, scheme: &str) -> Vec<u8> {
        let features = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.post(
            "/goog/cdp/execute",
            &json!({"cmd": "Emulation.setEmulatedMedia", "params": features}),
        );
        BASE64_STANDARD
            .decode(self.send("GET", "/screenshot", "").unwrap().as_str().unwrap())
            .unwrap()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.send("DELETE", "", "");
    }
}
