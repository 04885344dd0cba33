//! The two phases of a load test: players join and leave, then pairs of players send each other messages.
//!
//! The load is closed-loop: each caller runs one operation at a time, so latencies exclude client-side queueing. A slow
//! cluster lowers the request rate.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::{task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

use super::{MESSAGE_PLAYERS, player::Player, tally::Tally, trouble::Trouble};
use crate::{
    model::{Metadata, RoomType},
    protocol::{JoinQuery, JoinRoomInput},
    util::task::boxed,
};

/// Delay after an error.
const PAUSE: Duration = Duration::from_millis(50);
/// How often idle connections are polled for pings.
const PING_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of packets that a player sends to leave and rejoin.
const TURN_PACKETS: u32 = 2;
/// Metadata key used to give each pair of players a room of its own.
const ATTRIBUTE: &str = "loadtest";

/// Settings and results shared by all workers during one phase of the load test.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) room_type: RoomType,
    pub(super) tally: Tally,
    pub(super) seconds: Duration,
    pub(super) stop: CancellationToken,
    /// Length of each message's text.
    pub(super) message_bytes: usize,
}

/// A worker that drives its players one operation at a time.
#[derive(Debug)]
pub(super) struct Caller {
    pub(super) number: usize,
    pub(super) players: Vec<Player>,
}

/// Runs the join phase, in which the players of each `Caller` take turns to leave and rejoin. Returns `callers` and the
/// elapsed time.
pub(super) async fn joins(callers: Vec<Caller>, task: Arc<Task>) -> (Vec<Caller>, Duration) {
    let began = Instant::now();
    let working: JoinSet<Caller> =
        callers.into_iter().map(|caller| boxed(caller.join_and_leave(Arc::clone(&task), began))).collect();
    (working.join_all().await, began.elapsed())
}

/// Runs the message phase, in which each `Caller` has two players exchange messages in a room of their own. Returns
/// `callers` and the elapsed time, excluding the initial joins.
pub(super) async fn messages(callers: Vec<Caller>, task: Arc<Task>) -> (Vec<Caller>, Duration) {
    let entering: JoinSet<Caller> =
        callers.into_iter().map(|caller| boxed(caller.pair_up(Arc::clone(&task)))).collect();
    let callers = entering.join_all().await;
    let began = Instant::now();
    let talking: JoinSet<Caller> =
        callers.into_iter().map(|caller| boxed(caller.talk(Arc::clone(&task), began))).collect();
    (talking.join_all().await, began.elapsed())
}

impl Task {
    fn is_running(&self, began: Instant) -> bool {
        began.elapsed() < self.seconds && !self.stop.is_cancelled()
    }
}

impl Caller {
    /// Makes all players leave their rooms. Players who lost their connection are skipped.
    pub(super) async fn leave(&mut self, tally: &Tally) {
        for player in &mut self.players {
            if let Err(trouble) = player.leave().await {
                tally.failed(&trouble);
            }
        }
    }

    async fn join_and_leave(mut self, task: Arc<Task>, began: Instant) -> Self {
        let input = JoinRoomInput { room_type: Some(task.room_type.clone()), ..JoinRoomInput::default() };
        let mut checked_at = began;
        for turn in 0.. {
            if checked_at.elapsed() > PING_CHECK_INTERVAL {
                self.answer_pings(&task.tally);
                checked_at = Instant::now();
            }
            let index = turn % self.players.len().max(1);
            let Some(player) = self.players.get_mut(index) else { break };
            player.pace(TURN_PACKETS).await;
            if !task.is_running(began) {
                break;
            }
            if let Err(trouble) = player.leave().await {
                task.tally.failed(&trouble);
            }
            match player.join(input.clone()).await {
                Ok(joined) => {
                    task.tally.record(joined.took);
                    if joined.hops > 0 {
                        task.tally.redirected();
                    }
                    if joined.relayed {
                        task.tally.relayed();
                    }
                }
                Err(trouble) => {
                    task.tally.failed(&trouble);
                    sleep(PAUSE).await;
                }
            }
        }
        self.leave(&task.tally).await;
        self
    }

    fn answer_pings(&mut self, tally: &Tally) {
        for player in &mut self.players {
            if let Err(trouble) = player.answer_pings() {
                tally.failed(&trouble);
            }
        }
    }

    async fn pair_up(mut self, task: Arc<Task>) -> Self {
        self.players.truncate(MESSAGE_PLAYERS);
        if let Err(trouble) = self.enter(&task).await {
            task.tally.failed(&trouble);
        }
        self
    }

    /// Joins both players to a room of their own.
    async fn enter(&mut self, task: &Task) -> Result<(), Trouble> {
        for player in &mut self.players {
            player.leave().await?;
        }
        let [first, second] = self.players.as_mut_slice() else { return Ok(()) };
        let word = format!("{:016x}-{}", rand::random::<u64>(), self.number);
        let query = Some(JoinQuery { metadata: Metadata::from_iter([(ATTRIBUTE, word)]) });
        let input = JoinRoomInput { room_type: Some(task.room_type.clone()), query, ..JoinRoomInput::default() };
        let joined = first.join(input).await?;
        second.join(JoinRoomInput { room_id: Some(joined.room_id), ..JoinRoomInput::default() }).await?;
        first.close_other_connections();
        second.close_other_connections();
        Ok(())
    }

    async fn talk(mut self, task: Arc<Task>, began: Instant) -> Self {
        let text = "x".repeat(task.message_bytes);
        let mut number = 0;
        while let Err(trouble) = self.exchange(&task, began, &text, &mut number).await {
            task.tally.failed(&trouble);
            loop {
                sleep(PAUSE).await;
                if !task.is_running(began) {
                    break;
                }
                match self.enter(&task).await {
                    Ok(()) => break,
                    Err(trouble) => task.tally.failed(&trouble),
                }
            }
        }
        self.leave(&task.tally).await;
        self
    }

    /// Sends one message after another; the two players take turns.
    async fn exchange(&mut self, task: &Task, began: Instant, text: &str, number: &mut u64) -> Result<(), Trouble> {
        let [first, second] = self.players.as_mut_slice() else { return Ok(()) };
        let mut sender = first;
        let mut receiver = second;
        loop {
            sender.pace(1).await;
            if !task.is_running(began) {
                return Ok(());
            }
            *number += 1;
            let sent_at = Instant::now();
            sender.send_message(*number, text).await?;
            receiver.wait_for_message(*number).await?;
            task.tally.record(sent_at.elapsed());
            (sender, receiver) = (receiver, sender);
        }
    }
}
