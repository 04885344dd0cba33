//! Decides what happens to the saved fields that this release of the game does not know.
//!
//! | saved by | unknown fields |
//! |---|---|
//! | an older `state_version` | were removed, and are dropped |
//! | a newer release | defer the restore, so that the room's task can pass the room to a newer server |
//! | any other release, or a newer one that cannot take the room | are carried into every save if they are top-level |
//!
//! A later release proves no removal: it may be a rollback that was built again.
//!
//! Nested fields cannot be carried: once a list has changed, a field would return to the wrong item.

use serde_json::{Map, Value};

use super::{
    Room,
    definition::{Definition, Versions},
    saved::{self, Origin},
    unknown_fields::UnknownFields,
};
use crate::{
    room::{CarriedFields, NewerState, RoomContext, RoomError},
    util::{key_order::KeyOrder, log_limit::log_limited},
};

/// Maximum number of fields that a log line names.
const LOGGED_MAX: usize = 8;

/// Deserializes a room from its saved state. Returns `None` if the restore is deferred, and then copies `saved` to `ctx`.
pub(super) fn restore<R: Room>(
    definition: &dyn Definition<R>,
    ctx: &mut RoomContext,
    saved: &mut Value,
    order: &KeyOrder,
) -> Result<Option<R>, RoomError> {
    let Some(own) = ctx.release.own else { return saved::read(definition, saved, order).map(Some) };
    let origin = Origin::of(saved)?;
    let versions = definition.settings().versions;
    let release = origin.release.unwrap_or(0).max(own);
    if versions.state_version < origin.readable_by {
        // A snapshot that this release can read must stay, or a rollback would find nothing to restore.
        let snapshot = ctx.release.behind_copy.as_deref();
        ctx.release.must_store_copy = snapshot.is_some_and(|text| is_too_new(text, versions.state_version));
    }
    let may_defer = release > own && ctx.release.may_defer;
    let mut defer = |saved: &Value, needs_newer_code| {
        ctx.release.deferred =
            Some(Box::new(NewerState { saved: order.write(saved)?.into(), release, needs_newer_code }));
        Ok(None)
    };
    if may_defer && versions.state_version < origin.readable_by {
        return defer(saved, true);
    }
    let room: R = saved::read(definition, saved, order)?;
    let unknown = saved.get_mut("state").map_or_default(|state| UnknownFields::find(&room, state));
    let keeps_unknown = definition.keeps_unknown_fields(&room);
    if may_defer && (keeps_unknown || !unknown.is_empty()) {
        return defer(saved, !unknown.nested.is_empty());
    }
    // A script keeps the data of all fields anyway. It carries only their names.
    if keeps_unknown && !is_older(origin, own, versions.state_version) {
        ctx.release.carried = Some(Box::new(CarriedFields { fields: Map::new(), release }));
    }
    let dropped = if origin.state_version < versions.state_version {
        unknown.into_pointers()
    } else {
        carry(ctx, &room, versions, unknown, release)
    };
    report_dropped(ctx, &dropped, origin);
    Ok(Some(room))
}

/// Whether a saved state says that `own_version` cannot read it.
fn is_too_new(text: &str, own_version: u32) -> bool {
    let origin = serde_json::from_str(text).ok().and_then(|saved| Origin::of(&saved).ok());
    origin.is_some_and(|origin| own_version < origin.readable_by)
}

/// Whether the state is known to come from older code. Different builds may have the same release number.
fn is_older(origin: Origin, own_release: u64, own_version: u32) -> bool {
    origin.state_version <= own_version && (origin.release, origin.state_version) < (Some(own_release), own_version)
}

/// Keeps the top-level fields for the room's saves. Returns the pointers of the fields that it cannot keep.
fn carry<R: Room>(
    ctx: &mut RoomContext,
    room: &R,
    versions: Versions,
    unknown: UnknownFields,
    release: u64,
) -> Vec<String> {
    if unknown.top_level.is_empty() || !saved::can_carry(room, versions, &unknown.top_level) {
        return unknown.into_pointers();
    }
    let fields: Vec<&String> = unknown.top_level.keys().take(LOGGED_MAX).collect();
    log_limited!(info, room = %ctx.id(), ?fields, "a room keeps saved fields that this release does not know");
    ctx.release.carried = Some(Box::new(CarriedFields { fields: unknown.top_level, release }));
    unknown.nested
}

fn report_dropped(ctx: &RoomContext, pointers: &[String], origin: Origin) {
    let Some(fields) = pointers.chunks(LOGGED_MAX).next() else { return };
    metrics::counter!("roomraft_dropped_fields_total").increment(pointers.len() as u64);
    let room = ctx.id();
    let saved_by = origin.release;
    let release = ctx.release.own;
    log_limited!(warn, %room, ?fields, saved_by, release, "a room drops saved fields that this release does not know");
}
