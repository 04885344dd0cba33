//! Tests requests sent from a browser while the room's server crashes.

use serde_json::json;
use test_support::{
    process::{ARGUMENTS, Cluster},
    shop,
};

use crate::{
    chromium::Browser,
    in_chromium::{join, page_with_client, server_of},
};

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        shop::serve();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn requests_made_in_chromium_run_once_despite_a_server_crash() {
    let mut cluster = Cluster::new(3, &[]);
    for node in &mut cluster.nodes {
        node.serve_by("requests::serve");
        node.set_flags_as_variables();
    }
    cluster.start().await;
    let browser = Browser::start();
    let mut page = page_with_client(&browser, &cluster, &cluster.nodes[0].gateway).await;
    join(&mut page, "joinOrCreate('shop')").await;
    let shop = "
        Object.assign(globalThis, { receipts: [], uncertain: [], isDone: false })
        room.onStatus((_, detail) => uncertain.push(...detail.uncertain))
        globalThis.lanes = Promise.all([0, 1, 2].map(async (lane) => {
            for (let count = 0; !isDone; count++) {
                const id = `${lane}-${count}`
                const place = await room.request('buy', { id }, { timeoutMs: 60_000 })
                receipts.push(room.state.bought[place - 1] === id)
            }
        }))
        Promise.all([room.request('refuse'), room.request('never', null, { timeoutMs: 1 })].map((r) => r.catch((e) => e.code)))
    ";
    assert_eq!(page.run(shop).await, Ok(json!(["REFUSED", "TIMEOUT"])));
    page.until("receipts.length > 10", "told").await;
    let victim = server_of(&mut page, &cluster).await;
    cluster.nodes[victim].kill();
    page.until("told.includes('playing')", "told").await;
    let result = "
        isDone = true
        lanes.then(() => [receipts.every(Boolean), room.state.bought.length - receipts.length, uncertain])
    ";
    assert_eq!(page.run(result).await, Ok(json!([true, 0, []])));
}
