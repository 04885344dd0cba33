//! Basic features for game authors: views, player data and the test kit.

use roomraft::{
    game::{TestGame, TestRoom},
    prelude::*,
};

#[derive(Debug, Default, Serialize, Deserialize)]
struct Runner {
    name: String,
    #[serde(serialize_with = "tenths")]
    x: f64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Race {
    runners: Vec<Runner>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Profile {
    name: String,
    lane: u8,
}

impl Room for Race {
    type Input = ();

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        let Profile { name, lane } = player.data_as()?;
        self.runners.push(Runner { name, x: f64::from(lane) + 1.234 });
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "runners": self.runners })
    }
}

#[test]
fn rounding_applies_to_views_but_not_to_snapshots() {
    let mut race = TestRoom::<Race>::new();
    let ada = race.join("ada");
    race.restart();
    assert_eq!(race.sees(&ada)["runners"][0]["x"], 1.2);
    assert_eq!(json!(race.runners[0].x), 1.234);
}

#[test]
fn parsing_player_data_returns_the_value_or_reports_the_invalid_field() {
    let mut race = TestRoom::<Race>::new();
    race.try_join("ada", json!({ "name": "Ada", "lane": 3.0 })).unwrap();
    assert_eq!(race.runners[0].name, "Ada");
    let refusal = race.try_join("ben", json!({ "lane": "left" })).unwrap_err().to_string();
    assert!(refusal.contains("playerData: lane: invalid type"), "{refusal}");
}

#[derive(Default, Serialize, Deserialize)]
struct Stadium {
    motto: String,
}

impl Room for Stadium {
    type Input = ();

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.motto = ctx.shared::<&str>().to_string();
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn several_room_types_and_player_data_work_in_a_test_cluster() {
    let game = TestGame::new().room::<Race>("race").single::<Stadium>("stadium").share("faster");
    let mut cluster = game.clone().start(2).await;
    let mut fan = cluster.join_type("fan", "stadium", Value::Null).await;
    let ada = cluster.join_type("ada", "race", json!({ "name": "Ada" })).await;
    let mut ben = cluster.join_room("ben", ada.room_id(), json!({ "name": "Ben" })).await;

    cluster.deploy_game(fan.server(), &game).await;
    cluster.deploy::<Race>(1 - fan.server()).await;
    ben.sees(|race| race["runners"][0]["name"] == "Ada" && race["runners"][1]["name"] == "Ben").await;
    cluster.join_type("late", "stadium", Value::Null).await.sees(|stadium| stadium["motto"] == "faster").await;
    fan.sees(|stadium| stadium["motto"] == "faster").await;
}

#[test]
fn every_snapshot_format_can_be_loaded_into_a_test_room() {
    let fields = json!({ "runners": [{ "name": "Ada", "x": 1.25 }] });
    let saved = TestRoom::<Race>::from_saved(&fields).saved();
    assert_eq!(saved["state"], fields);
    let file = format!("\u{feff}{saved:#}\r\n");
    assert_eq!(TestRoom::<Race>::from_saved(file).runners[0].name, "Ada");

    let players = [json!({ "id": "ada", "seatId": roomraft::model::SeatId(1), "data": null })];
    let snapshot = json!({ "roomId": "race-1", "roomType": "race", "state": saved, "players": players, "version": 1, "timestamp": 0 });
    assert_eq!(TestRoom::<Race>::from_saved(snapshot).sees(&"ada".parse().unwrap())["runners"][0]["name"], "Ada");
}

#[test]
#[should_panic(expected = "runners[0]: missing field `x`")]
fn loading_a_snapshot_with_a_missing_field_panics_in_a_test_room() {
    TestRoom::<Race>::from_saved(json!({ "runners": [{ "name": "Ada" }] }));
}
