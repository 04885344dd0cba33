//! Sends signals to a test's child processes.

use std::process::Child;

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use rustix::process::{self, WaitId, WaitIdOptions, waitid};

/// Sends a signal to a child process. For SIGSTOP, waits until all threads have stopped, because the process can still
/// respond until then.
pub fn send(child: &Child, signal: Signal) {
    let id = Pid::from_raw(i32::try_from(child.id()).expect("a process id"));
    kill(id, signal).expect("the process takes the signal");
    if signal == Signal::SIGSTOP {
        // nix has no `waitid` on macOS.
        waitid(WaitId::Pid(process::Pid::from_child(child)), WaitIdOptions::STOPPED).expect("the process stops");
    }
}
