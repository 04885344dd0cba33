//! Backups to and from links, pipes, devices and the standard streams, as shell scripts use them, and what they replace.

use std::{fs, process::Command};

use test_support::{
    command::{ended, run_in},
    player::Player,
    process::Cluster,
};

/// Test cases: a shell script, its expected exit code, and text expected on stderr. The scripts refer to devices by
/// file descriptor, so that a bug cannot replace a device file.
const CASES: &[(&str, i32, &str)] = &[
    ("mkdir old; ln -s b1 old/link; ln -s old/link new; backup new; test -L new; check old/b1", 0, ""),
    (": > old/b1; backup new; test -L new; test -L old/link; check old/b1", 0, ""),
    ("mkfifo pipe; exec 3<>pipe 4<pipe; backup pipe; exec 3>&-; test -p pipe; check - <&4", 0, ""),
    ("TMPDIR=missing backup - | check -; test ! -e ./-", 0, "every byte was checked"),
    ("backup /dev/fd/1 --json > redirected; check redirected", 0, "savedRooms"),
    ("backup /dev/fd/3 3>/dev/null", 0, ""),
    ("backup /dev/fd/3 3>/dev/full", 1, "--output: cannot write /dev/fd/3 (No space left"),
    ("backup old", 1, "it is a directory"),
    ("backup missing/", 1, "it is a directory"),
    ("ln -s loop loop; backup loop", 1, "symbolic links"),
    ("ROOMRAFT_OPS_TOKEN=a-wrong-token backup new || check new; test ! -e old/b1.part", 0, "status 401"),
    ("roomraft restore --input <(cat new) --data-dir restored; test -e restored/identity.json", 0, ""),
    ("head -c 20 new | roomraft restore --input - --data-dir cut", 1, "standard input cannot be used"),
];

const FUNCTIONS: &str = r#"
    set -eo pipefail
    roomraft() { "$0" "$@"; }
    backup() { roomraft backup --output "$@"; }
    check() { roomraft backup --check "$1"; }
"#;

#[tokio::test]
async fn backup_writes_through_links_pipes_and_devices() {
    let cluster = Cluster::started(1, &["--bootstrap-expect", "1"]).await;
    for (script, code, message) in CASES {
        let output = Command::new("bash")
            .args(["-c", &format!("{FUNCTIONS}{script}"), env!("CARGO_BIN_EXE_roomraft")])
            .envs([("ROOMRAFT_OPS", cluster.any().ops.as_str()), ("ROOMRAFT_SECRET_FILE", "secret")])
            .current_dir(cluster.folder.path())
            .output();
        let ended = ended(output.expect("bash starts"));
        assert!(
            ended.code == Some(*code) && ended.stderr.contains(message),
            "{script}: {:?} {}",
            ended.code,
            ended.stderr
        );
    }
}

#[tokio::test]
async fn backup_of_another_cluster_is_replaced_only_if_it_is_empty() {
    let mut cluster = Cluster::started(1, &["--bootstrap-expect", "1"]).await;
    let (folder, ops) = (cluster.folder.path().to_owned(), cluster.any().ops.clone());
    let expect = |line: &str, code, message| {
        let words: Vec<_> = line.split(' ').chain(["--ops", &ops, "--secret-file", "secret"]).collect();
        let ended = run_in(&folder, &words);
        assert!(ended.code == Some(code) && ended.stderr.contains(message), "{line}: {}", ended.stderr);
    };
    expect("backup --output empty", 0, "");
    let (_player, place) = Player::join(&cluster.any().gateway, "relay").await.expect("a seat");
    for _ in 0..2 {
        expect("backup --output good", 0, "");
    }
    let good = fs::read(folder.join("good")).expect("a backup");
    expect(&format!("export {} --output good", place.room_id), 1, "it is a backup");
    fs::write(folder.join("damaged"), &good[..good.len() - 1]).expect("a file");
    fs::write(folder.join("text"), "no backup").expect("a file");
    std::os::unix::fs::symlink("good", folder.join("link")).expect("a link");

    cluster.nodes[0].kill();
    fs::remove_dir_all(&cluster.nodes[0].data_dir).expect("a new disk");
    cluster.start().await;
    for kept in ["good", "link", "damaged"] {
        expect(&format!("backup --output {kept}"), 1, "the backup of another cluster");
    }
    assert_eq!(fs::read(folder.join("good")).expect("a backup"), good);
    for replaced in ["empty", "text"] {
        expect(&format!("backup --output {replaced}"), 0, "");
        let contents = roomraft::internals::check_backup(&folder.join(replaced)).expect("a backup");
        assert_eq!(
            contents.cluster_id.as_deref(),
            cluster.any().status().await.expect("a status")["cluster_id"].as_str()
        );
    }
}
