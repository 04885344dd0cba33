//! A room that is damaged on all nodes does not keep the others from being backed up.

use std::{fs, os::unix::fs::FileExt};

use roomraft::internals::check_backup;
use serde_json::{Value, json};
use test_support::{process::Cluster, wait::until};

use crate::{
    quota::{join, resize, started},
    recovery::{command, done},
};

const LARGE: usize = 5_000;

/// Starts a cluster in which a large and a small guild sleep.
async fn with_guilds(count: usize) -> Cluster {
    let cluster = started(count, &["--bootstrap-expect", &count.to_string()]).await;
    for (key, bytes) in [("large", LARGE), ("small", 77)] {
        let mut player = join(cluster.any(), key).await.expect("a seat");
        assert_eq!(resize(&mut player, bytes).await, "saved");
        player.call("LeaveRoom", json!({})).await.expect("it has left");
    }
    until("both sleep", async || {
        let asleep = cluster.any().http("/rooms?asleep=true").await?.to_string();
        if asleep.contains("guild:large") && asleep.contains("guild:small") { Ok(()) } else { Err(asleep) }
    })
    .await;
    cluster
}

/// Damages the large guild on one node, and takes the backup `partial` there. Repeats that until the newest snapshot
/// was on disk in time.
async fn back_up_with_damage(cluster: &Cluster) {
    let node = cluster.any();
    until("the damage", async || {
        for pack in fs::read_dir(node.data_dir.join("packs")).expect("a directory").flatten() {
            let bytes = fs::read(pack.path()).expect("read");
            let file = fs::File::options().write(true).open(pack.path()).expect("opened");
            for (offset, _) in (0..).zip(bytes.windows(LARGE)).filter(|(_, text)| **text == [b'x'; LARGE]) {
                file.write_all_at(b"y", offset).expect("written");
            }
        }
        let path = cluster.folder.path().join("partial");
        let _ = fs::remove_file(&path);
        let output = path.to_str().expect("a path of text");
        done(command(cluster, &["backup", "--partial", "--output", output, "--ops", &node.ops]).await);
        node.log().find("damaged on this node's disk").ok_or(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_backup_restores_all_but_the_damaged_room() {
    let mut cluster = Box::pin(with_guilds(1)).await;
    let [whole, partial] = ["whole", "partial"].map(|name| cluster.folder.path().join(name).display().to_string());
    let backup = ["backup", "--output", &whole, "--ops", &cluster.any().ops];
    done(command(&cluster, &backup).await);
    back_up_with_damage(&cluster).await;
    for (flags, advice) in [(&[][..], "backup --partial"), (&["--partial"], "choose a new name")] {
        let refused = command(&cluster, &[&backup, flags].concat()).await;
        assert!(refused.code == Some(1) && refused.stderr.contains(advice), "{}", refused.stderr);
    }
    assert_eq!(check_backup(whole.as_ref()).expect("it is unchanged").saved_rooms, 2);
    assert!(check_backup(partial.as_ref()).expect_err("it is marked").to_string().contains("guild:large"));

    cluster.nodes[0].kill();
    let data_dir = cluster.nodes[0].data_dir.display().to_string();
    fs::remove_dir_all(&data_dir).expect("its disk is gone");
    let restored = command(&cluster, &["restore", "--json", "--input", &partial, "--data-dir", &data_dir]).await;
    assert!(restored.stderr.contains("lacks these damaged rooms: guild:large"), "{}", restored.stderr);
    assert_eq!(serde_json::from_str::<Value>(&done(restored)).expect("JSON")["missingRooms"], json!(["guild:large"]));
    cluster.start().await;
    fs::remove_file(&whole).expect("the backup of the former cluster");
    done(command(&cluster, &["backup", "--output", &whole, "--ops", &cluster.any().ops]).await);
    assert_eq!(check_backup(whole.as_ref()).expect("a whole backup").rooms, 1);
    let state = until("the room", async || join(cluster.any(), "small").await?.heard("$state").await).await;
    assert_eq!(state["bytes"], 77);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_backup_is_whole_if_another_node_has_the_room() {
    let cluster = Box::pin(with_guilds(3)).await;
    back_up_with_damage(&cluster).await;
    assert_eq!(check_backup(&cluster.folder.path().join("partial")).expect("a whole backup").saved_rooms, 2);
}
