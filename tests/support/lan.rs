//! Machines on one switch, as network namespaces. Needs `ip` and user namespaces.
//!
//! Machine N has the address 10.0.0.N, which is also the name of its namespace. This program is 10.0.0.9.

use std::{env, process::Command};

/// The variable which tells a program that it has a network of its own.
pub const INSIDE: &str = "TEST_IN_NAMESPACE";

/// Returns a command that runs this program in new namespaces, with [`INSIDE`] set. All its processes end with it.
pub fn this_program_inside() -> Command {
    let mut unshare = Command::new("unshare");
    unshare.args(["--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child"]);
    // As process 1, the shell collects the nodes that have exited.
    unshare.args(["bash", "-c", r#""$0" "$@"; exit"#]).arg(env::current_exe().expect("this program"));
    unshare.env(INSIDE, "1");
    unshare
}

/// Creates the switch and up to eight machines.
pub fn create(count: usize) -> Vec<Machine> {
    assert!(env::var_os(INSIDE).is_some(), "this would change the real network");
    shell(&format!(
        "mount -t tmpfs tmpfs /run
        ip link set lo up
        ip link add lan type bridge
        ip addr add 10.0.0.9/24 dev lan
        ip link set lan up
        for n in $(seq {count}); do
          ip netns add 10.0.0.$n
          ip link add port$n type veth peer name eth0 netns 10.0.0.$n
          ip link set port$n master lan up
          ip -n 10.0.0.$n addr add 10.0.0.$n/24 dev eth0
          ip -n 10.0.0.$n link set eth0 up
          ip -n 10.0.0.$n link set lo up
        done"
    ));
    (1..=count).map(Machine).collect()
}

#[derive(Clone, Copy)]
pub struct Machine(usize);

impl Machine {
    pub fn ip(self) -> String {
        format!("10.0.0.{}", self.0)
    }

    /// A command that runs its further arguments on this machine.
    pub fn enter(self) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", self.ip())]
    }

    /// From now on it answers nothing, not even ARP.
    pub fn unplug(self) {
        shell(&format!("ip link set port{} down", self.0));
    }

    pub fn plug_in(self) {
        shell(&format!("ip link set port{} up", self.0));
    }

    /// Drops all packets between the two machines. Like the next two, it needs `nft`.
    pub fn cut_from(self, other: Self) {
        self.drop_incoming(&format!("ip saddr {}", other.ip()));
        other.drop_incoming(&format!("ip saddr {}", self.ip()));
    }

    /// Drops the packets that arrive at a port.
    pub fn block_port(self, port: u16) {
        self.drop_incoming(&format!("meta l4proto {{ tcp, udp }} th dport {port}"));
    }

    /// Lets all packets in again.
    pub fn open_firewall(self) {
        self.nft("flush ruleset");
    }

    fn drop_incoming(self, matching: &str) {
        let chain = "add table ip cut; add chain ip cut arrivals { type filter hook input priority 0; }";
        self.nft(&format!("{chain}; add rule ip cut arrivals {matching} drop"));
    }

    fn nft(self, commands: &str) {
        shell(&format!("{} nft '{commands}'", self.enter().join(" ")));
    }

    /// Removes `other` from this machine's ARP cache, as Linux does after 20 to 55 s of silence.
    pub fn forget(self, other: Self) {
        shell(&format!("ip -n {} neigh flush to {}", self.ip(), other.ip()));
    }

    /// The most bytes that any of its UDP sockets has in its send buffer.
    pub fn unsent_bytes(self) -> usize {
        let sockets = shell(&format!("{} cat /proc/net/udp", self.enter().join(" ")));
        let queues = sockets.lines().filter_map(|line| line.split_whitespace().nth(4)?.split_once(':'));
        queues.map(|(unsent, _)| usize::from_str_radix(unsent, 16).expect("a number")).max().expect("a socket")
    }
}

fn shell(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", &format!("PATH=$PATH:/usr/sbin\n{script}")]).output().expect("sh");
    assert!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
