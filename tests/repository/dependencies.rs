//! `cargo add` keeps each locked version of a project that `Cargo.toml` accepts. Only ours are tested.

use toml::{Table, Value};

use crate::manual::read;

#[test]
fn lower_bounds_are_the_locked_versions() {
    let [manifest, lock] = ["Cargo.toml", "Cargo.lock"].map(|file| read(file).parse::<Table>().expect("TOML"));
    let packages = lock["package"].as_array().expect("packages");
    let targets = manifest["target"].as_table().expect("targets").values();
    let tables = targets.filter_map(|target| target.get("dependencies")).chain([&manifest["dependencies"]]);
    let mut wrong = Vec::new();
    for (key, dependency) in tables.flat_map(|table| table.as_table().expect("dependencies")) {
        let name = dependency.get("package").map_or(key.as_str(), text);
        let requirement = text(dependency.get("version").unwrap_or(dependency));
        let least = requirement.trim_start_matches(['>', '=']).split(',').next().expect("a version");
        let versions = packages.iter().filter(|package| text(&package["name"]) == name);
        let locked: Vec<_> = versions.filter_map(|package| text(&package["version"]).split('+').next()).collect();
        if !locked.contains(&least) {
            wrong.push(format!("{name} accepts {least}, and Cargo.lock has {}", locked.join(" and ")));
        }
    }
    assert!(wrong.is_empty(), "require the locked versions in Cargo.toml: {wrong:#?}");
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}
