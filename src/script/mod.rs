//! Runs the rules of `--room NAME=FILE.js` in QuickJS, with one engine for each room.
//!
//! ```text
//! file ─► `program` (bytecode) ─► `engine` ◄─ hooks ── `room` ◄─ the room's task
//!                                  host.js ── room.send(…) ─► `calls` ─► the room's context
//!                                     └────── states, views ─► `walk` ─► a serializer
//! ```
//! An exception is the error of its hook. Only an exceeded limit counts as a panic, because a panic takes a room back
//! to its snapshot. The limits guard against bugs: this is no sandbox for a stranger's code.

mod calls;
mod engine;
mod entry;
mod fault;
mod hook;
mod limits;
mod log;
mod memory;
mod outline;
mod program;
mod room;
mod room_type;
mod rules;
mod source_map;
mod type_metrics;
mod walk;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use self::{
    engine::Engine,
    fault::{Fault, FaultKind},
    program::Program,
    room_type::ScriptType,
    rules::Rules,
};
pub(crate) use self::{
    hook::Hook,
    outline::{Kind, Outline},
    room::ScriptRoom,
};
use crate::{
    game::definition::{Definition, Settings},
    model::RoomType,
    platform::process::thread_cpu_time,
};

/// A script that has been compiled, and has run once.
#[derive(Debug, Clone)]
pub(crate) struct Script {
    program: Arc<Program>,
    outline: Arc<Outline>,
    load_time: Duration,
}

impl Script {
    /// The error names the file, and the line if there is one.
    pub(crate) fn load(path: &Path, is_dev: bool) -> Result<Self, String> {
        let program = Arc::new(Program::compile(path, is_dev)?);
        let began = thread_cpu_time();
        let outline = Engine::start(&program, None).and_then(|engine| {
            let outline = engine.answer("outline", &[], "the script")?;
            engine.state_text()?;
            serde_json::from_value(outline)
                .map(Arc::new)
                .map_err(|error| Fault::new(FaultKind::NotData, error.to_string()))
        });
        let load_time = thread_cpu_time().saturating_sub(began);
        Ok(Self { outline: outline.map_err(|fault| program.explain(&fault))?, program, load_time })
    }

    /// The script and its source map.
    pub(crate) fn files(&self) -> &[PathBuf] {
        &self.program.files
    }

    pub(crate) fn outline(&self) -> &Outline {
        &self.outline
    }

    /// The CPU time that each room needs to start its engine.
    pub(crate) fn load_time(&self) -> Duration {
        self.load_time
    }

    pub(crate) fn definition(
        &self,
        room_type: RoomType,
        settings: Settings,
        decimals: Option<u8>,
    ) -> Arc<dyn Definition<ScriptRoom>> {
        let rules = Arc::new(Rules::new(room_type, Arc::clone(&self.program), &self.outline, decimals));
        Arc::new(ScriptType { rules, settings })
    }
}
