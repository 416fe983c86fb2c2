//! The plugin with a mock API server, which plays the sidecar too.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test stops where it fails")]

#[path = "mock_server/ctl.rs"]
mod ctl;
#[path = "mock_server/deletion.rs"]
mod deletion;
#[path = "mock_server/installation.rs"]
mod installation;
#[path = "mock_server/resolve.rs"]
mod resolve;
#[path = "mock_server/restore.rs"]
mod restore;
#[path = "mock_server/status.rs"]
mod status;

use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::tls::Front;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;

/// The sidecar's tests compare these with what the page offers.
const PAGE_COMMANDS: &str = include_str!("page-commands.txt");
const BACKUP: &str = "0000000000000004-20261226T182128Z";
/// That of a common load balancer.
const IDLE_LIMIT: Duration = Duration::from_secs(50);

type Socket = WebSocketStream<BufReader<TcpStream>>;

#[derive(Clone, Copy, PartialEq)]
enum Quirk {
    None,
    OnlyV4,
    /// Commands print nothing before a ping has arrived.
    IdleLimit,
    Unauthorized,
    /// A revision needs `--backup`.
    TwoHistories,
}

#[tokio::test]
async fn every_command_of_the_page_is_accepted() {
    let mock = Mock::start(Quirk::None).await;
    for line in PAGE_COMMANDS.lines().filter(|line| line.contains(" kv ")) {
        let line = line.strip_prefix("kubectl etcd ").unwrap();
        let (code, output) = mock.run(line).await;
        if let Some((_, arguments)) = line.split_once("put-back kv ") {
            let scope = "--cluster=kv --namespace=shop --uid=u";
            let expected = format!("put-back {scope} {}\n", arguments.replace("''", ""));
            assert_eq!((code, output), (0, expected), "{line}");
        } else {
            assert!(code == 1 && output.contains("no terminal to ask on"), "{line}: {output}");
        }
    }
}

#[tokio::test]
async fn an_operator_of_another_release_is_named_and_the_command_goes_on() {
    let of = |release: &str| json!({"phase": "Running", "records": {"release": release}});
    for (status, named) in [
        (of(api::names::release::CURRENT), None),
        (json!({"observedGeneration": -1}), None),
        (of("99.0.0"), Some("99.0.0")),
        (json!({"phase": "Running", "records": {}}), Some("0.1.2 or earlier")),
    ] {
        let mock = Mock::start(Quirk::None).await;
        let metadata = json!({"name": "kv", "namespace": "shop", "uid": "u"});
        let spec = json!({"size": 1, "backup": {}});
        mock.prepare(
            "/clusters/kv",
            200,
            &json!({"metadata": metadata, "spec": spec, "status": status}),
        );
        let (code, output) = mock.run("keys kv").await;
        assert!(code == 0 && output.starts_with("keys --cluster=kv"), "{output}");
        let warned =
            output.split_once("the operator is of release ").and_then(|it| it.1.split(';').next());
        assert_eq!(warned, named, "{output}");
    }
}

#[tokio::test]
async fn a_silent_command_outlasts_an_idle_limit() {
    let (code, output) = Mock::start(Quirk::IdleLimit).await.run("usage kv -o json").await;
    assert_eq!((code, &*output), (0, "usage --cluster=kv --namespace=shop --uid=u --json\n"));
}

#[tokio::test]
async fn without_v5_commands_work_and_a_file_is_refused() {
    let mock = Mock::start(Quirk::OnlyV4).await;
    assert_eq!(mock.run("keys kv").await.0, 0);
    let (code, output) = mock.run("keys kv --file config").await;
    assert!(code == 1 && output.contains("v5.channel.k8s.io"), "{output}");
}

#[tokio::test]
async fn encryption_configurations_reach_the_sidecar_only_as_input() {
    for quirk in [Quirk::None, Quirk::OnlyV4] {
        let mock = Mock::start(quirk).await;
        std::fs::write(mock.folder.path().join("old"), "plum").unwrap();
        std::fs::write(mock.folder.path().join("new"), "quince").unwrap();
        let (code, output) =
            mock.run("get kv --encryption-config old k --encryption-config=new").await;
        let flags = "--encryption-config=/held/4 --encryption-config=/held/6";
        assert_eq!(
            (code, output),
            (0, format!("get {flags} --cluster=kv --namespace=shop --uid=u k\n"))
        );
        let seen = mock.seen();
        let with_keys: Vec<_> =
            seen.lines().filter(|it| it.contains("plum") || it.contains("quince")).collect();
        assert_eq!(with_keys, ["hold read plum", "hold read quince"]);
        let (code, output) = mock.run("get kv k --encryption-config '{secret: plum}'").await;
        assert!(code == 1 && !output.contains("plum"), "{output}");
    }
}

#[tokio::test]
async fn the_page_is_forwarded_and_its_commands_name_the_context_and_the_namespace() {
    let mock = Mock::start(Quirk::None).await;
    let mut ui = mock.command("ui kv").stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(ui.stdout.take().unwrap()).lines();
    let url = testbed::within("the address", lines.next_line()).await.unwrap().unwrap();
    let address = url.strip_prefix("http://").unwrap().strip_suffix("/token/").unwrap();
    let mut browser = TcpStream::connect(address).await.unwrap();
    browser.write_all(b"?").await.unwrap();
    let mut answer = String::new();
    testbed::within("the answer", browser.read_to_string(&mut answer)).await.unwrap();
    assert_eq!(answer, "?");
    assert!(mock.seen().contains("--plugin-command=kubectl etcd --context far -n shop --cluster"));
}

#[tokio::test]
async fn a_credential_plugin_runs_once_and_again_when_its_token_expires() {
    for (expiry, is_renewed) in [("2999-01-01T00:00:00Z", false), ("2000-01-01T00:00:00Z", true)] {
        let mock = Mock::start(Quirk::None).await;
        let credential = json!({"status": {"token": "t", "expirationTimestamp": expiry}});
        let script = format!("echo open the link >&2; echo '{credential}'");
        mock.log_in(&json!({"exec": {"command": "/bin/sh", "args": ["-c", script], "interactiveMode": "Never"}}));
        let (code, output) = mock.run("keys kv").await;
        let runs = output.matches("open the link").count();
        assert!(code == 0 && runs > 0 && (runs > 1) == is_renewed, "{output}");
    }
}

#[tokio::test]
async fn refused_credentials_and_flags_of_kubectl_are_explained() {
    let (code, output) =
        Mock::start(Quirk::Unauthorized).await.run("status kv --context far").await;
    assert!(
        code == 1 && output.contains("run `kubectl --context far -n shop auth whoami`"),
        "{output}"
    );

    let mock = Mock::start(Quirk::None).await;
    let (code, output) = mock.run("keys kv --server=elsewhere --token plum").await;
    assert!(code == 2 && output.contains("pass --context") && mock.seen().is_empty(), "{output}");
    let (code, output) = mock.run("restore kv --at 5 --as admin").await;
    assert!(code == 2 && output.contains("pass --into") && mock.seen().is_empty(), "{output}");
}

struct Mock {
    folder: TempDir,
    front: Front,
    server: Server,
}

#[derive(Clone)]
struct Server {
    quirk: Quirk,
    /// Requests, commands and their input, one on each line.
    seen: Arc<Mutex<Vec<String>>>,
    /// Answers that replace the usual ones. The last one that matches is used.
    prepared: Arc<Mutex<Vec<Prepared>>>,
}

#[derive(Clone)]
struct Prepared {
    /// Words that a request's target must contain. A command begins with `exec`.
    parts: String,
    /// An HTTP status or an exit code.
    code: u16,
    body: String,
    /// It is forgotten after its first use.
    is_once: bool,
}

impl Mock {
    async fn start(quirk: Quirk) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let front = Front::before(&listener.local_addr().unwrap().to_string()).await;
        let server = Server { quirk, seen: Arc::default(), prepared: Arc::default() };
        let mock = Self { folder: tempfile::tempdir().unwrap(), front, server: server.clone() };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Box::pin(server.clone().answer(stream)));
            }
        });
        mock.log_in(&json!({"token": "t"}));
        mock
    }

    fn log_in(&self, user: &Value) {
        let cluster =
            json!({"server": self.front.endpoint, "certificate-authority": self.front.authority()});
        let config = json!({
            "clusters": [{"name": "far", "cluster": cluster}],
            "users": [{"name": "me", "user": user}],
            "contexts": [{"name": "far", "context": {"cluster": "far", "user": "me", "namespace": "shop"}}],
            "current-context": "far",
        });
        std::fs::write(self.folder.path().join("config"), config.to_string()).unwrap();
    }

    fn command(&self, line: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &format!(r#"exec "$0" {line}"#), env!("CARGO_BIN_EXE_kubectl-etcd")]);
        shell.env_clear().env("KUBECONFIG", "config").current_dir(self.folder.path());
        shell.stdin(Stdio::null()).kill_on_drop(true);
        shell
    }

    /// The exit code, and both outputs.
    async fn run(&self, line: &str) -> (i32, String) {
        let output = testbed::within(line, self.command(line).output()).await.unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text)
    }

    fn prepare(&self, parts: &str, code: u16, body: &Value) {
        let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        let answer = Prepared { parts: parts.into(), code, body, is_once: false };
        self.server.prepared.lock().unwrap().push(answer);
    }

    fn prepare_once(&self, parts: &str, code: u16, body: &Value) {
        let answer = Prepared { parts: parts.into(), code, body: body.to_string(), is_once: true };
        self.server.prepared.lock().unwrap().push(answer);
    }

    fn seen(&self) -> String {
        self.server.seen.lock().unwrap().join("\n")
    }
}

impl Server {
    fn note(&self, line: String) {
        self.seen.lock().unwrap().push(line);
    }

    fn prepared(&self, request: &str) -> Option<Prepared> {
        let matches = |it: &Prepared| it.parts.split(' ').all(|part| request.contains(part));
        let mut all = self.prepared.lock().unwrap();
        let index = all.iter().rposition(matches)?;
        Some(if all[index].is_once { all.remove(index) } else { all[index].clone() })
    }

    /// Returns `None` if the client leaves early.
    async fn answer(self, stream: TcpStream) -> Option<()> {
        let mut stream = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|size| *size > 0)?;
        }
        let target = head.split(' ').nth(1)?;
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
        if let Some(key) = header("sec-websocket-key: ") {
            return self.upgrade(stream, target, key).await;
        }
        let mut body = vec![0; header("content-length: ").map_or(0, |it| it.parse().unwrap())];
        stream.read_exact(&mut body).await.ok()?;
        let body = String::from_utf8(body).ok()?;
        self.note(format!("{target} {body}"));
        let container = json!({"name": "backup-sidecar", "state": {"running": {}}});
        let pod = json!({"metadata": {"name": "p"}, "status": {"containerStatuses": [container]}});
        let metadata = json!({"name": "kv", "namespace": "shop", "uid": "u"});
        let (code, body) = match target {
            _ if self.quirk == Quirk::Unauthorized => (401, json!({"code": 401}).to_string()),
            _ if !body.is_empty() => (201, body),
            _ if target.contains("/pods?") => {
                (200, json!({"metadata": {}, "items": [pod]}).to_string())
            }
            _ => {
                (200, json!({"metadata": metadata, "spec": {"size": 1, "backup": {}}}).to_string())
            }
        };
        let (code, body) = self.prepared(target).map_or((code, body), |it| (it.code, it.body));
        stream.write_all(http(code, &body).as_bytes()).await.ok()
    }

    async fn upgrade(
        &self,
        mut stream: BufReader<TcpStream>,
        target: &str,
        key: &str,
    ) -> Option<()> {
        let version = if self.quirk == Quirk::OnlyV4 { 4 } else { 5 };
        let response = format!(
            "HTTP/1.1 101 -\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: {}\r\n\
             Sec-WebSocket-Protocol: v{version}.channel.k8s.io\r\n\r\n",
            derive_accept_key(key.as_bytes())
        );
        stream.write_all(response.as_bytes()).await.ok()?;
        let mut socket = WebSocketStream::from_raw_socket(stream, Role::Server, None).await;
        if target.contains("/portforward?") {
            send(&mut socket, 0, [80, 0]).await?;
            send(&mut socket, 1, [80, 0]).await?;
            let request = receive(&mut socket).await?;
            let request = String::from_utf8_lossy(&request[1..]).into_owned();
            let prepared = self.prepared(&format!("{target} {request}"));
            send(&mut socket, 0, prepared.map_or(request, |it| http(it.code, &it.body))).await?;
            socket.close(None).await.ok()?;
        } else {
            let query = url::form_urlencoded::parse(target.as_bytes());
            let words = query.filter(|(name, _)| name == "command").map(|(_, word)| word);
            let command = words.skip(2).collect::<Vec<_>>().join(" ");
            self.note(command.clone());
            self.execute(&mut socket, &command).await?;
        }
        while receive(&mut socket).await.is_some() {}
        Some(())
    }

    /// Most commands print their own arguments.
    async fn execute(&self, socket: &mut Socket, command: &str) -> Option<()> {
        if self.quirk == Quirk::IdleLimit {
            tokio::time::timeout(IDLE_LIMIT, socket.next()).await.ok()?;
        }
        let mut status = json!({"status": "Success"});
        if let Some(Prepared { code, body, .. }) = self.prepared(&format!("exec {command}")) {
            if code != 0 {
                let cause = json!({"reason": "ExitCode", "message": code.to_string()});
                status = json!({"status": "Failure", "details": {"causes": [cause]}});
            }
            send(socket, 1, format!("{body}\n")).await?;
            return send(socket, 3, status.to_string()).await;
        }
        let output = match command.split(' ').next()? {
            "ui" => return send(socket, 1, "http://127.0.0.1:80/token/\n").await,
            "hold" => {
                let content = String::from_utf8(receive(socket).await?.split_off(1)).ok()?;
                self.note(format!("hold read {content}"));
                return send(socket, 1, format!("/held/{}\n", content.len())).await;
            }
            "show" if self.quirk == Quirk::TwoHistories && !command.contains(BACKUP) => {
                send(socket, 2, "error: revision 5 was written twice\n").await?;
                status = json!({"status": "Failure"});
                String::new()
            }
            "show" => json!({"revision": 5, "backup": BACKUP}).to_string(),
            verb if verb == "import" || command.contains("--file=-") => {
                let mut input = Vec::new();
                while let [0, data @ ..] = &receive(socket).await?[..] {
                    input.extend_from_slice(data);
                }
                self.note(format!("{verb} read {}", String::from_utf8_lossy(&input)));
                json!({"id": BACKUP, "revision": 5, "cluster": {"uid": "copy"}}).to_string()
            }
            _ => command.to_owned(),
        };
        send(socket, 1, format!("{output}\n")).await?;
        send(socket, 3, status.to_string()).await
    }
}

fn http(code: u16, body: &str) -> String {
    let size = body.len();
    // Far from this machine's clock, which must not count.
    let date = "Tue, 24 Nov 2026 03:00:00 GMT";
    format!(
        "HTTP/1.1 {code} -\r\nConnection: close\r\nDate: {date}\r\nContent-Length: {size}\r\n\r\n{body}"
    )
}

async fn send(socket: &mut Socket, channel: u8, data: impl AsRef<[u8]>) -> Option<()> {
    let message = Message::binary([&[channel], data.as_ref()].concat());
    socket.send(message).await.ok()
}

async fn receive(socket: &mut Socket) -> Option<Vec<u8>> {
    loop {
        if let Message::Binary(data) = socket.next().await?.ok()? {
            return Some(data.to_vec());
        }
    }
}
