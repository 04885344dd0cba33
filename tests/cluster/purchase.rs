//! Tests that a purchase, which a shop room saves before confirming, survives when one of three servers is killed.

use std::{
    env,
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use roomraft::{
    adapter::DistributedAdapter,
    model::ServerId,
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
    room::{ManagerOptions, Player, RoomConfig, RoomContext, RoomError, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{ports::free_address, wait::until};

/// Environment variable that configures a child: `name|data directory|peer address|gateway port|peers|secret`.
const ORDERS: &str = "TEST_SHOP";

/// Saves each purchase before confirming it.
#[derive(Default)]
struct Shop {
    sold: Vec<Value>,
}

#[async_trait]
impl RoomHooks for Shop {
    async fn on_message(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        message_type: &str,
        data: Value,
    ) -> Result<(), RoomError> {
        if message_type == "buy" {
            self.sold.push(data.clone());
            ctx.save_now(self).await?;
            player.send("bought", &data);
        }
        Ok(())
    }

    async fn on_player_reconnected(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        player.send("sold", &json!(self.sold));
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        Some(json!(self.sold))
    }

    async fn restore(&mut self, _: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        self.sold = serde_json::from_value(state)?;
        Ok(())
    }
}

/// Runs a shop server until it is killed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of other tests"]
async fn serve() {
    let orders = env::var(ORDERS).expect("started by the other test");
    let [name, folder, listen, port, peers, secret] =
        orders.split('|').collect::<Vec<_>>().try_into().expect("all that a shop is told");
    let security = ClusterSecurity::Secret(ClusterSecret::parse(secret).expect("a secret"));
    let mut node = RaftConfig::new(ServerId::new(name).expect("a name"), folder.into(), security);
    node.listen = listen.parse().expect("an address");
    node.peers = peers.split(',').map(str::to_owned).collect();
    let adapter: Arc<dyn DistributedAdapter> = Arc::new(RaftAdapter::new(RaftOptions::new(node)));
    let distributed = ManagerOptions {
        server_id: name.parse().expect("a valid name"),
        snapshot_interval: Duration::ZERO,
        ..ManagerOptions::default()
    };
    let port = port.parse().expect("a port");
    let builder =
        Server::builder().bind_address([127, 0, 0, 1].into()).port(port).adapter(adapter).distributed(distributed);
    let server = builder.build().await.expect("a server");
    let config = RoomConfig { reconnect_grace: Duration::from_mins(5), ..RoomConfig::default() };
    server.define("shop", config, Shop::default).expect("a room type");
    server.start().await.expect("the cluster forms");
    std::future::pending::<()>().await;
}

/// Kills its process when dropped.
struct Process(Child);

impl Process {
    fn kill(&mut self) {
        // The process may have exited already.
        let _ = self.0.kill();
        self.0.wait().expect("exit");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmed_purchase_survives_a_server_crash() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let secret = ClusterSecret::generate();
    let nodes: Vec<String> = (0..3).map(|_| free_address().to_string()).collect();
    let gateways: Vec<_> = (0..3).map(|_| free_address()).collect();
    let start = |place: usize| {
        let name = format!("shop-{place}");
        let data = folder.path().join(&name).display().to_string();
        let port = gateways[place].port().to_string();
        let orders = [name, data, nodes[place].clone(), port, nodes.join(","), secret.clone()].join("|");
        let child = Command::new(env::current_exe().expect("this test"))
            .args(["--ignored", "--exact", "purchase::serve"])
            .env(ORDERS, orders)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        Process(child.expect("this test starts once more"))
    };
    let mut shops: Vec<Process> = (0..3).map(start).collect();
    let gateway = gateways[0].to_string();
    let (mut player, place) = until("a seat in a shop", async || {
        test_support::player::Player::join(&gateway, "shop").await.map_err(|error| format!("{error:?}"))
    })
    .await;
    for item in ["sword", "shield"] {
        player.say("buy", json!(item)).await.expect("it is connected");
        assert_eq!(player.heard("bought").await.expect("a confirmation"), item);
    }
    shops[0].kill();

    let other = gateways[1].to_string();
    let token = json!({ "sessionToken": place.session_token });
    let mut back = until("the player to be back", async || {
        let mut player = test_support::player::Player::connect(&other).await.map_err(|error| format!("{error:?}"))?;
        let mut answer = player.call("ReconnectRoom", token.clone()).await.map_err(|error| format!("{error:?}"))?;
        if let Some(address) = answer["redirect"].as_str().map(str::to_owned) {
            player = test_support::player::Player::connect(&address).await.map_err(|error| format!("{error:?}"))?;
            answer = player.call("ReconnectRoom", token.clone()).await.map_err(|error| format!("{error:?}"))?;
        }
        if answer["playerId"] == place.player_id.as_str() { Ok(player) } else { Err(answer.to_string()) }
    })
    .await;
    assert_eq!(back.heard("sold").await.expect("what was sold"), json!(["sword", "shield"]));
}
