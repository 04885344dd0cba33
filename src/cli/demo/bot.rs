//! The bots: each joins a room, keeps writing to its shared state, and comes back after a lost connection.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::board::Board;
use crate::{
    client::{Client, ClientConfig, ClientError, Event, Events, JoinOptions},
    model::{RoomId, RoomType},
    protocol::message::STATE,
};

/// Bots per group. The first bot finds a room, and the others join it through other gateways.
const GROUP_SIZE: usize = 4;
/// Time between two writes of one bot.
pub(super) const WRITE_TIME: Duration = Duration::from_millis(100);
/// Timeout for finding the group's room, for joining, and for receiving the room state.
const WAIT_TIME: Duration = Duration::from_secs(5);
/// Delay before a retry.
const PAUSE: Duration = Duration::from_millis(20);

/// A bot's seat and its connection.
#[derive(Debug)]
pub(super) struct Session {
    client: Client,
    events: Events,
    room_id: RoomId,
}

/// Runs a bot until `stop` is cancelled. Returns the session if the bot is still connected.
pub(super) async fn play(
    bot: usize,
    room_type: RoomType,
    board: Arc<Board>,
    stop: CancellationToken,
) -> Option<Session> {
    let mut written = 0;
    for attempt in 0.. {
        let entered = tokio::select! {
            () = stop.cancelled() => return None,
            entered = enter(bot, attempt, &room_type, &board) => entered,
        };
        match entered {
            Ok(mut session) => {
                board.seated(bot, session.room_id.as_str());
                board.count_join();
                if session.stay(bot, &mut written, &board, &stop).await {
                    return Some(session);
                }
            }
            Err(error) => {
                board.failed(error.to_string());
                sleep(PAUSE).await;
            }
        }
    }
    None
}

/// Joins the group's room on the first attempt, and falls back to any room of the type.
async fn enter(bot: usize, attempt: usize, room_type: &RoomType, board: &Board) -> Result<Session, ClientError> {
    // Bots of a group use different gateways, so that some of them are redirected.
    let gateways = board.gateways(bot + bot / GROUP_SIZE + attempt);
    let friend = bot - bot % GROUP_SIZE;
    if attempt == 0 && friend == bot {
        // Each group gets its own room, which leaves free seats for human players.
        let group = [("group", (bot / GROUP_SIZE).to_string())].into_iter().collect();
        return Session::join(gateways, JoinOptions::room_type(room_type.clone()).metadata(group)).await;
    }
    if attempt == 0
        && let Some(room_id) = friends_room(friend, board).await
        && let Ok(session) = Session::join(gateways.clone(), JoinOptions::room_id(room_id)).await
    {
        return Ok(session);
    }
    Session::join(gateways, JoinOptions::room_type(room_type.clone())).await
}

async fn friends_room(friend: usize, board: &Board) -> Option<RoomId> {
    let deadline = Instant::now() + WAIT_TIME;
    loop {
        match board.room_of(friend) {
            Some(room_id) => return RoomId::new(room_id).ok(),
            None if Instant::now() > deadline => return None,
            None => sleep(PAUSE).await,
        }
    }
}

impl Session {
    /// Joins a room through the first reachable gateway, following redirects.
    pub(super) async fn join(gateways: Vec<String>, options: JoinOptions) -> Result<Self, ClientError> {
        let config = ClientConfig {
            connect_timeout: Duration::from_secs(1),
            call_timeout: Duration::from_secs(2),
            join_deadline: WAIT_TIME,
            // A bot that cannot return to its seat in this time joins anew.
            reconnect_deadline: Duration::from_secs(3),
            backoff_min: PAUSE,
            backoff_max: Duration::from_millis(200),
            ..ClientConfig::default()
        };
        let (client, events) = Client::connect(gateways, config).await?;
        let room_id = client.join(options).await?.room_id;
        Ok(Self { client, events, room_id })
    }

    pub(super) fn room_id(&self) -> &RoomId {
        &self.room_id
    }

    pub(super) async fn leave(&self) -> Result<(), ClientError> {
        self.client.leave().await
    }

    /// Waits for the full room state, which each player receives on joining.
    pub(super) async fn state(&mut self) -> Option<Value> {
        let state = async {
            while let Some(event) = self.events.next().await {
                if let Event::Message { message_type, data } = event
                    && message_type == STATE
                {
                    return Some(data);
                }
            }
            None
        };
        timeout(WAIT_TIME, state).await.ok().flatten()
    }

    /// Writes to the room and handles events until `stop` is cancelled or the seat is lost. Returns whether the bot is
    /// still connected.
    async fn stay(&mut self, bot: usize, written: &mut u64, board: &Board, stop: &CancellationToken) -> bool {
        let key = format!("bot-{bot}");
        let room_id = self.room_id.to_string();
        let mut connected = true;
        let mut is_rolled_back = false;
        let mut beat = interval(WRITE_TIME);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return connected,
                _ = beat.tick(), if connected => {
                    *written += 1;
                    // Ignore send errors: the demo only checks acknowledged writes.
                    let _ = self.client.send("$set", json!({ "key": key, "value": *written })).await;
                }
                event = self.events.next() => match event {
                    Some(Event::Message { message_type, data }) if message_type == STATE => {
                        if std::mem::take(&mut is_rolled_back) {
                            board.rolled_back(bot, &room_id, &key, data[&key].as_u64().unwrap_or_default());
                        }
                        if let Some(value) = data[&key].as_u64() {
                            board.acknowledged(&room_id, &key, value);
                        }
                    }
                    // Count redirects during joins, but not during reconnects after a failover.
                    Some(Event::Redirected { .. }) if connected => board.count_redirect(),
                    Some(Event::RolledBack) => is_rolled_back = true,
                    Some(Event::Disconnected) => {
                        connected = false;
                        board.interrupted(bot);
                    }
                    Some(Event::Reconnected) => {
                        connected = true;
                        board.seated(bot, &room_id);
                    }
                    Some(Event::Closed { .. }) | None => {
                        if connected {
                            board.interrupted(bot);
                        }
                        return false;
                    }
                    Some(_) => {}
                },
            }
        }
    }
}
