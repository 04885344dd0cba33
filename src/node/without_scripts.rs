//! Replaces `script` in a build that has no JavaScript engine.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use serde_json::Value;

use super::sync::SyncRoom;
use crate::game::definition::{Definition, Settings};

/// Any room will do, since there is never a `Script`.
pub(super) type ScriptRoom = SyncRoom<false>;

#[derive(Debug, Clone)]
pub(crate) enum Script {}

impl Script {
    pub(super) fn load(_: &Path, _: bool) -> Result<Self, String> {
        let fix = "build it with the feature `scripts`, for Linux, macOS or Windows on x86-64 or ARM64";
        Err(format!("this program cannot run scripts: {fix}"))
    }

    pub(super) fn files(&self) -> &[PathBuf] {
        match *self {}
    }

    pub(super) fn outline(&self) -> &Value {
        match *self {}
    }

    pub(super) fn definition(&self, _: Settings, _: Option<u8>) -> Arc<dyn Definition<ScriptRoom>> {
        match *self {}
    }
}
