//! The parts of a script that run without a room, each in an engine of its own.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::block_in_place,
};

use super::{
    engine::{
        Argument::{Json, Number, Text},
        Engine,
    },
    hook::Hook,
    objects::{import_check, notes::ClassFields},
    room::{SavedRoom, ScriptRoom, claims},
    rules::Rules,
};
use crate::{
    game::definition::{Admit, Definition, DirectWriter, Settings},
    model::{Login, PlayerId},
    room::{AdmissionCheck, Applicant, Player, RoomContext, RoomError},
};

#[derive(Debug)]
pub(super) struct ScriptType {
    pub(super) rules: Arc<Rules>,
    pub(super) settings: Settings,
    pub(super) admit: Option<Arc<dyn Admit>>,
}

impl Definition<ScriptRoom> for ScriptType {
    fn settings(&self) -> &Settings {
        &self.settings
    }

    fn check_create(&self, key: &str, player_id: &PlayerId, login: &Login) -> Result<(), RoomError> {
        if !self.rules.has(Hook::CheckCreate) {
            return Ok(());
        }
        let arguments = [Text(key), Text(player_id.as_str()), Json(&claims(login))];
        let check = || Engine::start(&self.rules.program, None)?.run("checkCreate", &arguments);
        // No watchdog looks after this hook, and any join can call it.
        let has_threads = Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread;
        let checked = if has_threads { block_in_place(check) } else { check() };
        checked.map_err(|fault| self.rules.report(None, Hook::CheckCreate.into(), fault))
    }

    fn check_spectator(&self, room: &mut ScriptRoom, ctx: &mut RoomContext, who: &Player) -> Result<(), RoomError> {
        room.check_spectator(ctx, who)
    }

    fn admit(&self, applicant: Applicant) -> Option<AdmissionCheck> {
        self.admit.clone()?.check(applicant)
    }

    fn upgrade(&self, version: u32, saved: Value, notes: &mut Value) -> Result<Value, RoomError> {
        if !self.rules.has(Hook::Upgrade) {
            return Ok(saved);
        }
        let saved = SavedRoom::deserialize(saved)?;
        let upgraded = Engine::start_at(&self.rules.program, None, saved.clock).and_then(|engine| {
            let arguments = [Number(version.into()), Json(&saved.json), Json(&notes.to_string())];
            engine.run_restore(Hook::Upgrade, "upgrade", &arguments)?;
            engine.state_text()
        });
        let (json, new_notes) = upgraded.map_err(|fault| self.rules.report(None, Hook::Upgrade.into(), fault))?;
        // The restore still has to add the classes' new fields.
        let old_fields = ClassFields::deserialize(&notes["fields"]).unwrap_or_default();
        *notes = new_notes.finish(&old_fields).map_or_default(|notes| notes.json);
        Ok(json!(SavedRoom { json, ..saved }))
    }

    fn check_notes(&self, state: &Value, notes: &Value) -> Result<(), String> {
        import_check::check(state["json"].as_str().unwrap_or_default(), notes)
    }

    fn keep_notes(&self, room: &mut ScriptRoom, notes: Value) {
        room.notes = notes;
    }

    fn attach(&self, room: &mut ScriptRoom) {
        room.rules = Some(Arc::clone(&self.rules));
    }

    fn direct_writer(&self) -> Option<&dyn DirectWriter<ScriptRoom>> {
        Some(&*self.rules)
    }

    fn keeps_unknown_fields(&self, room: &ScriptRoom) -> bool {
        !room.saved.fields.is_subset(&self.rules.fields)
    }
}
