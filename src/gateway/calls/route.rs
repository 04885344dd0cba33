//! The gateway's part of a player's way into a room: it relays, and knows how long its client can wait.
//!
//! A client that follows redirects searches for its room by itself. Others may take any error for the end of their
//! session, so they get none while a failover may still bring the room back.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Caller, seat::Seat};
use crate::{
    adapter::{Consistency, server_record},
    gateway::config::RedirectPolicy,
    model::{RoomFailure, RoomId},
    protocol::CallId,
    relay::{Entry, Relay, RelayHost},
    room::{Attempt, Entered, EntryRequest, Goal, JoinError, PlayerGateway, Redirect, Setback},
};

/// How long to wait for a sign of a lost server or of its successor before the room is asked for anyway: its server may
/// have started again elsewhere.
const SIGN_MAX: Duration = Duration::from_millis(2500);
/// Time between two attempts if nothing else says when to try again.
const RETRY: Duration = Duration::from_millis(50);

/// One request of a player.
pub(in crate::gateway) struct Route<'c> {
    caller: &'c mut Caller,
    /// `None` if the gateway brings the player back to its room, and the player is to notice nothing.
    call: Option<&'c CallId>,
    /// The server that has let the player in, if it is relayed.
    host: Option<RelayHost>,
    /// The server that could not be reached last.
    lost: Option<RelayHost>,
}

impl<'c> Route<'c> {
    pub(in crate::gateway) fn new(caller: &'c mut Caller, call: Option<&'c CallId>) -> Self {
        Self { caller, call, host: None, lost: None }
    }

    /// Gives the connection its seat, or returns the redirect that the player must follow.
    pub(in crate::gateway) async fn enter(mut self, request: EntryRequest) -> Result<Option<Redirect>, JoinError> {
        let manager = self.caller.shared.manager.clone();
        let (joined, session) = match manager.enter(request, &mut self).await? {
            Entered::Seated(joined, session) => (joined, session),
            Entered::Redirected(redirect) => return Ok(Some(redirect)),
        };
        let Self { caller, host, .. } = self;
        let bound = (host.is_none() && caller.connection.is_carried()).then(|| caller.shared.bound_here.token());
        caller.player_id = joined.player_id.clone();
        caller.seat = Some(Seat::new(joined, session, host, bound));
        Ok(None)
    }

    /// Waits until it is time to bring the player back to its room; `false` if its connection has ended.
    pub(super) async fn wait_to_return(&mut self, room_id: &RoomId, lost: Option<RelayHost>) -> bool {
        let registration = self.caller.registration();
        if lost.is_some() || registration != self.caller.registered {
            // The player may be on another server by now: its dead connection must not take the seat from the next one.
            let signs = async { tokio::join!(self.sign_of_room(room_id, lost), self.caller.state.sign_of_life()) };
            tokio::select! {
                biased;
                () = self.caller.connection.closed() => return false,
                _ = signs => {}
            }
            self.caller.registered = registration;
        }
        !self.caller.connection.is_closed()
    }

    /// Waits before another attempt for a call; `false` if the client is to get the error.
    async fn wait_to_answer(&mut self, room_id: &RoomId, lost: Option<RelayHost>, deadline: Instant) -> bool {
        let Caller { connection, shared, state, follows_redirects, .. } = &*self.caller;
        if *follows_redirects || connection.is_closed() {
            return false;
        }
        let record = shared.manager.adapter().room(room_id, Consistency::Local).await.ok().flatten();
        let failure = record.filter(|record| record.server_id.is_none()).and_then(|record| record.failure);
        if failure.as_ref().is_some_and(RoomFailure::has_reason) {
            return false;
        }
        tokio::join!(self.sign_of_room(room_id, lost), sleep(RETRY));
        // The player may have asked again elsewhere: its dead connection must not take the seat from that one.
        tokio::select! {
            () = state.sign_of_life() => {}
            () = connection.closed() => return false,
            () = sleep_until(deadline) => return false,
        }
        self.caller.registered = self.caller.registration();
        !self.caller.connection.is_closed()
    }

    /// Returns when it is time to ask for a room again whose server was lost, if one was.
    async fn sign_of_room(&self, room_id: &RoomId, lost: Option<RelayHost>) {
        let shared = &self.caller.shared;
        let (Some(host), Some(relay)) = (lost, &shared.relay) else { return };
        tokio::select! {
            () = shared.manager.wait_for_other_owner(room_id, &host.server_id) => {}
            () = relay.wait_until_reached(&host) => {}
            () = sleep(SIGN_MAX) => {}
        }
    }

    /// How the player is relayed to the server of a redirect; `None` if it must follow the redirect itself.
    async fn way(&self, redirect: &Redirect) -> Option<(Relay, RelayHost)> {
        let Caller { shared, follows_redirects, .. } = &*self.caller;
        let relay = shared.relay.clone()?;
        let server = server_record(shared.manager.adapter().as_ref(), redirect.server_id.as_ref()?).await.ok()??;
        let host = RelayHost::of(&server)?;
        (!shared.config.redirect.redirects(*follows_redirects, host.is_public())).then_some((relay, host))
    }
}

#[async_trait]
impl PlayerGateway for Route<'_> {
    async fn relay(&mut self, goal: &mut Goal, redirect: Redirect) -> Attempt {
        let Some((relay, host)) = self.way(&redirect).await else {
            if self.caller.shared.config.redirect == RedirectPolicy::Never {
                let problem = "the room is on a server that cannot be reached from here: try again shortly";
                return Err(JoinError::Unavailable(problem.to_owned()).into());
            }
            return Ok(Entered::Redirected(redirect));
        };
        let (entry, call) = (Entry::of(goal, &redirect), self.call.map(|call| json!(call).to_string()));
        let attempt = relay.enter(&host, redirect, entry, call, &self.caller.connection).await;
        match attempt {
            Err(Setback::NotReached(redirect)) if self.call.is_some() && self.caller.follows_redirects => {
                return Ok(Entered::Redirected(*redirect));
            }
            Err(Setback::NotReached(_)) => self.lost = Some(host),
            Ok(_) => self.host = Some(host),
            Err(_) => {}
        }
        attempt
    }

    async fn ask_owner(&mut self, room_id: &RoomId) -> Option<Redirect> {
        let Caller { shared, follows_redirects, player_id, .. } = &*self.caller;
        let redirect = shared.manager.redirect_to_owner(room_id).await?;
        let owner = server_record(shared.manager.adapter().as_ref(), redirect.server_id.as_ref()?).await.ok()??;
        if RelayHost::of(&owner).is_some_and(|host| !host.rejoins()) {
            return None;
        }
        // An old client may follow a redirect by the room's type alone, and would end up in another room.
        let is_useful = *follows_redirects
            || self.way(&redirect).await.is_some()
            || shared.manager.adapter().players(room_id).await.ok()?.contains(player_id);
        is_useful.then_some(redirect)
    }

    async fn wait_to_retry(&mut self, room_id: &RoomId, deadline: Instant) -> bool {
        let lost = self.lost.take();
        if self.call.is_some() {
            return self.wait_to_answer(room_id, lost, deadline).await;
        }
        sleep(RETRY).await;
        self.wait_to_return(room_id, lost).await
    }
}
