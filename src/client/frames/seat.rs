//! The handle through which a frame loop plays in a room.

use std::{collections::VecDeque, fmt, mem, sync::Arc, time::Duration};

use serde::{
    Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use tokio::sync::oneshot;

use super::{
    courier::SeatState,
    event::{SeatEvent, Status},
    follower::{Follower, Picker},
    mailbox::Facts,
    pending::Pending,
    player::Player,
    ticket::replaced,
    typed_state::TypedState,
    view::States,
};
use crate::{
    client::{
        ClientError, Interpolation, Joined, Message, Prediction, RequestError, Smoothing,
        context::{Context, Countdown},
        session::requests::RoomRequest,
        steps::{
            by_name::ByName,
            mixer::{Mixer, Typed},
            timeline::{Steps, Tick},
        },
    },
    protocol::read_answer,
};

/// A room with steps has reported a tick by then.
const FIRST_TICK: Duration = Duration::from_secs(3);

/// A player's place in a room, from the first attempt to join until it has left. No method blocks.
///
/// `S` is the type of the room's `view`, and `O` that of its `view_for`. What the seat shows changes only in
/// [`update`](Self::update). Heartbeats, reconnects and requests go on without it.
///
/// Dropping a seat closes its connection. The room then keeps the player for its grace period, so that the game can
/// [resume](crate::client::Lobby::resume). A new seat that is dropped before it has joined is given up.
pub struct Seat<S, O = IgnoredAny> {
    shared: Arc<SeatState>,
    context: Context,
    /// The player's `owner` for as long as this is its handle.
    owner: u32,
    facts: Facts,
    state: TypedState<S>,
    own: TypedState<O>,
    error: Option<ClientError>,
    steps: Arc<Steps>,
    followers: Vec<Box<dyn Follower<Self>>>,
    /// When a room without ticks is reported.
    warns_at: Option<Duration>,
}

impl<S: DeserializeOwned, O: DeserializeOwned> Seat<S, O> {
    /// Takes in what has arrived, and returns the events, oldest first. Call it once in each frame.
    ///
    /// It reads a state that has changed into a new `S`: once, and with an interpolation once for each tick that is
    /// still to be shown. For a large state, leave the fields that the game does not need out of `S`.
    pub fn update(&mut self) -> Vec<SeatEvent> {
        if self.facts.status == Status::Left {
            return Vec::new();
        }
        if self.with_player(|_| ()).is_none() {
            self.facts.status = Status::Left;
            self.error = Some(replaced());
            return vec![SeatEvent::Left(self.error.clone())];
        }
        let (facts, events, ticks) = self.shared.mailbox.lock().take();
        let mut events = Vec::from(events);
        let versions = self.versions();
        let last = events.pop_if(|event| matches!(event, SeatEvent::Left(_)));
        self.facts = facts;
        self.steps.timeline.lock().ping = self.clock_ping();
        self.follow(ticks, &mut events);
        self.steps.timeline.lock().on_breaks(self.facts.breaks);
        self.read(&self.facts.states.clone(), &mut events);
        if self.versions() != versions {
            events.push(SeatEvent::StateChanged);
            for follower in &self.followers {
                follower.on_state(self, None);
            }
        }
        events.extend(self.missing_ticks());
        events.extend(self.steps.problems.lock().drain(..).map(SeatEvent::Error));
        if let Some(SeatEvent::Left(error)) = &last {
            self.error.clone_from(error);
        }
        events.extend(last);
        events
    }

    fn follow(&mut self, ticks: VecDeque<(Tick, States)>, events: &mut Vec<SeatEvent>) {
        self.followers.retain(|follower| !follower.is_stopped());
        let (ticks, states): (Vec<_>, Vec<_>) = ticks.into_iter().unzip();
        let mut era_start = 0;
        for (place, tick) in ticks.iter().enumerate() {
            if self.steps.timeline.lock().on_tick(tick) {
                era_start = place;
            }
            for follower in &self.followers {
                follower.on_tick(tick);
            }
        }
        for (place, (tick, states)) in ticks.iter().zip(&states).enumerate().skip(era_start) {
            for number in 0..self.followers.len() {
                if self.followers[number].needs_state(&ticks[place + 1..]) {
                    self.read(states, events);
                    self.followers[number].on_state(self, Some(tick));
                }
            }
        }
        if !states.is_empty() {
            let _earlier = mem::replace(&mut self.shared.mailbox.lock().spent, states);
        }
    }

    fn read(&mut self, states: &States, events: &mut Vec<SeatEvent>) {
        self.state.read(states.shared.as_ref(), states.versions.0, events);
        self.own.read(states.own.as_ref(), states.versions.1, events);
    }

    fn versions(&self) -> (u64, u64) {
        (self.state.version(), self.own.version())
    }
}

impl<S, O> Seat<S, O> {
    pub(super) fn new(shared: Arc<SeatState>, context: Context) -> Self {
        let owner = shared.player.lock().owner;
        let player = Arc::clone(&shared);
        let send = move |data| player.player.lock().send_step(data);
        Self {
            steps: Arc::new(Steps::new(Arc::clone(&context.network), Box::new(send))),
            shared,
            context,
            owner,
            facts: Facts::default(),
            state: TypedState::new("the state"),
            own: TypedState::new("the own state"),
            error: None,
            followers: Vec::new(),
            warns_at: None,
        }
    }

    /// How far the seat is.
    pub fn status(&self) -> Status {
        self.facts.status
    }

    /// Why the join has failed or the seat was lost.
    pub fn error(&self) -> Option<&ClientError> {
        self.error.as_ref()
    }

    /// The ids of the room and the player, and the token with which the game can resume.
    pub fn joined(&self) -> Option<&Joined> {
        self.facts.joined.as_ref()
    }

    /// The player's team in a match from a queue, counted from 0.
    pub fn team(&self) -> Option<usize> {
        self.facts.team
    }

    /// The state that all players see. If a later one is no `S`, this stays and an event says why.
    ///
    /// Infinity is read as NaN.
    /// An event names the first such fields, once for each of the two kinds.
    pub fn state(&self) -> Option<&S> {
        self.state.value.as_ref()
    }

    /// The state that only this player sees, of the same moment.
    pub fn own(&self) -> Option<&O> {
        self.own.value.as_ref()
    }

    /// The time until a [timer](crate::guide::rooms#ticks-and-timers) that the room shows fires.
    pub fn time_left(&self, name: &str) -> Option<Duration> {
        self.shared.mailbox.lock().timers.left(name, self.context.network.now())
    }

    /// The URL of the server, while there is a connection. Its query may hold a login.
    pub fn address(&self) -> Option<String> {
        self.with_player(|player| player.session.link().map(|link| link.url().to_owned()))?
    }

    /// The time to the room and back. It is measured by steps, or else by heartbeats.
    pub fn round_trip(&self) -> Option<Duration> {
        let measured = self.steps.timeline.lock().clock.round_trip_ms;
        measured.and_then(|ms| Duration::try_from_secs_f64(ms / 1000.0).ok()).or_else(|| self.ping())
    }

    /// The tick that a room with steps is at right now, with a fraction.
    pub fn server_tick(&self) -> Option<f64> {
        let timeline = self.steps.timeline.lock();
        timeline.clock.arriving(self.steps.now_ms() + timeline.round_trip_ms() / 2.0)
    }

    /// Sends a variant of the room's `Input`. The room handles it once and in order, also across reconnects, unless it
    /// comes back as [`SeatEvent::Uncertain`] or [`SeatEvent::Unsent`].
    ///
    /// # Errors
    /// The message is then not sent: [`ClientError::TooLarge`], [`ClientError::QueueFull`], [`ClientError::Json`], and
    /// [`ClientError::NotInRoom`] once the player has left.
    pub fn send(&self, input: &(impl Serialize + ?Sized)) -> Result<(), ClientError> {
        let message = Message::of_input(input)?;
        self.with_player(|player| player.send(message)).unwrap_or(Err(ClientError::NotInRoom))
    }

    /// Sends a variant of the room's `Input` as a [request](crate::guide::messages#requests-from-players), which the room handles once. It
    /// is repeated across reconnects and failovers, within the lobby's timeout. At most 100 may be open.
    ///
    /// Once the answer is there, the next [`update`](Self::update) shows what the request has caused.
    pub fn request<T: DeserializeOwned + 'static>(
        &self,
        input: &(impl Serialize + ?Sized),
    ) -> Pending<Result<T, RequestError>> {
        self.request_with_timeout(input, self.context.config.join_deadline)
    }

    /// Sends a request like [`request`](Self::request), with an explicit timeout.
    pub fn request_with_timeout<T: DeserializeOwned + 'static>(
        &self,
        input: &(impl Serialize + ?Sized),
        timeout: Duration,
    ) -> Pending<Result<T, RequestError>> {
        let (reply, answer) = oneshot::channel();
        match Message::of_input(input) {
            Ok(message) => {
                let timeout = Some(Countdown::new(timeout));
                let request = RoomRequest { message, was_sent: Arc::default(), reply, timeout };
                self.with_player(|player| player.request(request));
            }
            Err(error) => drop(reply.send(Err(RequestError::NotHandled(error.to_string())))),
        }
        let unsent = |_| RequestError::NotHandled(ClientError::NotInRoom.to_string());
        Pending::new(async move { read_answer(&answer.await.map_err(unsent)??) })
    }

    /// Leaves the room once the open requests have ended, or gives up the join or the queue. [`SeatEvent::Left`]
    /// follows. The leave goes on if the seat is dropped, but not if the process ends.
    pub fn leave(&self) {
        self.with_player(Player::leave);
    }

    /// Tests the connection, or tries for a new one, without the usual wait. Call it when the app resumes.
    pub fn check_connection(&self) {
        self.with_player(Player::check_connection);
    }

    fn clock_ping(&self) -> Option<Duration> {
        self.with_player(|player| player.session.link()?.clock_ping())?
    }

    fn ping(&self) -> Option<Duration> {
        self.with_player(|player| player.session.link()?.ping())?
    }

    /// Returns `None` if another handle has taken the search over.
    fn with_player<T>(&self, act: impl FnOnce(&mut Player) -> T) -> Option<T> {
        let mut player = self.shared.player.lock();
        (player.owner == self.owner).then(|| act(&mut player))
    }

    fn missing_ticks(&mut self) -> Option<SeatEvent> {
        if self.followers.is_empty() || self.status() != Status::Playing || self.steps.timeline.lock().clock.has_ticks()
        {
            return None;
        }
        let now = self.context.network.now();
        (now > *self.warns_at.get_or_insert(now + FIRST_TICK)).then(|| {
            self.warns_at = Some(Duration::MAX);
            let remedy = "`predict` and `interpolate` need `const STEPS: bool = true` in the room";
            SeatEvent::Error(format!("the room reports no ticks: {remedy}"))
        })
    }
}

impl<S, O> Seat<S, O> {
    /// Predicts the player's own part of the state in a room with [steps](crate::guide::action). A seat has one
    /// prediction: an earlier one stops.
    ///
    /// - `read` picks that part. It may add what `step` needs besides, such as the level in an `Arc`.
    /// - `step` applies one input to it, and is the function that the room's `on_step` calls. Its result is ignored.
    /// - `blend` is as in [`interpolate_with`](Self::interpolate_with). It smooths steps and corrections.
    /// - `distance` says how far apart two values are, for [`Prediction::corrected_by`]. A correction ends at once
    ///   when `blend` no longer reduces it, as with integers. So count all that is to fade, such as an angle.
    pub fn predict_with<T, I, R>(
        &mut self,
        read: impl Fn(&Self) -> Option<T> + Send + Sync + 'static,
        step: impl Fn(&mut T, &I) -> R + Send + 'static,
        blend: impl Fn(&mut T, &T, f32) + Send + 'static,
        distance: impl Fn(&T, &T) -> f32 + Send + 'static,
    ) -> Prediction<T, I>
    where
        T: Clone + Send + 'static,
        I: Serialize + DeserializeOwned + 'static,
    {
        self.start_prediction(read, step, Box::new(Typed { blend, distance }))
    }

    /// Shows the part of the state that `read` picks a moment late, moving smoothly between the room's ticks.
    ///
    /// `blend(value, other, part)` moves the positions and rotations of `value` by `part` of the way to those of
    /// `other`, as `value.at = value.at.lerp(other.at, part)` does. What it leaves alone changes at once, so it does
    /// nothing for a thing that has been teleported. `other` may be the earlier of the two. `part` is at most 1, and
    /// negative while an [adaptive delay](Interpolation::adaptive_delay) bridges a gap.
    pub fn interpolate_with<T: Clone + Send + 'static>(
        &mut self,
        read: impl Fn(&Self) -> Option<T> + Send + Sync + 'static,
        blend: impl Fn(&mut T, &T, f32) + Send + 'static,
    ) -> Interpolation<T> {
        self.start_interpolation(read, Box::new(Typed { blend, distance: |_: &T, _: &T| 0.0 }))
    }

    /// Predicts the player's own part of the state, and smooths the fields that a [`Smoothing`] names. See
    /// [`predict_with`](Self::predict_with).
    pub fn predict<T, I, R>(
        &mut self,
        read: impl Fn(&Self) -> Option<T> + Send + Sync + 'static,
        step: impl Fn(&mut T, &I) -> R + Send + 'static,
    ) -> Prediction<T, I>
    where
        T: Clone + Serialize + DeserializeOwned + Send + 'static,
        I: Serialize + DeserializeOwned + 'static,
    {
        self.start_prediction(read, step, Box::new(ByName::new(Smoothing::default(), &self.steps)))
    }

    /// Shows a part of the state a moment late, and smooths the fields that a [`Smoothing`] names. See
    /// [`interpolate_with`](Self::interpolate_with).
    pub fn interpolate<T>(&mut self, read: impl Fn(&Self) -> Option<T> + Send + Sync + 'static) -> Interpolation<T>
    where
        T: Clone + Serialize + DeserializeOwned + Send + 'static,
    {
        self.start_interpolation(read, Box::new(ByName::new(Smoothing::default(), &self.steps)))
    }

    fn start_prediction<T: Clone + Send + 'static, I: Serialize + DeserializeOwned + 'static, R>(
        &mut self,
        read: impl Fn(&Self) -> Option<T> + Send + Sync + 'static,
        step: impl Fn(&mut T, &I) -> R + Send + 'static,
        mixer: Box<dyn Mixer<T>>,
    ) -> Prediction<T, I> {
        let step = Box::new(move |value: &mut T, input: &I| drop(step(value, input)));
        let prediction = Prediction::new(Arc::clone(&self.steps), read(self), step, mixer);
        self.followers.push(Box::new(Picker { read, target: prediction.follower() }));
        prediction
    }

    fn start_interpolation<T: Clone + Send + 'static>(
        &mut self,
        read: impl Fn(&Self) -> Option<T> + Send + Sync + 'static,
        mixer: Box<dyn Mixer<T>>,
    ) -> Interpolation<T> {
        let interpolation = Interpolation::new(Arc::clone(&self.steps), read(self), mixer);
        self.followers.push(Box::new(Picker { read, target: interpolation.follower() }));
        interpolation
    }
}

impl<S, O> Drop for Seat<S, O> {
    fn drop(&mut self) {
        self.with_player(|player| player.abandon(self.facts.joined.is_some()));
    }
}

impl<S, O> fmt::Debug for Seat<S, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Seat").field("status", &self.status()).field("joined", &self.joined()).finish_non_exhaustive()
    }
}
