//! Checks that a room's bug ends at most three processes. Its retry comes later than any run ends.

use std::collections::BTreeMap;

const DEATHS_MAX: usize = 3;

/// How many processes each room has ended.
#[derive(Debug, Default)]
pub(crate) struct Aborts(BTreeMap<String, usize>);

impl Aborts {
    pub(crate) fn aborted(&mut self, room: &str) -> Result<(), String> {
        let deaths = self.0.entry(room.to_owned()).or_default();
        *deaths += 1;
        if *deaths <= DEATHS_MAX { Ok(()) } else { Err(format!("room {room} has ended {deaths} processes")) }
    }
}
