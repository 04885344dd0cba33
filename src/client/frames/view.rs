//! Rebuilds the room's state from whole states and patches, in JSON and in the compact format.

use bytes::Bytes;

use crate::{
    client::net::FromRoom,
    protocol::{StateUpdate, message},
    state::{Compact, SeenMotion, Tree},
};

/// The shared state and the player's own, of one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct States {
    pub(super) shared: Option<Tree>,
    pub(super) own: Option<Tree>,
    /// Count the changes of each.
    pub(super) versions: (u64, u64),
}

/// A message with a state.
#[derive(Debug)]
pub(super) enum Change {
    Json(Box<FromRoom>),
    Compact(Bytes),
}

/// A message does not fit the state before it.
#[derive(Debug)]
pub(super) struct Malformed;

#[derive(Debug, Default)]
pub(super) struct View {
    pub(super) states: States,
    /// That of the shared state, and of the own one.
    motions: [SeenMotion; 2],
    is_pair_announced: bool,
    /// The shared state, while the player's own is on its way.
    held: Option<Change>,
}

impl View {
    /// The next two changes are applied together.
    pub(super) fn announce_pair(&mut self) {
        self.is_pair_announced = true;
    }

    /// The rest of a pair will not come. A whole state follows instead.
    pub(super) fn drop_pair(&mut self) {
        self.is_pair_announced = false;
        self.held = None;
    }

    pub(super) fn take_in(&mut self, change: Change) -> Result<(), Malformed> {
        self.held.take().map_or(Ok(()), |held| self.apply(held))?;
        if std::mem::take(&mut self.is_pair_announced) && !change.is_own() {
            self.held = Some(change);
            return Ok(());
        }
        self.apply(change)
    }

    fn apply(&mut self, change: Change) -> Result<(), Malformed> {
        let is_own = change.is_own();
        let States { shared, own, versions } = &mut self.states;
        let (state, version) = if is_own { (&mut *own, &mut versions.1) } else { (shared, &mut versions.0) };
        let motion = &mut self.motions[usize::from(is_own)];
        let (changed, is_whole) = change.apply(state.clone().unwrap_or_default(), motion).ok_or(Malformed)?;
        *state = Some(changed);
        *version += 1;
        // The server sends the player's own state next, if there is any.
        if is_whole && !is_own && own.take().is_some() {
            versions.1 += 1;
        }
        Ok(())
    }
}

impl Change {
    fn is_own(&self) -> bool {
        match self {
            Self::Json(from_room) => from_room.message.name == message::OWN,
            Self::Compact(bytes) => Compact::of(bytes).is_some_and(|compact| compact.is_own),
        }
    }

    /// Returns the new state, and whether the message has replaced it.
    fn apply(self, mut state: Tree, motion: &mut SeenMotion) -> Option<(Tree, bool)> {
        let FromRoom { message, update, .. } = match self {
            Self::Json(from_room) => *from_room,
            Self::Compact(bytes) => {
                return Compact::of(&bytes).and_then(|compact| Some((compact.apply(state, motion)?, compact.is_whole)));
            }
        };
        match update {
            StateUpdate::Whole => return Some((message.value().into(), true)),
            StateUpdate::Fields => state.merge(message.value(), false),
            StateUpdate::Patch { nulls } => {
                state.merge(message.value(), true);
                for path in &nulls {
                    state.set_null(path);
                }
            }
        }
        Some((state, false))
    }
}
