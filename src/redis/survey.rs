//! Reads the surveys of all shards, for health checks.

use super::{
    core::Core,
    scripts::{self, answer::Answer, arguments::Arguments},
};
use crate::{
    adapter::AdapterResult,
    registry::{RoomGroup, RoomSurvey},
    util::task::try_join_all,
};

impl Core {
    pub(super) async fn survey_shards(&self) -> AdapterResult<Vec<RoomSurvey>> {
        let mut shards = self.list(Some(&[])).await?.shards;
        shards.sort();
        let reads = shards.iter().map(|shard| self.shard_plain(&scripts::SURVEY, shard, Arguments::new()));
        try_join_all(reads).await?.into_iter().filter_map(|answer| survey(answer).transpose()).collect()
    }
}

/// Parses a shard's reply; `None` if all its rooms have an owner.
fn survey(mut answer: Answer) -> AdapterResult<Option<RoomSurvey>> {
    let room_type = answer.text()?;
    if room_type.is_empty() {
        return Ok(None);
    }
    Ok(Some(RoomSurvey {
        room_type: room_type.parse()?,
        failure: answer.text()?,
        failed: group(answer.list()?)?,
        orphaned: group(answer.list()?)?,
        parked: group(answer.list()?)?,
        asleep: group(answer.list()?)?,
        due: group(answer.list()?)?,
    }))
}

fn group(mut answer: Answer) -> AdapterResult<RoomGroup> {
    Ok(RoomGroup {
        count: answer.number()?,
        named: answer.list()?.each(|named| Ok(named.text()?.parse()?))?,
        waited_ms: answer.number()?,
    })
}
