//! Plays the example `shooter` in a window. It predicts with the room's own `rules.rs`.
//!
//! ```text
//! $ cargo run --example shooter &
//! $ cargo run --manifest-path examples/window/Cargo.toml [ADDRESS…]
//! ```
//! WASD or the arrows move, the mouse aims and fires, and K kills the room's server.

#[path = "../../shooter/rules.rs"]
#[expect(dead_code, reason = "only the room places fighters")]
mod rules;
mod scene;

use std::{
    collections::BTreeMap,
    env,
    error::Error,
    f64::consts::{PI, TAU},
};

use macroquad::prelude::*;
use roomraft::{
    client::{JoinOptions, Lobby, Seat, SeatEvent, Status},
    prelude::{Deserialize, PlayerId, Serialize, json},
};

use self::{
    rules::{Body, Keys},
    scene::{Fighter, Scene, Shot},
};

#[derive(Serialize)]
enum Input {
    Crash,
}

/// What all players see.
#[derive(Deserialize)]
struct Board {
    best: Vec<(String, u32)>,
    server: Option<String>,
}

/// What only this player sees.
#[derive(Deserialize)]
struct View {
    me: Option<Body>,
    fighters: Fighters,
}

type Fighters = BTreeMap<PlayerId, Fighter>;

#[macroquad::main("Shooter")]
async fn main() {
    if let Err(error) = play().await {
        eprintln!("{error}");
        std::process::exit(1);
    }
}

async fn play() -> Result<(), Box<dyn Error>> {
    let given: Vec<String> = env::args().skip(1).collect();
    let lobby = if given.is_empty() { Lobby::new(["127.0.0.1:3000"]) } else { Lobby::new(given) }?;
    let options = JoinOptions::room_type("shooter".parse()?).player_data(json!({ "name": "Rust" }));
    let mut seat: Seat<Board, View> = lobby.join(options);

    let mut me = seat.predict_with(|seat| seat.own()?.me, Body::step, blend_body, distance);
    let mut others = seat.interpolate_with(|seat| Some(seat.own()?.fighters.clone()), blend_fighters).adaptive_delay();
    let mut scene = Scene::default();
    let mut shots = Vec::new();
    let mut has_clicked = false;

    prevent_quit();
    loop {
        for event in seat.update() {
            match event {
                SeatEvent::Message(message) if message.message_type() == "shot" => {
                    shots.push((others.newest(), message.data::<Shot>()?));
                }
                SeatEvent::Error(text) => eprintln!("{text}"),
                SeatEvent::Left(error) => return error.map_or(Ok(()), |error| Err(error.into())),
                _ => {}
            }
        }
        if is_quit_requested() {
            seat.leave();
        } else if is_key_pressed(KeyCode::K) {
            seat.send(&Input::Crash).unwrap_or_else(|error| eprintln!("{error}"));
        }

        let id = seat.joined().map(|joined| &joined.player_id);
        let mut fighters = others.value().unwrap_or_default();
        id.and_then(|id| fighters.remove(id));
        // A short click begins and ends between two steps.
        has_clicked |= is_mouse_button_down(MouseButton::Left) || is_mouse_button_pressed(MouseButton::Left);
        let body = me.value(|body| {
            let fire = body.filter(|body| std::mem::take(&mut has_clicked) && body.reload == 0).map(|body| {
                let (length, _) = rules::trace(body.at(), aim(), fighters.values().map(|other| ((), other.at.into())));
                scene.add(Shot { by: None, x: body.x, y: body.y, aim: aim(), length });
                aim()
            });
            let dx = key([KeyCode::D, KeyCode::Right]) - key([KeyCode::A, KeyCode::Left]);
            Keys { dx, dy: key([KeyCode::S, KeyCode::Down]) - key([KeyCode::W, KeyCode::Up]), fire }
        });
        // The shot of another player appears when the picture has reached its tick.
        let due = shots.extract_if(.., |(at, _)| others.has_shown(*at));
        due.filter(|(_, shot)| shot.by.as_ref() != id).for_each(|(_, shot)| scene.add(shot));

        let own = seat.own().zip(id).and_then(|(view, id)| view.fighters.get(id)).zip(body);
        let own = own.map(|(own, body)| Fighter { at: body.at().into(), aim: aim(), ..own.clone() });
        scene.draw(own.as_ref(), fighters.values(), &news(&seat, me.is_stalled(), me.corrected_by()));
        next_frame().await;
    }
}

fn blend_body(body: &mut Body, other: &Body, part: f32) {
    if body.teleports == other.teleports {
        [body.x, body.y] = DVec2::from(body.at()).lerp(other.at().into(), part.into()).into();
    }
}

/// A respawn is no correction.
fn distance(one: &Body, other: &Body) -> f32 {
    let gap = DVec2::from(one.at()) - DVec2::from(other.at());
    if one.teleports == other.teleports { gap.as_vec2().length() } else { 0.0 }
}

fn blend_fighters(fighters: &mut Fighters, others: &Fighters, part: f32) {
    for (id, fighter) in fighters {
        if let Some(other) = others.get(id).filter(|other| other.teleports == fighter.teleports) {
            let short_turn = (other.aim - fighter.aim + PI).rem_euclid(TAU) - PI;
            fighter.at = fighter.at.lerp(other.at, part.into());
            fighter.aim += short_turn * f64::from(part);
        }
    }
}

fn key(codes: [KeyCode; 2]) -> i8 {
    codes.into_iter().any(is_key_down).into()
}

/// The angle from the middle of the window to the mouse.
fn aim() -> f64 {
    let (x, y) = mouse_position();
    (y - screen_height() / 2.0).atan2(x - screen_width() / 2.0).into()
}

fn news(seat: &Seat<Board, View>, is_stalled: bool, corrected_by: f64) -> Vec<String> {
    let Some(Board { best, server }) = seat.state() else { return vec!["Joining ...".to_owned()] };
    let link = if is_stalled || seat.status() != Status::Playing {
        "Waiting for the server ...".to_owned()
    } else {
        let server = server.as_deref().unwrap_or("-");
        let round_trip = seat.round_trip().unwrap_or_default();
        format!("Server {server}, round trip {} ms, corrected by {corrected_by:.0} px", round_trip.as_millis())
    };
    [link].into_iter().chain(best.iter().map(|(name, score)| format!("{name}: {score}"))).collect()
}
