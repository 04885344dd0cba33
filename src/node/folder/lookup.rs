//! Finds the file that a request's path names. Blocks.

use std::{
    fs::{self, Metadata},
    io::{self, ErrorKind},
    path::{Component, Path, PathBuf},
};

use percent_encoding::percent_decode_str;

use super::tags::Tags;
use crate::{gateway::accepts_encoding, util::raft_folder::is_data_dir};

/// The extension of a compressed file, and its `Content-Encoding`. The better one comes first.
const ENCODINGS: [(&str, &str); 2] = [("br", "br"), ("gz", "gzip")];
/// The page for paths that only the page's own router knows.
const FALLBACK: &str = "200.html";

pub(super) struct Wanted {
    /// As in the URL.
    pub(super) path: String,
    /// The request's `Accept-Encoding`.
    pub(super) encodings: String,
    /// Whether `Accept` names HTML. Browsers do that when they navigate, and not for a script, an image or `fetch`.
    pub(super) is_page: bool,
}

pub(super) enum Found {
    File(ServedFile),
    /// The path names no file, and the request is for a page.
    Fallback(ServedFile),
    /// The path lacks the slash at its end, which the page's relative links need.
    Directory,
}

pub(super) struct ServedFile {
    pub(super) path: PathBuf,
    pub(super) size: u64,
    pub(super) kind: String,
    pub(super) encoding: Option<&'static str>,
    pub(super) tag: String,
}

/// What may not be served is not found.
pub(super) fn find(root: &Path, wanted: &Wanted, tags: &Tags) -> io::Result<Found> {
    let decoded = percent_decode_str(&wanted.path).decode_utf8().map_err(|_| ErrorKind::NotFound)?;
    let name = Path::new(decoded.trim_start_matches('/'));
    let root = root.canonicalize()?;
    let file = |name: PathBuf| served_file(&root, name, &wanted.encodings, tags);
    let index = name.join("index.html");
    let named = if wanted.path.ends_with('/') {
        file(index)?
    } else if let Some(exact) = file(name.to_owned())? {
        Some(exact)
    } else if regular_file(&root, &index)?.is_some() {
        return Ok(Found::Directory);
    } else {
        file(name.with_added_extension("html"))?
    };
    let found = match named {
        None if wanted.is_page && is_visible(name) => file(FALLBACK.into())?.map(Found::Fallback),
        named => named.map(Found::File),
    };
    found.ok_or_else(|| ErrorKind::NotFound.into())
}

/// Whether the error means that there is no such file, and not that it cannot be read.
pub(super) fn is_missing(error: &io::Error) -> bool {
    use ErrorKind::{InvalidFilename, InvalidInput, NotADirectory, NotFound};
    matches!(error.kind(), NotFound | NotADirectory | InvalidFilename | InvalidInput)
}

/// Whether a request could get `path` or what is in it, now or once it exists.
pub(in crate::node) fn would_serve(root: &Path, path: &Path) -> io::Result<bool> {
    let root = root.canonicalize()?;
    let mut resolved = PathBuf::new();
    for part in std::path::absolute(path)?.components() {
        match part {
            Component::ParentDir => _ = resolved.pop(),
            part => resolved.push(part),
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    Ok(resolved.strip_prefix(root).is_ok_and(is_visible))
}

/// Chooses between the file `name` and its compressed copies. `accepted` is the request's `Accept-Encoding`.
fn served_file(root: &Path, mut name: PathBuf, accepted: &str, tags: &Tags) -> io::Result<Option<ServedFile>> {
    let Some((path, metadata)) = regular_file(root, &name)? else { return Ok(None) };
    // A browser shows such an image only if the response names its encoding.
    let is_svgz = has_extension(&name, "svgz");
    let mut chosen = (path, metadata, is_svgz.then_some("gzip"));
    for (extension, encoding) in
        ENCODINGS.into_iter().filter(|(_, encoding)| !is_svgz && accepts_encoding(accepted, encoding))
    {
        if name.extension().is_some_and(|own| own == extension) {
            // An engine's loader asks for `game.wasm.br`, and expects the browser to decode it. An archive stays as it is.
            if name.with_extension("").extension().is_none_or(|inner| inner != "tar") {
                name.set_extension("");
                chosen.2 = Some(encoding);
            }
            break;
        }
        // A bundler puts `app.js.br` beside `app.js`. An older one is left from another build.
        if let Ok(Some((path, metadata))) = regular_file(root, &name.with_added_extension(extension))
            && metadata.modified()? >= chosen.1.modified()?
        {
            chosen = (path, metadata, Some(encoding));
            break;
        }
    }
    let (path, metadata, encoding) = chosen;
    let tag = format!("\"{}{}\"", tags.of(&path, &metadata)?, encoding.unwrap_or_default());
    Ok(Some(ServedFile { path, size: metadata.len(), kind: content_type(&name), encoding, tag }))
}

/// A directory or a pipe counts as missing. A pipe would block its reader.
fn regular_file(root: &Path, name: &Path) -> io::Result<Option<(PathBuf, Metadata)>> {
    match resolve(root, name) {
        Ok((path, metadata)) => Ok(metadata.is_file().then_some((path, metadata))),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Follows links. Neither the name nor where it leads may be hidden, outside `root`, which is canonical, or in any
/// node's data directory.
fn resolve(root: &Path, name: &Path) -> io::Result<(PathBuf, Metadata)> {
    let path = is_visible(name).then(|| root.join(name).canonicalize()).transpose()?;
    let path = path.filter(|path| path.strip_prefix(root).is_ok_and(is_visible)).ok_or(ErrorKind::NotFound)?;
    if path.ancestors().take_while(|folder| folder.starts_with(root)).any(is_data_dir) {
        return Err(ErrorKind::NotFound.into());
    }
    fs::metadata(&path).map(|metadata| (path, metadata))
}

fn is_visible(relative: &Path) -> bool {
    relative
        .components()
        .all(|part| matches!(part, Component::Normal(name) if !name.as_encoded_bytes().starts_with(b".")))
}

fn has_extension(name: &Path, extension: &str) -> bool {
    name.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

fn content_type(name: &Path) -> String {
    let fallback = if has_extension(name, "cjs") { "text/javascript" } else { "application/octet-stream" };
    let kind = mime_guess::from_path(name).first_raw().unwrap_or(fallback);
    if kind.starts_with("text/") { format!("{kind}; charset=utf-8") } else { kind.to_owned() }
}
