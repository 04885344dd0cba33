//! Entering a queue, waiting in it and leaving it.

use std::time::Duration;

use roomraft::matchmaking::{Entrant, Queue, SkillMatcher};
use serde_json::json;
use test_support::player::CallError;

use super::fixture::{ARENA, Adapters, Fixture, memory};
use crate::{backends::on_every_backend, cluster::address};

#[tokio::test]
async fn server_takes_the_skill_rating_from_the_login() {
    let check = |mut entrant: Entrant| async move {
        entrant.skill =
            entrant.profile.as_ref().and_then(|profile| profile["rating"].as_f64()).ok_or("log in first")?;
        Ok(entrant)
    };
    let queue = Queue::new(ARENA).check(check).matcher(SkillMatcher::new().skill_range_max(100.0));
    let fixture = Fixture::start(memory(), queue).await;
    let refused = fixture.try_enter(0, None, json!({})).await.err();
    assert_eq!(refused, Some(CallError::Refused { code: "INVALID_REQUEST".into(), message: "log in first".into() }));
    let mut expert = fixture.enter(0, "expert:2400", json!({ "skill": 800 })).await;
    let _novice = fixture.enter(0, "novice:800", json!({ "skill": 800 })).await;
    let mut rival = fixture.enter(0, "rival:2450", json!({})).await;
    assert_eq!(expert.matched().await["roomId"], rival.matched().await["roomId"]);
}

on_every_backend!(players_who_leave_are_not_matched);
async fn players_who_leave_are_not_matched(adapters: Adapters) {
    let fixture = Fixture::start(adapters, Queue::new(ARENA).players(4)).await;
    let mut ada = fixture.guest(0, json!({})).await;
    let (mut polite, gone) = (fixture.guest(1, json!({})).await, fixture.guest(1, json!({})).await);
    assert_eq!(ada.among(3).await.get("expectedMs"), None);
    polite.player.call("LeaveQueue", json!({})).await.expect("it leaves");
    drop(gone);
    ada.among(1).await;
    let mut others = Vec::new();
    for _ in 0..3 {
        others.push(fixture.guest(1, json!({})).await);
    }
    let room_id = ada.matched().await["roomId"].take();
    for other in &mut others {
        assert_eq!(other.matched().await["roomId"], room_id);
    }
    let progress = fixture.guest(0, json!({})).await.progress(|_| true).await;
    assert!(progress["expectedMs"].is_u64(), "{progress}");
}

#[tokio::test]
async fn ticket_is_suspended_while_its_player_is_silent() {
    let fixture = Fixture::pinging(memory(), Queue::new(ARENA).players(3), Duration::from_secs(8)).await;
    let mut phone = fixture.guest(0, json!({})).await;
    phone.player.stop_reading();
    let mut ada = fixture.guest(1, json!({})).await;
    ada.among(2).await;
    ada.among(1).await;
    let mut ben = fixture.guest(1, json!({})).await;
    let seats = tokio::join!(phone.matched(), ada.matched(), ben.matched());
    assert!(seats.0["roomId"] == seats.1["roomId"] && seats.0["roomId"] == seats.2["roomId"], "{seats:?}");
}

#[tokio::test]
async fn full_queue_rejects_tickets_from_any_server() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA).capacity(2)).await;
    let mut ada = fixture.guest(0, json!({ "attributes": { "map": 1 } })).await;
    let _ben = fixture.guest(0, json!({ "attributes": { "map": 2 } })).await;
    ada.among(2).await;
    for gateway in [0, 1] {
        let refusal = fixture.guest(gateway, json!({})).await.unmatched().await;
        assert_eq!((&refusal["code"], &refusal["reason"]), (&json!("NOT_FOUND"), &json!("full")));
    }
}

#[tokio::test]
async fn second_tab_replaces_the_first_ticket() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    let mut first = fixture.enter(0, "ada", json!({})).await;
    let mut second = fixture.enter(0, "ada", json!({})).await;
    assert_eq!(first.unmatched().await["reason"], "replaced");
    second.progress(|progress| progress["waitedMs"].as_u64() > Some(1000)).await;
    let mut third = fixture.enter(1, "ada", json!({})).await;
    assert_eq!(second.unmatched().await["reason"], "replaced");
    drop((first, second));
    let mut ben = fixture.enter(0, "ben", json!({})).await;
    assert_eq!(third.matched().await["roomId"], ben.matched().await["roomId"]);
}

#[tokio::test]
async fn time_spent_in_the_queue_is_kept_only_with_a_valid_resume_token() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA).players(8)).await;
    let mut ada = fixture.enter(0, "ada", json!({})).await;
    let progress = ada.progress(|progress| progress["waitedMs"].as_u64() > Some(2000)).await;
    let token = progress["resume"].as_str().expect("a token");
    let mut parts: Vec<&str> = token.split('.').collect();
    parts[2] = "1";
    for (login, resume, is_kept) in [
        (None, token, false),
        (Some("ada"), token, true),
        (Some("ben"), token, false),
        (Some("ada"), &parts.join("."), false),
        (Some("ada"), "", false),
    ] {
        let mut seeker = fixture.try_enter(1, login, json!({ "resume": resume })).await.expect("a ticket");
        let progress = seeker.progress(|_| true).await;
        assert_eq!(progress["waitedMs"].as_u64() > Some(2000), is_kept, "{login:?} {resume}");
    }
    let mut guest = fixture.guest(0, json!({})).await;
    guest.progress(|progress| progress["waitedMs"].as_u64() > Some(2000)).await;
    let mut resumed = guest.resume(&address(&fixture.servers[1])).await;
    assert!(resumed.progress(|_| true).await["waitedMs"].as_u64() > Some(2000));
    assert_eq!(guest.unmatched().await["reason"], "replaced");
}

#[tokio::test]
async fn resume_token_is_invalid_after_a_match() {
    let matcher = SkillMatcher::new().fill_wait(Duration::ZERO);
    let fixture = Fixture::start(memory(), Queue::new(ARENA).players(2..=3).matcher(matcher)).await;
    let mut ada = fixture.guest(0, json!({})).await;
    let before = ada.progress(|progress| progress["waitedMs"].as_u64() > Some(2000)).await;
    let _ben = fixture.guest(0, json!({})).await;
    let (_ada, place) = ada.play().await;
    // Backfill starts only after the match's server has reported a player.
    assert_eq!(fixture.guest(0, json!({})).await.matched().await["roomId"], place.room_id);

    let mut again = fixture.guest(0, json!({ "resume": before["resume"], "attributes": { "map": "other" } })).await;
    again.progress(|progress| progress["waitedMs"].as_u64() < before["waitedMs"].as_u64()).await;
    let mut rival = fixture.guest(1, json!({ "attributes": { "map": "other" } })).await;
    assert_eq!(again.matched().await["roomId"], rival.matched().await["roomId"]);
}

#[tokio::test]
async fn invalid_ticket_error_names_the_cause() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA).teams(2, 2)).await;
    for (input, expected, cause) in [
        (json!({ "queue": "rankd" }), "NOT_FOUND", r#"this server has ["ranked"]"#),
        (json!({ "skill": "high" }), "INVALID_REQUEST", "skill"),
        (json!({ "skill": 1e300 }), "INVALID_REQUEST", "skill must be from"),
        (json!({ "region": "x".repeat(65) }), "INVALID_REQUEST", "64 bytes"),
        (json!({ "roundTrips": { "//": 1 } }), "INVALID_REQUEST", "no valid name"),
        (json!({ "attributes": { "map": "x".repeat(3000) } }), "INVALID_REQUEST", "at most 2048"),
        (json!({ "party": { "code": "x", "size": 3 } }), "INVALID_REQUEST", "1 to 2 players"),
        (json!({ "party": { "code": "", "size": 2 } }), "INVALID_REQUEST", "code"),
        (json!({ "party": { "code": "x" } }), "INVALID_REQUEST", "size"),
    ] {
        let Err(CallError::Refused { code, message }) = fixture.try_enter(0, None, input.clone()).await else {
            panic!("{input} was accepted")
        };
        assert!(code == expected && message.contains(cause), "{input}: {code} {message}");
    }
}

#[tokio::test]
async fn undecodable_ticket_does_not_affect_others() {
    let check = |mut entrant: Entrant| async move {
        if entrant.player_id.as_str() == "eve" {
            let too_deep = (0..200).fold(json!(1), |inner, _| json!([inner]));
            entrant.attributes = [("history", too_deep)].into_iter().collect();
        }
        Ok(entrant)
    };
    let fixture = Fixture::start(memory(), Queue::new(ARENA).check(check)).await;
    let mut eve = fixture.enter(0, "eve", json!({})).await;
    let (mut ada, mut ben) = (fixture.guest(0, json!({})).await, fixture.guest(0, json!({})).await);
    assert_eq!(ada.matched().await["roomId"], ben.matched().await["roomId"]);
    assert_eq!(eve.unmatched().await["code"], "INTERNAL_ERROR");
}

#[tokio::test]
async fn invalid_queue_config_error_names_the_cause() {
    let fixture = Fixture::start(memory(), Queue::new(ARENA)).await;
    for (name, queue, cause) in [
        ("ranked", Queue::new(ARENA), "defined twice"),
        ("", Queue::new(ARENA), "1 to 64 bytes"),
        ("new", Queue::new("arna"), r#""arna" is not defined"#),
        ("new", Queue::new(ARENA).teams(3, 3), r#"max_players of "arena" is 8"#),
        ("new", Queue::new(ARENA).players(0..=4), "make no match"),
        ("new", Queue::new(ARENA).capacity(1), "capacity"),
        ("new", Queue::new(ARENA).fill_timeout(Duration::from_mins(2)), "fill_timeout"),
    ] {
        let error = fixture.servers[0].queue(name, queue).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
