//! Tells whether another server runs the same code for a room type.
//!
//! A server that tries a new release is the idlest one, and must not get running matches for that. Release numbers
//! cannot decide this alone: they default to the times of files, which differ between copies.

use std::{fs::File, io::Read, sync::LazyLock};

use serde::{Deserialize, Serialize};

use super::local_server::LocalServer;
use crate::model::{RoomType, ServerRegistration, encoding::server_keys::CODE};

/// An executable begins with the id of its build, and the sizes of its parts.
const HEADER_BYTES: u64 = 64 << 10;

static PROGRAM: LazyLock<Option<u32>> = LazyLock::new(program_checksum);

/// The attribute [`CODE`]. Only a server that takes moved rooms has it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct GameCode {
    program: Option<u32>,
    scripts: Vec<u32>,
}

impl LocalServer {
    /// The first call reads the executable. It comes at the start, before an update can replace that file.
    pub(super) fn game_code(&self) -> GameCode {
        GameCode { program: *PROGRAM, scripts: self.env.host.script_types.checksums() }
    }

    /// Whether a server takes moved rooms, and would run one of this type as this server does.
    pub(super) fn shares_code_with(&self, server: &ServerRegistration, room_type: &RoomType) -> bool {
        let code = server.metadata.value(CODE).and_then(|code| GameCode::deserialize(code).ok());
        let Some(code) = code.filter(|_| server.room_types.contains_key(room_type)) else { return false };
        match self.env.host.script_types.get(room_type) {
            Some(script) => code.scripts.contains(&script.checksum),
            None => {
                server.metadata.release() == self.env.host.game_release
                    || (PROGRAM.is_some() && code.program == *PROGRAM)
            }
        }
    }
}

fn program_checksum() -> Option<u32> {
    let file = std::env::current_exe().and_then(File::open).ok()?;
    let mut bytes = file.metadata().ok()?.len().to_le_bytes().to_vec();
    file.take(HEADER_BYTES).read_to_end(&mut bytes).ok()?;
    Some(crc32fast::hash(&bytes))
}
