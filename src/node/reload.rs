//! In `dev`, loads a script again when it changes, and restarts its rooms from their current state.

use std::{collections::BTreeMap, convert::Infallible, future::pending, time::Duration};

use futures_util::{FutureExt, future::Fuse};
use tokio::sync::{RwLock, Semaphore};

use super::{
    built_in::{define_type, script_definition},
    config::{self, RoomSpec},
};
use crate::{
    game::hosted_as,
    health::{Health, HealthProblem, ProblemKind},
    model::RoomType,
    room::{Hostable, HostedRoom, RoomError, RoomHandle, Stage},
    server::Server,
    util::{task::join_all, threads},
};

pub(super) async fn follow_scripts(server: &Server, specs: &BTreeMap<RoomType, RoomSpec>) -> Infallible {
    join_all(specs.iter().map(|(room_type, spec)| follow(server, room_type, spec))).await;
    pending().await
}

/// Why an edit that has loaded does not run in a room.
struct Failure {
    message: String,
    room: RoomHandle,
}

async fn follow(server: &Server, room_type: &RoomType, first: &RoomSpec) {
    let Some(script) = first.script() else { return };
    let Some(mut changes) = script.changes.clone() else { return };
    let health = server.manager().own_health();
    // A room restarts with the type's current definition, which must stay the one that the room has tried.
    let definition_lock = RwLock::new(());
    let mut restarts = Fuse::terminated();
    let mut load_problem = None;
    loop {
        let next_edit = async {
            changes.changed().await;
            load(server, first, script.text.clone(), &definition_lock).await
        };
        let loaded = tokio::select! {
            loaded = next_edit => loaded,
            never = async { list_as_problems(health, (&mut restarts).await).await } => match never {},
        };
        // Only an edit that loads ends the trials of the one before, which may loop in each room.
        let message = match loaded {
            Ok(spec) => {
                restarts = restart_rooms(server, room_type, spec, &definition_lock).boxed().fuse();
                None
            }
            Err(problem) => {
                let message = format!("the last good script keeps running: {problem}");
                tracing::error!(%room_type, "{message}");
                Some(message)
            }
        };
        health.update(&mut load_problem, ProblemKind::FailedEdit, message);
    }
}

/// Lists each failure until its room ends, or this future is dropped.
async fn list_as_problems(health: &Health, failures: Vec<Failure>) -> Infallible {
    let lists = failures.into_iter().map(|Failure { message, room }| async move {
        let room_id = Some(room.id().clone());
        let _listed = health.report(HealthProblem { kind: ProblemKind::FailedEdit, room_id, message });
        room.wait_until_ended().await;
    });
    join_all(lists).await;
    pending().await
}

/// Loads the edit, which new rooms then run.
async fn load(
    server: &Server,
    first: &RoomSpec,
    text: String,
    definition_lock: &RwLock<()>,
) -> Result<RoomSpec, String> {
    let loaded = threads::blocking(move || config::room(&text, true)).await;
    let (room_type, spec) = loaded.map_err(|error| error.to_string())??;
    if (spec.is_named, &spec.match_size, spec.teams, spec.profile())
        != (first.is_named, &first.match_size, first.teams, first.profile())
    {
        return Err("start dev again to change named, matchSize, teams or profile".to_owned());
    }
    let _no_restarts = definition_lock.write().await;
    define_type(server, &room_type, &spec).map_err(|error| error.to_string())?;
    Ok(spec)
}

/// Returns the failures of the rooms that keep their former script.
async fn restart_rooms(
    server: &Server,
    room_type: &RoomType,
    spec: RoomSpec,
    definition_lock: &RwLock<()>,
) -> Vec<Failure> {
    let Some(definition) = spec.script().map(|script| script_definition(server, room_type, &spec, script)) else {
        return Vec::new();
    };
    let rooms = server.manager().rooms_by_type(room_type);
    let trials = Semaphore::new(1);
    let restarts =
        rooms.iter().map(|room| restart(server, room, &spec, hosted_as(definition.clone()), &trials, definition_lock));
    let failures = join_all(restarts).await.into_iter().flatten().collect();
    tracing::info!(%room_type, "the script is loaded again");
    failures
}

async fn restart(
    server: &Server,
    room: &RoomHandle,
    spec: &RoomSpec,
    copy: impl Hostable,
    trials: &Semaphore,
    definition_lock: &RwLock<()>,
) -> Option<Failure> {
    // A room that pauses after a panic has no state to try, and may be waiting for this very edit.
    let trial = if room.core().has_started() && !room.is_staying() {
        Ok(())
    } else {
        let _permit = trials.acquire().await;
        try_restore(room, spec, copy.into_hosted()).await
    };
    match trial {
        Ok(()) => {
            let _same_definition = definition_lock.read().await;
            server.manager().restart(room).await;
        }
        Err(RoomError::Ended) => {}
        Err(error) => {
            let message = format!("this room keeps its former script: {error}");
            tracing::error!(room = %room.id(), "{message}");
            return Some(Failure { message, room: room.clone() });
        }
    }
    None
}

/// Restores, ticks, shows and saves a copy of the room, whose output goes nowhere. The room itself would end if one of
/// these kept failing.
async fn try_restore(room: &RoomHandle, spec: &RoomSpec, mut copy: Box<dyn HostedRoom>) -> Result<(), RoomError> {
    let mut saved: serde_json::Value = serde_json::from_str(&room.inspect().await?.content.state)?;
    // The copy has no services, and would log their requests as lost.
    saved.as_object_mut().and_then(|saved| saved.remove("requests"));
    let mut stage = Stage::like(room, spec.config.clone()).map_err(|error| error.to_string())?;
    let tick_period = Duration::from_secs(1).checked_div(spec.config.tick_rate);
    let trial = async move {
        copy.restore_text(&mut stage.context, &saved.to_string()).await?;
        if let Some(period) = tick_period {
            copy.hooks_mut().on_tick(&mut stage.context, period.as_secs_f32()).await?;
        }
        copy.show_state(&mut stage.context, true)?;
        copy.save_text(&stage.context).map(drop)
    };
    let outcome = threads::isolated("trial".to_owned(), trial.boxed()).await.map_err(|error| error.to_string())?;
    outcome.unwrap_or_else(|| Err("the new one has failed, as logged above".into()))
}
