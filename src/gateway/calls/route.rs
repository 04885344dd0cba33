//! The gateway's side of a join or reconnect: relays the request and decides how long to retry.
//!
//! A client that follows redirects retries by itself. Other clients may treat any error as fatal, so the gateway
//! retries for them while a failover can still restore the room.

use std::{sync::atomic::Ordering, time::Duration};

use futures_util::future::{BoxFuture, OptionFuture};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Caller, seat::Seat};
use crate::{
    adapter::Consistency,
    gateway::config::RedirectPolicy,
    manager::entry::{
        attempt::{Attempt, Entered, EntryRequest, Goal, PlayerGateway},
        policy::Setback,
    },
    model::{RoomFailure, RoomId, ServerEpoch, ServerStatus},
    protocol::CallId,
    relay::{Entry, Relay, RelayHost},
    room::{JoinError, Redirect},
};

/// Maximum wait for an unreachable owner to recover or be replaced. The gateway then retries anyway, because the owner
/// may have restarted at another address.
const OWNER_WAIT_MAX: Duration = Duration::from_millis(2500);
/// Default delay between attempts.
const RETRY: Duration = Duration::from_millis(50);

/// A redirect that the player must follow.
pub(in crate::gateway) struct Referral {
    pub(super) redirect: Redirect,
    /// The redirect's target, if the gateway can relay to it instead.
    pub(super) offer: Option<ServerEpoch>,
}

/// How a player gets to a room on another server.
enum Way {
    Relay(Relay, RelayHost),
    /// It would be relayed, but that server is offline, or the link to it is cut.
    Blocked(RelayHost),
    Redirect {
        offer: Option<ServerEpoch>,
    },
}

/// Routing state of one join or reconnect.
pub(in crate::gateway) struct Route<'c> {
    caller: &'c mut Caller,
    /// The id of the call to respond to; `None` if the gateway is reconnecting the player transparently.
    call: Option<&'c CallId>,
    /// The server that accepted the player, if the player is relayed.
    host: Option<RelayHost>,
    /// The server that was unreachable in the last attempt.
    lost: Option<RelayHost>,
    /// Whether that server has lost the room meanwhile, so that another attempt is likely to succeed.
    has_room_left: bool,
    /// The offer that goes with the redirect of the last attempt.
    offer: Option<ServerEpoch>,
    /// The address of the room's server, if the client could not connect to it and this gateway relays there.
    tried: Option<String>,
}

impl<'c> Route<'c> {
    pub(in crate::gateway) fn new(caller: &'c mut Caller, call: Option<&'c CallId>) -> Self {
        Self { caller, call, host: None, lost: None, has_room_left: false, offer: None, tried: None }
    }

    /// Seats the player, or returns the redirect that the player must follow.
    pub(in crate::gateway) async fn enter(mut self, mut request: EntryRequest) -> Result<Option<Referral>, JoinError> {
        let manager = self.caller.shared.manager.clone();
        // The manager would wait for a takeover, which never comes after a brief cut. So the relay is tried first.
        if let Some(address) = request.unreachable()
            && let Some(room_id) = request.room_id()
            && Box::pin(self.relays_to(&room_id, address)).await
        {
            self.tried = request.take_unreachable();
        }
        let (joined, session) = match manager.enter(request, &mut self).await? {
            Entered::Seated(joined, session) => (joined, session),
            Entered::Redirected(redirect) => return Ok(Some(Referral { redirect, offer: self.offer })),
        };
        let Self { caller, host, .. } = self;
        let bound =
            (host.is_none() && caller.connection.gateway_reconnects()).then(|| caller.shared.bound_here.token());
        caller.player_id = joined.player_id.clone();
        let factor = if joined.is_watching() { 1 } else { manager.rate_factor(&joined.room_id) };
        caller.state.rate_factor.store(factor, Ordering::Relaxed);
        caller.seat = Some(Seat::new(joined, session, host, caller.connection.arrival(), bound));
        Ok(None)
    }

    /// Waits before reconnecting the player to its room. Returns `false` if the connection has closed.
    pub(super) async fn wait_to_return(&mut self, room_id: &RoomId, lost: Option<RelayHost>) -> bool {
        // Otherwise the attempt would wait for the lease, and could get that of a new registration without this check.
        self.caller.shared.manager.wait_briefly_for_lease().await;
        let registration = self.caller.registration();
        if lost.is_some() || registration != self.caller.registered {
            // Check liveness first: a dead connection must not take the seat from the player's new connection.
            let owner = self.wait_for_owner(room_id, lost.clone());
            let signs = async { tokio::join!(owner, self.caller.state.probe_liveness()) };
            // Nobody takes over from a living owner. A client that searches by itself may reach it another way.
            let watched = lost.filter(|_| self.caller.follows_redirects).map(|host| host.server_epoch());
            let cut = watched.as_ref().map(|server| self.caller.shared.manager.wait_until_relay_link_is_cut(server));
            tokio::select! {
                biased;
                () = self.caller.connection.closed() => return false,
                Some(()) = OptionFuture::from(cut) => {
                    self.caller.close_for_lost_room();
                    return false;
                }
                _ = signs => {}
            }
            self.caller.registered = registration;
        }
        !self.caller.connection.is_closed()
    }

    /// Waits before retrying a call. Returns `false` if the call should fail instead.
    async fn wait_to_answer(&mut self, room_id: &RoomId, lost: Option<RelayHost>, deadline: Instant) -> bool {
        let has_room_left = std::mem::take(&mut self.has_room_left);
        let Caller { connection, shared, state, follows_redirects, .. } = &*self.caller;
        if (*follows_redirects && !has_room_left) || connection.is_closed() {
            return false;
        }
        let record = shared.manager.adapter().room(room_id, Consistency::Local).await.ok().flatten();
        let failure = record.filter(|record| record.server_id.is_none()).and_then(|record| record.failure);
        if failure.as_ref().is_some_and(RoomFailure::has_reason) {
            return false;
        }
        tokio::join!(self.wait_for_owner(room_id, lost), sleep(RETRY));
        // Check liveness first: a dead connection must not take the seat from the player's new connection.
        tokio::select! {
            () = state.probe_liveness() => {}
            () = connection.closed() => return false,
            () = sleep_until(deadline) => return false,
        }
        self.caller.registered = self.caller.registration();
        !self.caller.connection.is_closed()
    }

    /// Waits, with a timeout, until the room has a new owner or the server `lost` is reachable again. Returns at once
    /// if `lost` is `None`.
    async fn wait_for_owner(&self, room_id: &RoomId, lost: Option<RelayHost>) {
        let shared = &self.caller.shared;
        let Some(host) = lost else { return };
        let Some(relay) = &shared.relay else { return };
        tokio::select! {
            () = shared.manager.wait_for_other_owner(room_id, &host.server_id) => {}
            () = relay.wait_until_reached(&host) => {}
            () = sleep(OWNER_WAIT_MAX) => {}
        }
    }

    /// Whether this server's lease has ended since the player was last known to be connected.
    fn may_have_been_cut_off(&self) -> bool {
        let caller = &*self.caller;
        caller.registration() != caller.registered || !caller.shared.manager.time_without_lease().is_zero()
    }

    async fn way(&self, redirect: &Redirect) -> Way {
        let Caller { shared, follows_redirects, .. } = &*self.caller;
        let target = async {
            let relay = shared.relay.clone()?;
            let server = shared.manager.adapter().server_record(redirect.server_id.as_ref()?).await.ok()??;
            Some((relay, RelayHost::of(&server)?, server))
        };
        let Some((relay, host, server)) = target.await else { return Way::Redirect { offer: None } };
        let policy = shared.config.redirect;
        if policy.redirects(*follows_redirects, host.is_public()) {
            return Way::Redirect { offer: (policy == RedirectPolicy::Auto).then(|| server.server_epoch()) };
        }
        if server.status == ServerStatus::Offline || shared.manager.is_relay_link_cut(&server.server_epoch()) {
            return Way::Blocked(host);
        }
        Way::Relay(relay, host)
    }

    /// Whether a join by type should look for a room on another server than this one.
    fn gives_up(&self, host: &RelayHost) -> bool {
        let shared = &self.caller.shared;
        shared.manager.is_relay_link_cut(&host.server_epoch())
            && shared.blocked_joins.lock().add(&host.server_id, Instant::now())
    }

    /// Whether the room's server has this address, and the player would be relayed there.
    async fn relays_to(&self, room_id: &RoomId, address: &str) -> bool {
        let owner = self.caller.shared.manager.redirect_to_owner(room_id).await;
        let Some(owner) = owner.filter(|owner| owner.address == address) else { return false };
        !matches!(self.way(&owner).await, Way::Redirect { .. })
    }

    /// Decides what a call gets whose room's server was not reached, if its client searches by itself.
    async fn after_failed_relay(&mut self, goal: &mut Goal, redirect: Box<Redirect>) -> Attempt {
        let shared = &self.caller.shared;
        let was_tried = self.tried.as_ref() == Some(&redirect.address);
        if was_tried {
            // Nobody takes over from a living owner.
            let lost = self.lost.clone().filter(|host| !shared.manager.is_relay_link_cut(&host.server_epoch()));
            self.wait_for_owner(&redirect.room_id, lost).await;
        }
        let now = shared.manager.redirect_to_owner(&redirect.room_id).await;
        self.has_room_left = now.is_none_or(|now| now.server_id != redirect.server_id);
        if self.has_room_left {
            return Err(Setback::NotReached(redirect));
        }
        if shared.config.redirect != RedirectPolicy::Never && !was_tried {
            return Ok(Entered::Redirected(*redirect));
        }
        // The client never learns of a seat that this call has held, which could keep its next attempt out of the room.
        if let Goal::Join(join) = goal
            && let Some(seat_id) = redirect.reservation.filter(|seat_id| Some(*seat_id) != join.request.reservation)
        {
            shared.manager.free_seat_held_elsewhere(&redirect.room_id, seat_id).await;
        }
        Err(Setback::NotReached(redirect))
    }
}

impl PlayerGateway for Route<'_> {
    fn relay<'a>(&'a mut self, goal: &'a mut Goal, redirect: Redirect) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            if self.call.is_none() && self.may_have_been_cut_off() {
                // The player may have returned elsewhere during this attempt. The next one begins with a check.
                return Err(JoinError::Unavailable("this server has lost its lease".to_owned()).into());
            }
            let (host, attempt) = match self.way(&redirect).await {
                Way::Relay(relay, host) => {
                    let entry = Entry::of(goal, &redirect);
                    let call = self.call.map(|call| json!(call).to_string());
                    let attempt = relay.enter(&host, redirect, entry, call, &self.caller.connection).await;
                    (host, attempt)
                }
                Way::Blocked(host) if goal.is_join_by_type() && self.gives_up(&host) => {
                    if let Some(seat_id) = redirect.reservation {
                        self.caller.shared.manager.free_seat_held_elsewhere(&redirect.room_id, seat_id).await;
                    }
                    return Err(Setback::Blocked(redirect.room_id));
                }
                Way::Blocked(host) => (host, Err(Setback::NotReached(redirect.into()))),
                Way::Redirect { .. } if self.caller.shared.config.redirect == RedirectPolicy::Never => {
                    let problem = "the room is on a server that cannot be reached from here: try again shortly";
                    return Err(JoinError::Unavailable(problem.to_owned()).into());
                }
                Way::Redirect { offer } => {
                    self.offer = offer;
                    return Ok(Entered::Redirected(redirect));
                }
            };
            match attempt {
                Err(Setback::NotReached(redirect)) if self.call.is_some() && self.caller.follows_redirects => {
                    self.lost = Some(host);
                    return self.after_failed_relay(goal, redirect).await;
                }
                Err(Setback::NotReached(_)) => self.lost = Some(host),
                Ok(_) => self.host = Some(host),
                Err(_) => {}
            }
            attempt
        })
    }

    fn ask_owner<'a>(&'a mut self, room_id: &'a RoomId) -> BoxFuture<'a, Option<Redirect>> {
        Box::pin(async move {
            let Caller { shared, follows_redirects, player_id, .. } = &*self.caller;
            let redirect = shared.manager.redirect_to_owner(room_id).await?;
            // Redirect a legacy client only if it already has a seat in the room. A legacy client may follow a redirect
            // using only the room type, and so end up in the wrong room.
            let is_useful = *follows_redirects
                || !matches!(self.way(&redirect).await, Way::Redirect { .. })
                || shared.manager.adapter().players(room_id).await.ok()?.contains(player_id);
            is_useful.then_some(redirect)
        })
    }

    fn wait_to_retry<'a>(&'a mut self, room_id: &'a RoomId, deadline: Instant) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let lost = self.lost.take();
            if self.call.is_some() {
                return self.wait_to_answer(room_id, lost, deadline).await;
            }
            sleep(RETRY).await;
            self.wait_to_return(room_id, lost).await
        })
    }
}
