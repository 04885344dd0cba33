//! Checks the archive of the binary, and the deployment files as far as that needs no container engine.

use std::{fs, path::Path, process::Command};

use test_support::{command::ended, manual::snippet};

use crate::manual::{ROOT, between, read};

const RECIPE: &str = "examples/deploy/game.Containerfile";
const MANIFEST: &str = "examples/deploy/kubernetes.yaml";

#[test]
fn archive_of_the_binary_has_the_licences_of_its_dependencies() {
    let folder = tempfile::tempdir().expect("a folder");
    // The real binary would take seconds to compress.
    let script = r#"
        echo 'echo it runs' > roomraft; chmod +x roomraft
        "$0/.github/pack" binary roomraft out/release
        tar -xzf out/release.tar.gz; release/roomraft; ls release"#;
    let listed = shell(folder.path(), script);
    assert_eq!(listed, "it runs\nLICENSE-APACHE\nLICENSE-MIT\nLICENSE-THIRD-PARTY\nroomraft\n");

    let licences = read(folder.path().join("release/LICENSE-THIRD-PARTY"));
    let of = |name: &str| licences.split("\n======== ").find(|part| part.starts_with(&format!("{name} v")));
    assert!(of("tokio").is_some_and(|text| text.contains("Permission is hereby granted")));
    assert!(of("libmimalloc-sys").is_some_and(|text| text.contains("Microsoft")), "the licence of its C code");
    assert_eq!(of("proptest"), None, "only the tests use it");
    assert!(of("openraft").is_some_and(|text| text.contains("Databend Authors")), "it has no licence file");
    let without_text: Vec<_> = licences.split("\n======== ").skip(1).filter(|part| part.lines().count() < 10).collect();
    assert!(without_text.is_empty(), "{without_text:#?}");
}

#[test]
fn cargo_resolves_a_game_from_the_files_that_its_image_copies() {
    let (folder, recipe) = (tempfile::tempdir().expect("a folder"), read(RECIPE));
    let copies = between(&recipe, "COPY --from=roomraft ", "\n").map(|line| line.split_once(" /").expect("two paths"));
    for (from, to) in copies {
        shell(folder.path(), &format!(r#"mkdir -p "$(dirname {to})"; ln -s "$0/{from}" {to}"#));
    }
    let game = folder.path().join(between(&recipe, "WORKDIR /", "\n").next().expect("a working directory"));
    fs::create_dir_all(game.join("src")).expect("a new folder");
    let package = "[package]\nname = 'arena'\nedition = '2024'\n".to_owned();
    let manifest = package + &snippet("src/guide/first_game.md", "A game in Rust", "toml");
    for manifest in [manifest.clone(), manifest + "[workspace]\n"] {
        for (name, text) in
            [("Cargo.toml", manifest), ("Cargo.lock", read("Cargo.lock")), ("src/main.rs", String::new())]
        {
            fs::write(game.join(name), text).expect("written");
        }
        // Unlike `cargo tree`, `cargo fetch` checks the manifests as a build does.
        let script = "cargo fetch --offline --target $(rustc --print host-tuple); cargo tree --offline --depth 1";
        assert!(shell(&game, script).contains("/source/roomraft)"));
    }
}

#[test]
fn image_of_a_game_has_the_settings_of_the_image_of_roomraft() {
    let settings = |file| between(&read(file), "\nUSER ", "\nENTRYPOINT ").next().expect("settings").to_owned();
    assert_eq!(settings(RECIPE), settings("examples/deploy/Containerfile"));
}

/// With it, later pods can form an empty cluster beside a restored one.
#[test]
fn manifest_leaves_bootstrap_expect_unset() {
    assert!(!read(MANIFEST).contains("BOOTSTRAP_EXPECT"));
}

#[test]
fn restore_has_the_image_user_and_volume_of_the_manifest() {
    for key in [" image: ", " runAsUser: ", " fsGroup: ", " storage: "] {
        let value = |file| between(&read(file), key, "\n").next().expect(key).to_owned();
        assert_eq!(value("examples/deploy/restore.yaml"), value(MANIFEST));
    }
}

#[test]
fn unit_runs_in_the_folder_of_its_configuration() {
    let unit = read("examples/deploy/roomraft.service");
    let folder = between(&unit, "\nWorkingDirectory=", "\n").next().expect("a working directory");
    assert!(unit.contains(&format!("ROOMRAFT_CONFIG={folder}/node.toml")));
}

/// Returns the output of `script`, in which `$0` is the repository.
fn shell(folder: &Path, script: &str) -> String {
    let output = Command::new("bash").args(["-ec", script, ROOT]).env("LC_ALL", "C").current_dir(folder).output();
    let ended = ended(output.expect("bash starts"));
    assert_eq!(ended.code, Some(0), "{script}\n{}", ended.stderr);
    ended.stdout
}
