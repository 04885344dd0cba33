//! After a bit flip on disk, the storage must refuse to start, report a damaged room, or lose nothing.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};

use super::{
    cuts::{Moment, go_to, moments, scratch},
    image::Loss,
    round::Round,
};
use crate::files::files;

/// Flips one bit at each of `count` points, without a power cut. Returns how often the storage noticed it.
///
/// # Panics
/// If the storage starts with data missing.
pub(crate) async fn try_damage(round: &Round, count: usize, chance: &mut StdRng) -> usize {
    let mut moment = round.begin();
    let mut refused = 0;
    for calls in moments(|| round.begin(), count, chance) {
        go_to(&mut moment, calls);
        let disk = scratch();
        Loss::nothing(moment.play().disk()).leave(moment.play().disk(), disk.path());
        let Some(damaged) = change_one_bit(disk.path(), chance) else { continue };
        match moment.start_damaged(disk.path()).await {
            Ok(starts) => refused += usize::from(!starts),
            Err(problem) => panic!("{problem}\nwith {damaged} in {}", disk.keep().display()),
        }
    }
    refused
}

/// Flips a bit in a file. Returns a description of the location.
fn change_one_bit(disk: &Path, chance: &mut StdRng) -> Option<String> {
    let is_needed = |file: &PathBuf| fs::metadata(file).is_ok_and(|file| file.len() > 0);
    let files: Vec<PathBuf> = files(disk).into_iter().filter(is_needed).collect();
    let file = files.choose(chance)?;
    let mut bytes = fs::read(file).expect("read");
    let (place, bit) = (chance.random_range(0..bytes.len()), chance.random_range(0..8));
    bytes[place] ^= 1 << bit;
    fs::write(file, bytes).expect("written");
    Some(format!("bit {bit} of byte {place} changed in {}", file.display()))
}
