//! At startup, a server logs an error if its room types cannot restore existing snapshots.

use roomraft::prelude::*;
use test_support::log::Captured;

use crate::cluster::builder;

#[derive(Default, Serialize, Deserialize)]
struct Race<Runner> {
    leader: Runner,
}

impl<Runner: Default + Serialize + serde::de::DeserializeOwned + Send + 'static> Room for Race<Runner> {
    type Input = ();
}

#[derive(Default, Serialize, Deserialize)]
struct Old {}

#[derive(Default, Serialize, Deserialize)]
struct Careless {
    laps: u32,
}

#[derive(Default, Serialize, Deserialize)]
struct Careful {
    #[serde(default)]
    laps: u32,
}

/// Starts a server, and returns it with the errors logged during startup.
async fn start<R: Room>(memory: &MemoryAdapter, name: &str) -> (Server, String) {
    let log = Captured::from_level(tracing::Level::ERROR);
    let server = builder(memory.sibling(), name).build().await.expect("a free port");
    server.room::<R>("race").expect("a valid type");
    server.start().await.expect("the backend is there");
    (server, log.text())
}

#[tokio::test]
async fn startup_logs_an_error_if_snapshots_lack_a_newly_required_field() {
    let memory = MemoryAdapter::default();
    let (old, _) = start::<Race<Old>>(&memory, "old").await;
    let room = old.manager().create(&"race".parse().unwrap(), Value::Null).await.unwrap();
    room.save().await.unwrap();

    assert_eq!(start::<Race<Careful>>(&memory, "careful").await.1, "");
    let (_, log) = start::<Race<Careless>>(&memory, "careless").await;
    for part in ["leader: missing field `laps`", room.id().as_str(), "#[serde(default)]"] {
        assert!(log.contains(part), "{log}");
    }
}
