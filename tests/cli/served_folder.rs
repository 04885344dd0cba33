//! `--serve`: the files of a web game, on the players' port.

use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, SocketAddr},
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::SystemTime,
};

use futures_util::future::join_all;
use tempfile::TempDir;
use test_support::{
    command::{ended, roomraft},
    player::Player,
    process::Node,
    wait::DEADLINE,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

use crate::secrets::started;

const FOR_PAGE: &str = "Accept: text/html,application/xhtml+xml,*/*;q=0.8";
const READY: &str = r#"{"ready":true}"#;
const UPGRADE: [&str; 4] = [
    "Connection: upgrade",
    "Upgrade: websocket",
    "Sec-WebSocket-Version: 13",
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==",
];

struct Site {
    folder: TempDir,
    node: Node,
}

#[derive(Debug)]
struct Answer {
    status: u16,
    headers: BTreeMap<String, String>,
    body: String,
}

/// One HTTP connection. Unlike a client library, it sends paths as they are, and decodes nothing.
struct Browser(BufReader<TcpStream>);

impl Browser {
    async fn connect(node: &Node) -> Self {
        Self(BufReader::new(TcpStream::connect(&node.gateway).await.expect("a connection")))
    }

    /// Returns the head of the response.
    async fn ask(&mut self, path: &str, headers: &[&str]) -> Answer {
        let request = [&[&*format!("GET {path} HTTP/1.1"), "Host: game"], headers, &["", ""]].concat().join("\r\n");
        self.0.write_all(request.as_bytes()).await.expect("it is sent");
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            let read = timeout(DEADLINE, self.0.read_line(&mut head)).await.expect("a response in time");
            assert_ne!(read.expect("a response"), 0, "{path}: {head}");
        }
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let headers = headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
        Answer { status: head[9..12].parse().expect("a status"), headers, body: String::new() }
    }

    async fn get(&mut self, path: &str, headers: &[&str]) -> Answer {
        let answer = self.ask(path, headers).await;
        let mut body = vec![0; answer.header("content-length").parse().unwrap_or(0)];
        self.0.read_exact(&mut body).await.expect("the body");
        Answer { body: String::from_utf8(body).expect("text"), ..answer }
    }
}

impl Answer {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }
}

impl Site {
    /// Serves the folder `web`, in which each of the `files` holds its own name.
    async fn with(files: &[&str], flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let web = folder.path().join("web");
        for name in files {
            fs::create_dir_all(web.join(name).parent().expect("a folder")).expect("a folder");
            write(&web.join(name), name, SystemTime::UNIX_EPOCH);
        }
        let node =
            Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--serve", web.to_str().expect("text")]);
        Self { node: started(node.with(flags)).await, folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("web").join(name)
    }

    async fn get(&self, path: &str, headers: &[&str]) -> Answer {
        Browser::connect(&self.node).await.get(path, headers).await
    }
}

fn write(path: &Path, text: &str, modified: SystemTime) {
    fs::write(path, text).expect("written");
    fs::File::open(path).and_then(|file| file.set_modified(modified)).expect("a time");
}

#[tokio::test]
async fn exports_of_bundlers_and_engines_get_their_types_and_encodings() {
    let files = [
        "index.html",
        "a b/é+1.js",
        "app.css",
        "app.css.gz",
        "app.cjs",
        "logo.svgz",
        "g.wasm",
        "g.wasm.br",
        "g.data.gz",
        "src.tar.gz",
        "sub/index.html",
    ];
    let site = Site::with(&[&files[..], &["roomraft.js"]].concat(), &[]).await;
    for (path, accepted, file, kind, encoding) in [
        ("/?room=1", "", "index.html", "text/html; charset=utf-8", ""),
        ("/sub/", "", "sub/index.html", "text/html; charset=utf-8", ""),
        ("/a%20b/%C3%A9+1.js", "gzip", "a b/é+1.js", "text/javascript; charset=utf-8", ""),
        ("/app.css", "gzip, br", "app.css.gz", "text/css; charset=utf-8", "gzip"),
        ("/app.css", "gzip;q=0, br", "app.css", "text/css; charset=utf-8", ""),
        ("/app.cjs", "", "app.cjs", "text/javascript; charset=utf-8", ""),
        ("/logo.svgz", "gzip, br", "logo.svgz", "image/svg+xml", "gzip"),
        ("/g.wasm", "", "g.wasm", "application/wasm", ""),
        ("/g.wasm.br", "gzip, br", "g.wasm.br", "application/wasm", "br"),
        ("/g.wasm.br", "gzip", "g.wasm.br", "application/octet-stream", ""),
        ("/g.data.gz", "gzip", "g.data.gz", "application/octet-stream", "gzip"),
        ("/src.tar.gz", "gzip", "src.tar.gz", "application/gzip", ""),
    ] {
        let answer = site.get(path, &[&format!("Accept-Encoding: {accepted}")]).await;
        let got = (answer.status, &*answer.body, answer.header("content-type"), answer.header("content-encoding"));
        assert_eq!(got, (200, file, kind, encoding), "{path}");
    }
    assert_eq!(site.get("/sub?room=1", &[]).await.header("location"), "./sub/?room=1");
    let client = site.get("/roomraft.js", &["Accept-Encoding: gzip;q=0"]).await;
    assert!(client.body.contains("createClient"), "the client's files come first");
    let without_upgrade = site.get("/", &["Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="]).await;
    assert_eq!(without_upgrade.status, 426, "a proxy's mistake is still named");

    write(&site.path("app.css"), "newer", SystemTime::now());
    assert_eq!(site.get("/app.css", &["Accept-Encoding: gzip"]).await.body, "newer");
}

#[tokio::test]
async fn exported_page_is_found_without_its_extension() {
    let files = ["v1.2.html", "play.html", "play.html.gz", "play/ranked.html", "both.html", "both/index.html"];
    let site = Site::with(&[&files[..], &["data", "data.html"]].concat(), &[]).await;
    for (path, file) in [("/v1.2", "v1.2.html"), ("/play", "play.html"), ("/play/ranked?code=1", "play/ranked.html")] {
        let answer = site.get(path, &[]).await;
        assert_eq!((&*answer.body, answer.header("content-type")), (file, "text/html; charset=utf-8"));
    }
    assert_eq!(site.get("/play", &["Accept-Encoding: gzip"]).await.body, "play.html.gz");
    assert_eq!(site.get("/data", &[FOR_PAGE]).await.body, "data");
    assert_eq!(site.get("/both", &[FOR_PAGE]).await.header("location"), "./both/");
    assert_eq!(site.get("/room/CODE", &[FOR_PAGE]).await.status, 404);
}

#[tokio::test]
async fn only_a_missing_page_gets_the_fallback() {
    let site = Site::with(&["200.html", "about.html", "sub/index.html", "assets/a.js", "../outside.html"], &[]).await;
    symlink("../outside.html", site.path("out.html")).expect("a link");
    for path in ["/", "/room/CODE?a=1", "/room/CODE/", "/player/a.b", "/assets", "/about.html/x", "/out"] {
        let answer = site.get(path, &[FOR_PAGE]).await;
        assert_eq!((answer.status, &*answer.body, answer.header("vary")), (200, "200.html", "accept"), "{path}");
    }
    for (path, file) in [("/about", "about.html"), ("/sub/", "sub/index.html"), ("/assets/a.js", "assets/a.js")] {
        assert_eq!(site.get(path, &[FOR_PAGE]).await.body, file);
    }
    for accept in ["Accept: */*", "Accept: image/png,image/*,*/*;q=0.8", "Accept: text/html;q=0", "Other: none"] {
        assert_eq!(site.get("/assets/gone.js", &[accept]).await.status, 404, "{accept}");
    }
    for path in ["/.env", "/../outside", "/%2e%2e/outside.html"] {
        assert_eq!(site.get(path, &[FOR_PAGE]).await.status, 404, "{path}");
    }
    for path in ["/room/CODE", "/about"] {
        let mut player = Browser::connect(&site.node).await;
        assert_eq!(player.ask(path, &[&UPGRADE[..], &[FOR_PAGE]].concat()).await.status, 101, "{path}");
    }
}

#[tokio::test]
async fn file_replaces_readyz_and_the_fallback_does_not() {
    let site = Site::with(&["200.html"], &[]).await;
    let answer = site.get("/readyz", &[FOR_PAGE]).await;
    assert_eq!((answer.status, &*answer.body, answer.header("cache-control")), (200, READY, "no-store"));
    assert_eq!(Browser::connect(&site.node).await.ask("/readyz", &UPGRADE).await.status, 101);
    for name in ["readyz.html", "readyz"] {
        write(&site.path(name), name, SystemTime::UNIX_EPOCH);
        assert_eq!(site.get("/readyz", &[]).await.body, name);
    }
}

#[tokio::test]
async fn browser_sees_each_change_at_once_and_ranges_only_of_the_same_file() {
    let site = Site::with(&["index.html"], &[]).await;
    let first = site.get("/", &[]).await;
    assert_eq!((first.header("cache-control"), first.header("last-modified")), ("no-cache", ""));
    assert_eq!(site.get("/", &["Range: bytes=-4"]).await.body, "html");
    assert_eq!(site.get("/", &["Range: bytes=-11"]).await.body, "index.html");
    let mut tag = first.header("etag").to_owned();
    // The same size and time, and then a rollback.
    for text in ["release 2.", "index.html"] {
        let known = [format!("If-None-Match: W/{tag}"), format!("If-Range: {tag}")];
        assert_eq!(site.get("/", &[&known[0]]).await.status, 304);
        let part = site.get("/", &["Range: bytes=2-4", &known[1]]).await;
        assert_eq!((part.status, part.header("content-range")), (206, "bytes 2-4/10"));

        write(&site.path("index.html"), text, SystemTime::UNIX_EPOCH);
        assert_eq!(site.get("/", &["Range: bytes=2-4", &known[1]]).await.body, text);
        let changed = site.get("/", &[&known[0], "If-Modified-Since: Fri, 01 Jan 2100 00:00:00 GMT"]).await;
        assert_eq!(changed.body, text);
        changed.header("etag").clone_into(&mut tag);
    }
    assert_eq!(tag, first.header("etag"), "another node with the same file has the same tag");
}

#[tokio::test]
async fn data_directory_of_another_node_is_not_served() {
    let files = ["raft/identity.json", "raft/log/1", "raft/packs/1", "redis/redis-node-id", "redis/lost-rooms/1"];
    let site = Site::with(&[&files[..], &["page/identity.json"]].concat(), &[]).await;
    for name in files {
        assert_eq!(site.get(&format!("/{name}"), &[]).await.status, 404, "{name}");
    }
    assert_eq!(site.get("/page/identity.json", &[]).await.status, 200);
}

#[tokio::test]
async fn nothing_hidden_or_outside_is_served() {
    let site = Site::with(&["page.html", ".env", ".git/config", "sub/.key", "../outside"], &[]).await;
    for (link, target) in
        [("inside", "page.html"), ("out", "../outside"), ("up", ".."), ("env", ".env"), ("page.html.gz", "../outside")]
    {
        symlink(target, site.path(link)).expect("a link");
    }
    for link in ["out.html", "200.html"] {
        symlink("../outside", site.path(link)).expect("a link");
    }
    assert!(std::process::Command::new("mkfifo").arg(site.path("pipe")).status().expect("mkfifo starts").success());
    let absolute = format!("/{}", site.path("../outside").canonicalize().expect("a file").display());
    for path in [
        "/.env",
        "/%2eenv",
        "/.git/config",
        "/sub/.key",
        "/../outside",
        "/sub/%2e%2e%2f..%2foutside",
        "/out",
        "/up/outside",
        "/up",
        "/env",
        "/pipe",
        "/sub/",
        "/",
        "/page.html/x",
        "/%00",
        "/%ff",
        &absolute,
        &"/x".repeat(3_000),
    ] {
        assert_eq!(site.get(path, &[FOR_PAGE]).await.status, 404, "{path}");
    }
    for path in ["/inside", "/page.html"] {
        assert_eq!(site.get(path, &["Accept-Encoding: gzip"]).await.body, "page.html");
    }
}

#[test]
fn node_that_would_serve_its_own_files_does_not_start() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::create_dir(folder.path().join("web")).expect("a folder");
    for name in ["web/secret", ".secret"] {
        fs::write(folder.path().join(name), "a secret of this test alone, of 32 bytes or more").expect("written");
    }
    fs::write(folder.path().join("web/node.toml"), "serve = 'web'").expect("written");
    symlink("web", folder.path().join("link")).expect("a link");
    for (flags, cause) in [
        ("node --serve web --secret-file link/secret", "(--secret-file)"),
        ("node --serve link --adapter memory --jwt-secret-file web/secret", "(--jwt-secret-file)"),
        ("node --config web/node.toml --adapter memory", "(--config)"),
        ("node --serve . --server-id s1 --secret-file .secret", "roomraft-data/s1 (--data-dir)"),
        ("node --serve web --secret-file .secret --data-dir new/../link/data", "(--data-dir)"),
        ("node --serve link --secret-file .secret --data-dir .", "link is inside"),
        ("dev --serve web --data-dir web", "(--data-dir)"),
        ("node --serve missing --adapter memory", "missing"),
        ("node --serve web/secret --adapter memory", "name the folder"),
    ] {
        let told = ended(roomraft().args(flags.split(' ')).current_dir(&folder).output().expect("it starts"));
        assert!(
            told.code == Some(2) && told.stderr.contains("--serve") && told.stderr.contains(cause),
            "{flags}: {}",
            told.stderr
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thirty_browsers_behind_one_address_load_two_hundred_files_at_once() {
    let names: Vec<_> = (0..200).map(|number| format!("{number}.js")).collect();
    let site =
        Site::with(&names.iter().map(String::as_str).collect::<Vec<_>>(), &["--trusted-proxies", "127.0.0.1"]).await;
    let load = async |lane: usize| {
        let mut kept = None;
        for name in names.iter().skip(lane % 6).step_by(6) {
            let mut browser =
                if let Some(browser) = kept.take() { browser } else { behind_one_address(&site.node).await };
            let answer = browser.get(&format!("/{name}"), &[]).await;
            assert_eq!(answer.body, *name);
            kept = (answer.header("connection") != "close").then_some(browser);
        }
    };
    join_all((0..30 * 6).map(load)).await;
}

/// Loopback has no limits, so the connection names another address by the PROXY protocol.
async fn behind_one_address(node: &Node) -> Browser {
    let (mut browser, gateway): (_, SocketAddr) =
        (Browser::connect(node).await, node.gateway.parse().expect("an address"));
    let source = IpAddr::from([203, 0, 113, 7]);
    let line = format!("PROXY TCP4 {source} {} 1000 {}\r\n", gateway.ip(), gateway.port());
    browser.0.write_all(line.as_bytes()).await.expect("it is sent");
    browser
}

#[tokio::test]
async fn downloads_that_stall_take_no_connection_of_a_player() {
    let site = Site::with(&["index.html"], &["--connections-max", "2"]).await;
    fs::File::create(site.path("game.pck")).and_then(|file| file.set_len(32 << 20)).expect("a large file");
    let mut stalled = Vec::new();
    for _ in 0..10 {
        let mut browser = Browser::connect(&site.node).await;
        assert_eq!(browser.ask("/game.pck", &[]).await.status, 200);
        stalled.push(browser);
    }
    let _player = Player::join(&site.node.gateway, "relay").await.expect("a seat");

    // A proxy upgrades a connection that has fetched a file. It then counts as a player's.
    for status in [101, 503] {
        let mut proxy = Browser::connect(&site.node).await;
        assert_eq!(proxy.get("/", &[]).await.status, 200);
        assert_eq!(proxy.ask("/", &UPGRADE).await.status, status);
        stalled.push(proxy);
    }
}

#[tokio::test]
async fn one_address_behind_a_proxy_blocks_neither_the_page_nor_the_joins_of_others() {
    let mut site = Site::with(&["index.html"], &["--trusted-proxies", "127.0.0.1"]).await;
    site.node.kill();
    // This leaves 32 downloads, 8 of them for one address, and 64 players.
    site.node = started(site.node.with_open_files(256)).await;
    fs::File::create(site.path("game.pck")).and_then(|file| file.set_len(32 << 20)).expect("a large file");
    let mut greedy = Vec::new();
    for _ in 0..120 {
        let mut browser = Browser::connect(&site.node).await;
        let request = "GET /game.pck HTTP/1.1\r\nHost: game\r\nX-Forwarded-For: 203.0.113.7\r\n\r\n";
        browser.0.write_all(request.as_bytes()).await.expect("it is sent");
        greedy.push(browser);
        assert_eq!(site.get("/", &["X-Forwarded-For: 203.0.113.8"]).await.status, 200);
    }
    Player::join(&site.node.gateway, "relay").await.expect("a seat");
    assert!(site.node.log().contains("a download was refused"));
    assert_eq!(site.get("/readyz", &["X-Forwarded-For: 203.0.113.7"]).await.body, READY);
}
