//! A room whose state has outgrown the snapshot limit.

use std::sync::Arc;

use roomraft::{game::TestGame, prelude::*, room::RoomFate};
use test_support::wait::DEADLINE;

use crate::backends::on_every_backend;

const TOO_LONG: usize = 1 << 20;

#[derive(Default, Serialize, Deserialize)]
struct Chronicle {
    text: String,
}

#[derive(Deserialize)]
enum Edit {
    Resize(usize),
    Save,
}

impl Room for Chronicle {
    type Input = ();

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        let Edit::Resize(bytes) = request.read()? else {
            ctx.save();
            return Ok(Value::Null);
        };
        Ok(json!(std::mem::replace(&mut self.text, "x".repeat(bytes)).len()))
    }
}

/// Returns the former size.
async fn resize(manager: &DistributedRoomManager, bytes: usize) -> usize {
    manager.request("chronicle", "resize", &bytes, DEADLINE).await.expect("the room runs")
}

async fn drain_leaves_a_room_running_until_it_is_saved([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let manager = DistributedRoomManager::new(first, ManagerOptions::default());
    manager.define_single("chronicle", Chronicle::CONFIG, roomraft::game::hosted::<Chronicle>).expect("a valid name");
    tokio::try_join!(manager.start(), second.connect()).expect("the backend is there");
    resize(&manager, TOO_LONG).await;
    let report = manager.drain().await;
    assert!(matches!(&report.rooms[0].fate, RoomFate::Stayed { reason } if reason.contains("1048576")), "{report:?}");
    assert_eq!(resize(&manager, 5).await, TOO_LONG);
    assert_eq!(manager.drain().await.parked(), 1);
}
on_every_backend!(drain_leaves_a_room_running_until_it_is_saved);

#[tokio::test(start_paused = true)]
async fn request_that_cannot_be_saved_learns_the_cause() {
    let cluster = TestGame::new().single::<Chronicle>("chronicle").start(1).await;
    resize(&cluster.manager(0), TOO_LONG).await;
    let error = cluster.manager(0).request::<Value>("chronicle", "save", &(), DEADLINE).await.unwrap_err();
    assert!(error.to_string().contains("cannot be saved: its snapshot has"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn stop_ends_an_unsaved_room_at_once() {
    let game = TestGame::new().single::<Chronicle>("chronicle");
    let mut cluster = game.clone().start(1).await;
    let manager = cluster.manager(0);
    resize(&manager, 5).await;
    manager.rooms()[0].save().await.unwrap();
    resize(&manager, TOO_LONG).await;
    let began = tokio::time::Instant::now();
    cluster.deploy_game(0, &game).await;
    assert_eq!(resize(&cluster.manager(0), 0).await, 5);
    assert_eq!(began.elapsed().as_secs(), 0);
}
