//! The players of a room, and which of them is the host.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{model::PlayerId, room::Player};

/// Each stored call writes the whole room to the backend, so a player may make only so many.
const STORED_PER_SECOND: u32 = 10;
const STORED_BURST: Duration = Duration::from_secs(2);
/// What a guest writes and emits goes to the others, and must not fill a slow player's connection.
const GUEST_BYTES_PER_SECOND: u32 = 32 * 1024;
const GUEST_BURST: Duration = Duration::from_secs(4);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Roster {
    pub(super) members: BTreeMap<PlayerId, Member>,
    /// `None` only while nobody is connected.
    pub(super) host: Option<PlayerId>,
    /// Whether this host has called `keepHost`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) keeps_host: bool,
    /// The number of joins so far.
    joins: u64,
}

/// Only the order is saved here. The server saves the data and the team with the seat.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Member {
    pub(super) order: u64,
    #[serde(skip)]
    pub(super) data: Value,
    #[serde(skip)]
    pub(super) team: Option<usize>,
    #[serde(skip)]
    pub(super) is_connected: bool,
    /// Whether it has fallen silent as the host, and has neither reconnected nor made a call since.
    #[serde(skip)]
    is_silent: bool,
    #[serde(skip)]
    stored_calls: Budget,
    #[serde(skip)]
    bytes: Budget,
}

/// When all that was spent so far would end at the allowed rate, by the server's clock.
#[derive(Debug, Default)]
struct Budget(Duration);

impl Roster {
    /// Adds a player, or updates what is known of it.
    pub(super) fn note(&mut self, player: &Player) {
        let member = self.members.entry(player.id().clone()).or_insert_with(|| {
            self.joins += 1;
            Member { order: self.joins, ..Member::default() }
        });
        member.data = player.data();
        member.team = player.team();
        member.is_connected = player.connected();
        member.is_silent = false;
    }

    pub(super) fn set_silent(&mut self, id: &PlayerId, is_silent: bool) {
        if let Some(member) = self.members.get_mut(id) {
            member.is_silent = is_silent;
        }
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&PlayerId) -> bool) {
        self.members.retain(|id, _| stays(id));
        self.host.take_if(|host| !stays(host));
        self.keeps_host &= self.host.is_some();
    }

    pub(super) fn is_host(&self, id: &PlayerId) -> bool {
        self.host.as_ref() == Some(id)
    }

    pub(super) fn is_connected(&self, id: &PlayerId) -> bool {
        self.members.get(id).is_some_and(|member| member.is_connected)
    }

    /// The connected player who has been in the room longest, except for the host. One that is silent comes last.
    pub(super) fn successor(&self) -> Option<PlayerId> {
        let candidates = self.members.iter().filter(|(id, member)| member.is_connected && !self.is_host(id));
        candidates.min_by_key(|(_, member)| (member.is_silent, member.order)).map(|(id, _)| id.clone())
    }

    /// Counts a call that writes to the backend, unless the player has made too many.
    pub(super) fn charge(&mut self, id: &PlayerId, now: Duration) -> Result<(), String> {
        let member = self.members.get_mut(id).ok_or("you are not in the room")?;
        if member.stored_calls.spend(Duration::from_secs(1) / STORED_PER_SECOND, STORED_BURST, now) {
            return Ok(());
        }
        Err(format!("a player may make {STORED_PER_SECOND} stored calls a second: put more into one"))
    }

    /// Counts the bytes that a player writes or emits, unless it is a guest and they are too many.
    pub(super) fn charge_bytes(&mut self, id: &PlayerId, bytes: usize, now: Duration) -> Result<(), String> {
        let cost = Duration::from_secs(bytes as u64) / GUEST_BYTES_PER_SECOND;
        if self.is_host(id) || self.members.get_mut(id).is_some_and(|guest| guest.bytes.spend(cost, GUEST_BURST, now)) {
            return Ok(());
        }
        Err(format!("a player who is not the host may write and emit {GUEST_BYTES_PER_SECOND} bytes a second"))
    }
}

impl Budget {
    fn spend(&mut self, cost: Duration, burst: Duration, now: Duration) -> bool {
        let until = self.0.max(now) + cost;
        let fits = until <= now + burst;
        if fits {
            self.0 = until;
        }
        fits
    }
}
