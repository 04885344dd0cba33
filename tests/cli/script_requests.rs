//! A script's request whose server dies after the target has answered. The suite `scripts` has the other cases.

use serde_json::json;
use test_support::{
    command::roomraft,
    process::Cluster,
    wait::until,
    web_backend::{BACKEND_KEY, persist},
};

const TOKEN: &str = "the-token-of-these-tests";
const SCRIPT: &str = "export default {
    settings: { named: true },
    state: () => ({ credits: 0 }),
    onRemoteRequest(room, type) {
        if (type === 'pay') room.request('bank:ada', 'credit'), room.dispose()
        if (type === 'credit') room.state.credits++
        return room.state.credits
    },
}";

#[tokio::test]
#[ignore = "needs faketime, and --all-features for its failpoint"]
async fn a_handled_request_is_not_repeated_even_by_a_retry_after_two_hours() {
    for minutes_down in [0, 120] {
        let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1", "--room", "bank=bank.js"]);
        std::fs::write(cluster.folder.path().join("bank.js"), SCRIPT).expect("written");
        let node = &mut cluster.nodes[0];
        node.run_in(cluster.folder.path());
        node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
        node.set_variable("ROOMRAFT_OPS_TOKEN", TOKEN);
        node.failpoints = "delivery::answered=sleep(60000)".to_owned();
        node.start();
        node.ready().await;
        let ops = [node.ops.clone()];
        persist(&ops, "request", "pay", &json!({ "roomId": "bank:bob", "type": "pay" })).await;
        until("the crash point", async || node.log().contains("crash point delivery").then_some(()).ok_or(())).await;
        node.kill();

        node.failpoints.clear();
        node.set_clock_ahead(minutes_down);
        node.start();
        let until_failed = async |count| {
            let failed =
                async || Some(node.http("/services").await.ok()?["services"]["roomraft/rooms"]["failed"].take());
            until("the backlog", async || failed().await.filter(|failed| *failed == count).ok_or("not yet")).await
        };
        node.ready().await;
        if minutes_down > 0 {
            until_failed(json!(1)).await;
            let mut retry = roomraft();
            retry.args(["backlog", "roomraft/rooms", "--retry", "--ops", &ops[0]]).env("ROOMRAFT_OPS_TOKEN", TOKEN);
            assert!(retry.output().expect("it starts").status.success());
        }
        // An empty backlog is not listed.
        until_failed(json!(null)).await;
        let read = persist(&ops, "request", "read", &json!({ "roomId": "bank:ada", "type": "read" })).await;
        assert_eq!(read["answer"], 1, "after {minutes_down} minutes");
    }
}
