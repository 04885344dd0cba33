//! A typed room that does what a player's message lists, all in one hook.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use roomraft::{game::hosted, prelude::*};

use super::support::{Guest, backend, bare, say};

#[derive(Serialize, Deserialize)]
pub(crate) enum Step {
    Put(Value),
    /// Sets what only the sender sees.
    PutOwn(Value),
    Broadcast(Value),
    /// Sends an event to one player.
    Tell(PlayerId, Value),
    /// Sets the view to a string of so many bytes.
    Grow(usize),
    /// Sets a hidden field to a string of so many bytes.
    Hide(usize),
    /// Gives the sender a view that is no JSON.
    BreakOwn,
    Binary(usize),
    Metadata(Value),
    /// Sends so many messages to the room itself.
    Remote(usize, Value),
    /// Broadcasts how often `view` has been called.
    CountViews,
    Lock,
    Save,
    Dispose,
    Panic,
}

#[derive(Deserialize)]
pub(crate) enum Input {
    Run(Vec<Step>),
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Sandbox {
    value: Value,
    own: BTreeMap<PlayerId, Value>,
    hidden: String,
    broken: Option<PlayerId>,
    #[serde(skip)]
    views: Arc<AtomicUsize>,
}

impl Room for Sandbox {
    type Input = Input;

    fn check_join(&self, _: &RoomContext, player: &Player) -> Result<(), RoomError> {
        if player.id().as_str() == "banned" { Err("you are banned".into()) } else { Ok(()) }
    }

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.hidden = player.id().to_string();
        ctx.broadcast("joined", player.id(), None);
        if player.id().as_str() == "ghost" {
            ctx.send_to_room(ctx.id(), "remote", player.id());
            return Err("you are not invited".into());
        }
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, Input::Run(steps): Input) -> Result<(), RoomError> {
        for step in steps {
            match step {
                Step::Put(value) => self.value = value,
                Step::PutOwn(value) => drop(self.own.insert(player.id().clone(), value)),
                Step::Broadcast(data) => ctx.broadcast("event", &data, None),
                Step::Tell(to, data) => _ = ctx.send(&to, "event", &data),
                Step::Grow(bytes) => self.value = "x".repeat(bytes).into(),
                Step::Hide(bytes) => self.hidden = "x".repeat(bytes),
                Step::BreakOwn => self.broken = Some(player.id().clone()),
                Step::Binary(bytes) => player.send_binary(vec![0; bytes].into()),
                Step::Metadata(name) => ctx.set_metadata([("name", name)].into_iter().collect()),
                Step::Remote(count, data) => (0..count).for_each(|_| ctx.send_to_room(ctx.id(), "remote", &data)),
                Step::CountViews => ctx.broadcast("views", &self.views.load(Ordering::Relaxed), None),
                Step::Lock => ctx.lock(),
                Step::Save => ctx.save(),
                Step::Dispose => ctx.dispose("over"),
                Step::Panic => panic!("a bug in the game"),
            }
        }
        Ok(())
    }

    fn on_remote_message(&mut self, ctx: &mut RoomContext, message_type: &str, data: Value) {
        if !data.is_null() {
            ctx.broadcast(message_type, &data, None);
        }
    }

    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        ctx.broadcast("error", &error.to_string(), None);
    }

    fn view(&self) -> impl Serialize {
        self.views.fetch_add(1, Ordering::Relaxed);
        BTreeMap::from([("value", &self.value)])
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        if self.broken.as_ref() == Some(player) {
            return Some(Err(BTreeMap::from([((0, 0), 0)])));
        }
        self.own.get(player).map(Ok)
    }
}

/// A server with one such room, and the player `ann`, who has read her greeting. Needs virtual time.
pub(crate) struct Table {
    pub(crate) manager: DistributedRoomManager,
    pub(crate) ann: Guest,
    pub(crate) room: RoomId,
    pub(crate) token: String,
}

impl Table {
    pub(crate) async fn new(config: RoomConfig) -> Self {
        let manager = server(&backend(), "s1", config).await;
        let mut ann = Guest::new("ann");
        let joined = ann.enter(&manager).await;
        ann.next_of("joined").await;
        Self { manager, ann, room: joined.room_id, token: joined.session_token }
    }

    pub(crate) async fn run<const N: usize>(&self, steps: [Step; N]) {
        say(&self.manager, &self.ann, "run", json!(steps.as_slice())).await;
    }
}

pub(crate) async fn server(
    backend: &Arc<dyn DistributedAdapter>,
    name: &str,
    config: RoomConfig,
) -> DistributedRoomManager {
    let manager = bare(backend, name, |options| options.snapshot_interval = Duration::from_secs(1));
    manager.define("probe", config, hosted::<Sandbox>).expect("a valid type");
    manager.start().await.expect("connected");
    manager
}

/// The room's messages until it is silent for two snapshot intervals, each as `[type, data]`.
pub(crate) async fn received(guest: &mut Guest) -> Value {
    let mut messages = Vec::new();
    while let Ok(packet) = tokio::time::timeout(Duration::from_secs(2), guest.next()).await {
        if packet[1] == "RoomMessage" {
            messages.push(json!([packet[2]["type"], packet[2]["data"]]));
        }
    }
    messages.into()
}
