//! Generates the events of the game with two releases: a rolling update and its rollback.

use rand::{RngExt, rngs::StdRng, seq::SliceRandom};

use crate::plan::{Fault, Kind};

/// The releases of a game. Every node starts with the first.
pub(crate) const FIRST: u64 = 1;
const SECOND: u64 = 2;

/// Updates the nodes one by one, and rolls them back. A quarter of the updates are rolled back before they are complete.
pub(crate) fn draw(dice: &mut StdRng, nodes: usize) -> Vec<Fault> {
    let mut updated: Vec<usize> = (0..nodes).collect();
    updated.shuffle(dice);
    if dice.random_bool(0.25) {
        updated.truncate(dice.random_range(1..nodes));
    }
    let (mut faults, mut from_ms) = (Vec::new(), 0);
    for release in [SECOND, FIRST] {
        from_ms += dice.random_range(3_000..10_000);
        updated.shuffle(dice);
        for &node in &updated {
            let to_ms = from_ms + dice.random_range(1_000..3_000);
            faults.push(Fault { from_ms, to_ms, kind: Kind::Deploy { node, release } });
            from_ms = to_ms;
        }
    }
    faults
}
