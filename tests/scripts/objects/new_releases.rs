//! What becomes of instances, constants and counters when the script or the server changes.

use serde_json::json;
use test_support::releases::Release;

use super::{NAMED, join, lasting_node, script};
use crate::{
    fixture::{logged, nodes},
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
async fn field_that_an_argument_chooses_is_not_guessed() {
    let release = |fields| script(&format!("class Foe {{ constructor(isBoss) {{ {fields} }} }}"), "classes: { Foe }");
    let mut cluster = lasting_node(&release("")).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.foes = Array.from({ length: 40 }, () => new Foe(false))").await;
    let fields = "this.armor = isBoss ? 50 : 0; this.isLucky = Math.random() < 0.5; this.born = Date.now()";
    update(&mut cluster, 0, &release(fields), ",named=true", 1).await;
    let read = "[Object.keys(state.foes[0]), new Set(state.foes.map((foe) => foe.isLucky)).size]";
    assert_eq!(ada.run(read).await, json!([["isLucky", "born"], 2]));
    logged(cluster.any(), "a restored Foe lacks the new field armor").await;
    logged(cluster.any(), "a restored Foe gets isLucky, born without the arguments").await;
}

#[tokio::test]
async fn new_field_refers_to_the_old_parts_and_counts_only_if_it_needs_to() {
    let release = |hero: &str, crate_fields: &str, party: &str| {
        let module = format!(
            "const FIST = {{}}, SWORD = {{}}, Ids = {{ last: 0 }}
            class Hero {{ static alive = 0; bag = []; weapon = FIST; {hero}; constructor() {{ Hero.alive++ }} }}
            class Crate {{ {crate_fields} }}"
        );
        let state = format!("state: () => {{ const hero = new Hero(); return {{ hero, {party} }} }}");
        script(
            &module,
            &format!("classes: {{ Hero, Crate }}, constants: {{ FIST, SWORD }}, counters: {{ Ids }}, {state}"),
        )
    };
    let mut cluster = lasting_node(&release("", "", "")).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.hero.weapon = SWORD; state.crates = [new Crate(), new Crate()]").await;
    let hero = "slots = { bag: this.bag }; spare = FIST";
    update(&mut cluster, 0, &release(hero, "id = ++Ids.last", ""), ",named=true", 1).await;
    let read = "[state.hero.slots.bag === state.hero.bag, state.hero.spare === FIST, Hero.alive,
        new Set([...state.crates, new Crate()].map((crate) => crate.id)).size]";
    assert_eq!(ada.run(read).await, json!([true, true, 1, 3]));
    update(&mut cluster, 0, &release(hero, "id = ++Ids.last", "party: [hero]"), ",named=true", 2).await;
    assert_eq!(ada.run("state.party[0] === state.hero").await, true);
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
async fn constant_stays_itself_when_a_release_changes_its_alias() {
    let release = |start: &str, fist: u32| {
        let module = format!(
            "const ITEMS = {{ arms: {{ fist: {{ hit: {{ damage: {fist} }} }}, sword: {{ hit: {{ damage: 5 }} }} }} }}
            const START = ITEMS.arms.{start}"
        );
        script(&module, "constants: { ITEMS, START }")
    };
    let mut cluster = lasting_node(&release("fist", 1)).await;
    let ada = join(&cluster, "club").await;
    ada.run("state.weapon = ITEMS.arms.fist; state.hit = state.weapon.hit").await;
    let is_fist = "[state.weapon === ITEMS.arms.fist, state.hit === ITEMS.arms.fist.hit]";
    for (day, start, fist) in [(1, "fist", 2), (2, "sword", 2), (3, "fist", 3)] {
        update(&mut cluster, 0, &release(start, fist), NAMED, day).await;
        assert_eq!(ada.run(is_fist).await, json!([true, true]), "day {day}");
    }
    update(&mut cluster, 0, &release("sword", 4), NAMED, 4).await;
    ada.run("0").await;
    logged(cluster.any(), "state.weapon was START and ITEMS.arms.fist, which now differ").await;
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
async fn objects_outlast_a_rollback_to_the_last_release() {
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
    assert_eq!(plain.run("state.best === Infinity && state.target === state.hero").await, true);
    assert_eq!(join(&cluster, "map").await.run("state.heroes.get(7)").await, 1);
}
