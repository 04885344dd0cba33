//! What players get of instances and collections.

use serde_json::{Value, json};
use test_support::manual::snippet;

use super::script;
use crate::fixture::{Guest, in_memory, new_room};

#[tokio::test]
async fn players_get_plain_data_with_getters_and_without_functions() {
    let module = "const chase = () => {}
        class Vector { x = 3; get negated() { return Object.assign(new Vector(), { x: -this.x }) } }
        class Thing { get isAlive() { return this.lives > 0 } get kind() { return 'thing' } }
        class Bat extends Thing { lives = 1; act = () => {}; kind = 'bat'; at = new Vector() }
        class Hand { cards = ['ace']; toJSON() { return this.cards.length } }";
    let cluster = in_memory(&script(module, "classes: { Vector, Bat, Hand }, constants: { chase }"), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for (value, shown) in [
        ("new Bat()", json!({ "lives": 1, "kind": "bat", "at": { "x": 3, "negated": { "x": -3 } }, "isAlive": true })),
        ("new Map([[7, new Hand()], ['seen', new Set('ab')]])", json!({ "7": 1, "seen": ["a", "b"] })),
        ("[new Date(0), Uint8Array.of(1, 2), chase]", json!(["1970-01-01T00:00:00.000Z", [1, 2], "chase"])),
        ("[2n ** 53n - 1n, -(2n ** 53n)]", json!([9_007_199_254_740_991_u64, "-9007199254740992"])),
    ] {
        assert_eq!(ada.run(value).await, shown, "{value}");
    }
}

#[tokio::test]
async fn the_manuals_classes_reach_a_player() {
    let armed = json!({ "id": 1, "lives": 3, "weapon": { "damage": 5 }, "isArmed": true });
    for (sample, input, hero) in [
        (snippet("src/guide/scripts.md", "The state", "js"), "pickUp", armed),
        (snippet("src/guide/colyseus.md", "The state", "js"), "hurt", json!({ "lives": 2, "items": [] })),
    ] {
        let cluster = in_memory(&sample, "").await;
        let mut ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.ask(input, Value::Null).await.expect("an answer");
        ada.sees(&json!({ "heroes": { ada.seat.player_id.as_str(): hero } })).await;
    }
}
