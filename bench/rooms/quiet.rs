//! The part `quiet`: the memory of rooms with a script, and what stays of it when they have ended.

use bench_support::{
    Options,
    child::resident,
    figures::{Figure, count},
};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use test_support::{
    process::Node,
    web_backend::{BACKEND_KEY, call},
};

const SCRIPT: &str =
    "export default { state: () => ({ clicks: 0 }), inputs: { click: (room) => ++room.state.clicks } }";

pub fn measure(options: &Options) -> Vec<Figure> {
    let (rooms, turns) = (options.number("--rooms", 500, 5000), options.number("--turns", 2, 5));
    let folder = tempfile::tempdir().expect("a throwaway folder");
    std::fs::write(folder.path().join("quiet.js"), SCRIPT).expect("written");
    let mut node = Node::new(folder.path(), "s1")
        .with(&["--adapter", "memory", "--capacity", &rooms.to_string(), "--room", "quiet=quiet.js"])
        .with_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
    node.run_in(folder.path());
    node.start();
    let runtime = bench_support::runtime();
    runtime.block_on(node.ready());
    let process = node.process().expect("a process").to_string();
    let kib = || count(usize::try_from(resident(&process)).expect("it fits")) / 1024.0;
    let at_rest = kib();
    // The allocator keeps freed memory for a while, so a leak shows as a peak that rises with each turn.
    let turn = |number| {
        let created = runtime.block_on(call_each(&node, "create", vec![json!({ "roomType": "quiet" }); rooms]));
        let each = (kib() - at_rest) / count(rooms);
        runtime.block_on(call_each(
            &node,
            "end",
            created.iter().map(|room| json!({ "roomId": room["roomId"] })).collect(),
        ));
        Figure::alone(format!("{rooms} quiet rooms, turn {number}: memory for a room"), each, "KiB")
    };
    (1..=turns).map(turn).collect()
}

async fn call_each(node: &Node, route: &str, bodies: Vec<Value>) -> Vec<Value> {
    let send = async |body| {
        let (status, answer) = call(&node.ops, route, None, &body).await;
        assert_eq!(status, 200, "{answer}");
        answer
    };
    stream::iter(bodies).map(send).buffer_unordered(8).collect().await
}
