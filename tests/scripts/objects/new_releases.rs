//! What becomes of instances, constants and counters when the script or the server changes.

use serde_json::json;
use test_support::releases::Release;

use super::{NAMED, join, lasting_node, script};
use crate::{
    fixture::{logged, nodes, operate},
    releases::update,
};

#[tokio::test]
async fn instances_get_only_the_fields_that_are_new() {
    let release = |fields: &str, more: &str| {
        let module = format!(
            "class Hero {{ shield = 1; {fields} }}; class Board {{ constructor(size) {{ Array(size * size); {more} }} }}"
        );
        let classes = "classes: { Hero, Board: { class: Board, defaults: () => new Board(2) } }";
        script(&module, &format!("{classes}, upgrade: (_, old) => (old.heroes[1].mana = 1, old)"))
    };
    let mut cluster = lasting_node(&release("", "")).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.heroes = [new Hero(), new Hero()]; state.board = new Board(8); delete state.heroes[0].shield").await;

    let fields = "mana = 10; bag = { owner: this }; constructor({ name }) { this.title = `Sir ${name}` }";
    update(&mut cluster, 0, &release(fields, "this.walls = []"), ",named=true,state_version=2", 1).await;
    let heroes =
        ada.run("state.heroes.map((hero) => [Object.keys(hero).join(), hero.mana, hero.bag.owner === hero])").await;
    assert_eq!(heroes, json!([["mana,bag", 10, true], ["shield,mana,bag", 1, true]]));
    assert_eq!(ada.run("state.board.walls").await, json!([]));
    logged(cluster.any(), "a restored Hero lacks the new field title").await;
}

#[tokio::test]
async fn constants_have_the_new_values_and_counters_go_on() {
    let release = |damage: u32| {
        let module = format!(
            "const WEAPONS = {{ sword: {{ damage: {damage} }} }}, Ids = {{ last: 0, step: {damage} }}
            class Thing {{ static count = 0; id = ++Ids.last; number = ++Thing.count }}; class Crate extends Thing {{}}"
        );
        script(
            &module,
            "classes: { Crate }, constants: { WEAPONS }, counters: { Ids }, state: () => ({ first: new Crate() })",
        )
    };
    let mut cluster = lasting_node(&release(5)).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.weapon = WEAPONS.sword; new Crate()").await;
    ada.error_of("state.weapon.damage--").await;
    logged(cluster.any(), "'damage' is read-only").await;
    update(&mut cluster, 0, &release(7), NAMED, 1).await;
    let read = "[state.weapon === WEAPONS.sword, state.weapon.damage, Ids.step, new Crate(), Object.keys(state)]";
    assert_eq!(ada.run(read).await, json!([true, 7, 7, { "id": 3, "number": 3 }, ["first", "weapon"]]));
}

#[tokio::test]
async fn a_release_that_lacks_a_name_parks_the_room_until_one_has_it() {
    let module = "class Hero {}; class Knight {}; const chase = () => {}";
    let mut cluster = lasting_node(&script(module, "classes: { Hero }, constants: { chase }")).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.heroes = [Object.assign(new Hero(), { act: chase })]; 0").await;
    for (day, parts, error) in [
        (1, "constants: { chase }", "state.heroes[0] is a Hero, which `classes` does not list"),
        (2, "classes: { Hero: { class: Hero, save() {}, load() {} } }", "which was saved in another form"),
        (3, "classes: { Hero }", "state.heroes[0].act is chase, which `constants` does not have"),
    ] {
        update(&mut cluster, 0, &script(module, parts), NAMED, day).await;
        logged(cluster.any(), error).await;
    }
    update(&mut cluster, 0, &script(module, "classes: { Hero: Knight }, constants: { chase }"), NAMED, 4).await;
    let read = "state.heroes[0] instanceof Knight && state.heroes[0].act === chase";
    assert_eq!(join(&cluster, "club").await.run(read).await, true);
}

#[tokio::test]
#[ignore = "needs the program of the last release"]
async fn the_last_release_drops_notes_and_parks_a_room_that_needs_them() {
    let game = script("", "");
    let mut cluster = nodes(1, &game, NAMED, &["--bootstrap-expect", "1"]);
    cluster.nodes[0].set_variable("ROOMRAFT_FORMAT_MAX", Release::Last.format());
    cluster.start().await;
    let plain = join(&cluster, "plain").await;
    plain.run("state.best = Infinity; state.target = state.hero = { lives: 3 }").await;
    let with_map = join(&cluster, "map").await;
    with_map.run("state.heroes = new Map([[7, 1]])").await;

    cluster.nodes[0].program = Some(Release::Last.program());
    update(&mut cluster, 0, &game, NAMED, 0).await;
    assert_eq!(plain.run("state.best = null; state.target.lives").await, 3);
    logged(cluster.any(), "cannot read it: update this server").await;

    cluster.nodes[0].program = None;
    update(&mut cluster, 0, &game, NAMED, 0).await;
    operate(&cluster, &["retry", "--all"]);
    assert_eq!(plain.run("state.best === null").await, true);
    assert_eq!(join(&cluster, "map").await.run("state.heroes.get(7)").await, 1);
}
