//! Movement and shots, for the room and for `examples/window`. `rules.js` implements the same rules for the page, and a
//! test compares the two.

use rand::random_range;
use roomraft::prelude::*;
use ts_rs::TS;

pub(super) const RATE: u32 = 30;
pub(super) const RANGE: f64 = 600.0;
pub(super) const SIZE: [f64; 2] = [2400.0, 1600.0];
pub(super) const RADIUS: f64 = 22.0;
/// Distance that a fighter moves per step, in pixels (300 pixels a second).
const STRIDE: f64 = 10.0;
const RELOAD_STEPS: u8 = 10;
pub(super) const PILLAR_RADIUS: f64 = 80.0;
pub(super) const PILLARS: [[f64; 2]; 7] = [
    [500.0, 400.0],
    [1200.0, 350.0],
    [1900.0, 400.0],
    [1200.0, 800.0],
    [500.0, 1200.0],
    [1200.0, 1250.0],
    [1900.0, 1200.0],
];

/// The input of one step.
#[derive(Debug, Default, Serialize, Deserialize, TS)]
pub(super) struct Keys {
    pub(super) dx: i8,
    pub(super) dy: i8,
    /// The angle of a shot.
    #[ts(optional)]
    pub(super) fire: Option<f64>,
}

/// The state that the client predicts. It is not rounded, so that client and server compute identical results.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, TS)]
pub(super) struct Body {
    pub(super) x: f64,
    pub(super) y: f64,
    pub(super) reload: u8,
    /// Counts respawns. Clients do not smooth a body across a change of this field.
    #[serde(default)]
    pub(super) teleports: u32,
}

impl Body {
    pub(super) fn anywhere() -> Self {
        let [x, y] = SIZE.map(|side| random_range(RADIUS..side - RADIUS));
        Self { x, y, reload: 0, teleports: 0 }
    }

    pub(super) fn at(self) -> [f64; 2] {
        [self.x, self.y]
    }

    /// Applies one step of input. Returns the aim angle if a shot is fired.
    pub(super) fn step(&mut self, keys: &Keys) -> Option<f64> {
        let (dx, dy) = (f64::from(keys.dx.signum()), f64::from(keys.dy.signum()));
        // Unlike `hypot`, `sqrt` gives the same bits in every language.
        let stride = STRIDE / (dx * dx + dy * dy).sqrt().max(1.0);
        self.x = (self.x + dx * stride).clamp(RADIUS, SIZE[0] - RADIUS);
        self.y = (self.y + dy * stride).clamp(RADIUS, SIZE[1] - RADIUS);
        for [x, y] in PILLARS {
            let (dx, dy) = (self.x - x, self.y - y);
            let push = (PILLAR_RADIUS + RADIUS) / (dx * dx + dy * dy).sqrt().max(1.0);
            if push > 1.0 {
                (self.x, self.y) = (x + dx * push, y + dy * push);
            }
        }
        let shot = keys.fire.filter(|_| self.reload == 0);
        self.reload = if shot.is_some() { RELOAD_STEPS } else { self.reload.saturating_sub(1) };
        shot
    }
}

/// Returns the length of a shot and the target that it hits, if any.
pub(super) fn trace<K>(from: [f64; 2], aim: f64, targets: impl Iterator<Item = (K, [f64; 2])>) -> (f64, Option<K>) {
    let (sin, cos) = aim.sin_cos();
    let reach = |at: [f64; 2], radius: f64| {
        let (x, y) = (at[0] - from[0], at[1] - from[1]);
        let (along, beside) = (x * cos + y * sin, y * cos - x * sin);
        (along > 0.0 && beside.abs() < radius).then(|| (along - (radius * radius - beside * beside).sqrt()).max(0.0))
    };
    let free = PILLARS.into_iter().filter_map(|at| reach(at, PILLAR_RADIUS)).fold(RANGE, f64::min);
    let hits = targets.filter_map(|(key, at)| Some((reach(at, RADIUS).filter(|length| *length < free)?, Some(key))));
    hits.min_by(|one, other| one.0.total_cmp(&other.0)).unwrap_or((free, None))
}
