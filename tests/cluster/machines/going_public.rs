//! Runs the manual's cluster behind a proxy, with the proxies' files from `examples/deploy` and players in Chromium.
//!
//! The namespaces have no route to the outside, so nothing reaches Let's Encrypt.

use std::{env, fs, path::Path, process::Command, time::Duration};

use roomraft::{
    async_trait,
    gateway::{AuthError, AuthRequest, Authenticator, User},
    node::Game,
};
use serde_json::json;
use tempfile::TempDir;
use test_support::{
    command::binary,
    manual::snippet,
    wait::{DEADLINE, poll, until},
};

use self::chromium::{Browser, Page};
use super::{PAGE, is_inside, machines, metric, shell};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../../examples/arena.rs"]
mod arena;
#[expect(dead_code, reason = "the suite sdk uses the rest")]
#[path = "../../sdk/chromium.rs"]
mod chromium;

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/deploy");
const IS_NODE: &str = "ARENA_TEST_NODE";
const NOT_YET_STARTED: &str = "stop() { :; }; start() { :; }; healthy() { :; }\n";
const PLAYER: &str = "203.0.113.7";

/// Adds the proxy's machine, and moves the players from the private network to its public side. `/etc` becomes a
/// folder of links in this mount namespace, so that names and certificates can be added to it.
const INTERNET: &str = r"
ip netns add 10.0.0.4; mkdir 10.0.0.4
ip link add port4 type veth peer name eth0 netns 10.0.0.4
ip link add wan type veth peer name eth1 netns 10.0.0.4
ip link set port4 master lan up
ip addr flush dev lan
ip addr add 203.0.113.7/24 dev wan; ip link set wan up
ip -n 10.0.0.4 addr add 10.0.0.4/24 dev eth0
ip -n 10.0.0.4 addr add 203.0.113.1/24 dev eth1
for link in lo eth0 eth1; do ip -n 10.0.0.4 link set $link up; done
mkdir /run/etc /run/outer
mount --rbind /etc /run/outer
ls /etc | grep -vxE 'hosts|nsswitch.conf|letsencrypt' | xargs -I{} ln -s /run/outer/{} /run/etc/
printf '127.0.0.1 localhost\n203.0.113.1 play.example.com\n' > /run/etc/hosts
echo 'hosts: files' > /run/etc/nsswitch.conf
mount --bind /run/etc /etc
";

/// The global options replace Let's Encrypt by an authority in this folder.
const CADDY: &str = r#"
cat > 10.0.0.4/Caddyfile <<END
{
  admin off
  local_certs
  skip_install_trust
}
import "$files/Caddyfile"
END
ln -s 10.0.0.4/caddy/pki/authorities/local/root.crt authority.pem
ssh 10.0.0.4 'XDG_DATA_HOME=$PWD XDG_CONFIG_HOME=$PWD caddy run --config Caddyfile' > proxy.log 2>&1 &
"#;

/// One process, since the namespace has no second user for workers.
const NGINX: &str = r#"
mkdir -p /etc/letsencrypt/live/play.example.com
cp authority.pem /etc/letsencrypt/live/play.example.com/fullchain.pem
cp key.pem /etc/letsencrypt/live/play.example.com/privkey.pem
cat > 10.0.0.4/nginx.conf <<END
daemon off; master_process off; user root; pid nginx.pid; error_log stderr;
events {}
http {
  access_log off;
  $(printf '%s_temp_path temp; ' client_body proxy fastcgi scgi uwsgi)
  include "$files/nginx.conf";
}
END
ssh 10.0.0.4 'nginx -e stderr -p "$PWD" -c nginx.conf' > proxy.log 2>&1 &
"#;

/// Each player gets a room of its own, which begins on its gateway.
const PLAYERS: &str = "
    globalThis.players = []
    globalThis.join = async () => {
        const { Client } = await import('/roomraft.js')
        const room = await new Client(location.host).joinOrCreate('world', { private: true })
        const player = { room, rollbacks: 0 }
        room.onRollback(() => player.rollbacks++)
        players.push(player)
    }
    globalThis.seats = () => players.map(({ room }) => [room.id, room.playerId, room.address])
    globalThis.shown = () => players.map(({ room, rollbacks }) => [room.status, rollbacks, room.state])
";

#[tokio::test]
#[ignore = "needs caddy, chromium, curl, rsync, redis-server, ip and user namespaces"]
async fn players_behind_caddy_keep_their_addresses_and_seats() {
    if is_inside("going_public::players_behind_caddy_keep_their_addresses_and_seats") {
        play_behind(CADDY, &arena_machines()).await;
    }
}

#[tokio::test]
#[ignore = "needs nginx, chromium, curl, rsync, redis-server, ip and user namespaces"]
async fn players_behind_nginx_keep_their_addresses_and_seats() {
    if is_inside("going_public::players_behind_nginx_keep_their_addresses_and_seats") {
        let folder = arena_machines();
        let made = rcgen::generate_simple_self_signed(["play.example.com".to_owned()]).expect("a certificate");
        fs::write(folder.path().join("authority.pem"), made.cert.pem()).expect("written");
        fs::write(folder.path().join("key.pem"), made.signing_key.serialize_pem()).expect("written");
        play_behind(NGINX, &folder).await;

        // A node that has just failed is still tried, if there is no other.
        let page = || curl(folder.path(), &["--fail", "https://play.example.com/page.html"]);
        shell(folder.path(), "ip -n 10.0.0.4 route add unreachable 10.0.0.0/30");
        assert!(page().is_err_and(|error| error.contains("502")));
        shell(folder.path(), "ip -n 10.0.0.4 route del unreachable 10.0.0.0/30");
        assert_eq!(page().as_deref(), Ok("two\n"));
    }
}

#[tokio::test]
#[ignore = "needs chromium, curl, redis-server, ip and user namespaces"]
async fn friends_on_phones_play_the_tutorial_through_a_reload_and_a_rematch() {
    if is_inside("going_public::friends_on_phones_play_the_tutorial_through_a_reload_and_a_rematch") {
        let folder = machines(&format!(r#"exec "{}" "$@""#, binary().display()));
        let command = snippet("src/guide/html_game.md", "Play on phones", "sh");
        let page = format!("mkdir 10.0.0.1/web; cp '{FILES}/../coins.html' 10.0.0.1/web/index.html");
        shell(folder.path(), &format!("{page}; ssh 10.0.0.1 '{command}' > 10.0.0.1/node.log 2>&1 &"));
        until("the game", async || curl(folder.path(), &["--fail", "http://10.0.0.1:3000/"])).await;
        let (browser, shown) = (Browser::start(), "document.body.innerText");
        let mut link = "http://10.0.0.1:3000/".to_owned();
        let mut enter = async |name: &str| {
            let mut page = browser.open(&link).await;
            page.run(&format!("nick.value = '{name}'")).await.expect("a field");
            page.click("Play").await;
            page.until(&format!("{shown}.includes('{name}: 0, host')"), shown).await;
            link = page.run("location.href").await.expect("a link").as_str().expect("text").to_owned();
            page
        };
        // Bob's tab hides Ada's, which hands over.
        let (mut ada, mut bob) = (enter("Ada").await, enter("Bob").await);
        bob.click("Start").await;
        bob.until("!field.hidden", shown).await;
        bob.run("coin.click()").await.expect("a coin");
        ada.until(&format!("{shown}.includes('Bob: 1')"), shown).await;
        bob.reload().await;
        bob.until(&format!("{shown}.includes('Bob: 1, host') && room.state.locked"), shown).await;
        bob.run("room.request('setTimer', { ms: 1 })").await.expect("an early end");
        bob.until(&format!("{shown}.includes('Bob won') && !start.hidden"), shown).await;
        bob.click("Start").await;
        ada.until(&format!("{shown}.includes('Bob: 0') && !field.hidden && !room.state.shared.result"), shown).await;
    }
}

#[tokio::test]
#[ignore = "needs chromium, redis-server, ip and user namespaces"]
async fn page_for_three_machines_counts_clicks_through_a_kill() {
    if is_inside("going_public::page_for_three_machines_counts_clicks_through_a_kill") {
        let (folder, browser) = (machines(&format!(r#"exec "{}" "$@""#, binary().display())), Browser::start());
        follow(folder.path(), &["Configure", "Start"]);
        let (file, script) = (folder.path().join("page.html"), snippet(PAGE, "Play", "js"));
        fs::write(&file, format!("<p id=text></p><script type=module>{script}</script>")).expect("written");
        let mut page = browser.open(&format!("file://{}", file.display())).await;
        page.until("onclick?.(), parseInt(text.textContent) > 0", "text.textContent").await;
        shell(folder.path(), "ssh 10.0.0.1 'kill -9 $(cat node.pid)'");
        page.run("text.textContent = ''").await.expect("a page");
        page.until("onclick(), parseInt(text.textContent) > 0", "text.textContent").await;
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if env::var_os(IS_NODE).is_some() {
        let game = Game::from_env().expect("valid settings").server(|server| server.authentication(Mirror));
        arena::with_room_and_page(game).run().expect("the arena serves");
    }
}

/// Refuses a connection to `/address` with the address that the server sees.
#[derive(Debug)]
struct Mirror;

#[async_trait]
impl Authenticator for Mirror {
    async fn connect(&self, request: &AuthRequest) -> Result<Option<User>, AuthError> {
        if request.target == "/address" { Err(AuthError(request.remote.ip().to_string())) } else { Ok(None) }
    }

    async fn authenticate(&self, _: &str) -> Result<User, AuthError> {
        Err(AuthError("there is no login".to_owned()))
    }

    fn is_required(&self) -> bool {
        false
    }
}

/// Machines on which `roomraft node` starts [`serve`].
fn arena_machines() -> TempDir {
    let tests = env::current_exe().expect("this program");
    machines(&format!(
        r#"[ "$1" = node ] || exec "{}" "$@"
        export {IS_NODE}=1 ROOMRAFT_ROOM=world=relay,reconnect_grace_ms=60000 ${{3:+ROOMRAFT_CONFIG=$3}}
        exec "{}" machines::going_public::serve --exact --ignored --nocapture"#,
        binary().display(),
        tests.display()
    ))
}

async fn play_behind(proxy: &str, folder: &TempDir) {
    let folder = folder.path();
    follow(folder, &["Configure"]);
    let publish = |release: &str| {
        let files = format!("mkdir -p web; echo {release} > web/{release}.js; echo {release} > web/page.html");
        shell(folder, &format!("{files}\n{}", snippet(PAGE, "The page", "sh")));
    };
    publish("one");
    // The nodes get the settings before their first start, which saves a second rolling update.
    shell(folder, &format!("{NOT_YET_STARTED}{}", snippet(PAGE, "The proxy", "sh")));
    follow(folder, &["Start"]);
    assert_eq!(address_seen(folder, "http://10.0.0.1:3000", &[]), "10.0.0.9", "only the proxy is trusted");
    shell(folder, &format!("files='{FILES}'{INTERNET}{proxy}"));
    let log = || fs::read_to_string(folder.join("proxy.log"));
    let page = ["--fail", "--location", "http://play.example.com/"];
    until("the page over TLS", async || curl(folder, &page).map_err(|error| (error, log()))).await;
    for _ in 1..=3 {
        assert_eq!(address_seen(folder, "https://play.example.com", &[]), PLAYER);
    }
    publish("two");
    for (file, text) in [("page.html", "two\n"), ("one.js", "one\n"), ("two.js", "two\n")].repeat(3) {
        assert_eq!(curl(folder, &["--fail", &format!("https://play.example.com/{file}")]).as_deref(), Ok(text));
    }
    assert_assets_are_compressed(folder);
    let foreign = address_seen(folder, "https://play.example.com", &["-H", "Origin: https://other.example.com"]);
    assert!(foreign.contains("--origins"), "{foreign}");

    // curl has verified the certificate. Chromium could do that only with the authority in a trust store.
    let browser = Browser::with_flags(&["--ignore-certificate-errors"]);
    // The arena's own page would draw all the time.
    let mut page = browser.open("https://play.example.com/roomraft.js").await;
    page.run(PLAYERS).await.expect("a page");
    until("a room on each node", async || {
        page.run("join()").await.expect("a seat");
        let rooms = [1, 2, 3].map(|n| metric(n, r#"roomraft_rooms{scope="server"} "#));
        rooms.iter().all(|count| *count > Some(0)).then_some(()).ok_or(rooms)
    })
    .await;
    play(&mut page, 1).await;
    let seats = page.run("seats()").await.expect("the seats");
    assert_eq!(seats[0][2], "wss://play.example.com/");

    follow(folder, &["Kill a server"]);
    page.until("players.some(({ rollbacks }) => rollbacks > 0)", "shown()").await;
    play(&mut page, 2).await;

    page.run("players.forEach((player) => (player.rollbacks = 0))").await.expect("a page");
    follow(folder, &["Update"]);
    play(&mut page, 3).await;
    let has_lost_nothing = "players.every(({ room, rollbacks }) => room.state.turn2 && !rollbacks) || shown()";
    assert_eq!(page.run(has_lost_nothing).await, Ok(json!(true)));

    // Unlike a killed process, a lost machine refuses no connection.
    shell(folder, "ip link set port2 down");
    play(&mut page, 4).await;
    assert_eq!(page.run("seats()").await, Ok(seats));
    for _ in 1..=3 {
        assert_eq!(address_seen(folder, "https://play.example.com", &[]), PLAYER);
    }
}

fn assert_assets_are_compressed(folder: &Path) {
    let files = "seq 5000 | tee web/game.js web/game.wasm web/game.png > web/packed.js; gzip -k web/packed.js";
    shell(folder, &format!("{files}\n{}", snippet(PAGE, "The page", "sh")));
    let whole = fs::read_to_string(folder.join("web/game.js")).expect("the file");
    for (file, is_compressed) in [("game.js", true), ("game.wasm", true), ("packed.js", true), ("game.png", false)] {
        let url = format!("https://play.example.com/{file}");
        let response = curl(folder, &["--fail", "--compressed", "--include", &url]).expect("a response");
        let (head, body) = response.split_once("\r\n\r\n").expect("a head");
        assert_eq!(head.to_lowercase().contains("content-encoding: gzip"), is_compressed, "{file}: {head}");
        assert!(body == whole, "{file} has changed on its way");
    }
}

fn follow(folder: &Path, headings: &[&str]) {
    for heading in headings {
        shell(folder, &snippet(PAGE, heading, "sh"));
    }
}

/// Each player writes to its room until it sees the change. The client does not repeat what a lost server has got.
async fn play(page: &mut Page, turn: u8) {
    let write = format!("room.send('$set', {{ key: 'turn{turn}', value: true }})");
    let script =
        format!("players.map(({{ room }}) => room.state?.turn{turn} || ({write}, false)).every(Boolean) || shown()");
    poll(&format!("turn {turn}"), DEADLINE, Duration::from_millis(200), async || {
        let shown = page.run(&script).await?;
        if shown == true { Ok(()) } else { Err(shown.to_string()) }
    })
    .await;
}

/// Begins a WebSocket handshake whose headers claim other addresses, and returns the server's refusal.
fn address_seen(folder: &Path, origin: &str, more: &[&str]) -> String {
    let headers = [
        "Connection: upgrade",
        "Upgrade: websocket",
        "Sec-WebSocket-Version: 13",
        "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==",
        "X-Forwarded-For: 198.51.100.9, 10.0.0.4",
        "X-Real-IP: 198.51.100.9",
        "Forwarded: for=198.51.100.9",
    ];
    let (headers, url) = (headers.map(|header| ["-H", header]).concat(), format!("{origin}/address"));
    curl(folder, &[&headers, more, &["--http1.1", &url]].concat()).expect("a refusal").trim().to_owned()
}

pub(super) fn curl(folder: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut curl = Command::new("curl");
    curl.args(["-q", "-sS", "--noproxy", "*", "--max-time", "10"]).args(arguments).current_dir(folder);
    if folder.join("authority.pem").exists() {
        curl.args(["--cacert", "authority.pem"]);
    }
    let ended = test_support::command::ended(curl.output().expect("curl starts"));
    if ended.code == Some(0) { Ok(ended.stdout) } else { Err(ended.stderr) }
}
