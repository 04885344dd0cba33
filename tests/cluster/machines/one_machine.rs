//! Runs the manual's commands for one machine, with Caddy and the unit from `examples/deploy`.
//!
//! The machine's files are in its folder. Shell functions stand in for `scp`, `ssh`, `apt-get` and systemd.

use std::{fs, path::Path};

use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::json;
use test_support::{
    command::binary,
    manual::snippet,
    player::{CallError, Player},
    tls::trust,
    wait::until,
};

use super::{going_public::curl, is_inside, machines, shell};

const PAGE: &str = "src/guide/one_machine.md";

const BUILT_GAME: &str = r"
mkdir -p dist/{web,rooms} 10.0.0.1/{etc/caddy,etc/systemd/system,usr/local/bin}
echo one > dist/web/index.html
echo 'export default {
  state: () => ({ turn: 0 }),
  inputs: { turn(room, player, turn) { room.state.turn = turn } },
}' > dist/rooms/cards.js
echo 'hosts: files' > nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
printf '127.0.0.1 localhost\n10.0.0.1 play.example.com\n' > hosts; mount --bind hosts /etc/hosts
ln -s 10.0.0.1/caddy/pki/authorities/local/root.crt authority.pem
";

/// Caddy's global options replace Let's Encrypt by an authority in the machine's folder.
const STAND_INS: &str = r#"
root=$PWD/10.0.0.1
scp() { cp "${@/#root@play.example.com:/}"; }
ssh() { [ "$1" = root@play.example.com ] || { command ssh "$@"; return; }; "${@:2}"; }
apt-get() { [ "$*" = 'install caddy' ]; }
unit() {
  sed -En "s#/etc/|/usr/local/#$root&#g; s#%S#$root#; s#%n#roomraft#; s#^$1=##p" $root/etc/systemd/system/roomraft.service
}
start_unit() (
  credential=$(unit LoadCredential)
  install -D "${credential#*:}" "/run/credentials/roomraft/${credential%%:*}"
  cd "$(unit WorkingDirectory)"
  export ROOMRAFT_CONNECTIONS_PER_ADDRESS=1 $(unit Environment)
  nsenter --net=/run/netns/10.0.0.1 $(unit ExecStart) >> $root/node.log 2>&1 &
  echo $! > $root/node.pid
)
start_caddy() {
  printf '{\nadmin off\nlocal_certs\nskip_install_trust\n}\n' | cat - $root/etc/caddy/Caddyfile > $root/Caddyfile
  ssh 10.0.0.1 'XDG_DATA_HOME=$PWD XDG_CONFIG_HOME=$PWD caddy run --config Caddyfile' > proxy.log 2>&1 &
}
systemctl() {
  case $* in
    'enable --now roomraft') start_unit ;;
    'restart roomraft') stop 1; start_unit ;;
    'reload caddy') start_caddy ;;
    *) false ;;
  esac
}
"#;

/// A worker answers the players' pings while a shell blocks the test.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs caddy, curl, redis-server, ip and user namespaces"]
async fn match_on_one_machine_has_tls_and_survives_an_update() {
    if !is_inside("one_machine::match_on_one_machine_has_tls_and_survives_an_update") {
        return;
    }
    let folder = machines(&format!(r#"exec "{}" "$@""#, binary().display()));
    let folder = folder.path();
    shell(folder, BUILT_GAME);
    follow(folder, "Copy the game");
    follow(folder, "Start the node and Caddy");
    until_served(folder, "one\n").await;

    let joined = connect(folder).await.expect("a connection").join_with(json!({ "roomType": "cards" })).await;
    let (mut player, place) = joined.expect("a seat");
    player.say("turn", json!(7)).await.expect("a connection");
    while player.heard("$state").await.expect("a state")["turn"] != 7 {}
    // Caddy's own address, on loopback, has no limit.
    let second = connect(folder).await.err();
    assert!(matches!(&second, Some(CallError::Gone(error)) if error.contains("429")), "{second:?}");

    shell(folder, "echo two > dist/web/index.html");
    follow(folder, "Update the game");
    until_served(folder, "two\n").await;
    let mut player = connect(folder).await.expect("a connection");
    player.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("its seat");
    assert_eq!(player.heard("$state").await.expect("a state")["turn"], 7);
}

fn follow(folder: &Path, heading: &str) {
    let commands = snippet(PAGE, heading, "sh")
        .replace("/etc/", "$root/etc/")
        .replace("/usr/local/", "$root/usr/local/")
        .replace("../roomraft", env!("CARGO_MANIFEST_DIR"));
    shell(folder, &format!("{STAND_INS}{commands}"));
}

async fn until_served(folder: &Path, page: &str) {
    let logs = || ["proxy.log", "10.0.0.1/node.log"].map(|name| fs::read_to_string(folder.join(name)));
    let get = |path| curl(folder, &["--fail", "--location", &format!("http://play.example.com/{path}")]);
    until("readiness over TLS", async || get("readyz").map_err(|error| (error, logs()))).await;
    assert_eq!(get("").as_deref(), Ok(page));
}

async fn connect(folder: &Path) -> Result<Player, CallError> {
    let authority = CertificateDer::from_pem_file(folder.join("authority.pem")).expect("a certificate");
    Player::connect_by("wss://play.example.com/", Some(trust(authority.to_vec())), None).await
}
