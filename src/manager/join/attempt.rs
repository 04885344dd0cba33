//! A single join attempt, which results in a local seat or a redirect.

use serde_json::Value;

use super::{Joins, Round, room_ended, seats::seat_target};
use crate::{
    adapter::{Consistency, Creator},
    clock::millis,
    manager::{
        DistributedRoomManager,
        entry::{
            attempt::{Attempt, Entered, EntryRequest, Join, Requester},
            policy::{Policy, Setback},
        },
        hosting::{ownership::Owner, waitlist::PendingJoin},
        refusal::{refusal, room_not_open},
        seats::Found,
    },
    model::{
        Metadata, PlayerId, Preferences, RoomId, RoomQuery, RoomRegistration, RoomType, SeatId, SeatRequest,
        ServerEpoch, encoding::address_hash,
    },
    room::{
        Connection, GroupRequest, JoinError, JoinOutcome, JoinRequest, JoinTarget, Redirect, SessionToken,
        actor::{PlayerJoin, RoomCommand},
    },
};

impl DistributedRoomManager {
    /// Joins a player to a room of this server, or returns a redirect to the server that runs the room.
    ///
    /// A player who is in that room already gets its seat, with a new session token. Its other seats stay.
    ///
    /// If this future is dropped, the join still completes. If the connection is already closed when the join
    /// completes, the player counts as disconnected at once.
    ///
    /// # Errors
    /// [`JoinError`]; a seat that was already taken is freed. `Invalid` if the player is [banned](Self::ban).
    pub async fn join(&self, request: JoinRequest) -> Result<JoinOutcome, JoinError> {
        let mut join = Join::parse(request)?;
        join.may_have_held_seat = true;
        self.enter_detached(EntryRequest::join(join)).await
    }

    /// Returns a redirect to a room on another server, without reserving a seat.
    pub(crate) async fn redirect_to_owner(&self, room_id: &RoomId) -> Option<Redirect> {
        let record = self.adapter().room(room_id, Consistency::Local).await.ok()??;
        (*record.server_id.as_ref()? != self.options().server_id).then(|| Redirect::to(&record, None))
    }

    /// Joins a player to an open room of a type, or to a new one created with `options`.
    ///
    /// After a redirect, the same call on that server gives the player the seat that is held for its id. Each redirect
    /// holds a seat for `seat_hold`, and a player with 32 unused ones gets `Unavailable`.
    ///
    /// # Errors
    /// As [`join`](Self::join).
    pub async fn join_or_create(
        &self,
        room_type: &RoomType,
        player_id: PlayerId,
        connection: Connection,
        options: Value,
    ) -> Result<JoinOutcome, JoinError> {
        let metadata = Metadata::default();
        let target = JoinTarget::Type { room_type: room_type.clone(), options, metadata };
        let address_hash = address_hash::of_player(&player_id);
        self.join(JoinRequest { address_hash, ..JoinRequest::new(target, player_id, connection) }).await
    }

    /// Alias of [`join_or_create`](Self::join_or_create), named as in `@esengine/server`. Both methods search the whole
    /// cluster.
    ///
    /// # Errors
    /// As [`join`](Self::join).
    pub async fn join_or_create_distributed(
        &self,
        room_type: &RoomType,
        player_id: PlayerId,
        connection: Connection,
        options: Value,
    ) -> Result<JoinOutcome, JoinError> {
        self.join_or_create(room_type, player_id, connection, options).await
    }

    /// Joins a player to the room with this id.
    ///
    /// # Errors
    /// As [`join`](Self::join).
    pub async fn join_by_id(
        &self,
        room_id: &RoomId,
        player_id: PlayerId,
        connection: Connection,
    ) -> Result<JoinOutcome, JoinError> {
        self.join(JoinRequest::new(JoinTarget::Room(room_id.clone()), player_id, connection)).await
    }
}

impl Joins {
    pub(super) async fn try_join(&self, join: &mut Join, player: &Requester, round: &mut Round) -> Attempt {
        const ENDED: &str = "every room that was found had just ended: try again";
        self.placement.resolve_single(&mut join.request.target).await?;
        let local_room = join.request.target.room_id().and_then(|room_id| self.hosting.table.room(room_id));
        if let Some(room) = local_room.filter(|room| room.player(&join.request.player_id).is_some())
            && let Some(attempt) = Box::pin(self.enter_own_seat(&room, join, player)).await
        {
            return attempt;
        }
        let token = round
            .left_behind
            .as_ref()
            .map_or_else(|| SessionToken::random(SeatId::random()), |(_, token)| token.clone());
        let seat = SeatRequest {
            seat_id: token.seat_id(),
            player_id: join.request.player_id.clone(),
            target: seat_target(&join.request.target, &join.options_order),
            caller: round.server.clone(),
            token: token.hash(),
            hold_ms: millis(self.local.options.seat_hold),
            address_hash: join.request.address_hash,
        };
        let mut found = self.find_seat(&seat, join).await;
        if let Err(JoinError::NotFound(_)) = &found
            && let Some(room_id) = join.request.target.room_id()
            && let Some(room) = Box::pin(self.room_here(&round.server, room_id)).await
        {
            // Box these rarely used futures to keep the join future small.
            if let Some(attempt) = Box::pin(self.enter_own_seat(&room, join, player)).await {
                return attempt;
            }
            // A player who lost its seat in a match does not get a new one.
            if join.request.reservation.and_then(SeatId::team).is_none() {
                let waitlist = self.hosting.table.waitlist(room.id()).ok_or_else(|| room_not_open(room.id()))?;
                found = Box::pin(waitlist.wait_for_seat(&self.seats, &seat, &room)).await;
            }
        }
        let found = found?;
        round.left_behind = None;
        let grant = match found {
            Found::Elsewhere(redirect) => return Ok(Entered::Redirected(redirect)),
            Found::Here(grant) => grant,
        };
        if grant.seat.seat_id.team().is_none()
            && let Err(error) = self.local.types.check_open(&grant.room.room_type)
        {
            self.seats.give_back(grant.room.room_id, grant.seat.seat_id);
            return Err(error.into());
        }
        // Use the ids from the grant: a seat that was held earlier keeps its original seat id and player id.
        let player_id = grant.seat.player_id.clone();
        let token = token.on_seat(grant.seat.seat_id);
        let mut attempt = room_ended(ENDED);
        if let Some(room) = self.hosting.ensure_running(&round.server, &grant.room)? {
            let _pending = self.hosting.table.waitlist(room.id()).map(PendingJoin::new);
            let player_id = player_id.clone();
            let data = join.request.player_data.clone();
            let command = |entry| RoomCommand::Join(Box::new(PlayerJoin { player_id, data, entry }));
            attempt = self.enter_room(&room, player, token.clone(), command, ENDED).await;
        }
        if matches!(attempt, Err(Setback::RoomEnded(_))) {
            // A further attempt would only create another room with the same options.
            if let Some(refusal) = self.hosting.table.refusal_in_create(&grant.room.room_id, Some(grant.room.epoch)) {
                return Err(refusal.into());
            }
            join.request.player_id = player_id;
            join.request.reservation = None;
            round.left_behind = Some((grant.room.room_id, token));
        }
        attempt
    }

    /// Adds a spectator to the given room, or to the oldest room of a type.
    pub(super) async fn try_watch(&self, join: &mut Join, player: &Requester, server: &ServerEpoch) -> Attempt {
        const ENDED: &str = "the room has just ended here: try again";
        self.placement.resolve_single(&mut join.request.target).await?;
        let room_id = match &join.request.target {
            JoinTarget::Room(room_id) => {
                self.placement.ensure_single(room_id).await?;
                room_id.clone()
            }
            JoinTarget::Type { room_type, metadata, .. } => {
                let query = RoomQuery {
                    room_type: Some(room_type.clone()),
                    metadata: metadata.clone(),
                    ..RoomQuery::default()
                };
                let query = RoomQuery { limit: Some(1), is_private: Some(false), ..query };
                self.local.adapter.fetch_batch().await;
                let rooms = self.local.adapter.rooms(&query, Consistency::Local).await.map_err(refusal)?;
                let none = || JoinError::NotFound(format!("there is no room of type {room_type} to watch"));
                rooms.into_iter().next().ok_or_else(none)?.room_id
            }
            JoinTarget::Private { .. } | JoinTarget::New { .. } => {
                return Err(JoinError::Invalid("a new room has nothing to watch: join it".to_owned()).into());
            }
        };
        let record = match self.hosting.owner(server, &room_id).await? {
            Owner::Elsewhere(record) => return Ok(Entered::Redirected(Redirect::to(&record, None))),
            Owner::Here(record) => record,
        };
        let Some(room) = self.hosting.ensure_running(server, &record)? else { return room_ended(ENDED) };
        let player_id = join.request.player_id.clone();
        let data = join.request.player_data.clone();
        let command = |entry| RoomCommand::Watch(Box::new(PlayerJoin { player_id, data, entry }));
        self.enter_room(&room, player, SessionToken::random(SeatId::random()), command, ENDED).await
    }

    /// Finds or creates a room for a join by type that has not refused or seated its player. `None` for other joins.
    pub(super) async fn other_room(&self, join: &mut Join, policy: &mut Policy) -> Option<Result<RoomId, JoinError>> {
        let Some(JoinTarget::Type { room_type, options, metadata }) = join.wanted.as_deref() else { return None };
        let (avoided, budget, order) = (&join.avoided, &join.budget, &join.options_order);
        let wanted = GroupRequest { metadata: metadata.clone(), ..GroupRequest::new(room_type.clone(), Vec::new()) };
        let is_usable = |room: &RoomRegistration| {
            !policy.was_refused_by(&room.room_id)
                && !avoided.contains(&room.room_id)
                && !room.server_id.as_ref().is_some_and(|owner| self.local.is_cut_from(owner))
        };
        let open = self.placement.room_for(&wanted, is_usable).await;
        let find = async {
            if let Some(room) = open? {
                return Ok(room.room_id);
            }
            budget.check()?;
            let (anywhere, options) = (Preferences::default(), order.apply(options));
            let room = self.placement.place_room(&anywhere, room_type, options, metadata, false, Creator::Join).await?;
            budget.record(&room.room_id);
            policy.made_room();
            Ok(room.room_id)
        };
        Some(find.await)
    }
}
