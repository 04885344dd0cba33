//! `FindMatch` and `LeaveQueue`. A connection has at most one ticket, which is dropped on disconnect.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::{Instant, timeout};

use super::{Caller, joining::code_of};
use crate::{
    gateway::socket::state::ConnectionState,
    matchmaking::{Entrant, Party, Presence},
    protocol::{CallId, ErrorCode, FindMatchInput, LeaveRoomOutput, RefusalReason},
};

/// Limits how often a client returns to a server that takes no tickets.
const CLOSE_DELAY: Duration = Duration::from_millis(750);

struct Pings {
    state: Arc<ConnectionState>,
    interval: Duration,
}

impl Caller {
    pub(super) async fn find_match(&mut self, id: CallId, input: FindMatchInput, returns: bool) {
        self.ticket = None;
        match self.enter_queue(&id, input, returns).await {
            Ok(()) => {}
            Err((ErrorCode::NotFound, problem)) => self.not_found(id, &problem, RefusalReason::Unknown),
            Err((code, problem)) => self.fail(id, code, &problem),
        }
    }

    pub(super) fn leave_queue(&mut self, id: CallId) {
        if let Some(ticket) = self.ticket.take() {
            ticket.cancel();
        }
        self.respond(id, &LeaveRoomOutput { success: true });
    }

    async fn enter_queue(
        &mut self,
        id: &CallId,
        input: FindMatchInput,
        returns: bool,
    ) -> Result<(), (ErrorCode, String)> {
        if self.shared.authenticator.is_required() && self.user.is_none() {
            return Err(self.visitor.login_required());
        }
        let queue = self.shared.queues.client(&input.queue).map_err(|problem| (ErrorCode::NotFound, problem))?;
        if !self.state.has_seat() && !queue.takes_tickets().await {
            self.send_elsewhere(id).await;
            return Ok(());
        }
        let player_id = self.user.as_ref().map_or(&self.player_id, |user| &user.player_id).clone();
        if self.user.is_some()
            && let Some(problem) = self.ban_of(&player_id).await
        {
            return Err((ErrorCode::Unauthorized, problem));
        }
        if returns
            && self.user.is_some()
            && let Some(found) =
                queue.own_match(&player_id).await.map_err(|error| (code_of(&error), error.to_string()))?
        {
            self.respond(id.clone(), &json!({}));
            self.connection.send(found);
            return Ok(());
        }
        let entrant = Entrant {
            player_id,
            profile: self.user.as_ref().map(|user| user.profile.clone()),
            skill: input.skill.unwrap_or(0.0),
            region: input.region,
            round_trips: input.round_trips.unwrap_or_default(),
            attributes: input.attributes.unwrap_or_default(),
            party: input.party.map(|party| Party::new(party.code, party.size)),
        };
        let deposit = self.shared.room_quota.admit_ticket(self.visitor.remote.ip(), queue.players_min()).await;
        let deposit = deposit.map_err(|problem| (ErrorCode::InvalidRequest, problem))?;
        let former_rooms = input.former_rooms.unwrap_or_default();
        let admitted = queue.admit(entrant, input.resume.as_deref(), &former_rooms, deposit).await?;
        self.respond(id.clone(), &json!({}));
        let pings = Pings { state: Arc::clone(&self.state), interval: self.shared.config.ping_interval };
        self.ticket = Some(queue.enter(admitted, &self.connection, Arc::new(pings)));
        Ok(())
    }

    /// Makes the client enter through another server, or here again. It does so after any number of lost connections,
    /// whereas refusals would end its search once an outage of all servers has outlasted its timeout.
    async fn send_elsewhere(&self, id: &CallId) {
        self.respond(id.clone(), &json!({}));
        let _ = timeout(CLOSE_DELAY, self.connection.closed()).await;
        self.connection.close();
    }
}

impl Presence for Pings {
    fn ping(&self) {
        self.state.ask();
    }

    fn was_heard_since(&self, time: Instant) -> bool {
        self.state.heard().is_none_or(|heard| heard >= time)
    }

    fn patience(&self) -> Duration {
        self.interval / 2
    }

    fn has_seat(&self) -> bool {
        self.state.has_seat()
    }
}
