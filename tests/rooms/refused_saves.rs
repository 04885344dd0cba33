//! `on_error` can undo a change whose save was refused, before any player sees it.

use std::collections::BTreeMap;

use roomraft::{game::hosted, prelude::*};

use crate::fixtures::{
    cluster::{Guest, backend, bare, say},
    sandbox::received,
};

#[derive(Default, Serialize, Deserialize)]
struct Shop<const UNDOES: bool> {
    item: String,
    engraving: String,
    /// JSON cannot have such keys.
    places: BTreeMap<(u8, u8), u8>,
}

#[derive(Deserialize)]
enum Purchase {
    /// The backend refuses the save.
    Huge,
    /// The save fails before it reaches the backend.
    Unwritable,
}

impl<const UNDOES: bool> Room for Shop<UNDOES> {
    type Input = Purchase;

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, purchase: Purchase) -> Result<(), RoomError> {
        "sword".clone_into(&mut self.item);
        match purchase {
            Purchase::Huge => self.engraving = "x".repeat(2_000_000),
            Purchase::Unwritable => self.places = [((0, 0), 1)].into(),
        }
        player.send("bought", &());
        ctx.save();
        Ok(())
    }

    fn on_error(&mut self, ctx: &mut RoomContext, _: &RoomError) {
        if UNDOES {
            *self = Self::default();
            ctx.save();
        }
        ctx.broadcast("sorry", &(), None);
    }

    fn view(&self) -> impl Serialize {
        json!({ "item": self.item })
    }
}

/// Returns the words that a player receives after a purchase.
async fn seen_after<const UNDOES: bool>(purchase: &str) -> Vec<&'static str> {
    let (manager, mut ann) = (bare(&backend(), "s1", |_| {}), Guest::new("ann"));
    manager.define("probe", Shop::<UNDOES>::CONFIG, hosted::<Shop<UNDOES>>).expect("a valid type");
    manager.start().await.expect("the backend is there");
    ann.enter(&manager).await;
    received(&mut ann).await;
    say(&manager, &ann, purchase, Value::Null).await;
    let messages = received(&mut ann).await.to_string();
    ["bought", "sword", "sorry"].into_iter().filter(|word| messages.contains(word)).collect()
}

#[tokio::test(start_paused = true)]
async fn change_that_on_error_undoes_is_never_shown() {
    for purchase in ["huge", "unwritable"] {
        assert_eq!(seen_after::<true>(purchase).await, ["sorry"], "{purchase}");
    }
}

#[tokio::test(start_paused = true)]
async fn change_that_on_error_keeps_is_shown_but_not_confirmed() {
    for purchase in ["huge", "unwritable"] {
        assert_eq!(seen_after::<false>(purchase).await, ["sword", "sorry"], "{purchase}");
    }
}
