//! Headless Chromium, controlled through its remote debugging protocol.

use std::{
    os::unix::process::CommandExt,
    process::{Child, Command, Stdio},
};

use futures_util::{SinkExt, StreamExt};
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use serde_json::{Value, json};
use test_support::wait::{DEADLINE, until};
use tokio::{net::TcpStream, time::timeout};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async, tungstenite::Message};

/// A running browser; dropping it ends all its processes.
pub(crate) struct Browser {
    process: Child,
    profile: tempfile::TempDir,
}

/// One open page.
pub(crate) struct Page {
    devtools: WebSocketStream<MaybeTlsStream<TcpStream>>,
    last_id: u64,
}

impl Browser {
    pub(crate) fn start() -> Self {
        Self::with_flags(&[])
    }

    pub(crate) fn with_flags(flags: &[&str]) -> Self {
        let profile = tempfile::tempdir().expect("a throwaway folder");
        let process = Command::new("chromium")
            // Chromium's sandbox does not work as root, and containers have little shared memory.
            .args(["--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu", "--no-first-run"])
            .args(["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"])
            .args(flags)
            .args(["--remote-debugging-port=0", "about:blank"])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .expect("chromium is installed, as tests/run does it");
        Self { process, profile }
    }

    /// Opens a page, and waits until it has loaded.
    pub(crate) async fn open(&self, url: &str) -> Page {
        let file = self.profile.path().join("DevToolsActivePort");
        let (port, path) = until("the browser's start", async || {
            let text = std::fs::read_to_string(&file).map_err(|error| error.to_string())?;
            text.split_once('\n').map(|(port, path)| (port.to_owned(), path.to_owned())).ok_or(text)
        })
        .await;
        let mut browser = Page::to(&format!("ws://127.0.0.1:{port}{path}")).await;
        let made = browser.call("Target.createTarget", json!({ "url": url })).await.expect("a new page");
        let target = made["targetId"].as_str().expect("a name");
        let mut page = Page::to(&format!("ws://127.0.0.1:{port}/devtools/page/{target}")).await;
        until("the page", async || {
            let state = page.run("location.href + document.readyState").await?;
            if state == format!("{url}complete") { Ok(()) } else { Err(state.to_string()) }
        })
        .await;
        page
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let group = Pid::from_raw(i32::try_from(self.process.id()).expect("a process id"));
        // The process may have exited already.
        let _ = killpg(group, Signal::SIGKILL);
        let _ = self.process.wait();
    }
}

impl Page {
    async fn to(url: &str) -> Self {
        let connected = timeout(DEADLINE, connect_async(url)).await.expect("an answer in time");
        Self { devtools: connected.expect("the browser listens").0, last_id: 0 }
    }

    /// Evaluates `script` and returns its result, awaiting it if it is a promise.
    ///
    /// # Errors
    /// Returns the exception if the script throws.
    pub(crate) async fn run(&mut self, script: &str) -> Result<Value, String> {
        let input = json!({ "expression": script, "awaitPromise": true, "returnByValue": true });
        let answer = self.call("Runtime.evaluate", input).await?;
        match answer.get("exceptionDetails") {
            None => Ok(answer["result"]["value"].clone()),
            Some(thrown) => Err(thrown["exception"]["description"].as_str().unwrap_or("an exception").to_owned()),
        }
    }

    /// Waits until the expression `holds` is true. On timeout, reports the value of the expression `shown`.
    pub(crate) async fn until(&mut self, holds: &str, shown: &str) {
        until(holds, async || {
            if self.run(holds).await? == json!(true) { Ok(()) } else { Err(self.run(shown).await?.to_string()) }
        })
        .await;
    }

    /// Waits until the page shows this text.
    pub(crate) async fn shows(&mut self, text: &str) {
        self.shows_in("body", text).await;
    }

    /// Waits until the element with this selector shows this text.
    pub(crate) async fn shows_in(&mut self, selector: &str, text: &str) {
        let element = format!("document.querySelector({})", json!(selector));
        let holds = format!("{element}.checkVisibility() && {element}.innerText.includes({})", json!(text));
        self.until(&holds, "document.body.innerText").await;
    }

    /// Replaces the text of an input, and leaves it.
    pub(crate) async fn fill(&mut self, selector: &str, text: &str) {
        let input = format!("Object.assign(document.querySelector({}), {{ value: {} }})", json!(selector), json!(text));
        let script = format!("for (const kind of ['input', 'change']) {input}.dispatchEvent(new Event(kind))");
        self.run(&script).await.expect("an input");
    }

    pub(crate) async fn press_enter(&mut self) {
        for kind in ["keyDown", "keyUp"] {
            let key = json!({ "type": kind, "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13 });
            self.call("Input.dispatchKeyEvent", key).await.expect("an open page");
        }
    }

    /// Makes the page's next timeouts expire so many times as fast.
    pub(crate) async fn speed_up(&mut self, factor: u32) {
        let script = format!("(wait => {{ setTimeout = (run, ms) => wait(run, ms / {factor}) }})(setTimeout)");
        self.run(&script).await.expect("a page");
    }

    /// Clicks the button or link with this text, once there is one.
    pub(crate) async fn click(&mut self, text: &str) {
        let button = format!("[...document.querySelectorAll('button, a')].find(b => b.textContent === '{text}')");
        self.until(&format!("(found => (found?.click(), Boolean(found)))({button})"), "document.body.innerText").await;
    }

    /// Reloads the page, and waits until the new one has loaded.
    pub(crate) async fn reload(&mut self) {
        self.run("globalThis.isBeforeReload = true").await.expect("a page");
        self.call("Page.reload", json!({})).await.expect("an open page");
        self.until("!globalThis.isBeforeReload && document.readyState === 'complete'", "document.readyState").await;
    }

    /// Presses Back, and waits until the previous address is shown.
    pub(crate) async fn back(&mut self) {
        let history = until("the history", async || self.call("Page.getNavigationHistory", json!({})).await).await;
        let current = history["currentIndex"].as_u64().and_then(|index| usize::try_from(index).ok());
        let previous = &history["entries"][current.expect("an index") - 1];
        self.call("Page.navigateToHistoryEntry", json!({ "entryId": previous["id"] })).await.expect("an open page");
        self.until(&format!("location.href === {}", previous["url"]), "location.href").await;
    }

    /// Makes the page `frozen`, as the browser may do to a tab in the background, or `active` again.
    pub(crate) async fn set_lifecycle(&mut self, state: &str) {
        self.call("Page.setWebLifecycleState", json!({ "state": state })).await.expect("an open page");
    }

    /// Gives the page the screen of a small phone: 375 by 667 px.
    pub(crate) async fn use_phone(&mut self) {
        self.use_screen(375, 667, true).await;
    }

    /// Gives the page the screen of a laptop: 1,280 by 800 px.
    pub(crate) async fn use_laptop(&mut self) {
        self.use_screen(1280, 800, false).await;
    }

    async fn use_screen(&mut self, width: u32, height: u32, is_mobile: bool) {
        let screen = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": is_mobile });
        self.call("Emulation.setDeviceMetricsOverride", screen).await.expect("an open page");
    }

    /// Closes the tab.
    pub(crate) async fn close(mut self) {
        self.call("Page.close", json!({})).await.expect("an open page");
    }

    async fn call(&mut self, method: &str, params: Value) -> Result<Value, String> {
        self.last_id += 1;
        let call = json!({ "id": self.last_id, "method": method, "params": params }).to_string();
        self.devtools.send(Message::text(call)).await.expect("the browser lives");
        loop {
            let next = timeout(2 * DEADLINE, self.devtools.next()).await.expect("an answer in time");
            let Message::Text(text) = next.expect("the browser lives").expect("a message") else { continue };
            let answer: Value = serde_json::from_str(&text).expect("JSON");
            if answer["id"] == self.last_id {
                return answer.get("result").cloned().ok_or_else(|| answer["error"]["message"].to_string());
            }
        }
    }
}
