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

impl Room for Race {
    type Input = ();

    fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.runners.push(Runner { name: String::new(), x: 1.234 });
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
