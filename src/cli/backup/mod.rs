//! `roomraft backup`: writes the state of a running cluster to one file.

mod destination;
mod source;

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use clap::Args;
use serde_json::json;

pub(super) use self::{
    destination::{Destination, is_standard_output},
    source::Source,
};
use super::{Failure, output, query::ChangeRequest};
use crate::{
    platform::files::is_stream_name,
    raft::{Contents, VerifiedBackup},
};

/// The file name for standard input or output.
pub(super) const STANDARD_STREAM: &str = "-";

/// Write a point-in-time backup of the registry and all room states while the cluster keeps running
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Output file, pipe or device, or - for standard output; an existing file is replaced only when the backup is complete, and never if it is the backup of another cluster
    #[arg(long, value_name = "FILE", required_unless_present = "check")]
    output: Option<PathBuf>,
    /// Only verify an existing backup in full and show its contents; - reads standard input
    #[arg(long, value_name = "FILE", conflicts_with = "output")]
    check: Option<PathBuf>,
    /// Leave out and name the rooms that are damaged on all nodes, instead of failing; never replaces a file
    #[arg(long, conflicts_with = "check")]
    partial: bool,
    #[command(flatten)]
    request: ChangeRequest,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let (path, backup, used_stdout) = match (&arguments.output, &arguments.check) {
        (Some(path), _) => {
            let used_stdout = is_standard_output(path);
            (path, take(arguments, path)?, used_stdout)
        }
        (None, Some(path)) => (path, check(path)?, false),
        (None, None) => return Err(Failure::Configuration("--output: name the file to write".to_owned())),
    };
    output::warnings(backup.warning().as_slice());
    let contents = backup.contents();
    let json = json!({ "file": path.to_string_lossy(), "contents": contents, "missingRooms": backup.missing });
    let text = format!("{}: {}; every byte was checked", path.display(), described(&contents));
    match (used_stdout, arguments.request.query.json) {
        (false, true) => output::json(&json),
        (false, false) => output::line(&text),
        (true, true) => drop(writeln!(io::stderr(), "{json:#}")),
        (true, false) => output::error(&text),
    }
    Ok(())
}

fn take(Arguments { request, partial, .. }: &Arguments, path: &Path) -> Result<VerifiedBackup, Failure> {
    let cannot_write =
        |error: io::Error| Failure::Fault(format!("--output: cannot write {} ({error})", path.display()));
    // Open the output before starting the download. Opening a pipe blocks until the pipe has a reader, and that wait
    // would stall a running download.
    let destination =
        if *partial { Destination::open_new(path) } else { Destination::open(path) }.map_err(cannot_write)?;
    let backup = Source::download(request, *partial)?.copy(destination.file(), cannot_write)?;
    let replaced = destination.replaced_backup().map_err(cannot_write)?;
    if replaced.is_some_and(|former| !former.is_same_cluster(&backup.origin)) && !is_empty(path) {
        return Err(Failure::Fault(format!(
            "--output: {} is the backup of another cluster, and may be the last copy of its rooms: restore it if this \
             cluster has lost its disks, and otherwise move it away",
            path.display()
        )));
    }
    destination.finish().map_err(cannot_write)?;
    Ok(backup)
}

/// Whether a backup is known to have nothing worth restoring.
fn is_empty(path: &Path) -> bool {
    check(path).is_ok_and(|backup| backup.registry.room_count() == 0 && backup.registry.all_calls().is_empty())
}

pub(super) fn check(path: &Path) -> Result<VerifiedBackup, Failure> {
    Source::open(path)?.check()
}

/// Whether `path` is a stream, such as a pipe or device. Unlike a regular file, a stream cannot be replaced or read
/// twice.
pub(super) fn is_stream(path: &Path) -> bool {
    path == STANDARD_STREAM || is_stream_name(path) || fs::metadata(path).is_ok_and(|found| !found.is_file())
}

/// Formats a one-line summary of a backup's contents.
pub(super) fn described(contents: &Contents) -> String {
    let Contents { rooms, saved_rooms, players, servers, .. } = contents;
    let bytes = indicatif::HumanBytes(contents.state_bytes);
    let age = output::age(contents.as_of);
    format!(
        "{rooms} rooms, {saved_rooms} of them with a saved state ({bytes}), {players} players, {servers} servers; \
         newest change {age}"
    )
}
