//! Finds the file that a request's path names. Blocks.

use std::{
    fs::{self, Metadata},
    io::{self, ErrorKind},
    path::{Component, Path, PathBuf},
};

use percent_encoding::percent_decode_str;

use super::tags::Tags;
use crate::gateway::accepts_encoding;

/// The extension of a compressed file, and its `Content-Encoding`. The better one comes first.
const ENCODINGS: [(&str, &str); 2] = [("br", "br"), ("gz", "gzip")];

pub(super) enum Found {
    File(ServedFile),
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

/// `accepted` is the request's `Accept-Encoding`. What may not be served is not found.
pub(super) fn find(root: &Path, url_path: &str, accepted: &str, tags: &Tags) -> io::Result<Found> {
    let decoded = percent_decode_str(url_path).decode_utf8().map_err(|_| ErrorKind::NotFound)?;
    let mut name = PathBuf::from(decoded.trim_start_matches('/'));
    if url_path.ends_with('/') {
        name.push("index.html");
    }
    let root = root.canonicalize()?;
    let (path, metadata) = resolve(&root, &name)?;
    if metadata.is_dir() && !url_path.ends_with('/') {
        return Ok(Found::Directory);
    }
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
        if let Ok((path, metadata)) = resolve(&root, &name.with_added_extension(extension))
            && metadata.modified()? >= chosen.1.modified()?
        {
            chosen = (path, metadata, Some(encoding));
            break;
        }
    }
    let (path, metadata, encoding) = chosen;
    // A pipe would block its reader.
    if !metadata.is_file() {
        return Err(ErrorKind::NotFound.into());
    }
    let tag = format!("\"{}{}\"", tags.of(&path, &metadata)?, encoding.unwrap_or_default());
    Ok(Found::File(ServedFile { path, size: metadata.len(), kind: content_type(&name), encoding, tag }))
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

/// Follows links. Neither the name nor where it leads may be hidden or outside `root`, which is canonical.
fn resolve(root: &Path, name: &Path) -> io::Result<(PathBuf, Metadata)> {
    let path = is_visible(name).then(|| root.join(name).canonicalize()).transpose()?;
    let path = path.filter(|path| path.strip_prefix(root).is_ok_and(is_visible)).ok_or(ErrorKind::NotFound)?;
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
