//! `roomraft import`: stores an exported room in a running cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read},
    path::{Path, PathBuf},
};

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, value::RawValue};

use super::{
    Failure,
    backup::STANDARD_STREAM,
    output,
    query::{ChangeRequest, query_string},
};
use crate::{model::RoomFile, util::saved_text::text_file};

/// How many fields of each kind a warning names.
const NAMED_MAX: usize = 20;

/// Create a room from a file that `export` wrote, or replace a room's state
///
/// The node at --ops must serve the room's type. It checks that the game can read the state before it changes anything.
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Exported room, or - for standard input
    file: PathBuf,
    /// Import under another room id, or TYPE:KEY of a named room
    #[arg(long = "as", value_name = "ROOM")]
    room: Option<String>,
    /// Import under another type, with the same key or code
    #[arg(long = "type", value_name = "NAME")]
    room_type: Option<String>,
    /// If the room exists, overwrite its state; whatever changed since the export is lost
    #[arg(long)]
    replace: bool,
    /// Only warn of fields that the game would ignore
    #[arg(long)]
    allow_unknown_fields: bool,
    #[command(flatten)]
    request: ChangeRequest,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let request = &arguments.request;
    let file = read(&arguments.file).map_err(Failure::Fault)?;
    // Without its indentation, every room that fits into a snapshot fits into a request.
    let body = serde_json::to_vec(&file).map_err(|error| Failure::Fault(error.to_string()))?;
    let answer = request.query.with_list(request.upload(&path(arguments), &body)?, "unknownFields")?;
    for field in answer["unknownFields"].as_array().into_iter().flatten() {
        output::error(&format!("warning: the game ignores {}", output::cell(field)));
    }
    output::warnings(misspelling_warning(&file.saved.value["state"]).as_slice());
    if let Some(reason) = answer["notRunning"].as_str() {
        output::error(&format!("warning: the room is stored, but does not run yet: {reason}"));
    }
    if request.query.json {
        output::json(&answer);
    } else {
        let result = if answer["replaced"] == true { "replaced" } else { "created" };
        output::line(&format!("room {} was {result}", output::cell(&answer["roomId"])));
    }
    Ok(())
}

fn read(path: &Path) -> Result<RoomFile, String> {
    let text = if path == STANDARD_STREAM {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes).map_err(|error| format!("cannot read standard input ({error})"))?;
        text_file::decode(&bytes).ok_or("standard input is not UTF-8")?
    } else {
        text_file::read(path)?
    };
    RoomFile::parse(&text).map_err(|problem| format!("{} is not an exported room: {problem}", path.display()))
}

/// Compares a script's state with the top-level names that its file lists. Scripts may add and delete fields, so only
/// both together suggest a misspelling.
fn misspelling_warning(room: &Value) -> Option<String> {
    let listed = BTreeSet::<String>::deserialize(&room["fields"]).ok()?;
    let state: BTreeMap<String, &RawValue> = serde_json::from_str(room["json"].as_str()?).ok()?;
    let missing = quoted(listed.iter().filter(|name| !state.contains_key(*name)))?;
    let unlisted = quoted(state.keys().filter(|name| !listed.contains(*name)))?;
    Some(format!(
        "the script's state lacks {missing}, but has {unlisted}: if a name is misspelled, correct it and import again \
         with --replace"
    ))
}

/// Returns `None` if there are no names.
fn quoted<'a>(mut names: impl Iterator<Item = &'a String>) -> Option<String> {
    let first: Vec<_> = names.by_ref().take(NAMED_MAX).map(|name| format!("{name:?}")).collect();
    let more = if names.next().is_some() { " and more" } else { "" };
    (!first.is_empty()).then(|| first.join(", ") + more)
}

fn path(arguments: &Arguments) -> String {
    let parameters = [
        ("id", arguments.room.as_deref()),
        ("type", arguments.room_type.as_deref()),
        ("replace", arguments.replace.then_some("true")),
        ("allowUnknownFields", arguments.allow_unknown_fields.then_some("true")),
    ];
    let given: Vec<_> = parameters.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    format!("/admin/import?{}", query_string(&given))
}
