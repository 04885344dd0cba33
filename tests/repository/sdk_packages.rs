//! The client SDK packages are complete and match the crate's version.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

const NPM_PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/gateway/web");
const UNITY_PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/sdk/csharp");

#[test]
fn both_packages_have_the_version_of_the_crate() {
    for package in [NPM_PACKAGE, UNITY_PACKAGE] {
        let manifest: Value = serde_json::from_str(&read(&Path::new(package).join("package.json"))).expect("JSON");
        assert_eq!(manifest["version"], env!("CARGO_PKG_VERSION"), "{package}/package.json");
    }
}

/// Unity rejects a package whose `unity` field is not `<year>.<version>`.
#[test]
fn the_unity_manifest_requires_unity_2021_2() {
    let manifest: Value = serde_json::from_str(&read(&Path::new(UNITY_PACKAGE).join("package.json"))).expect("JSON");
    assert_eq!(manifest["unity"], "2021.2");
}

/// Unity ignores assets without a `.meta` file in a Git package, because the package is read-only.
#[test]
fn unity_assets_have_meta_files_with_unique_guids() {
    let (metas, assets): (BTreeSet<_>, BTreeSet<_>) =
        contents(Path::new(UNITY_PACKAGE)).into_iter().partition(|path| has_extension(path, "meta"));
    let described: BTreeSet<_> = metas.iter().map(|meta| meta.with_extension("")).collect();
    let unpaired: Vec<_> = assets.symmetric_difference(&described).collect();
    assert!(unpaired.is_empty(), "add or remove the .meta file, as src/sdk/csharp/README.md says: {unpaired:#?}");

    let mut owners = BTreeMap::new();
    for meta in &metas {
        let text = read(meta);
        let guid = text.lines().find_map(|line| line.strip_prefix("guid: ")).unwrap_or_default();
        let is_valid = guid.len() == 32 && guid.chars().all(|digit| digit.is_ascii_hexdigit());
        assert!(is_valid, "{} needs a guid of 32 hexadecimal digits", meta.display());
        assert_eq!(owners.insert(guid.to_owned(), meta), None, "{} repeats a guid", meta.display());
    }
}

/// Unity does not compile package scripts outside an assembly definition's directory.
#[test]
fn unity_scripts_are_under_the_assembly_definition() {
    let paths = contents(Path::new(UNITY_PACKAGE));
    let definition = paths.iter().find(|path| has_extension(path, "asmdef")).expect("an assembly definition");
    let assembly: Value = serde_json::from_str(&read(definition)).expect("JSON");
    assert_eq!(assembly["name"], "Roomraft.Client", "games refer to the assembly by this name");
    for script in paths.iter().filter(|path| has_extension(path, "cs")) {
        assert!(script.starts_with(definition.parent().expect("a folder")), "{}", script.display());
    }
}

/// Lists files and directories recursively. Skips hidden ones, as Unity does.
fn contents(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry"));
    let mut paths = Vec::new();
    for path in entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.')).map(|entry| entry.path())
    {
        if path.is_dir() {
            paths.extend(contents(&path));
        }
        paths.push(path);
    }
    paths
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|found| found == extension)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("a readable file")
}
