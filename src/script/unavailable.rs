//! Replaces `script` in a build that has no JavaScript engine.

mod hook;
#[expect(dead_code, reason = "only the engine reads the fields of a state")]
mod outline;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use serde::{Deserialize, Serialize};

pub(crate) use self::{
    hook::Hook,
    outline::{Kind, Outline},
};
use crate::{
    game::{
        Room,
        definition::{Admit, Definition, Settings},
    },
    model::RoomType,
};

/// Never runs, since there is never a `Script`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ScriptRoom;

impl Room for ScriptRoom {
    type Input = ();
}

pub(crate) fn host_for_node() -> String {
    String::new()
}

#[derive(Debug, Clone)]
pub(crate) enum Script {}

impl Script {
    pub(crate) fn load(_: &Path, _: bool) -> Result<Self, String> {
        let fix = "build it with the feature `scripts`, for Linux, macOS or Windows on x86-64 or ARM64";
        Err(format!("this program cannot run scripts: {fix}"))
    }

    pub(crate) fn files(&self) -> &[PathBuf] {
        match *self {}
    }

    pub(crate) fn checksum(&self) -> u32 {
        match *self {}
    }

    pub(crate) fn outline(&self) -> &Outline {
        match *self {}
    }

    pub(crate) fn load_time(&self) -> Duration {
        match *self {}
    }

    pub(crate) fn definition(
        &self,
        _: RoomType,
        _: Settings,
        _: Option<u8>,
        _: Option<usize>,
        _: Option<Arc<dyn Admit>>,
    ) -> Arc<dyn Definition<ScriptRoom>> {
        match *self {}
    }
}
