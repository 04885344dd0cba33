//! In any sequence of operations, every room reads back as last saved, and the packs settle near the state's size.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    model::Metadata,
    registry::{Format, Operation},
};

use super::{
    helpers::{outgoing, read_all},
    stored_rooms::{StoredRooms, assert_snapshot_holds},
};
use crate::{
    files::MB,
    rooms::Rooms,
    time::{DAY, idle, idle_after},
};

const ROOMS: usize = 60;
const STEPS: usize = 80;

#[tokio::test]
async fn rooms_read_back_and_packs_stay_bounded() {
    let seeds = std::env::var("STORAGE_SEEDS").map_or(2, |count| count.parse().expect("a number"));
    for (seed, format) in (0..seeds).zip([Format::Seventh, Format::NEWEST].into_iter().cycle()) {
        println!("seed {seed}");
        follow(format, &mut StdRng::seed_from_u64(seed)).await;
    }
}

/// Starts in `format`, and raises it halfway.
async fn follow(format: Format, chance: &mut StdRng) {
    let (mut stored, mut held) = (StoredRooms::new(format, ROOMS, Metadata::default()).await, None);
    stored.apply(|rooms| rooms.save_all(150_000)).await;
    for step in 0..STEPS {
        match chance.random_range(0..20) {
            _ if step == STEPS / 2 => stored.apply(|_| vec![Operation::RaiseFormat(Format::NEWEST)]).await,
            0..8 => stored.apply(|rooms| (0..10).map(|_| change(rooms, chance)).collect()).await,
            8..10 => idle().await,
            10 => idle_after(DAY).await,
            11..13 => stored.checkpoint().await,
            13 => (held, stored) = (None, stored.restarted(|_| {}).await),
            14 => (held, stored) = (None, stored.crashed(|_| {}).await),
            15..18 => match held.take() {
                None => held = Some((outgoing(&stored.storage).await, stored.rooms.clone())),
                Some((snapshot, rooms)) => assert_snapshot_holds(&read_all(snapshot).await, &rooms).await,
            },
            _ => assert_bounded(&stored, held.as_ref().map_or(0, |(_, rooms)| rooms.bytes())).await,
        }
        stored.assert_saved().await;
    }
    drop(held);
    assert_bounded(&stored, 0).await;
    stored.crashed(|_| {}).await.assert_saved().await;
}

fn change(rooms: &mut Rooms, chance: &mut StdRng) -> Operation {
    // Some rooms change far more often than others.
    let room = chance.random_range(0..ROOMS).min(chance.random_range(0..ROOMS));
    match chance.random_range(0..8) {
        0 => rooms.delete(room),
        1 => rooms.save(room, chance.random_range(1..300)),
        _ => rooms.save(room, chance.random_range(300..400_000)),
    }
}

async fn assert_bounded(stored: &StoredRooms, held_bytes: u64) {
    let (packs, state) = (stored.settle().await, stored.rooms.bytes() + held_bytes);
    assert!(packs <= state * 13 / 10 + MB, "{packs} bytes of packs for {state} bytes of rooms");
}
