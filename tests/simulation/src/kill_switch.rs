//! Ends a simulated process at any instant, even inside a hook, as a stack overflow does.
//!
//! A task cannot drop its own runtime, so such a process runs until the end of the current millisecond. Nothing that it
//! sends or writes meanwhile has an effect.

use std::{
    fs::File,
    io::Write,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use crate::{machine::Machine, node::Common};

/// Disconnects one process from the network and from its disk.
#[derive(Debug)]
pub(crate) struct KillSwitch {
    node: usize,
    common: Common,
    machine: Arc<Machine>,
    /// The data directory of the node's next process.
    pub(crate) next_data: PathBuf,
    is_dead: AtomicBool,
}

impl KillSwitch {
    pub(crate) fn new(node: usize, common: Common, machine: Arc<Machine>, next_data: PathBuf) -> Self {
        Self { node, common, machine, next_data, is_dead: AtomicBool::new(false) }
    }

    /// Ends the process. The kernel closes its sockets after `close_delay_ms`; `None` is a power cut. Returns `false`
    /// if the process was already dead.
    pub(crate) fn kill(&self, close_delay_ms: Option<u64>) -> bool {
        if self.is_dead.swap(true, Ordering::Relaxed) {
            return false;
        }
        let (Common { world, network, tcp, .. }, power) = (&self.common, close_delay_ms.is_none());
        world.trace("crash", &[self.node as u64, u64::from(power)]);
        network.unplug(self.node);
        tcp.kill(self.node, close_delay_ms);
        world.rules(|rules| rules.witnesses.seems_dead(self.node));
        self.machine.crash(power, &self.next_data).expect("the folder for the simulation can be written");
        true
    }

    /// Like `kill`, and leaves the notices that the handler of SIGABRT writes.
    pub(crate) fn abort(&self, close_delay_ms: u64) -> bool {
        const NOTICE: &[u8] = b"X";
        if self.is_dead() {
            return false;
        }
        self.common.tcp.send_with_markers(self.node, NOTICE);
        self.kill(Some(close_delay_ms));
        if let Ok(mut markers) = File::options().write(true).open(self.next_data.join("crash-markers")) {
            markers.write_all(NOTICE).expect("the folder for the simulation can be written");
        }
        true
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.is_dead.load(Ordering::Relaxed)
    }
}
