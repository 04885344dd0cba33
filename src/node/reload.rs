//! In `dev`, loads a script again when it changes, and restarts its rooms from their current state.

use std::{collections::BTreeMap, convert::Infallible, panic::AssertUnwindSafe, time::Duration};

use futures_util::FutureExt;

use super::{
    built_in::{define_type, script_definition},
    config::{self, RoomSpec},
};
use crate::{
    game::hosted_as,
    model::RoomType,
    room::{RoomError, RoomHandle, RoomHooks, Stage},
    server::Server,
    util::{task::join_all, threads},
};

pub(super) async fn follow_scripts(server: &Server, specs: &BTreeMap<RoomType, RoomSpec>) -> Infallible {
    join_all(specs.iter().map(|(room_type, spec)| follow(server, room_type, spec))).await;
    std::future::pending().await
}

async fn follow(server: &Server, room_type: &RoomType, first: &RoomSpec) {
    let Some(script) = first.script() else { return };
    let Some(mut changes) = script.changes.clone() else { return };
    loop {
        changes.changed().await;
        match reload(server, first, script.text.clone()).await {
            Ok(()) => tracing::info!(%room_type, "the script is loaded again"),
            Err(problem) => tracing::error!(%room_type, "the last good script keeps running: {problem}"),
        }
    }
}

async fn reload(server: &Server, first: &RoomSpec, text: String) -> Result<(), String> {
    let loaded = threads::blocking(move || config::room(&text, true)).await;
    let (room_type, spec) = loaded.map_err(|error| error.to_string())??;
    if (spec.is_named, &spec.match_size, spec.teams, spec.profile())
        != (first.is_named, &first.match_size, first.teams, first.profile())
    {
        return Err("start dev again to change named, matchSize, teams or profile".to_owned());
    }
    define_type(server, &room_type, &spec).map_err(|error| error.to_string())?;
    let Some(definition) = spec.script().map(|script| script_definition(server, &room_type, &spec, script)) else {
        return Ok(());
    };
    let rooms = server.manager().rooms_by_type(&room_type);
    join_all(rooms.iter().map(|room| restart(server, room, &spec, hosted_as(definition.clone())))).await;
    Ok(())
}

async fn restart(server: &Server, room: &RoomHandle, spec: &RoomSpec, copy: impl RoomHooks) {
    // A room that pauses after a panic has no state to try, and may be waiting for this very edit.
    let trial =
        if room.core().has_started() && !room.is_staying() { Ok(()) } else { try_restore(room, spec, copy).await };
    match trial {
        Ok(()) => server.manager().restart(room).await,
        Err(RoomError::Ended) => {}
        Err(error) => tracing::error!(room = %room.id(), "this room keeps its former script: {error}"),
    }
}

/// Restores, ticks, shows and saves a copy of the room, whose output goes nowhere. The room itself would end if one of
/// these kept failing.
async fn try_restore(room: &RoomHandle, spec: &RoomSpec, mut copy: impl RoomHooks) -> Result<(), RoomError> {
    let mut saved = room.inspect().await?.state;
    // The copy has no services, and would log their requests as lost.
    saved.as_object_mut().and_then(|saved| saved.remove("requests"));
    let mut stage = Stage::like(room, spec.config.clone()).map_err(|error| error.to_string())?;
    let trial = async {
        copy.restore(&mut stage.context, saved).await?;
        if let Some(period) = Duration::from_secs(1).checked_div(spec.config.tick_rate) {
            copy.on_tick(&mut stage.context, period.as_secs_f32()).await?;
        }
        copy.show_state(&mut stage.context, true)?;
        copy.try_save(&stage.context).map(drop)
    };
    AssertUnwindSafe(trial)
        .catch_unwind()
        .await
        .unwrap_or_else(|_| Err("the new one has failed, as logged above".into()))
}
