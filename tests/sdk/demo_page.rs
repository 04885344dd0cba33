//! The page that `roomraft demo` prints first.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
};

use nix::sys::signal::Signal;
use test_support::signals::send;

use crate::chromium::Browser;

/// The demo with its nodes; they end with it.
struct Demo(Child);

impl Drop for Demo {
    fn drop(&mut self) {
        send(&self.0, Signal::SIGTERM);
        let _ = self.0.wait();
    }
}

/// Starts the demo and waits until visitors may kill nodes; gives the address of its page.
fn started() -> (Demo, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roomraft"));
    command.args(["demo", "--keep", "--players", "8", "--seconds", "3"]).stdout(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    let mut lines = BufReader::new(child.stdout.take().expect("its output")).lines().map(|line| line.expect("UTF-8"));
    let demo = Demo(child);
    let first = lines.next().expect("a line");
    let address = first.split(' ').find(|word| word.starts_with("http://")).expect("the page comes first").to_owned();
    assert!(lines.any(|line| line.contains("go on until Ctrl-C")), "the cluster is kept");
    // The demo goes on to print.
    std::thread::spawn(move || lines.for_each(drop));
    (demo, address)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn a_visitor_in_chromium_plays_on_after_killing_the_server_of_its_room() {
    let (_demo, address) = tokio::task::spawn_blocking(started).await.expect("the demo runs");
    let browser = Browser::start();
    let mut page = browser.open(&address).await;
    let text = "document.body.innerText";
    page.until("document.querySelectorAll('#arena i').length > 1", text).await;
    page.until("Boolean(document.querySelector('.yours'))", text).await;
    // The page draws its buttons anew all the time.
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
