//! Controls the node processes on behalf of the clients and the fault injector.

use std::{
    collections::BTreeMap,
    env,
    io::{BufRead, BufReader, Write},
    net::SocketAddr,
    process::{Child, ChildStdin, Command, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use nix::sys::signal::Signal;
use parking_lot::Mutex;
use tempfile::TempDir;
use test_support::{network::Network, ports::free_address, signals::send};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    history::{Answer, Call},
    process::{Order, Registered, SETTINGS, Said, Settings},
};

/// The call timeout for each of the three nodes. Only some of the timeouts outlast an election.
const CALL_MAX: [Duration; 3] = [Duration::from_secs(3), Duration::from_secs(1), Duration::from_millis(400)];

/// A call's end time, and its answer if the outcome is known.
pub type Ended = (Instant, Option<Answer>);

/// Three nodes on a network that can be partitioned.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub network: Network,
    _folder: TempDir,
}

/// A node handle that stays valid across process restarts.
pub struct Node {
    settings: Settings,
    process: Mutex<Option<Process>>,
    registered: Mutex<Option<Registered>>,
}

struct Process {
    child: Child,
    orders: ChildStdin,
    answers: Arc<Answers>,
}

/// Reply channels of the pending requests to a process.
#[derive(Default)]
struct Answers {
    calls: Mutex<BTreeMap<u32, oneshot::Sender<Ended>>>,
    prepared: Mutex<Option<oneshot::Sender<Registered>>>,
}

impl Cluster {
    /// Starts three nodes and registers `rooms` rooms.
    pub async fn start(rooms: u32) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let listening: Vec<SocketAddr> = (0..3).map(|_| free_address()).collect();
        let (network, proxies) = Network::start(&listening).await;
        let node = |(at, listen): (usize, &SocketAddr)| {
            let mut peers = proxies.clone();
            peers.swap(0, at);
            let name = format!("s{at}");
            let (data_dir, call_max) = (folder.path().join(&name), CALL_MAX[at]);
            let settings = Settings { name, data_dir, listen: *listen, call_max, peers };
            let node = Node { settings, process: Mutex::default(), registered: Mutex::default() };
            node.start();
            node
        };
        let nodes: Vec<Node> = listening.iter().enumerate().map(node).collect();
        let registered = nodes[0].prepare(rooms).await;
        for node in &nodes {
            node.tell(&Order::Know(registered.clone()));
            *node.registered.lock() = Some(registered.clone());
        }
        Self { nodes, network, _folder: folder }
    }
}

impl Node {
    /// Starts the process. Calls wait until the node has joined the cluster.
    pub fn start(&self) {
        let mut child = Command::new(env::current_exe().unwrap())
            .args(["--ignored", "--exact", "process::node_process", "--nocapture"])
            .env(SETTINGS, serde_json::to_string(&self.settings).unwrap())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (orders, output) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
        let answers = Arc::new(Answers::default());
        let listening = Arc::clone(&answers);
        thread::spawn(move || listening.listen(output));
        let mut process = Process { child, orders, answers };
        if let Some(registered) = &*self.registered.lock() {
            process.tell(&Order::Know(registered.clone()));
        }
        *self.process.lock() = Some(process);
    }

    /// Sends SIGKILL and waits for the process to exit.
    ///
    /// # Panics
    /// If the process had already exited.
    pub fn kill(&self) {
        let Some(mut process) = self.process.lock().take() else { return };
        let ended = process.child.try_wait().unwrap();
        assert!(ended.is_none(), "node {} ended by itself: {ended:?}", self.settings.name);
        process.child.kill().unwrap();
        process.child.wait().unwrap();
    }

    /// Sends a signal to the process if it is running.
    pub fn signal(&self, signal: Signal) {
        if let Some(process) = &*self.process.lock() {
            send(&process.child, signal);
        }
    }

    /// The node's Raft listen address.
    pub fn address(&self) -> String {
        self.settings.listen.to_string()
    }

    /// Sends a command. Returns `false` if the process is not running.
    pub fn tell(&self, order: &Order) -> bool {
        self.process.lock().as_mut().is_some_and(|process| process.tell(order))
    }

    /// Makes a call. Returns `None` if the process is not running. The channel closes if the process exits before
    /// replying.
    pub fn call(&self, call: &Call) -> Option<oneshot::Receiver<Ended>> {
        let (sender, receiver) = oneshot::channel();
        let answers = Arc::clone(&self.process.lock().as_ref()?.answers);
        answers.calls.lock().insert(call.number, sender);
        self.tell(&Order::Call(call.clone())).then_some(receiver)
    }

    async fn prepare(&self, rooms: u32) -> Registered {
        let (sender, receiver) = oneshot::channel();
        *self.process.lock().as_ref().unwrap().answers.prepared.lock() = Some(sender);
        self.tell(&Order::Prepare { rooms });
        receiver.await.expect("the cluster forms")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.lock().take() {
            let _ = process.child.kill();
            let _ = process.child.wait();
        }
    }
}

impl Process {
    fn tell(&mut self, order: &Order) -> bool {
        writeln!(self.orders, "{}", serde_json::to_string(order).unwrap()).is_ok()
    }
}

impl Answers {
    /// Dispatches the process's replies until it exits.
    fn listen(&self, output: impl BufRead) {
        // Skip the test harness's output, which is not JSON.
        for said in output.lines().map_while(Result::ok).filter_map(|line| serde_json::from_str(&line).ok()) {
            match said {
                Said::Prepared(registered) => {
                    let waiting = self.prepared.lock().take();
                    waiting.expect("it was asked to").send(registered).expect("somebody waits");
                }
                Said::Ended { number, answer } => {
                    if let Some(waiting) = self.calls.lock().remove(&number) {
                        // The receiver is gone if the test round has already ended.
                        let _ = waiting.send((Instant::now(), answer));
                    }
                }
            }
        }
        self.calls.lock().clear();
        self.prepared.lock().take();
    }
}
