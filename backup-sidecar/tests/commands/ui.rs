//! `ui` and its page. The steps in the browser are in `backup-sidecar/ui/tests/walks.js`.

mod listed;

use std::path::Path;
use std::process::Stdio;

use serde_json::Value;
use testbed::{
    DEADLINE, TIMEOUT, cluster::Cluster, eventually, member::send_signal, programs::Version, within,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::followed::Followed;
use crate::harness::{Archive, Run, flip};
use crate::usage::fill_like_kubernetes;

const PLUGIN: [&str; 2] = ["--plugin-command", "kubectl etcd -n shop"];
const MARKUP: &str = "<img src=x onerror=alert(1)>";

/// A running `ui`.
struct Page {
    child: Child,
    url: String,
}

impl Page {
    async fn start(archive: &Archive, more: &[&str]) -> Self {
        let mut command = archive.command(&[&["ui"], more].concat());
        // Only the plugin's server watches its input.
        let input = if more.contains(&PLUGIN[0]) { Stdio::piped() } else { Stdio::null() };
        let mut child = command.stdin(input).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        match within("the URL is printed", lines.next_line()).await.unwrap() {
            Some(url) => Self { child, url },
            None => panic!("{:?}", Run::of(child).await),
        }
    }

    /// The address, and the path with the token.
    fn parts(&self) -> (&str, &str) {
        let rest = self.url.strip_prefix("http://").unwrap();
        rest.split_at(rest.find('/').unwrap())
    }

    /// Returns the status and the whole response.
    async fn request(&self, method: &str, path: &str, host: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(self.parts().0).await.unwrap();
        let request =
            format!("{method} {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        within("the response ends", stream.read_to_string(&mut response)).await.unwrap();
        (response[9..12].parse().unwrap(), response)
    }

    async fn json(&self, question: &str) -> Value {
        let path = format!("{}api/{question}", self.parts().1);
        let (status, response) = self.request("GET", &path, "localhost").await;
        assert_eq!(status, 200, "{response}");
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    /// Returns the commands that the walk has copied.
    async fn walk(&self, name: &str) -> Vec<String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("ui");
        let is_installed = folder.join("node_modules").is_dir();
        assert!(is_installed, "the npm packages are missing: run `cargo xtask page`");
        let mut node = Command::new("node");
        node.current_dir(folder).args(["tests/walks.js", name, &self.url]).kill_on_drop(true);
        let ran = timeout(3 * TIMEOUT, node.output()).await.expect(DEADLINE).unwrap();
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8(ran.stdout).unwrap().lines().map(str::to_owned).collect()
    }
}

/// Runs a line in a shell that has nothing but the binary on its path.
async fn paste(archive: &Archive, line: &str) {
    let run = try_to_paste(archive, line).await;
    assert_eq!(run.code, Some(0), "{line}: {run:?}");
}

async fn try_to_paste(archive: &Archive, line: &str) -> Run {
    let program = Path::new(env!("CARGO_BIN_EXE_etcd-backup-sidecar"));
    let mut shell = archive.command_of(Path::new("/bin/sh"), &["-c", line]);
    shell.env_clear().env("PATH", program.parent().unwrap()).env("TMPDIR", archive.scratch("."));
    Run::of(shell.spawn().unwrap()).await
}

async fn stop(child: Child) {
    send_signal(child.id().unwrap(), "TERM");
    let run = Run::of(child).await;
    assert_eq!(run.code, Some(0), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_spike_leads_to_commands_that_bring_the_deleted_keys_back() {
    let (log, ..) = Followed::encrypted(Version::V3_6).await;
    let (client, url) = (&log.client, &log.cluster.members[0].place.client_url);
    let (secret, binary) = (format!("/shop/{MARKUP}"), b"/shop/\xff\n'$(id)");
    let value = |password: &str| format!("{MARKUP}\npassword: {password}");
    client.put(secret.as_bytes(), value("hunter2").as_bytes()).await.unwrap();
    let follow = log.begin().await;
    let mut carts = client.transaction();
    (0..120).for_each(|number| carts.put(format!("/shop/cart/{number}").as_bytes(), b"full", 0));
    carts.commit().await.unwrap();
    client.put(binary, b"\xfe").await.unwrap();
    client.put(secret.as_bytes(), value("hunter3").as_bytes()).await.unwrap();
    let pairs = async || -> Vec<_> {
        let all = client.get_prefix(b"/shop/").await.unwrap();
        all.into_iter().map(|it| (it.key, it.value)).collect()
    };
    let before = pairs().await;
    Version::V3_6.etcdctl(url, &["del", "--prefix", "/shop/"]);
    log.put("/fig", "after").await;
    stop(follow).await;

    let stored = log.archive.files_with_unfinished();
    let page = Page::start(&log.archive, &[]).await;
    let commands = page.walk("spike").await;
    assert_eq!(log.archive.files_with_unfinished(), stored, "the page has written into the store");
    assert_eq!(commands.len(), 3);
    for (command, count) in commands.iter().zip([120, 121, 122]) {
        paste(&log.archive, &format!("{command} --endpoints {url} --yes")).await;
        assert_eq!(pairs().await.len(), count, "{command}");
    }
    assert_eq!(pairs().await, before);
    assert_eq!(client.get(b"/fig").await.unwrap().unwrap().value, b"after");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn holes_and_a_restore_are_shown_and_a_revision_of_two_histories_gets_its_backup() {
    let mut log = Followed::in_a_folder().await;
    let follow = log.begin().await;
    for revision in 3..=7 {
        log.put("/fig", &format!("old {revision}")).await;
    }
    stop(follow).await;
    let old = log.archive.ids().await.remove(0);
    let broken = [log.pieces(4), log.pieces(6)];
    log.wipe().await;
    log.client.put(b"/fig", b"new 2").await.unwrap();
    let follow = log.begin().await;
    log.put("/fig", "new 3").await;
    stop(follow).await;
    let new = log.archive.ids().await.remove(0);
    let [[lost], [damaged]] = broken.map(|files| <[_; 1]>::try_from(files).unwrap());
    std::fs::remove_file(lost).unwrap();
    flip(&damaged, 60);

    let commands = Page::start(&log.archive, &PLUGIN).await.walk("restored").await;
    let restore = |id| format!("kubectl etcd -n shop restore kv --at 2 --backup {id}");
    assert_eq!(commands, [new, old].map(restore));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn without_a_change_log_the_page_says_so_and_offers_the_backups() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let id = archive.take(&cluster, &[]).await.id;
    let drill = archive.file("manifest").with_file_name("proven-20261226T182128Z.json");
    std::fs::write(drill, "{}").unwrap();
    let commands = Page::start(&archive, &PLUGIN).await.walk("backupsOnly").await;
    assert_eq!(commands, [format!("kubectl etcd -n shop restore kv --at {id}")]);

    let flags = [&PLUGIN[..], &["--plugin-installation", "external/kv"]].concat();
    let commands = Page::start(&archive, &flags).await.walk("installation").await;
    assert_eq!(commands, [format!("kubectl etcd -n shop restore external/kv --at {id}")]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_encrypted_object_is_shown_and_its_deletion_is_undone_by_its_name() {
    let seeds = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/fuzz/seeds");
    let secret = std::fs::read(format!("{seeds}/at-rest/aescbc-32")).unwrap();
    let namespace =
        br#"{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"shop","uid":"1"}}"#;
    let key = b"/registry/secrets/shop/db";
    let log = Followed::in_a_folder().await;
    log.client.put(b"/registry/namespaces/shop", namespace).await.unwrap();
    log.client.put(key, &secret).await.unwrap();
    let follow = log.begin().await;
    log.client.delete(key).await.unwrap();
    log.put("/fig", "after").await;
    stop(follow).await;

    let stored = log.archive.files_with_unfinished();
    let config = format!("--encryption-config={seeds}/at-rest-config/every-provider");
    let commands = Page::start(&log.archive, &[&config]).await.walk("deletedObject").await;
    assert_eq!(log.archive.files_with_unfinished(), stored, "the page has written into the store");
    let url = &log.cluster.members[0].place.client_url;
    paste(&log.archive, &format!("{} --endpoints {url} --settle-seconds 0 --yes", commands[0]))
        .await;
    assert_eq!(log.client.get(key).await.unwrap().unwrap().value, secret);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_bars_of_a_snapshot_file_lead_to_single_keys() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    fill_like_kubernetes(&cluster, &format!("/{MARKUP}")).await;
    let file = archive.scratch("snapshot.db");
    let file = file.to_str().unwrap();
    Version::V3_6.etcdctl(&cluster.members[0].place.client_url, &["snapshot", "save", file]);
    assert!(Page::start(&archive, &["--file", file]).await.walk("file").await.is_empty());
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn an_empty_store_is_explained() {
    let archive = Archive::in_a_folder();
    let advised = Page::start(&archive, &["--cluster=kv"]).await.walk("empty").await;
    let words = advised[0].split(' ').skip(1).collect::<Vec<_>>();
    assert_eq!(
        words,
        [
            "follow",
            "--cluster",
            "kv",
            "--store",
            &format!("file://{}", archive.url().trim_start_matches("file://"))
        ]
    );
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn without_the_key_of_an_encrypted_store_the_page_asks_for_it() {
    let store = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/encrypted");
    let archive = Archive::in_a_folder();
    assert!(Page::start(&archive, &["--store", store]).await.walk("keyMissing").await.is_empty());
}

#[tokio::test]
async fn a_request_needs_the_token_and_a_name_of_loopback() {
    let archive = Archive::golden();
    let page = Page::start(&archive, &[]).await;
    let (address, root) = page.parts();
    assert!(address.starts_with("127.0.0.1:"), "{address}");
    let overview = format!("{root}api/overview");
    for host in [address, "localhost:1", "[::1]:8080"] {
        let (status, response) = page.request("GET", &overview, host).await;
        assert!(status == 200 && response.contains("shop"), "{response}");
        assert!(response.contains("content-security-policy: default-src 'none'"), "{response}");
    }
    let shortened = format!("{}/api/overview", &root[..root.len() - 2]);
    for (method, path, host, expected) in [
        ("GET", &*overview, "example.com", 403),
        ("GET", root, "localhost.example.com:80", 403),
        ("GET", "/", address, 403),
        ("GET", "/api/overview", address, 403),
        ("GET", &shortened, address, 403),
        ("POST", &overview, address, 405),
        ("GET", root.trim_end_matches('/'), address, 307),
        ("GET", &format!("{root}api/activity?from=soon"), address, 400),
    ] {
        let (status, response) = page.request(method, path, host).await;
        assert!(
            status == expected && !response.contains("shop"),
            "{method} {path} {host}: {response}"
        );
    }
}

#[tokio::test]
async fn the_plugins_server_exits_when_its_input_closes_and_leaves_no_files() {
    let archive = Archive::golden();
    let mut page = Page::start(&archive, &PLUGIN).await;
    page.json("overview").await;
    eventually("the log is counted", async || {
        let activity = page.json("activity?from=0&width=1&buckets=1").await;
        (activity["counted"] == 6).then_some(())
    })
    .await;
    let command = archive.command(&[]);
    let mut variables = command.as_std().get_envs();
    let temporary = variables.find(|(name, _)| *name == "TMPDIR").unwrap().1.unwrap();
    let left = || std::fs::read_dir(temporary).unwrap().count();
    assert_eq!(left(), 1);
    drop(page.child.stdin.take());
    assert_eq!((Run::of(page.child).await.code, left()), (Some(0), 0));
}

#[tokio::test]
async fn a_port_that_is_in_use_is_named() {
    let archive = Archive::golden();
    let first = Page::start(&archive, &[]).await;
    let port = first.parts().0.split_once(':').unwrap().1;
    let second = archive.run(&["ui", "--port", port]).await;
    let expected = format!("cannot listen on port {port} of 127.0.0.1; pass another --port");
    assert!(second.fails(1).starts_with(&expected), "{second:?}");
    stop(first.child).await;
}

#[tokio::test]
async fn backups_with_the_same_id_are_measured_and_restored_by_their_uids() {
    let archive = Archive::golden();
    for file in archive.files().iter().filter(|it| it.to_str().unwrap().contains("/snapshots/")) {
        let twin = file.to_str().unwrap().replace("0e1f-77", "twin");
        std::fs::create_dir_all(Path::new(&twin).parent().unwrap()).unwrap();
        std::fs::copy(file, &twin).unwrap();
        if let Ok(text) = std::fs::read_to_string(file) {
            std::fs::write(twin, text.replace("0e1f-77", "twin")).unwrap();
        }
    }
    let page = Page::start(&archive, &[]).await;
    let overview = page.json("overview").await;
    for (index, uid) in ["twin", "0e1f-77"].into_iter().enumerate() {
        let name = overview["backups"][index]["id"].as_str().unwrap();
        page.json(&format!("usage?backup={name}")).await;
        let commands = page.json(&format!("commands?backup={name}")).await;
        assert!(
            commands["restore"].as_str().unwrap().ends_with(&format!("--uid {uid}")),
            "{commands}"
        );
    }
}
