//! A bug costs its own room at most.

use std::time::Instant;

use nix::sys::signal::Signal;
use roomraft::client::Event;
use serde_json::{Value, json};
use test_support::{manual::snippet, web_backend::post};

use crate::fixture::{Guest, PROBE, TOKEN, in_memory, logged, metric, new_room};

#[tokio::test]
async fn an_exception_undoes_nothing_and_tells_the_sender_nothing() {
    let cluster = in_memory(PROBE, "").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("state.moves = 0; room.save()").await;
    let bugs = [
        ("null.secret", "'secret' of null"),
        ("throw new Error('out of memory')", "Error: out of memory | at"),
        ("(function again() { again() })()", "call stack size"),
        ("new WeakSet()", "answer is a WeakSet"),
        ("new Map([[{}, 1]])", "a Map whose keys are objects"),
        ("room.setTimer('turn', 1, new Set())", "data is a Set, not plain data"),
        ("setTimeout(() => {}, 5)", "use room.setTimer and onTimer"),
        ("fetch('/')", "room.request"),
        ("Promise.resolve()", "hooks cannot be async"),
        ("room.send(player, 'hi')", "playerId must be a string"),
        ("room.broadcast('hi', { player })", "data.player is a Player"),
        ("room.broadcast('hi', 1, player.id)", "{ except: playerId }"),
        ("room.broadcast('$state', {})", "are reserved"),
        ("room.setTimer('turn', NaN)", "milliseconds"),
        ("room.players.reverse().push(1)", "not extensible"),
    ];
    for (number, (bug, cause)) in bugs.iter().enumerate() {
        // Each has a line of its own, since the log limits the exceptions of one place.
        let code = format!("room.broadcast('moved', ++state.moves);{}{bug}", "\n".repeat(number));
        let error = ada.error_of(&code).await;
        assert!(error.ends_with("inputs.run has failed: see the server's log"), "{error}");
        assert_eq!(ada.heard("moved").await, number + 1);
        logged(cluster.any(), cause).await;
    }
    ada.run("void (async () => { await 0; throw new Error('later') })()").await;
    logged(cluster.any(), "a promise was rejected: Error: later").await;
    ada.run("void Promise.reject('caught').catch(() => {})").await;
    assert!(!cluster.any().log().contains("caught"));
    ada.error_of("(function again() { Promise.reject(1); again() })()").await;
    ada.run("state.on.onTimer = 'throw { code: 7 }'; room.setTimer('soon', 0)").await;
    logged(cluster.any(), r#"onTimer has failed: thrown: {"code":7}"#).await;
}

#[tokio::test]
async fn log_has_four_causes_of_an_exception() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let chain = "[1, 2, 3, 4, 5, 6].reduce((cause, n) => new Error(`level ${n}`, { cause }), null)";
    let circle = "const one = new Error('one'); one.cause = new Error('two', { cause: one })";
    let getter = "Object.defineProperty(new Error('no cause'), 'cause', { get() { throw 1 } })";
    for (number, (code, count, last)) in [
        (format!("throw {chain}"), 4, "caused by Error: level 2 | at"),
        (format!("{circle}; throw one"), 1, "caused by Error: two | at"),
        ("throw new Error('plain', { cause: { tile: 17 } })".to_owned(), 1, r#"caused by thrown: {"tile":17}"#),
        (format!("throw {getter}"), 0, "Error: no cause"),
        (format!("{circle}; console.error(one); throw 1"), 2, "caused by [Circular]"),
    ]
    .into_iter()
    .enumerate()
    {
        let error = ada.error_of(&format!("{}{{ {code} }}", "\n".repeat(number))).await;
        assert!(error.ends_with("see the server's log"), "{error}");
        logged(cluster.any(), last).await;
        let log = cluster.any().log();
        let line = log.lines().find(|line| line.contains(last)).expect("the line");
        assert_eq!(line.matches("caused by").count(), count, "{line}");
    }
}

#[tokio::test]
async fn every_method_of_console_works() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let methods = "assert clear count count countReset debug dir dirxml error group groupCollapsed groupEnd info log \
                   table time timeLog timeEnd timeStamp warn";
    ada.run(&format!("for (const method of '{methods}'.split(' ')) console[method]('label')")).await;
    logged(cluster.any(), "label: 2").await;
    ada.run("(function dealCards() { console.trace('dealing') })()").await;
    logged(cluster.any(), "Trace: dealing | at dealCards").await;
}

#[tokio::test]
async fn exceptions_are_counted_by_hook_and_refusals_are_not() {
    let cluster = in_memory(PROBE, "").await;
    let count = async |hook: &str| {
        metric(cluster.any(), &format!(r#"roomraft_script_exceptions_total{{room_type="game",hook="{hook}"}}"#)).await
    };
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.error_of("room.refuse('no')").await;
    ada.ask("invented", Value::Null).await.expect_err("no such input");
    ada.run("state.on.onTimer = `room.refuse('late')`; room.setTimer('soon', 0)").await;
    logged(cluster.any(), "onTimer has refused").await;
    assert_eq!([count("inputs").await, count("onTimer").await, count("view").await], [Some(0); 3]);

    ada.ask("Run", json!("missing()")).await.expect_err("an exception");
    ada.run("state.on.onTimer = 'missing()'; room.setTimer('soon', 0)").await;
    logged(cluster.any(), "onTimer has failed").await;
    assert_eq!([count("inputs").await, count("onTimer").await, count("view").await], [Some(1), Some(1), Some(0)]);
    let metrics = cluster.any().http("/metrics").await.expect("the metrics").to_string();
    assert!(!metrics.contains("invented") && !metrics.contains("Run"));
}

#[tokio::test]
async fn a_value_that_cannot_be_saved_gets_only_its_sender_refused() {
    let cluster = in_memory(PROBE, ",snapshot_interval_ms=0").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = Guest::join(&cluster, "bob", ada.room()).await;
    let saved_move = "room.save(); ++state.moves";
    let chat = "state.at = () => 1; 0";
    bob.run("state.moves = 0; room.save()").await;
    // The first fault shows only in the copy before Bob's move.
    ada.run(chat).await;
    assert_eq!(bob.run(saved_move).await, 1);
    for moves in 2..=3 {
        assert_eq!(ada.run("state.at = Date.now(); 0").await, 0);
        ada.error_of(chat).await;
        assert_eq!(bob.run(saved_move).await, moves);
    }
    assert!(ada.error_of(chat).await.contains("refused for ten minutes"));
    logged(cluster.any(), "inputs.run has failed: state.at is a Function").await;
}

#[tokio::test]
async fn a_panic_of_another_kind_adds_no_check_of_the_state() {
    let cluster = in_memory(PROBE, ",snapshot_interval_ms=0,copy_rate=0").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run("room.save()").await;
    ada.error_of("new ArrayBuffer(1e9)").await;
    ada.run("globalThis.reads = 0; state.watched = { get field() { return ++globalThis.reads } }; 0").await;
    assert_eq!(ada.run("reads").await, 0);
}

#[tokio::test]
async fn the_manuals_protections_keep_a_match_from_a_slow_word_filter() {
    let filter = "const filterWords = (text) => { while (text.length > 100); return text };";
    let script = filter.to_owned() + &snippet("src/guide/scripts.md", "Exceeding a limit", "js");
    let cluster = in_memory(&script, ",snapshot_interval_ms=0").await;
    let mut ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.ask("move", Value::Null).await.expect("a move");
    assert!(ada.ask("chat", json!("la ".repeat(200))).await.is_err_and(|error| error.contains("too long")));
    ada.client.send("chat", json!("la ".repeat(40))).await.expect("sent");
    ada.until(|event| *event == Event::RolledBack).await;
    ada.ask("move", Value::Null).await.expect("a move");
    ada.sees(&json!({ "moves": 2 })).await;
}

#[tokio::test]
async fn an_exception_refuses_a_join_and_removes_a_new_room() {
    let cluster = in_memory(PROBE, "").await;
    let failed = Guest::try_join(&cluster, "ada", new_room().options(json!({ "code": "null.secret" }))).await;
    assert!(failed.is_err_and(|error| error.contains("onCreate has failed") && !error.contains("secret")));
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for hook in ["onJoin = 'null.secret'", "checkJoin = 'false'"] {
        ada.run(&format!("state.on = {{}}; state.on.{hook}")).await;
        assert!(Guest::try_join(&cluster, "bob", ada.room()).await.is_err_and(|error| error.contains("has failed")));
        assert_eq!(ada.run("room.players.length").await, 1);
    }
}

#[tokio::test]
async fn an_exceeded_limit_restarts_only_its_room() {
    // A periodic snapshot could find a bad value before the next patch does, and name it by its path in the state.
    let cluster = in_memory(PROBE, ",snapshot_interval_ms=0").await;
    let other = Guest::join(&cluster, "bob", new_room()).await;
    other.run("globalThis.unsaved = 1").await;
    for (bug, cause) in [
        ("for (;;) try { for (;;); } catch {}", "more than 1 s"),
        ("const list = Array.from(Array(2e4).keys()); for (;;) try { list.sort() } catch {}", "more than 1 s"),
        ("/(a+)+b/.test('a'.repeat(99))", "more than 1 s"),
        ("for (const all = [];;) all.push(new ArrayBuffer(1 << 20))", "used up its memory"),
        ("for (let all = [new ArrayBuffer(62 << 20)];;) all = { all }", "used up its memory"),
        (
            "const text = 'x'.repeat(1 << 20); for (let n = 0; n < 40; n++) try { room.kick('x', text) } catch {}",
            "32 MiB",
        ),
        ("for (const all = [new ArrayBuffer(62 << 20)];;) all.push(Math.abs.bind(all))", "used up its memory"),
        ("try { new ArrayBuffer(70 << 20) } catch {}", "used up its memory"),
        ("void (async () => new ArrayBuffer(1e9))()", "used up its memory"),
        ("state.shown.seen = [new WeakMap()]", "view.seen[0] is a WeakMap"),
        ("state.hands[player.id] = new (class Hand {})()", "viewFor is a Hand"),
        ("state.at = /a/; room.save()", "state.at is a RegExp"),
        ("state.shown.me = state.shown", "contains itself"),
        ("state.shown.list = []; state.shown.list[4e9] = 1", "view.list is beyond the limit of 500,000 values"),
        ("state.shown.list = Array(99999).fill('x'.repeat(1 << 20))", "32 MiB of text"),
    ] {
        let mut ada = Guest::join(&cluster, "ada", new_room()).await;
        ada.run("state.moves = 1; room.save()").await;
        ada.client.send("run", json!(format!("state.moves++; {bug}"))).await.expect("sent");
        ada.until(|event| *event == Event::RolledBack).await;
        assert_eq!(ada.run("[state.moves, typeof unsaved]").await, json!([1, "undefined"]), "{bug}");
        let url = format!("http://{}/admin/panic?id={}", cluster.any().ops, ada.seat.room_id);
        let report = post(&url, TOKEN, None, &Value::Null).await.1["panic"]["error"].to_string();
        assert!(report.contains(cause), "{bug}: {report}");
    }
    assert_eq!(other.run("unsaved").await, 1);
}

#[tokio::test]
async fn a_hook_whose_process_waits_is_not_stopped() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    // It computes in short rounds, until one of them has been paused.
    let round = "const began = Date.now(); while (Date.now() - began < 200); for (let n = 0; n < 30000; n++); Date.now() - began";
    let compute = async { while ada.run(round).await.as_u64() < Some(1200) {} };
    let pause = async {
        loop {
            for (ms, signal) in [(100, Signal::SIGSTOP), (1200, Signal::SIGCONT)] {
                tokio::time::sleep(std::time::Duration::from_millis(ms)).await;
                cluster.any().signal(signal);
            }
        }
    };
    tokio::select! { () = compute => {}, () = pause => {} }
}

#[tokio::test]
async fn an_accepted_input_fits_into_the_state() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let nested = |depth| (0..depth).fold(Value::Null, |inner, _| json!([inner]));
    let sized = |more: usize| [nested(32 + more), json!(vec![0; 1000 + more]), json!("x".repeat(16_382 + more))];
    for (fitting, larger) in sized(0).into_iter().zip(sized(1)) {
        assert_eq!(ada.ask("keep", fitting).await, Ok(Value::Null));
        assert!(ada.ask("keep", larger).await.is_err_and(|error| error.contains("too large for a script")));
    }
    assert_eq!(
        ada.run("state.hands['__proto__'] = {}; room.save(); Object.keys(state.hands)").await,
        json!(["__proto__"])
    );
}

#[tokio::test]
async fn a_script_can_neither_forge_lines_of_the_log_nor_flood_it() {
    let cluster = in_memory(PROBE, "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    ada.run(r"console.log('one\ntwo', { list: [1, NaN], set: new Set('a') })").await;
    logged(cluster.any(), r#"one | two { list: [1, NaN], set: Set ["a"] }"#).await;
    let began = Instant::now();
    ada.run("for (let n = 0; n < 2000; n++) console.log('flood')").await;
    let allowed = 1001 + began.elapsed().as_millis() / 10;
    logged(cluster.any(), "calls of console are dropped").await;
    // An exception is logged after those lines, and outside their limit.
    ada.ask("run", json!("throw new Error('the last line')")).await.expect_err("an exception");
    logged(cluster.any(), "the last line").await;
    let lines = cluster.any().log().matches("flood").count() as u128;
    assert!((999..=allowed).contains(&lines), "{lines} lines, of {allowed} allowed");
}
