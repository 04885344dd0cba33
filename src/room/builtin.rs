//! The built-in room: relays messages and keeps a shared state, for games without Rust code of their own.

use std::{borrow::Cow, collections::BTreeMap};

use async_trait::async_trait;
use futures_util::{FutureExt, future::BoxFuture};
use serde::{Deserialize, Serialize};
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};

use super::{
    HostedRoom, LastView, Player, RoomContext, RoomError, RoomHooks, SaveConfig,
    output::packets::{short_name, state_message, written_game_message, written_message},
};
use crate::{
    protocol::message::{ERROR, STATE},
    util::{json_text::reads_alike, key_order::KeyOrder},
};

/// Size limit of the state's JSON text, in bytes.
const STATE_BYTES_MAX: usize = 64 * 1024;

const SET: &str = "$set";
/// Prefix of the message types that are reserved for the server.
const OWN: char = '$';
/// The fields that every state of a script, of `sync` and of a `game::Room` has.
const OF_OTHER_KINDS: [&str; 3] = ["stateVersion", "readableBy", "state"];

/// A room that relays: a player's message `{type, data}` goes to the other players as
/// `{type, data: {from, data}}`.
///
/// `$set {key, value}` writes the shared state, 64 KiB in all, and all players get `$state {key: value}`; a null value
/// deletes the key. A player that joins or reconnects gets the whole state as `$state` with `"whole": true` beside its
/// content. If a `$set` is malformed or does not fit, only its sender gets `$error {message}`. Any other type that
/// begins with `$` is reserved for the server, and also causes `$error`. Snapshots save the state.
#[derive(Debug, Default)]
pub struct RelayRoom {
    /// The values stay JSON text, which takes far less memory. The room never looks into them.
    state: BTreeMap<String, Box<RawValue>>,
    /// Size of the state's key-value pairs as JSON, in bytes.
    bytes: usize,
    saving: SaveConfig,
}

#[derive(Deserialize, Serialize)]
struct Setting {
    key: String,
    #[serde(default)]
    value: Value,
}

impl RelayRoom {
    /// Creates an empty room with the given copy and snapshot settings.
    pub fn new(saving: SaveConfig) -> Self {
        Self { saving, ..Self::default() }
    }

    fn send_state(&self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        player.send_outgoing(&state_message(STATE, &serde_json::to_string(&self.state)?));
        ctx.state_sent_to = Some(player.id().clone());
        Ok(())
    }

    fn looks_like_other_kind(&self, new_key: Option<&str>) -> bool {
        OF_OTHER_KINDS.iter().all(|key| new_key == Some(key) || self.state.contains_key(*key))
    }

    fn read(&mut self, saved: &str) -> Result<(), RoomError> {
        self.state = serde_json::from_str(saved)?;
        if self.looks_like_other_kind(None) {
            self.state.clear();
            return Err("it was saved by another kind of room, whose hidden state a relay would show: give the type \
                        its former kind again, and the relay a new name"
                .into());
        }
        self.bytes = self.state.iter().map(|(key, value)| pair_bytes(key, value)).sum();
        Ok(())
    }

    /// Returns the change as JSON. `order` is that of the keys in the value.
    fn set(&mut self, setting: Setting, order: &KeyOrder) -> Result<String, String> {
        let Setting { key, value } = setting;
        if !value.is_null() && self.looks_like_other_kind(Some(&key)) {
            return Err(format!("a room cannot have all of the keys {}: rename one", OF_OTHER_KINDS.join(", ")));
        }
        let text = to_raw_value(&order.apply(&value)).map_err(|error| error.to_string())?;
        let freed = self.state.get(&key).map_or(0, |present| pair_bytes(&key, present));
        let added = if value.is_null() { 0 } else { pair_bytes(&key, &text) };
        let bytes = self.bytes - freed + added;
        // Add 2 bytes for the braces. A change that shrinks the state is always allowed.
        if bytes + 2 > STATE_BYTES_MAX && added > freed {
            return Err(format!(
                "the room's state would have {} bytes, at most {STATE_BYTES_MAX} are allowed: delete keys or send less",
                bytes + 2
            ));
        }
        self.bytes = bytes;
        let change = format!("{{{}:{text}}}", json!(key));
        if value.is_null() {
            self.state.remove(&key);
        } else {
            self.state.insert(key, text);
        }
        Ok(change)
    }
}

/// Returns the size of a key-value pair as JSON text, including the colon and comma.
fn pair_bytes(key: &str, value: &RawValue) -> usize {
    Value::from(key).to_string().len() + value.get().len() + 2
}

#[async_trait]
impl RoomHooks for RelayRoom {
    async fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.send_state(ctx, player)
    }

    async fn on_player_reconnected(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.send_state(ctx, player)
    }

    async fn on_message(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        message_type: &str,
        data: Value,
    ) -> Result<(), RoomError> {
        if message_type != SET && message_type.starts_with(OWN) {
            let shown = short_name(message_type);
            let message = format!("{shown} is a message of the server: choose a type that does not begin with {OWN}");
            player.send(ERROR, &json!({ "message": message }));
            return Ok(());
        }
        if message_type != SET {
            // As text, its keys keep their order, and its large integers stay numbers.
            let data = match ctx.key_order.text() {
                Some(sent) if reads_alike(sent.as_bytes(), &data) => Cow::Borrowed(sent),
                _ => ctx.key_order.write(&data)?.into(),
            };
            let relayed = [r#"{"data":"#, &data, r#","from":"#, &serde_json::to_string(player.id())?, "}"].concat();
            let message = written_game_message(ctx.effects(), message_type, &relayed);
            ctx.broadcast_written(message_type, message, Some(player.id()));
            return Ok(());
        }
        let setting = serde_json::from_value(data)
            .map_err(|error| format!("$set needs {{key, value}} with a string as key: {error}"));
        let order = std::mem::take(&mut ctx.key_order).into_member("value");
        match setting.and_then(|setting| self.set(setting, &order)) {
            // Disconnected players get the full state when they reconnect.
            Ok(change) => {
                let connections = ctx.audience().into_iter().map(|member| member.connection).collect();
                ctx.send_to(connections, &written_message(STATE, &change, ""));
            }
            Err(message) => player.send(ERROR, &json!({ "message": message })),
        }
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        serde_json::to_value(&self.state).ok()
    }

    fn saving(&self) -> SaveConfig {
        self.saving
    }

    async fn restore(&mut self, _ctx: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        self.read(&state.to_string())
    }
}

impl HostedRoom for RelayRoom {
    fn hooks(&self) -> &dyn RoomHooks {
        self
    }

    fn hooks_mut(&mut self) -> &mut dyn RoomHooks {
        self
    }

    fn last_view(&self, _ctx: &RoomContext, player: Option<&Player>) -> LastView {
        let state = player.is_none().then(|| serde_json::to_string(&self.state).ok()).flatten();
        state.map_or_default(|state| LastView::new(STATE, || state))
    }

    fn save_text(&self, _ctx: &RoomContext) -> Result<Option<String>, RoomError> {
        Ok(Some(serde_json::to_string(&self.state)?))
    }

    fn write_copy(&self, _ctx: &RoomContext, bytes: &mut Vec<u8>) -> Result<(), RoomError> {
        Ok(serde_json::to_writer(bytes, &self.state)?)
    }

    fn restore_text<'a>(&'a mut self, _: &'a mut RoomContext, text: &'a str) -> BoxFuture<'a, Result<(), RoomError>> {
        async move { self.read(text) }.boxed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(room: &mut RelayRoom, key: &str, value: Value) -> Result<String, String> {
        room.set(Setting { key: key.to_owned(), value }, &KeyOrder::Unknown)
    }

    #[test]
    fn deleting_a_key_frees_space_when_the_state_is_at_its_size_limit() {
        let mut room = RelayRoom::default();
        let half = "x".repeat(STATE_BYTES_MAX / 2);
        assert!(set(&mut room, "a", json!(half)).is_ok());
        let refused = set(&mut room, "b", json!(half)).expect_err("twice the half and the keys");
        assert!(refused.contains("65536"), "{refused}");
        assert_eq!(set(&mut room, "a", Value::Null), Ok(json!({ "a": null }).to_string()));
        assert!(set(&mut room, "b", json!(half)).is_ok());
        assert!(room.save().unwrap().to_string().len() <= STATE_BYTES_MAX);
        assert_eq!(room.bytes, pair_bytes("b", &to_raw_value(&half).unwrap()));
    }

    #[test]
    fn overwritten_key_counts_once_toward_the_limit() {
        let mut room = RelayRoom::default();
        for round in 0..1_000 {
            assert!(set(&mut room, "tick", json!(round)).is_ok());
        }
        assert_eq!(room.save().unwrap(), json!({ "tick": 999 }));
    }
}
