//! All keys of a room, and who sees and writes them.
//!
//! | space | seen by | written by |
//! |---|---|---|
//! | `mine`, one for each player | everybody | its player |
//! | `shared` | everybody | every player, or only the host |
//! | `hidden`, one for each player | its player and the host | the same |
//! | `secret` | the host | the host |

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::{
    calls::{Selection, SpaceName},
    keys::{Checked, Entries, Keys},
};
use crate::model::PlayerId;

// At these limits, a full room fits into a snapshot of 1 MiB, with its players' data and its kept answers.
/// Size limit of `shared`, and of `secret`.
const ROOM_BYTES_MAX: usize = 64 * 1024;
/// Size limit of a player's `mine`, and of its `hidden`.
const PLAYER_BYTES_MAX: usize = 16 * 1024;
/// The same for all seats together. Each gets an equal part.
const SEATS_BYTES_MAX: usize = 192 * 1024;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Spaces {
    pub(super) mine: BTreeMap<PlayerId, Keys>,
    pub(super) shared: Keys,
    hidden: BTreeMap<PlayerId, Keys>,
    secret: Keys,
}

/// The sender of a write, and its rights.
pub(super) struct Writer<'a> {
    pub(super) id: &'a PlayerId,
    pub(super) is_host: bool,
    pub(super) may_write_shared: bool,
    pub(super) seats: u32,
}

/// A write that is allowed and fits.
pub(super) struct CheckedWrite {
    cleared: Vec<SpaceName>,
    parts: Vec<(Space, Checked)>,
}

/// A player's `room.own`.
#[derive(Serialize)]
pub(super) struct OwnView<'a> {
    hidden: BTreeMap<&'a PlayerId, &'a Keys>,
    secret: Option<&'a Keys>,
}

enum Space {
    Mine(PlayerId),
    Shared,
    Hidden(PlayerId),
    Secret,
}

impl Spaces {
    pub(super) fn add_player(&mut self, id: &PlayerId) {
        self.mine.entry(id.clone()).or_default();
        self.hidden.entry(id.clone()).or_default();
    }

    pub(super) fn retain_players(&mut self, stays: impl Fn(&PlayerId) -> bool) {
        self.mine.retain(|id, _| stays(id));
        self.hidden.retain(|id, _| stays(id));
    }

    pub(super) fn check(
        &self,
        writer: &Writer,
        cleared: Vec<SpaceName>,
        changes: Selection,
    ) -> Result<CheckedWrite, String> {
        let empty = Keys::default();
        let check = |(space, changes): (Space, Entries)| {
            if matches!(space, Space::Shared) && !writer.may_write_shared {
                return Err("only the host writes shared keys in rooms of this type".to_owned());
            }
            let keys = self.visible(writer, &space)?;
            let keys = if cleared.contains(&space.name()) { &empty } else { keys };
            let checked = keys.check(changes, space.bytes_max(writer.seats));
            let checked = checked.map_err(|problem| format!("{space}: {problem}"))?;
            Ok((space, checked))
        };
        let parts = by_space(writer.id, changes).map(check).collect::<Result<_, _>>()?;
        Ok(CheckedWrite { cleared, parts })
    }

    /// Whether all keys have the expected values. The writer must see them, or it could guess a secret.
    pub(super) fn has(&self, writer: &Writer, expected: Selection) -> Result<bool, String> {
        // The caller has compared the host.
        let mut has_all = expected.host.is_some().then_some(true);
        for (space, entries) in by_space(writer.id, expected) {
            let has = self.visible(writer, &space)?.has(&entries);
            has_all = Some(has && has_all.unwrap_or(true));
        }
        // JavaScript leaves out a field that is `undefined`.
        has_all.ok_or_else(|| "expect names no key: write null, not undefined, for one that must be missing".to_owned())
    }

    pub(super) fn write(&mut self, CheckedWrite { cleared, parts }: CheckedWrite) {
        for name in cleared {
            match name {
                SpaceName::Mine => self.mine.values_mut().for_each(|keys| *keys = Keys::default()),
                SpaceName::Shared => self.shared = Keys::default(),
                SpaceName::Hidden => self.hidden.values_mut().for_each(|keys| *keys = Keys::default()),
                SpaceName::Secret => self.secret = Keys::default(),
            }
        }
        for (space, checked) in parts {
            let keys = match space {
                Space::Mine(id) => self.mine.entry(id).or_default(),
                Space::Shared => &mut self.shared,
                Space::Hidden(id) => self.hidden.entry(id).or_default(),
                Space::Secret => &mut self.secret,
            };
            keys.write(checked);
        }
    }

    pub(super) fn own_view(&self, viewer: &PlayerId, is_host: bool) -> OwnView<'_> {
        if is_host {
            OwnView { hidden: self.hidden.iter().collect(), secret: Some(&self.secret) }
        } else {
            OwnView { hidden: self.hidden.get_key_value(viewer).into_iter().collect(), secret: None }
        }
    }

    fn visible(&self, writer: &Writer, space: &Space) -> Result<&Keys, String> {
        let keys = match space {
            Space::Mine(id) => self.mine.get(id),
            Space::Shared => Some(&self.shared),
            Space::Hidden(id) if writer.is_host || id == writer.id => self.hidden.get(id),
            Space::Secret if writer.is_host => Some(&self.secret),
            Space::Hidden(_) | Space::Secret => return Err(format!("{space}: only the host may use these keys")),
        };
        keys.ok_or_else(|| format!("{space}: this player is not in the room"))
    }
}

impl CheckedWrite {
    pub(super) fn bytes(&self) -> usize {
        self.parts.iter().map(|(_, checked)| checked.bytes).sum()
    }
}

/// Leaves out the spaces of which no key is named.
fn by_space(sender: &PlayerId, selection: Selection) -> impl Iterator<Item = (Space, Entries)> + use<> {
    let Selection { mine, shared, hidden, secret, .. } = selection;
    [(Space::Mine(sender.clone()), mine), (Space::Shared, shared), (Space::Secret, secret)]
        .into_iter()
        .chain(hidden.into_iter().map(|(id, entries)| (Space::Hidden(id), entries)))
        .filter(|(_, entries)| !entries.is_empty())
}

impl Space {
    fn name(&self) -> SpaceName {
        match self {
            Self::Mine(_) => SpaceName::Mine,
            Self::Shared => SpaceName::Shared,
            Self::Hidden(_) => SpaceName::Hidden,
            Self::Secret => SpaceName::Secret,
        }
    }

    fn bytes_max(&self, seats: u32) -> usize {
        match self {
            Self::Mine(_) | Self::Hidden(_) => PLAYER_BYTES_MAX.min(SEATS_BYTES_MAX / seats.max(1) as usize),
            Self::Shared | Self::Secret => ROOM_BYTES_MAX,
        }
    }
}

impl fmt::Display for Space {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mine(_) => f.write_str("mine"),
            Self::Shared => f.write_str("shared"),
            Self::Hidden(id) => write!(f, "hidden[{:?}]", id.as_str()),
            Self::Secret => f.write_str("secret"),
        }
    }
}
