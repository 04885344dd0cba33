//! An operator edits an export that has notes.

use std::fs;

use serde_json::{Value, json};

use super::{NAMED, join, script};
use crate::{
    fixture::{in_memory, operate},
    releases::exported,
};

#[tokio::test]
async fn plain_data_has_no_notes_and_shared_objects_keep_their_json() {
    let cluster = in_memory(&script("", ""), NAMED).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.hero = { at: [1.5, null] }").await;
    assert_eq!(exported(&cluster, "game:club")["saved"].get("scriptNotes"), None);
    ada.run("state.vote = undefined; state.best = NaN; state.target = state.hero").await;
    let saved = &exported(&cluster, "game:club")["saved"];
    assert_eq!(saved["state"]["json"], r#"{"hero":{"at":[1.5,null]},"best":null,"target":{"at":[1.5,null]}}"#);
    assert_eq!(saved["readableBy"], 1);
}

#[tokio::test]
async fn an_import_refuses_only_the_edits_that_would_mislead_the_notes() {
    let cluster = in_memory(&script("class Hero { lives = 3 }", "classes: { Hero }"), NAMED).await;
    let code = "state.home = state.goal = { x: 1 }; state.best = Infinity; state.names = ['ada']
        state.heroes = [new Hero()]; state.target = state.heroes[0]; state.gold = new Map([['ada', 5]])";
    join(&cluster, "club").await.run(code).await;
    let file = exported(&cluster, "game:club");
    let import = |file: &Value| {
        fs::write(cluster.folder.path().join("room.json"), file.to_string()).expect("written");
        operate(&cluster, &["import", "room.json", "--as", "game:copy"])
    };
    let edited = |edits: &[(&str, &str)]| {
        let text = file["saved"]["state"]["json"].as_str().expect("a text").to_owned();
        let mut file = file.clone();
        file["saved"]["state"]["json"] = edits.iter().fold(text, |text, (old, new)| text.replace(old, new)).into();
        file
    };
    for (edit, error) in [
        ((r#"}],"target""#, r#"},{}],"target""#), "state.heroes has 2 items instead of 1"),
        ((r#""home":{"x":1"#, r#""home":{"x":2"#), "state.goal and state.home are one object"),
        ((r#""values":["#, r#""values":[1,"#), "state.gold is a Map"),
    ] {
        let ended = import(&edited(&[edit]));
        assert!(ended.stderr.contains(error), "{}", ended.stderr);
    }
    let mut broken = file.clone();
    broken["saved"]["scriptNotes"]["places"][0] = 9.into();
    assert!(import(&broken).stderr.contains("saved.scriptNotes is not as it was exported"));

    let edits = [
        (r#""x":1"#, r#""x":2"#),
        (r#""best":null"#, r#""new":{},"best":42"#),
        (r#"["ada"]"#, r#"["ada","bob"]"#),
        ("[5]", "[5,6]"),
        (":3", ":9"),
    ];
    assert_eq!(import(&edited(&edits)).code, Some(0));
    let read = "[state.home === state.goal, state.best, state.gold.get('bob'), state.target instanceof Hero, state.target.lives]";
    assert_eq!(join(&cluster, "copy").await.run(read).await, json!([true, 42, 6, true, 9]));
}

#[tokio::test]
async fn an_import_refuses_to_move_an_object_away_from_its_class() {
    let classes = "class Knight { name = 'knight' }; class Dragon { name = 'dragon' }";
    let cluster = in_memory(&script(classes, "classes: { Knight, Dragon }"), NAMED).await;
    let code = "state.turns = [new Knight(), new Dragon()]; state.heroes = { ada: new Knight() }; state.graves = {}";
    join(&cluster, "club").await.run(code).await;
    let mut file = exported(&cluster, "game:club");
    let state: Value = serde_json::from_str(file["saved"]["state"]["json"].as_str().expect("text")).expect("JSON");
    let [knight, dragon] = [0, 1].map(|index| &state["turns"][index]);
    let [sir, smaug] = ["Knight", "Dragon"].map(|class| json!({ "name": "new", "$class": class }));
    for (turns, heroes, graves, error) in [
        (json!([dragon, knight]), json!({}), json!({}), r#"state.turns.0 would no longer be a "Dragon""#),
        (json!([knight, dragon]), json!({ "bob": sir }), json!({}), "state.heroes.bob would no longer"),
        (json!([knight, dragon]), json!({}), json!({ "ada": knight }), "state.graves.ada would no longer"),
        (json!([sir, smaug]), json!({}), json!({ "ada": { "name": "knight" } }), ""),
    ] {
        file["saved"]["state"]["json"] =
            json!({ "turns": turns, "heroes": heroes, "graves": graves }).to_string().into();
        fs::write(cluster.folder.path().join("room.json"), file.to_string()).expect("written");
        let ended = operate(&cluster, &["import", "room.json", "--as", "game:copy"]);
        assert!(ended.stderr.contains(error) && (ended.code == Some(0)) == error.is_empty(), "{}", ended.stderr);
    }
    let read = "state.turns.map((unit) => `${unit.constructor.name} ${Object.entries(unit)}`)";
    assert_eq!(join(&cluster, "copy").await.run(read).await, json!(["Knight name,new", "Dragon name,new"]));
}
