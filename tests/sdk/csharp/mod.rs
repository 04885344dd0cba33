//! The C# client, on Mono and on .NET. The scenarios are in `tests/csharp`.

pub(crate) mod program;

use std::{
    fs,
    path::{Path, PathBuf},
};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    guest::{GUEST_ID, GUEST_TOKEN},
    hosts::with_own_hosts,
    process::{Cluster, Node},
    tokens::{now_seconds, signed_with_secret},
};

use self::program::{Program, Runtime, entries};
use crate::in_chromium::{ARENA, saved};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Generates a Mono test and a .NET test from each function.
macro_rules! on_both_runtimes {
    ($($test:ident)*) => {
        on_both_runtimes!(@ in_mono Mono "needs mono" $($test)*);
        on_both_runtimes!(@ in_dotnet Dotnet "needs dotnet" $($test)*);
    };
    (@ $module:ident $runtime:ident $needs:literal $($test:ident)*) => {
        mod $module {
            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                #[ignore = $needs]
                async fn $test() {
                    super::$test(super::Runtime::$runtime).await;
                }
            )*
        }
    };
}

on_both_runtimes! {
    json_maps_to_types
    default_transport_honours_its_options
    client_plays_the_shared_scenarios
    threadless_client_handles_failures_and_limits
    decoded_state_matches_the_server
    prediction_matches_the_client_in_node
    players_are_redirected_to_the_same_room
    players_meet_although_the_public_addresses_are_wrong
    a_player_logs_in
    script_gets_names_in_camel_case
    client_fails_over_without_update_calls
    messages_to_a_hung_server_are_reported_as_possibly_lost
    player_follows_its_room_after_a_graceful_stop
    player_and_spectator_see_state_and_rollback
    requests_run_once_across_a_server_crash
    room_list_stays_current_and_refusals_include_a_reason
    party_is_matched_despite_a_gateway_crash
    guide_samples_compile_and_the_first_one_runs
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs dotnet"]
async fn new_project_in_dotnet_compiles_the_client_without_warnings() {
    let program =
        r#"System.Console.WriteLine(Roomraft.JsonValue.Parse("{\"by_id\": 3}").As<Hit>()); record Hit(int ById);"#;
    let client = served_client().await;
    let mut running = Program::compile(Runtime::NewestDotnet, &[&client, program], &[]).await.start(&[]);
    assert_eq!(running.line().await.as_deref(), Some("Hit { ById = 3 }"));
}

/// The other tests on .NET compile for .NET Standard, where the transport opens its connections in another way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs dotnet"]
async fn default_transport_honours_its_options_in_a_new_project_in_dotnet() {
    assert_eq!(transport_tests(Runtime::NewestDotnet).await.start(&["Sockets"]).line().await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs dotnet and user namespaces"]
async fn host_names_in_dotnet_may_move_or_have_silent_addresses() {
    let program = transport_tests(Runtime::NewestDotnet).await;
    assert_eq!(program.start_by(with_own_hosts().into(), &["HostNames"]).line().await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs mono and user namespaces"]
async fn host_names_in_mono_may_move_or_have_silent_addresses() {
    let program = scenarios(Runtime::Mono).await;
    assert_eq!(program.start_by(with_own_hosts().into(), &["HostNames"]).line().await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs mono and npm"]
async fn client_in_mono_plays_a_script() {
    let (_folder, server) = crate::scripts::serve_samples().await;
    run(Runtime::Mono, &["Live.AScriptCountsAClick", &server.gateway]).await;
}

async fn json_maps_to_types(runtime: Runtime) {
    for class in ["Mapping", "Types", "Reuse"] {
        run(runtime, &[class]).await;
    }
}

async fn default_transport_honours_its_options(runtime: Runtime) {
    run(runtime, &["Sockets"]).await;
}

async fn client_plays_the_shared_scenarios(runtime: Runtime) {
    run(runtime, &["Scenarios", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sdk/scenarios")]).await;
}

async fn threadless_client_handles_failures_and_limits(runtime: Runtime) {
    for class in ["Connecting", "Limits", "Asking"] {
        run(runtime, &[class]).await;
    }
}

async fn decoded_state_matches_the_server(runtime: Runtime) {
    let corpus = crate::states::corpus();
    run(runtime, &["States", corpus.path().to_str().expect("text")]).await;
}

async fn prediction_matches_the_client_in_node(runtime: Runtime) {
    let scenarios = tempfile::NamedTempFile::new().expect("a throwaway file");
    let path = scenarios.path().to_str().expect("text");
    crate::in_node::run(&["steps/main.mjs", path]);
    run(runtime, &["Stepping", path]).await;
}

async fn players_are_redirected_to_the_same_room(runtime: Runtime) {
    play(runtime, "PlayersMeetThroughRedirectsAndHearEachOtherInUpdate", Cluster::started(3, ARENA).await).await;
}

async fn players_meet_although_the_public_addresses_are_wrong(runtime: Runtime) {
    play(runtime, "PlayersAreRelayedIfTheyCannotFollowRedirects", crate::in_node::with_wrong_addresses().await).await;
}

async fn script_gets_names_in_camel_case(runtime: Runtime) {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let script = "export default { onCreate: (room, options) => (room.state.options = options),
        inputs: { names: ({ state }, { data }, given) => [state.options, data, given].flatMap(Object.keys).join() } }";
    fs::write(folder.path().join("game.js"), script).expect("written");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--room", "game=game.js"]);
    node.run_in(folder.path());
    node.start();
    node.ready().await;
    run(runtime, &["Live.AScriptGetsNamesInCamelCase", &node.gateway]).await;
}

async fn a_player_logs_in(runtime: Runtime) {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let (file, secret) = (folder.path().join("key"), "a secret of this test, and long enough");
    fs::write(&file, secret).expect("written");
    let flags = ["--adapter", "memory", "--guests", "--jwt-secret-file", file.to_str().expect("text")];
    let mut node = Node::new(folder.path(), "s1").with(&flags);
    node.start();
    node.ready().await;
    let claims = json!({ "sub": "ada", "exp": now_seconds() + 600 });
    let token = signed_with_secret(secret, claims);
    run(runtime, &["Live.APlayerLogsIn", &node.gateway, &token, GUEST_TOKEN, GUEST_ID]).await;
}

async fn client_fails_over_without_update_calls(runtime: Runtime) {
    play(runtime, "AGameThatDoesNotUpdateKeepsItsSeatWhenItsServerIsKilled", Cluster::started(3, ARENA).await).await;
}

async fn messages_to_a_hung_server_are_reported_as_possibly_lost(runtime: Runtime) {
    play(runtime, "WhatASilentServerWasSentIsUncertain", Cluster::started(3, ARENA).await).await;
}

async fn player_follows_its_room_after_a_graceful_stop(runtime: Runtime) {
    play(runtime, "APlayerFollowsItsRoomFromAServerThatStops", Cluster::started(3, ARENA).await).await;
}

async fn player_and_spectator_see_state_and_rollback(runtime: Runtime) {
    let cluster = game(3, "arena::serve", &["--snapshot-interval-ms", "100"]).await;
    play(runtime, "APlayerAndASpectatorSeeATypedStateAndItsRollback", cluster).await;
}

async fn requests_run_once_across_a_server_crash(runtime: Runtime) {
    play(runtime, "EachRequestIsHandledOnceWhileTheServerIsKilled", game(3, "requests::serve", &[]).await).await;
}

async fn room_list_stays_current_and_refusals_include_a_reason(runtime: Runtime) {
    let cluster = Cluster::started(3, &["--room", "duel=relay,max_players=2,snapshot_interval_ms=100"]).await;
    play(runtime, "AListStaysCurrentWhenItsServerIsKilledAndRefusalsHaveReasons", cluster).await;
}

async fn party_is_matched_despite_a_gateway_crash(runtime: Runtime) {
    play(runtime, "APartyMeetsThroughAQueueWhileAGatewayIsKilled", Cluster::started(3, &[]).await).await;
}

async fn guide_samples_compile_and_the_first_one_runs(runtime: Runtime) {
    let page = read("src/guide/csharp.md") + &read("src/sdk/csharp/README.md");
    let samples: Vec<_> = page.split("```csharp\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let stubs = read("tests/csharp/engines/Stubs.cs");
    let client = served_client().await;
    for engine in ["-define:UNITY_5_3_OR_NEWER;UNITY_WEBGL;ENABLE_LEGACY_INPUT_MANAGER", "-define:GODOT"] {
        // `-doc` makes the compiler check the client's XML comments. Warning 1591 (missing XML comment) is disabled for
        // the sake of the samples.
        let flags = [engine, "-doc:program.xml", "-nowarn:1591"];
        Program::compile(runtime, &[&samples[..], &[&stubs, &client]].concat(), &flags).await;
    }
    let cluster = game(1, "arena::serve", &["--bootstrap-expect", "1"]).await;
    let mut player = Program::compile(runtime, &[samples[0], &client], &[]).await.start(&[&cluster.any().gateway]);
    assert!(player.line().await.is_some_and(|line| line.starts_with("at the wall")));
    assert_eq!(player.line().await, None);
}

/// Downloads `Roomraft.cs` from a server, because the assembled file is not in the repository.
pub(crate) async fn served_client() -> String {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut server = Node::new(folder.path(), "source").with(&["--adapter", "memory"]);
    server.start();
    server.ready().await;
    let url = format!("http://{}/Roomraft.cs", server.gateway);
    tokio::task::block_in_place(|| ureq::get(&url).call().expect("the file").body_mut().read_to_string().expect("text"))
}

/// Starts a cluster whose nodes run the ignored test `test` as their entry point.
pub(crate) async fn game(count: usize, test: &'static str, arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(count, arguments);
    for node in &mut cluster.nodes {
        node.serve_by(test);
        node.set_flags_as_variables();
    }
    cluster.start().await;
    cluster
}

/// Runs a scenario from `Live.cs`. The scenario controls the servers by printing commands, which this function
/// executes.
async fn play(runtime: Runtime, scenario: &str, mut cluster: Cluster) {
    let arguments = [vec![format!("Live.{scenario}")], cluster.gateways()].concat();
    let mut program = scenarios(runtime).await.start(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
    while let Some(order) = program.line().await {
        let (action, gateway) = order.split_once(' ').expect("an action and a gateway");
        let place = cluster.nodes.iter().position(|node| node.gateway == gateway).expect("one of the nodes");
        match action {
            "await-snapshot" => saved(&cluster).await,
            "pause" => cluster.nodes[place].signal(Signal::SIGSTOP),
            "stop" => cluster.nodes[place].signal(Signal::SIGTERM),
            "kill" => cluster.nodes[place].kill(),
            unknown => panic!("unknown order {unknown}"),
        }
        program.tell("done").await;
    }
}

async fn run(runtime: Runtime, arguments: &[&str]) {
    assert_eq!(scenarios(runtime).await.start(arguments).line().await, None);
}

pub(crate) async fn scenarios(runtime: Runtime) -> Program {
    with_client(runtime, entries(&Path::new(ROOT).join("tests/csharp")), &[]).await
}

async fn transport_tests(runtime: Runtime) -> Program {
    let tests = ["Harness", "HostNames", "Sockets"].map(|name| Path::new(ROOT).join(format!("tests/csharp/{name}.cs")));
    with_client(runtime, tests.into(), &["-nullable:disable"]).await
}

/// Compiles tests with the client's sources from the Unity package.
async fn with_client(runtime: Runtime, tests: Vec<PathBuf>, flags: &[&str]) -> Program {
    let client = Path::new(ROOT).join("src/sdk/csharp/Runtime");
    let subfolders = entries(&client).into_iter().filter(|path| path.is_dir());
    let files = subfolders.chain([client]).flat_map(|folder| entries(&folder)).chain(tests);
    let files = files.filter(|path| path.extension() == Some("cs".as_ref()));
    // The `#line` directive makes compiler errors refer to the original file.
    let sources: Vec<_> = files.map(|path| format!("#line 1 \"{}\"\n{}", path.display(), read(&path))).collect();
    Program::compile(runtime, &sources.iter().map(String::as_str).collect::<Vec<_>>(), flags).await
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).expect("a readable file")
}
