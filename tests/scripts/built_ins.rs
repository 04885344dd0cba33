//! A script's clock, time zone and locale are the same on every node.

use serde_json::json;

use crate::fixture::{Guest, MEMORY, PROBE, in_memory, logged, new_room, nodes};

/// A script gets only the replacements that its text names.
const NAMES: &str = "// performance, new Date(), localeCompare\n";

#[tokio::test]
async fn performance_now_runs_on_through_a_crash_and_has_fractions() {
    let mut cluster = nodes(1, &format!("{NAMES}{PROBE}"), "", &["--bootstrap-expect", "1"]);
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let read = "[performance.now(), performance.timeOrigin, Date.now()]";
    let times = async |code: &str| serde_json::from_value::<[f64; 3]>(ada.run(code).await).expect("three numbers");
    let [before, origin, _] = times(&format!("room.save(); {read}")).await;
    cluster.nodes[0].kill();
    cluster.start().await;
    let [after, same_origin, wall] = times(read).await;
    assert!(0.0 < before && before < after && (same_origin - origin).abs() < 0.001, "{before}, {after}");
    assert!(origin + after <= wall + 2.0, "{origin} + {after} is after {wall}");
    assert_eq!(ada.run("Array.from({ length: 9 }, () => performance.now()).every(Number.isInteger)").await, false);
}

#[tokio::test]
async fn node_with_another_zone_refuses_a_script_that_reads_local_time() {
    let mut cluster = nodes(1, &format!("// new Date().getHours()\n{PROBE}"), "", &MEMORY);
    cluster.nodes[0].set_variable("TZ", "EST5EDT");
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].exit().await.code(), Some(2));
    logged(&cluster.nodes[0], "ignores TZ=EST5EDT: add your zone's offset").await;
}

#[tokio::test]
async fn date_is_in_utc_in_any_zone() {
    let mut cluster = nodes(1, &format!("{NAMES}{PROBE}"), "", &MEMORY);
    cluster.nodes[0].set_variable("TZ", "EST5EDT,M3.2.0,M11.1.0");
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    for code in [
        "new Date(2027, 2, 14, 2, 30)",
        "new Date('2027-03-14T02:30')",
        "new Date('2027-03-14T03:30:00.000+01:00')",
        "new Date('2027-03-14 02:30')",
        "new Date('2027-03-13 21:30:00-05:00')",
        "new Date('2027-03-13 21:30:00.000000-05')",
        "new Date('2027/03/13 23:00-0330')",
        "new Date('2027-03-14 04:30:00+02:00')",
        "new Date('March 14, 2027 02:30')",
        "new Date('Sun, 14 Mar 2027 11:30:00 GMT+0900')",
        "new Date('March 13, 2027 21:30 EST')",
        "new Date(Date.parse('2027/03/14 02:30'))",
        "new Date(new Date('2027-03-14').setHours(2, 30))",
        "new Date(String(new Date(1804991400000)))",
        "new (class extends Date {})(2027, 2, 14, 2, 30)",
        "structuredClone(new Date(1804991400000))",
    ] {
        assert_eq!(ada.run(&format!("({code}).toISOString()")).await, "2027-03-14T02:30:00.000Z", "{code}");
    }
    let parts = "const at = new Date(1804991400000);
        [at.getDate(), at.getDay(), at.getHours(), at.getTimezoneOffset(), `${at}`, at.toLocaleString(), `${new Date(NaN)}`,
         at instanceof Date && at.constructor === Date, Date().endsWith('GMT+0000')]";
    let text = "Sun Mar 14 2027 02:30:00 GMT+0000";
    assert_eq!(ada.run(parts).await, json!([14, 0, 2, 0, text, "03/14/2027, 02:30:00 AM", "Invalid Date", true, true]));
}

#[tokio::test]
async fn locale_method_honours_its_arguments_or_throws() {
    let cluster = in_memory(&format!("{NAMES}{PROBE}"), "").await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let honoured = "[['b', 'a'].sort((one, other) => one.localeCompare(other)), [1, 2n].toLocaleString(),
        'i'.toLocaleUpperCase('en-US'), new Date(0).toLocaleDateString(undefined)]";
    assert_eq!(ada.run(honoured).await, json!([["a", "b"], "1,2", "I", "01/01/1970"]));
    for code in [
        "new Date().toLocaleDateString('en-CA')",
        "new Date().toLocaleTimeString(undefined, { timeZone: 'Asia/Tokyo' })",
        "'P'.localeCompare('p', undefined, { sensitivity: 'base' })",
        "'i'.toLocaleUpperCase('tr')",
        "1000n.toLocaleString('de')",
        "[1000].toLocaleString('de')",
    ] {
        assert_eq!(ada.run(&format!("try {{ {code} }} catch (error) {{ error.name }}")).await, "RangeError", "{code}");
    }
}
