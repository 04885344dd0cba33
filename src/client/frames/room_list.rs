//! Watches a list of rooms on a connection of its own, through one server after another.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    task,
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::oneshot;

use crate::{
    client::{
        ClientError,
        connection::{
            link::{Heard, Link},
            search::{Call, Login, News, Search},
        },
        context::{Context, Countdown, Turn},
    },
    model::RoomId,
    protocol::{ListRoomsInput, RoomInfo, WANTS_ADDRESSES, call, message},
};

type Latest = Arc<Mutex<Option<Result<Vec<RoomInfo>, ClientError>>>>;

/// A [list of rooms](crate::guide::matchmaking#lists-of-rooms) that stays up to date until it is dropped.
#[derive(Debug)]
pub struct RoomList {
    latest: Latest,
    _alive: oneshot::Sender<()>,
}

impl RoomList {
    pub(super) fn new(query: &ListRoomsInput, context: &Context) -> Self {
        let ListRoomsInput { room_type, has_space, not_locked, metadata, .. } = query;
        let mut input =
            json!({ "type": room_type, "hasSpace": has_space, "notLocked": not_locked, "metadata": metadata });
        input[WANTS_ADDRESSES] = true.into();
        let call = Call { name: Some(call::WATCH_ROOMS), input, login: Login::Required };
        let latest = Latest::default();
        let (alive, mut dropped) = oneshot::channel();
        let stage = Stage::Pausing(Duration::ZERO);
        let first_list = Some(Countdown::new(context.config.join_deadline));
        let mut watch =
            Watch { call, stage, first_list, lost_at: None, rooms: Vec::new(), latest: Arc::clone(&latest) };
        context.run(move |turn| {
            dropped.poll_unpin(&mut task::Context::from_waker(turn.waker)).is_pending()
                && watch.advance(turn)
                && !watch.times_out(turn)
        });
        Self { latest, _alive: alive }
    }

    /// Returns the rooms, oldest first, if they have changed since the last call. Never blocks.
    ///
    /// An error is final, and can only come before the first list. Later outages are outlasted.
    pub fn take(&mut self) -> Option<Result<Vec<RoomInfo>, ClientError>> {
        self.latest.lock().take()
    }
}

#[derive(Debug)]
enum Stage {
    Pausing(Duration),
    Searching(Box<Search>),
    Reading(Box<Link>),
}

#[derive(Debug)]
struct Watch {
    call: Call,
    stage: Stage,
    /// A server that accepts the call may drain or lose its cluster before it has a list.
    first_list: Option<Countdown>,
    lost_at: Option<Duration>,
    rooms: Vec<RoomInfo>,
    latest: Latest,
}

/// The data of a `$rooms`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Changes {
    whole: bool,
    stale: bool,
    rooms: Vec<RoomInfo>,
    removed: HashSet<RoomId>,
    positions: Option<Vec<usize>>,
}

impl Watch {
    /// Returns whether there is more to do.
    fn advance(&mut self, turn: &Turn<'_>) -> bool {
        loop {
            match &mut self.stage {
                Stage::Pausing(until) if turn.is_due(*until) => {
                    let search = Search::new(self.call.clone(), turn.context.config.join_deadline, turn);
                    self.stage = Stage::Searching(Box::new(search));
                }
                Stage::Pausing(_) => return true,
                Stage::Searching(search) => match (search.poll(turn), self.lost_at) {
                    (None, _) => return true,
                    (Some(News::Found(link, _)), _) => self.stage = Stage::Reading(link),
                    // Also a refusal may pass: while a cluster restarts, no server serves the room type.
                    (Some(News::Failed(..)), Some(lost_at)) => self.pause(lost_at, turn),
                    (Some(News::Failed(_, error)), None) => {
                        *self.latest.lock() = Some(Err(error));
                        return false;
                    }
                    (Some(_), _) => {}
                },
                Stage::Reading(link) => {
                    let changes = match link.poll(turn) {
                        None => return true,
                        Some(Heard::Notice(name, data)) if name == message::ROOMS => Changes::deserialize(data).ok(),
                        Some(Heard::Closed(_)) => None,
                        Some(_) => continue,
                    };
                    if let Some(changes) = changes.filter(|changes| !changes.stale) {
                        changes.apply(&mut self.rooms);
                        self.first_list = None;
                        let rooms = self.rooms.clone();
                        let _unread = self.latest.lock().replace(Ok(rooms));
                    } else {
                        turn.context.memory.lock().addresses.on_failed(link.url(), turn.now);
                        self.pause(turn.now, turn);
                    }
                }
            }
        }
    }

    /// Fails if the first list is overdue. Until a server has accepted the call, the search has the deadline.
    fn times_out(&mut self, turn: &Turn<'_>) -> bool {
        let is_transferring = match &self.stage {
            Stage::Reading(link) => link.is_transferring(),
            _ if self.lost_at.is_none() => return false,
            _ => false,
        };
        let is_over = self.first_list.as_mut().is_some_and(|time| time.is_over(turn, is_transferring));
        if is_over {
            let after = turn.context.config.join_deadline;
            let problem = "no server sent the list in time".to_owned();
            *self.latest.lock() = Some(Err(ClientError::DeadlinePassed { after, problem }));
        }
        is_over
    }

    fn pause(&mut self, lost_at: Duration, turn: &Turn<'_>) {
        self.lost_at = Some(lost_at);
        self.stage = Stage::Pausing(turn.after(turn.context.backoff(turn.now.saturating_sub(lost_at))));
    }
}

impl Changes {
    fn apply(mut self, list: &mut Vec<RoomInfo>) {
        if self.positions.is_some() {
            self.removed.extend(self.rooms.iter().map(|room| room.room_id.clone()));
        }
        list.retain(|room| !self.whole && !self.removed.contains(&room.room_id));
        let places: HashMap<_, _> = list.iter().map(|room| room.room_id.clone()).zip(0..).collect();
        let mut positions = self.positions.into_iter().flatten();
        for room in self.rooms {
            match places.get(&room.room_id) {
                Some(&place) => list[place] = room,
                None => list.insert(positions.next().unwrap_or(usize::MAX).min(list.len()), room),
            }
        }
    }
}
