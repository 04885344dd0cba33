//! Tests the web page served by `roomraft demo`.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
};

use nix::sys::signal::Signal;
use test_support::signals::send;

use crate::chromium::Browser;

/// A running demo. Dropping it stops the demo and its nodes.
struct Demo(Child);

impl Drop for Demo {
    fn drop(&mut self) {
        send(&self.0, Signal::SIGTERM);
        let _ = self.0.wait();
    }
}

/// Starts the demo and waits until visitors may kill nodes. Also returns the page's URL.
fn started() -> (Demo, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roomraft"));
    command.args(["demo", "--keep", "--players", "8", "--seconds", "3"]).stdout(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    let mut lines = BufReader::new(child.stdout.take().expect("its output")).lines().map(|line| line.expect("UTF-8"));
    let demo = Demo(child);
    let first = lines.next().expect("a line");
    let address = first.split(' ').find(|word| word.starts_with("http://")).expect("the page comes first").to_owned();
    assert!(lines.any(|line| line.contains("go on until Ctrl-C")), "the cluster is kept");
    // Keep draining the demo's output.
    std::thread::spawn(move || lines.for_each(drop));
    (demo, address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn demo_page_in_chromium_recovers_after_its_button_kills_the_server() {
    let (_demo, address) = tokio::task::spawn_blocking(started).await.expect("the demo runs");
    let browser = Browser::start();
    let mut page = browser.open(&address).await;
    let text = "document.body.innerText";
    page.until("document.querySelectorAll('#arena i').length > 1", text).await;
    page.until("Boolean(document.querySelector('.yours'))", text).await;
    // Find and click the button in one step, because the page keeps re-rendering it.
    let own = "[...document.querySelectorAll('section')].find((server) => server.querySelector('.yours'))";
    let click = format!("(button => (button?.click(), Boolean(button)))({own}?.querySelector('button'))");
    page.until(&click, text).await;
    page.until(
        "/again after \\d+ ms, and (nothing was|the last \\d+ ms of play were) lost/.test(cost.innerText)",
        text,
    )
    .await;
    page.until("document.querySelectorAll('#arena i').length > 1", text).await;
}
