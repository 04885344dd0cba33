//! A room whose shared view fails is listed as a problem, and refuses the players who would get no state.

use std::time::Duration;

use roomraft::{
    game::{TestCluster, TestPlayer},
    internals::ProblemKind,
    prelude::*,
    room::JoinError,
};
use serde::{Serializer, ser::Error};
use tokio::time::sleep;

/// The view fails while the room has fewer than `needs` players, and after a restore until it has ticked.
#[derive(Default, Serialize, Deserialize)]
struct Table<const TICK_RATE: u32> {
    players: u32,
    needs: u32,
    #[serde(skip)]
    is_stale: bool,
}

#[derive(Deserialize)]
enum Input {
    Need(u32),
}

struct View(bool);

impl Serialize for View {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0 { [("works", true)].serialize(serializer) } else { Err(S::Error::custom("too few players")) }
    }
}

impl<const TICK_RATE: u32> Room for Table<TICK_RATE> {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(TICK_RATE).auto_dispose(false);

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.players += 1;
        self.needs = self.needs.max(serde_json::from_value(player.data()).unwrap_or(0));
        ctx.save();
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, _: &Player, _: &str) {
        self.players -= 1;
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, Input::Need(needs): Input) -> Result<(), RoomError> {
        self.needs = needs;
        ctx.save();
        Ok(())
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        self.is_stale = TICK_RATE > 0;
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        self.is_stale = false;
    }

    fn view(&self) -> impl Serialize {
        View(self.players >= self.needs && !self.is_stale)
    }
}

async fn needing(cluster: &TestCluster, name: &str, players: u32) -> TestPlayer {
    cluster.join_type(name, "table", json!(players)).await
}

/// Only a gateway would go on to another room.
async fn is_refused(cluster: &TestCluster) -> bool {
    matches!(cluster.try_join_type("cy", "table", Value::Null).await, Err(JoinError::Refused { .. }))
}

async fn problems(cluster: &TestCluster, server: usize) -> Vec<ProblemKind> {
    cluster.manager(server).health().await.iter().map(|finding| finding.kind).collect()
}

/// Moves the player's room to another server, and returns once the player is there.
async fn move_room(cluster: &TestCluster, player: &mut TestPlayer, needs: u32) {
    let target = cluster.manager(1 - player.server()).options().server_id.clone();
    cluster.manager(player.server()).migrate_room(player.room_id(), &target).await.expect("moved");
    player.request("Need", needs).await.expect("an answer");
}

#[tokio::test(start_paused = true)]
async fn a_view_that_fails_for_ten_seconds_after_a_join_closes_its_room_until_it_works() {
    let cluster = TestCluster::start::<Table<0>>("table", 1).await;
    let mut ada = needing(&cluster, "ada", 3).await;
    sleep(Duration::from_millis(9_900)).await;
    assert_eq!(cluster.join("bob").await.room_id(), ada.room_id());
    sleep(Duration::from_millis(200)).await;
    assert!(is_refused(&cluster).await);
    assert_eq!(problems(&cluster, 0).await, []);
    ada.request("Need", 0).await.expect("an answer");
    cluster.join_room("dee", ada.room_id(), Value::Null).await;
}

#[tokio::test(start_paused = true)]
async fn a_visitor_who_leaves_early_closes_no_room() {
    let cluster = TestCluster::start::<Table<0>>("table", 1).await;
    let ada = needing(&cluster, "ada", 2).await;
    sleep(Duration::from_secs(9)).await;
    cluster.manager(0).leave(ada.id(), "bored").await;
    sleep(Duration::from_mins(1)).await;
    assert_eq!(cluster.join("bob").await.room_id(), ada.room_id());
}

#[tokio::test(start_paused = true)]
async fn a_view_that_has_worked_since_the_last_join_closes_no_room() {
    let cluster = TestCluster::start::<Table<0>>("table", 1).await;
    let mut ada = cluster.join("ada").await;
    ada.request("Need", 2).await.expect("an answer");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(cluster.join("bob").await.room_id(), ada.room_id());
}

#[tokio::test(start_paused = true)]
async fn a_view_that_fails_since_a_move_is_a_problem_with_its_room_and_error() {
    let cluster = TestCluster::start::<Table<0>>("table", 2).await;
    let mut ada = needing(&cluster, "ada", 9).await;
    move_room(&cluster, &mut ada, 9).await;
    let found = cluster.manager(ada.server()).health().await.pop().expect("a problem");
    assert_eq!((found.kind, &found.rooms[..]), (ProblemKind::FailingView, std::slice::from_ref(ada.room_id())));
    assert!(found.message.ends_with("too few players"), "{}", found.message);
    assert!(is_refused(&cluster).await);
    ada.request("Need", 0).await.expect("an answer");
    assert_eq!(problems(&cluster, ada.server()).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_view_that_fails_only_before_the_first_tick_is_no_problem() {
    let cluster = TestCluster::start::<Table<1>>("table", 2).await;
    let mut ada = cluster.join("ada").await;
    move_room(&cluster, &mut ada, 0).await;
    assert_eq!(problems(&cluster, ada.server()).await, []);
    assert_eq!(cluster.join("bob").await.room_id(), ada.room_id());
}
