//! Each call and each limit of `src/guide/sync.md`.

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    sync::Rules,
    table::{PATCH, Table},
};

const YES: Result<Value, String> = Ok(Value::Bool(true));
const NO: Result<Value, String> = Ok(Value::Bool(false));

/// Zoe is the host. The order of joining is not that of the ids.
async fn table() -> Table {
    Table::new(Rules::default(), &["zoe", "max", "ada"]).await
}

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn nested(levels: usize) -> Value {
    (0..levels).fold(json!(1), |inner, _| json!([inner]))
}

#[tokio::test(start_paused = true)]
async fn players_are_listed_and_their_keys_leave_with_them() {
    let mut table = table().await;
    let write = json!({ "mine": { "x": 1, "bag": { "hat": null } }, "shared": { "map": 2 }, "hidden": { "max": { "ace": 1 } } });
    assert_eq!(table.ask("max", "set", write).await, YES);
    table.drop_line("max").await;
    table.wait(PATCH).await;
    let keys = json!({ "x": 1, "bag": { "hat": null } });
    let max = json!({ "order": 2, "data": { "name": "max" }, "team": null, "connected": false, "keys": keys });
    assert_eq!(table.of("ada").state["players"]["max"], max);

    table.leave("max").await;
    table.join("max", Value::Null).await.expect("a seat");
    table.wait(PATCH).await;
    let max = json!({ "order": 4, "data": null, "team": null, "connected": true, "keys": {} });
    assert_eq!(table.of("ada").state["players"]["max"], max);
    assert_eq!(table.of("ada").state["shared"], json!({ "map": 2 }));
    assert_eq!(table.of("max").own, json!({ "hidden": { "max": {} }, "secret": null }));
}

#[tokio::test(start_paused = true)]
async fn a_refused_call_changes_nothing_and_only_its_sender_learns_why() {
    let mut table = table().await;
    let long = |bytes: usize| "x".repeat(bytes);
    let beside = |mut write: Value| {
        write["shared"]["valid"] = json!(1);
        write
    };
    let refused = [
        ("max", "set", json!({ "x": 1 }), "unknown field `x`"),
        ("max", "set", json!({ "x": null }), "unknown field `x`"),
        ("max", "set", beside(json!({ "expect": { "shared": { "a": null }, "b": null } })), "unknown field `b`"),
        ("max", "set", json!(5), "mine, shared"),
        ("max", "set", beside(json!({ "expected": { "shared": { "a": 1 } } })), "unknown field `expected`"),
        ("max", "set", beside(json!({ "expect": { "coin": 1 } })), "unknown field `coin`"),
        ("max", "set", beside(json!({ "expect": { "shared": {} } })), "expect names no key"),
        ("max", "set", beside(json!({ "secret": { "a": 1 } })), "secret: only the host"),
        ("max", "set", beside(json!({ "hidden": { "ada": { "a": 1 } } })), "only the host"),
        ("max", "set", beside(json!({ "expect": { "secret": { "a": null } } })), "only the host"),
        (
            "max",
            "set",
            beside(json!({ "expect": { "mine": { "a": 1 }, "hidden": { "ada": { "a": 1 } } } })),
            "only the host",
        ),
        ("zoe", "set", beside(json!({ "hidden": { "bob": { "a": 1 } } })), "not in the room"),
        ("max", "set", beside(json!({ "mine": { "$a": 1 } })), "reserved"),
        ("max", "set", beside(json!({ "mine": { long(65): 1 } })), "1 to 64 bytes"),
        ("max", "set", beside(json!({ "mine": { "a": nested(17) } })), "16 levels"),
        ("max", "set", beside(json!({ "mine": { "a": long(12_282) } })), "mine: 12289 bytes"),
        ("max", "set", beside(json!({ "hidden": { "max": { "a": vec![0; 1536] } } })), "1537 values"),
        ("zoe", "set", beside(json!({ "secret": { "a": long(65_530) } })), "limit is 65536"),
        ("max", "set", json!({ "mine": { "a": 1 }, "shared": { "a": long(65_530) } }), "limit is 65536"),
        ("max", "emit", json!({ "type": "$left", "to": "others" }), "reserved"),
        ("max", "emit", json!({ "type": "hi", "to": "others", "from": "zoe" }), "unknown field `from`"),
        ("max", "emit", json!({ "type": "hi", "to": "ada" }), "a list of player ids"),
        ("max", "emit", json!({ "type": "hi", "to": null }), "`to`"),
        ("max", "emit", json!({ "type": "hi", "to": "others", "data": long(16_383) }), "limit is 16384"),
        ("max", "handOver", json!({ "player": "max" }), "only the host"),
        ("max", "kick", json!({ "player": "ada" }), "only the host"),
        ("max", "lock", Value::Null, "only the host"),
        ("max", "unlock", Value::Null, "only the host"),
        ("max", "setMetadata", json!({ "a": 1 }), "only the host"),
        ("max", "setTimer", json!({ "ms": 1 }), "only the host"),
        ("max", "cancelTimer", Value::Null, "only the host"),
        ("zoe", "kick", json!({ "player": "zoe" }), "itself"),
        ("zoe", "setMetadata", json!({ "$match": 1 }), "reserved"),
        ("zoe", "setMetadata", json!({ "a": long(2048) }), "limit is 2048"),
        ("zoe", "setTimer", json!({ "ms": -1 }), "30 days"),
        ("zoe", "setTimer", json!({ "ms": 1e30 }), "30 days"),
        ("max", "set", beside(json!({ "setTimer": { "ms": 1 } })), "only the host"),
        ("max", "set", beside(json!({ "cancelTimer": true })), "only the host"),
        ("max", "set", beside(json!({ "clear": ["mine"] })), "only the host"),
        ("max", "set", beside(json!({ "host": "max" })), "unknown field `host`"),
        ("zoe", "set", beside(json!({ "setTimer": { "ms": -1 } })), "30 days"),
        ("zoe", "set", beside(json!({ "setTimer": { "ms": 1 }, "cancelTimer": true })), "either"),
        ("zoe", "set", beside(json!({ "clear": ["players"] })), "`mine`"),
        ("zoe", "kick", json!({ "player": "ada", "reason": long(257) }), "256 bytes"),
        ("max", "wave", Value::Null, "only set, emit, handOver"),
    ];
    for (sender, call, data, cause) in refused {
        table.received.clear();
        let answer = table.ask(sender, call, data.clone()).await;
        assert!(answer.as_ref().is_err_and(|reason| reason.contains(cause)), "{cause}: {answer:?}");
        table.send(sender, call, data).await;
        table.wait(ms(200)).await;
        let (name, error) = table.seat(sender).client.heard.pop().expect("an error");
        assert!(name == "$error" && error.to_string().contains(cause), "{cause}: {error}");
        assert_eq!(table.received.iter().map(|packet| &packet.by).collect::<Vec<_>>(), [sender; 2], "{cause}");
    }
    assert!(!table.room().is_locked() && table.room().metadata().is_empty());
    let refusal = table.join("bob", json!(long(1023))).await.expect_err("too much data");
    assert!(refusal.to_string().contains("playerData: 1025 bytes"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn a_full_space_takes_nothing_from_the_others_and_can_be_freed() {
    let mut table = table().await;
    // 16 seats.
    let full = json!({ "a": "x".repeat(12_281) });
    for name in ["max", "ada"] {
        let write = json!({ "mine": full, "hidden": { name: full }, "shared": { name: nested(16) }, "save": true });
        assert_eq!(table.ask(name, "set", write).await, YES);
    }
    table.crash().await;
    table.come_back("max").await;
    assert!(table.ask("max", "set", json!({ "mine": { "b": 1 } })).await.is_err());
    assert_eq!(table.ask("max", "set", json!({ "mine": { "a": null, "b": full["a"] } })).await, YES);
    assert_eq!(table.of("max").state["players"]["max"]["keys"], json!({ "b": full["a"] }));
}

#[tokio::test(start_paused = true)]
async fn a_conditional_write_is_all_or_nothing() {
    let mut table = table().await;
    assert_eq!(table.ask("zoe", "set", json!({ "shared": { "pot": { "coins": [3.0] } } })).await, YES);
    let take = |coins: u8, score: Value| {
        let expect = json!({ "shared": { "pot": { "coins": [coins] } }, "mine": { "score": score } });
        json!({ "expect": expect, "shared": { "pot": null }, "mine": { "score": 3 } })
    };
    assert_eq!(table.ask("max", "set", take(2, Value::Null)).await, NO);
    assert_eq!(table.ask("max", "set", take(3, json!(0))).await, NO);
    assert_eq!(table.ask("ada", "set", take(3, Value::Null)).await, YES);
    assert_eq!(table.ask("max", "set", take(3, Value::Null)).await, NO);
    let state = &table.of("max").state;
    let keys = [&state["shared"], &state["players"]["max"]["keys"], &state["players"]["ada"]["keys"]];
    assert_eq!(keys, [&json!({}), &json!({}), &json!({ "score": 3 })]);
}

#[tokio::test(start_paused = true)]
async fn what_engines_write_for_unset_fields_is_understood() {
    let mut table = table().await;
    let write = json!({ "mine": { "x": 1 }, "shared": null, "hidden": [], "secret": {}, "expect": null, "save": null });
    assert_eq!(table.ask("max", "set", write).await, YES);
    let write =
        json!({ "expect": { "host": null, "mine": { "x": 1 } }, "clear": [], "setTimer": null, "cancelTimer": false });
    assert_eq!(table.ask("max", "set", write).await, YES);
    assert_eq!(table.ask("zoe", "handOver", json!({ "player": null })).await, YES);
}

#[tokio::test(start_paused = true)]
async fn events_reach_their_receivers_once_and_name_their_sender() {
    let mut table = table().await;
    let cases = [
        (json!("others"), YES, [1, 0, 1]),
        (json!("all"), YES, [1, 1, 1]),
        (json!("host"), YES, [1, 0, 0]),
        (json!(["ada", "ada", "max"]), YES, [0, 1, 1]),
        (json!(["aaa", "zoe"]), NO, [1, 0, 0]),
    ];
    for (to, answer, counts) in cases {
        assert_eq!(
            table.ask("max", "emit", json!({ "type": "hi", "data": { "from": "zoe" }, "to": to })).await,
            answer
        );
        let event = ("hi".to_owned(), json!({ "from": "max", "data": { "from": "zoe" } }));
        let heard = ["zoe", "max", "ada"].map(|name| std::mem::take(&mut table.seat(name).client.heard));
        assert_eq!(heard, counts.map(|count| vec![event.clone(); count]), "{to}");
    }
    table.drop_line("zoe").await;
    assert_eq!(table.ask("max", "emit", json!({ "type": "hi", "to": "host" })).await, YES, "it is kept");
}

#[tokio::test(start_paused = true)]
async fn the_host_is_awaited_for_the_time_of_its_type() {
    for (wait, after_restore) in [(3_000, 15_000), (500, 15_000), (18_000, 18_000)] {
        let mut table = Table::new(Rules { host_wait: ms(wait), ..Rules::default() }, &["zoe", "max", "ada"]).await;
        table.drop_line("zoe").await;
        table.wait(ms(wait - 100)).await;
        table.come_back("zoe").await;
        table.wait(ms(wait * 2)).await;
        table.drop_line("zoe").await;
        table.wait(ms(wait - 100)).await;
        assert_eq!(table.of("ada").state["host"], "zoe");
        table.wait(ms(100) + PATCH).await;
        assert_eq!(table.of("ada").state["host"], "max");

        table.crash().await;
        table.come_back("ada").await;
        table.wait(ms(after_restore - 100)).await;
        assert_eq!(table.of("ada").state["host"], "max");
        table.wait(ms(100) + PATCH).await;
        assert_eq!(table.of("ada").state["host"], "ada");
    }
}

#[tokio::test(start_paused = true)]
async fn keep_host_lengthens_the_wait_for_that_host_alone() {
    let mut table = Table::new(Rules { kept_host_wait: ms(18_000), ..Rules::default() }, &["zoe", "max", "ada"]).await;
    assert_eq!(table.ask("zoe", "keepHost", Value::Null).await, YES);
    table.crash().await;
    for name in ["zoe", "max", "ada"] {
        table.come_back(name).await;
    }
    for (host, wait, next) in [("zoe", 18_000, "max"), ("max", 3_000, "ada")] {
        table.drop_line(host).await;
        table.wait(ms(wait - 100)).await;
        assert_eq!(table.of("ada").state["host"], host);
        table.wait(ms(100) + PATCH).await;
        assert_eq!(table.of("ada").state["host"], next);
    }
}

#[tokio::test(start_paused = true)]
async fn the_timer_ends_for_everybody_whatever_happens_to_its_host_and_server() {
    let mut table = table().await;
    assert_eq!(table.ask("zoe", "setTimer", json!({ "ms": 500.5 })).await, YES);
    assert_eq!(table.ask("zoe", "cancelTimer", Value::Null).await, YES);
    table.wait(ms(1000)).await;
    assert_eq!((&table.of("ada").state["timer"], &table.of("ada").timers), (&Value::Null, &json!({})));

    assert_eq!(table.ask("zoe", "setTimer", json!({ "ms": 8000 })).await, YES);
    table.crash().await;
    table.come_back("ada").await;
    table.wait(PATCH).await;
    let left = table.of("ada").timers["timer"].as_u64().expect("a shown timer");
    table.wait(ms(left - 200)).await;
    assert_eq!(table.of("ada").state["timer"], "running");
    table.wait(ms(300)).await;
    assert_eq!((&table.of("ada").state["timer"], &table.of("ada").timers), (&json!("ended"), &json!({})));
}

#[tokio::test(start_paused = true)]
async fn a_write_and_its_timer_happen_together_or_not_at_all() {
    let mut table = table().await;
    let next = |round: Value| json!({ "expect": { "shared": { "round": round } }, "shared": { "round": 1 }, "setTimer": { "ms": 500 } });
    assert_eq!(table.ask("zoe", "set", next(json!(7))).await, NO);
    assert_eq!(table.of("zoe").state["timer"], Value::Null);
    assert_eq!(table.ask("zoe", "set", next(Value::Null)).await, YES);
    let shown = |table: &Table| json!([table.of("zoe").state["shared"]["round"], table.of("zoe").state["timer"]]);
    assert_eq!(shown(&table), json!([1, "running"]));

    table.crash().await;
    assert!(table.come_back("zoe").await);
    table.wait(ms(600)).await;
    assert_eq!(shown(&table), json!([1, "ended"]), "it was saved without `save`");
    assert_eq!(table.ask("zoe", "set", json!({ "shared": { "round": 2 }, "cancelTimer": true })).await, YES);
    assert_eq!(shown(&table), json!([2, null]));
}

#[tokio::test(start_paused = true)]
async fn the_host_clears_spaces_before_it_writes() {
    let mut table = table().await;
    let full = json!({ "mine": { "a": "x".repeat(12_000) }, "hidden": { "max": { "a": "x".repeat(12_000) } }, "shared": { "a": 1 } });
    assert_eq!(table.ask("max", "set", full).await, YES);
    let hand = json!({ "max": { "b": "y".repeat(12_000) } });
    let rematch = |a: u8| json!({ "expect": { "shared": { "a": a } }, "clear": ["mine", "hidden"], "hidden": hand });
    assert_eq!(table.ask("zoe", "set", rematch(2)).await, NO);
    assert!(table.of("zoe").own["hidden"]["max"]["a"].is_string());
    assert_eq!(table.ask("zoe", "set", rematch(1)).await, YES);
    let (state, own) = (&table.of("zoe").state, &table.of("zoe").own);
    assert_eq!((&state["players"]["max"]["keys"], &state["shared"]), (&json!({}), &json!({ "a": 1 })));
    assert_eq!(own["hidden"]["max"], hand["max"]);
}

#[tokio::test(start_paused = true)]
async fn a_kicked_player_gets_the_reason() {
    let mut table = table().await;
    assert_eq!(table.ask("zoe", "kick", json!({ "player": "max", "reason": "too slow" })).await, YES);
    let (name, data) = table.seat("max").client.heard.pop().expect("a message");
    assert_eq!((&*name, &data["reason"]), ("$left", &json!("too slow")));
}

#[tokio::test(start_paused = true)]
async fn the_host_runs_a_lobby() {
    let mut table = table().await;
    assert_eq!(table.ask("zoe", "setMetadata", json!({ "map": "ice", "mode": 1 })).await, YES);
    assert_eq!(table.ask("zoe", "setMetadata", json!({ "mode": null, "laps": 3 })).await, YES);
    assert_eq!(json!(table.room().metadata()), json!({ "map": "ice", "laps": 3 }));
    assert_eq!(table.ask("zoe", "kick", json!({ "player": "max" })).await, YES);
    assert_eq!(table.ask("zoe", "kick", json!({ "player": "max" })).await, NO);
    assert_eq!(table.of("max").heard[0].1["reason"], "kicked by the host");
    assert_eq!(table.ask("zoe", "lock", Value::Null).await, YES);

    table.crash().await;
    table.come_back("zoe").await;
    assert!(table.join("bob", Value::Null).await.is_err());
    table.wait(PATCH).await;
    assert_eq!((&table.of("zoe").state["locked"], table.of("zoe").state["players"].get("max")), (&json!(true), None));
    assert_eq!(table.ask("zoe", "unlock", Value::Null).await, YES);
    table.crash().await;
    table.join("bob", Value::Null).await.expect("an open room");
    table.wait(PATCH).await;
    assert_eq!(table.of("bob").state["locked"], false);
}

#[tokio::test(start_paused = true)]
async fn a_player_makes_only_so_many_stored_calls() {
    let mut table = table().await;
    let write = |number: u32| json!({ "mine": { "n": number }, "save": true });
    for number in 1..=20 {
        assert_eq!(table.ask("zoe", "set", write(number)).await, YES);
    }
    for (call, data) in [("set", write(21)), ("lock", Value::Null)] {
        assert!(table.ask("zoe", call, data).await.is_err_and(|reason| reason.contains("10 stored calls")));
    }
    assert_eq!(table.of("zoe").state["players"]["zoe"]["keys"]["n"], 20);
    assert_eq!(table.ask("zoe", "set", json!({ "mine": { "n": 0 } })).await, YES);
    for number in 0..50 {
        assert_eq!(table.ask("max", "set", write(number)).await, YES);
        table.wait(ms(100)).await;
    }
    assert_eq!(table.ask("zoe", "lock", Value::Null).await, YES);
}

#[tokio::test(start_paused = true)]
async fn only_the_host_may_send_the_others_any_amount() {
    let text = "x".repeat(8000);
    for (call, data) in
        [("emit", json!({ "type": "hi", "to": "others", "data": text })), ("set", json!({ "mine": { "a": text } }))]
    {
        let mut table = table().await;
        for name in ["zoe", "max"].repeat(16) {
            assert_eq!(table.ask(name, call, data.clone()).await, YES);
        }
        assert!(table.ask("max", call, data.clone()).await.is_err_and(|reason| reason.contains("bytes a second")));
        for name in ["zoe", "ada"] {
            assert_eq!(table.ask(name, call, data.clone()).await, YES);
        }
        table.wait(ms(250)).await;
        assert_eq!(table.ask("max", call, data).await, YES);
    }
}

#[tokio::test(start_paused = true)]
async fn a_quiet_room_sends_nothing() {
    let mut table = table().await;
    table.received.clear();
    table.wait(Duration::from_mins(5)).await;
    assert!(table.received.is_empty());
}
