//! Private room codes tolerate variations in typing.

use serde_json::json;

use super::{
    cluster::{FLEETING, relaying},
    raw::{Raw, code},
};

#[tokio::test]
async fn code_lookup_ignores_case_spaces_and_prefix() {
    let servers = relaying().await;
    let mut host = Raw::to(&servers[0]).await;
    let joined = host.call("JoinRoom", json!({ "roomType": FLEETING, "private": true })).await;
    let room_id = joined[2]["roomId"].as_str().expect("a room");
    let (front, back) = room_id[room_id.len() - 8..].split_at(4);
    let forms = [
        room_id.to_lowercase(),
        room_id.to_uppercase(),
        format!("{front}{back}\n"),
        format!(" {front} {back} ").to_lowercase(),
        format!("Fleeting {front}–{back}"),
    ];
    for typed in &forms {
        for server in &servers[..2] {
            let mut guest = Raw::to(server).await;
            for name in ["GetRoomInfo", "JoinRoom"] {
                assert_eq!(
                    guest.call(name, json!({ "roomId": typed })).await[2]["roomId"],
                    room_id,
                    "{name} {typed:?}"
                );
            }
        }
    }
    for wrong in [format!("duel-{front}{back}"), front.to_owned(), "2222 2222".to_owned()] {
        assert_eq!(code(&Raw::to(&servers[0]).await.call("JoinRoom", json!({ "roomId": wrong })).await), "NOT_FOUND");
    }
}
