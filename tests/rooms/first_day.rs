//! What a game's author meets on the first day.

use roomraft::{game::TestRoom, prelude::*};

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
fn a_view_with_json_is_rounded_and_the_saved_state_is_not() {
    let mut race = TestRoom::<Race>::new();
    let ada = race.join("ada");
    race.restart();
    assert_eq!(race.sees(&ada)["runners"][0]["x"], 1.2);
    assert_eq!(json!(race.runners[0].x), 1.234);
}

#[test]
fn player_data_is_read_as_a_type_or_the_field_is_named() {
    let mut race = TestRoom::<Race>::new();
    race.try_join("ada", json!({ "name": "Ada", "lane": 3.0 })).unwrap();
    assert_eq!(race.runners[0].name, "Ada");
    let refusal = race.try_join("ben", json!({ "lane": "left" })).unwrap_err().to_string();
    assert!(refusal.contains("playerData: lane: invalid type"), "{refusal}");
}
