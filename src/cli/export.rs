//! `roomraft export`: writes one room as JSON, from a cluster or from a backup.

use std::{
    io::{self, BufReader, Write},
    path::{Path, PathBuf},
};

use clap::Args;
use serde_json::json;

use super::{
    Failure,
    backup::{Destination, Source, is_standard_output},
    output,
    query::{ChangeRequest, query_string},
};
use crate::{
    adapter::decode_with_order,
    model::{RoomFile, RoomId},
    util::printable,
};

/// Write one room as JSON, to read it or to edit and import it
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Room id, or TYPE:KEY of a named room
    #[arg(allow_hyphen_values = true)]
    room: String,
    /// Output file; an existing one is replaced, unless it is a backup [default: standard output]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Take the last snapshot of a running room instead of its current state
    #[arg(long)]
    saved: bool,
    /// Read the room from this backup instead of asking a node; - reads standard input
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    request: ChangeRequest,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let file = match &arguments.backup {
        Some(backup) => from_backup(backup, &arguments.room)?,
        None => from_node(arguments)?,
    };
    let text = serde_json::to_string_pretty(&file).map_err(|error| Failure::Fault(error.to_string()))?;
    let Some(path) = arguments.output.as_ref().filter(|path| !is_standard_output(path)) else {
        // PowerShell's `>` decodes a program's output with the console's code page, which only ASCII survives.
        output::line(&if cfg!(windows) { printable::ascii(&text) } else { text });
        return Ok(());
    };
    let shown = path.display().to_string();
    write(path, &text).map_err(|error| Failure::Fault(format!("--output: cannot write {shown} ({error})")))?;
    if arguments.request.query.json {
        output::json(&json!({ "file": shown, "takenAt": file.taken_at }));
    } else {
        output::line(&format!("{shown}: room {} as it was {}", arguments.room, output::age(file.taken_at)));
    }
    Ok(())
}

fn from_node(Arguments { room, saved, request, .. }: &Arguments) -> Result<RoomFile, Failure> {
    let query = query_string(&[("id", room)]) + if *saved { "&saved=true" } else { "" };
    serde_json::from_reader(BufReader::new(request.download(&format!("/admin/export?{query}"))?))
        .map_err(|error| Failure::Fault(format!("the answer of {} is not a room ({error})", request.query.ops)))
}

fn from_backup(backup: &Path, typed: &str) -> Result<RoomFile, Failure> {
    let (first, others) = RoomId::meanings(typed).map_err(|error| Failure::Configuration(error.to_string()))?;
    let Some((record, bytes)) = Source::open(backup)?.room(&[vec![first], others].concat())? else {
        return Err(Failure::Fault(format!("the backup has no saved state of room {typed}")));
    };
    let snapshot = decode_with_order(&record.room_id, &bytes).map_err(|error| Failure::Fault(error.to_string()))?;
    Ok(RoomFile::new(&record, snapshot))
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    let destination = Destination::open(path)?;
    if destination.replaced_backup()?.is_some() {
        return Err(io::Error::other("it is a backup: choose another name"));
    }
    writeln!(destination.file(), "{}", printable::lines(text))?;
    destination.finish()
}
