//! Bots controlled by the room. They wander towards the nearest fighter and aim badly.

use std::collections::BTreeMap;

use rand::{random_bool, random_range};
use roomraft::prelude::*;

use super::{Fighter, Keys, rules::RANGE};

pub(super) const NAMES: [&str; 9] = ["Ash", "Birch", "Cedar", "Elm", "Fir", "Hazel", "Maple", "Oak", "Yew"];

/// The movement keys that a bot is pressing.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Bot {
    dx: i8,
    dy: i8,
}

/// Advances each bot by one step. Returns the id and aim angle of each bot that fires.
pub(super) fn play(fighters: &mut BTreeMap<PlayerId, Fighter>) -> Vec<(PlayerId, f64)> {
    let places: Vec<_> = fighters.values().map(|fighter| fighter.body.at()).collect();
    let mut shots = Vec::new();
    for (id, Fighter { body, bot, .. }) in fighters {
        let Some(bot) = bot else { continue };
        let others = places.iter().map(|[x, y]| (x - body.x, y - body.y)).filter(|(x, y)| x.hypot(*y) > 0.0);
        let (x, y) = others.min_by(|a, b| a.0.hypot(a.1).total_cmp(&b.0.hypot(b.1))).unwrap_or((RANGE, RANGE));
        if random_bool(0.06) {
            let key = |towards: f64| match towards + random_range(-RANGE..RANGE) {
                ..-150.0 => -1,
                150.0.. => 1,
                _ => 0,
            };
            *bot = Bot { dx: key(x), dy: key(y) };
        }
        let fire = (x.hypot(y) < RANGE && random_bool(0.04)).then(|| y.atan2(x) + random_range(-0.25..0.25));
        shots.extend(body.step(&Keys { dx: bot.dx, dy: bot.dy, fire }).map(|aim| (id.clone(), aim)));
    }
    shots
}
