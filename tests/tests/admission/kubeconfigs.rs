//! The plugin reaches the same server as kubectl, as the same user and in the same namespace, or both reach none.
//!
//! Each test has its own network with mock servers and proxies, and its own `/etc` and `/run`.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::tls::Front;
use tests::command::{command, run};
use tests::scenario::TIMEOUT;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// Go never uses a proxy for 127.0.0.1, so the servers get another address of the loopback interface.
const ADDRESS: &str = "192.0.2.1";
const NAME: &str = "api.corp.test";
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const NONE: &str = "no server";

/// The variables, the flags, and the server, namespace and user that they lead to.
type Case<'a> = (&'a str, &'a str, &'a str);

#[tokio::test]
async fn files_and_flags_select_what_they_do_for_kubectl() -> Result<()> {
    if !testbed::alone("kubeconfigs::files_and_flags_select_what_they_do_for_kubectl").await {
        return Ok(());
    }
    let machine = Machine::new().await?;
    let (a, b) = (machine.config("a")?, machine.config("b")?);
    machine.write("home/.kube/config", b.to_string().replace("ca.crt", "../../ca.crt"))?;
    machine.write("empty", "")?;
    machine.write("broken", "clusters: [")?;
    machine.write("secret", "kind: Secret\napiVersion: v1")?;
    machine.write("blank", "current-context: ''")?;
    machine.write("only-current", "current-context: b")?;
    machine.write("documents", format!("kind: Config\n---\n{a}"))?;
    machine.write("b-as-a", b.to_string().replace("\"b\"", "\"a\""))?;
    machine.write("twice", "contexts: [{name: x, context: {}}, {name: x, context: {}}]")?;
    let utf_16 =
        format!("\u{feff}{a}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    machine.write("utf-16", utf_16)?;
    machine.write("with-user", "contexts: [{name: a, context: {cluster: b, user: a}}]")?;
    let master = format!("KUBERNETES_MASTER=http://{}", machine.plain);
    machine
        .check(&[
            ("KUBECONFIG=a:missing", "", "a in-a token-a"),
            ("KUBECONFIG=missing::empty:b:a", "", "b in-b token-b"),
            ("KUBECONFIG=blank:a", "", "a in-a token-a"),
            ("KUBECONFIG=only-current:a:b", "", "b in-b token-b"),
            ("KUBECONFIG=b-as-a:a", "", "b in-b token-b"),
            ("KUBECONFIG=with-user:a:b", "", "b default token-a"),
            ("KUBECONFIG=documents:b", "", "b in-b token-b"),
            ("KUBECONFIG=utf-16", "", "a in-a token-a"),
            ("KUBECONFIG=a:broken", "", NONE),
            ("KUBECONFIG=a:secret", "", NONE),
            ("KUBECONFIG=a:twice", "", NONE),
            ("HOME=home KUBECONFIG=", "", "b in-b token-b"),
            ("HOME=home KUBECONFIG=:", "", NONE),
            ("HOME=home KUBECONFIG=missing", "", NONE),
            ("KUBECONFIG=a:missing:b", "--context b -n shop", "b shop token-b"),
            ("KUBECONFIG=a", "--context= --kubeconfig= --namespace=", "a in-a token-a"),
            ("KUBECONFIG=a", "--context b", NONE),
            ("KUBECONFIG=a", "--kubeconfig b", "b in-b token-b"),
            ("KUBECONFIG=a", "--kubeconfig b --context a", NONE),
            ("KUBECONFIG=a", "--kubeconfig missing", NONE),
            ("KUBECONFIG=a KUBE_RS_DEBUG_OVERRIDE_URL=http://127.0.0.1:1", "", "a in-a token-a"),
            (&master, "", "plain default"),
        ])
        .await
}

#[tokio::test]
async fn a_pods_account_is_used_only_where_kubectl_uses_it() -> Result<()> {
    if !testbed::alone("kubeconfigs::a_pods_account_is_used_only_where_kubectl_uses_it").await {
        return Ok(());
    }
    let machine = Machine::new().await?;
    machine.config("a")?;
    machine.write("broken", "clusters: [")?;
    machine.write("dangling", "current-context: gone")?;
    machine.write("no-current", machine.config("b")?.to_string().replace("current-", ""))?;
    machine.write(
        "only-namespace",
        "{current-context: x, contexts: [{name: x, context: {namespace: shop}}]}",
    )?;
    machine.write("no-namespace", "contexts: [{name: a, context: {cluster: a, user: a}}]")?;
    machine.variant(
        "lost-ca",
        &json!({"certificate-authority": "missing"}),
        &json!({"token": "t"}),
    )?;
    run(command("mount").args(["-t", "tmpfs", "tmpfs", "/var/run"]), TIMEOUT).await?;
    let account = Path::new(SERVICE_ACCOUNT);
    fs::create_dir_all(account)?;
    fs::write(account.join("token"), "token-pod")?;
    fs::write(account.join("namespace"), "in-pod\n")?;
    fs::copy(machine.folder.path().join("ca.crt"), account.join("ca.crt"))?;
    let pod =
        format!("KUBERNETES_SERVICE_HOST={ADDRESS} KUBERNETES_SERVICE_PORT={}", machine.b.port());
    let cases = [
        ("", "", "b in-pod token-pod"),
        ("KUBECONFIG=missing POD_NAMESPACE=mine", "", "b mine token-pod"),
        ("KUBECONFIG=no-current", "-n shop", "b shop token-pod"),
        ("KUBECONFIG=only-namespace", "", "b shop token-pod"),
        ("KUBECONFIG=a:missing", "", "a in-a token-a"),
        ("KUBECONFIG=no-namespace:a", "", "a in-pod token-a"),
        ("KUBECONFIG=broken", "", NONE),
        ("KUBECONFIG=dangling", "", NONE),
        ("KUBECONFIG=lost-ca", "", NONE),
        ("", "--context a", NONE),
        ("", "--kubeconfig missing", NONE),
        ("KUBERNETES_SERVICE_PORT=", "", NONE),
    ];
    machine.check_with(&pod, &cases).await
}

#[tokio::test]
async fn proxies_are_chosen_as_by_kubectl() -> Result<()> {
    if !testbed::alone("kubeconfigs::proxies_are_chosen_as_by_kubectl").await {
        return Ok(());
    }
    let machine = Machine::new().await?;
    let proxy = serve("127.0.0.1", "b", Some(machine.b)).await?;
    let other = serve("127.0.0.1", "a", Some(machine.a)).await?;
    let local = serve("127.0.0.1", "local", None).await?;
    let port = machine.a.port();
    let user = json!({"token": "t"});
    for (name, cluster) in [
        ("ip", json!({})),
        ("name", json!({"server": format!("https://{NAME}:{port}"), "tls-server-name": ADDRESS})),
        ("own", json!({"proxy-url": format!("http://{proxy}")})),
        ("bad", json!({"proxy-url": proxy.to_string()})),
        ("plain", json!({"server": machine.plain.to_string()})),
        ("local", json!({"server": format!("http://localhost:{}", local.port())})),
    ] {
        machine.variant(name, &cluster, &user)?;
    }
    let (direct, proxied) = ("a shop t", "b shop t");
    let cases = [
        ("KUBECONFIG=name", "", proxied),
        ("KUBECONFIG=name NO_PROXY=127.0.0.1,localhost,", "", proxied),
        ("KUBECONFIG=name NO_PROXY=x,,API.corp.test,", "", direct),
        ("KUBECONFIG=name NO_PROXY= no_proxy=corp.test", "", direct),
        ("KUBECONFIG=name NO_PROXY=x no_proxy=corp.test", "", proxied),
        ("KUBECONFIG=name NO_PROXY=*.corp.test", "", direct),
        ("KUBECONFIG=name NO_PROXY=.api.corp.test,orp.test,api.*,192.0.2.0/24", "", proxied),
        ("KUBECONFIG=name NO_PROXY=corp.test:1,https://api.corp.test", "", proxied),
        (&format!("KUBECONFIG=name NO_PROXY=.test:{port}"), "", direct),
        ("KUBECONFIG=ip NO_PROXY=x,*", "", direct),
        ("KUBECONFIG=ip NO_PROXY=192.0.2.77/24", "", direct),
        ("KUBECONFIG=ip NO_PROXY=192.0.2.2/31,192.0.2.1/33,192.0.2.1:1,::/0", "", proxied),
        (&format!("KUBECONFIG=ip NO_PROXY={ADDRESS}:{port}"), "", direct),
        (&format!("KUBECONFIG=ip HTTPS_PROXY= https_proxy={proxy}"), "", proxied),
        (&format!("KUBECONFIG=ip HTTPS_PROXY=u:p%40ss@{proxy}/ https_proxy={other}"), "", proxied),
        (&format!("KUBECONFIG=ip HTTPS_PROXY= HTTP_PROXY={proxy} ALL_PROXY={proxy}"), "", direct),
        (&format!("KUBECONFIG=own HTTPS_PROXY={other} NO_PROXY=*,127.0.0.1,"), "", proxied),
        ("KUBECONFIG=bad", "", NONE),
        ("KUBECONFIG=plain", "", "plain shop"),
        (&format!("KUBECONFIG=local HTTP_PROXY={proxy}"), "", "local shop"),
    ];
    machine.check_with(&format!("HTTPS_PROXY=http://{proxy}"), &cases).await
}

#[tokio::test]
async fn credentials_are_those_of_kubectl() -> Result<()> {
    if !testbed::alone("kubeconfigs::credentials_are_those_of_kubectl").await {
        return Ok(());
    }
    let machine = Machine::new().await?;
    machine.write("token", "from-file\n")?;
    // Its token tells how often it has run.
    let script = r#"echo >> runs; printf '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
                    "status": {"token": "%s-%s"}}' "$WHO" "$(wc -l < runs)""#;
    let exec = |mode: &str| {
        json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", script],
               "env": [{"name": "WHO", "value": "run"}], "interactiveMode": mode})
    };
    for (name, user) in [
        ("file", json!({"token": "", "tokenFile": "token"})),
        ("both", json!({"token": "inline", "tokenFile": "token"})),
        ("as", json!({"token": "t", "as": "admin"})),
        ("exec", json!({"exec": exec("Never")})),
        ("asks", json!({"exec": exec("Always")})),
        ("static", json!({"token": "t", "exec": exec("Never")})),
    ] {
        machine.variant(name, &json!({}), &user)?;
    }
    let insecure = json!({"insecure-skip-tls-verify": true});
    machine.variant("contradictory", &insecure, &json!({"token": "t"}))?;
    let insecure = json!({"insecure-skip-tls-verify": true, "certificate-authority": ""});
    machine.variant("insecure", &insecure, &json!({"token": "t"}))?;
    let other_name = json!({"tls-server-name": NAME});
    machine.variant("other-name", &other_name, &json!({"token": "t"}))?;
    machine
        .check(&[
            ("KUBECONFIG=file", "", "a shop from-file"),
            ("KUBECONFIG=both", "", "a shop from-file"),
            ("KUBECONFIG=as", "", "a shop t admin"),
            ("KUBECONFIG=exec", "", "a shop run-1"),
            ("KUBECONFIG=asks", "", NONE),
            ("KUBECONFIG=static", "", "a shop t"),
            ("KUBECONFIG=contradictory", "", NONE),
            ("KUBECONFIG=insecure", "", "a shop t"),
            ("KUBECONFIG=other-name", "", NONE),
        ])
        .await
}

/// A working directory, two servers with TLS, and one without.
struct Machine {
    folder: TempDir,
    a: SocketAddr,
    b: SocketAddr,
    plain: SocketAddr,
}

impl Machine {
    async fn new() -> Result<Self> {
        run(command("ip").args(["address", "add", ADDRESS, "dev", "lo"]), TIMEOUT).await?;
        fs::write("/etc/hosts", format!("127.0.0.1 localhost\n{ADDRESS} {NAME}\n"))?;
        let mut authorities = String::new();
        let mut with_tls = async |name| -> Result<SocketAddr> {
            let front = Front::before(&serve(ADDRESS, name, None).await?.to_string()).await;
            authorities.push_str(&fs::read_to_string(front.authority())?);
            Ok(front.endpoint.trim_start_matches("https://").parse()?)
        };
        let (a, b) = (with_tls("a").await?, with_tls("b").await?);
        let plain = serve(ADDRESS, "plain", None).await?;
        let machine = Self { folder: tempfile::tempdir()?, a, b, plain };
        machine.write("ca.crt", authorities)?;
        Ok(machine)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().context("no folder")?)?;
        Ok(fs::write(path, content)?)
    }

    /// Writes the kubeconfig of the server `a` or `b`, in which everything has that name.
    fn config(&self, name: &str) -> Result<Value> {
        let server = if name == "a" { self.a } else { self.b };
        let config = kubeconfig(
            name,
            server,
            &format!("in-{name}"),
            &json!({"token": format!("token-{name}")}),
        );
        self.write(name, config.to_string())?;
        Ok(config)
    }

    /// Writes a kubeconfig of the server `a`, with other fields for its cluster.
    fn variant(&self, name: &str, fields: &Value, user: &Value) -> Result<()> {
        let mut config = kubeconfig(name, self.a, "shop", user);
        for (field, value) in fields.as_object().context("no fields")? {
            config["clusters"][0]["cluster"][field] = value.clone();
        }
        self.write(name, config.to_string())
    }

    async fn check(&self, cases: &[Case<'_>]) -> Result<()> {
        self.check_with("", cases).await
    }

    async fn check_with(&self, common: &str, cases: &[Case<'_>]) -> Result<()> {
        let mut failures = Vec::new();
        for (variables, flags, expected) in cases {
            // Neither begins with discovery.
            for line in ["kubectl create token kv", "kubectl etcd status kv"] {
                let output =
                    self.run(&format!("{common} {variables}"), &format!("{line} {flags}")).await?;
                let reached = output.split('|').nth(1).unwrap_or(NONE);
                if reached != *expected {
                    failures
                        .push(format!("{variables} {line} {flags}: expected {expected}: {output}"));
                }
            }
        }
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    async fn run(&self, variables: &str, line: &str) -> Result<String> {
        self.write("runs", "")?;
        let mut program = command("env");
        program.env_clear().env("PATH", tests::plugin::path()?).current_dir(self.folder.path());
        program.args(variables.split_whitespace()).args(line.split_whitespace());
        let output = testbed::within(line, program.output()).await?;
        Ok(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

fn kubeconfig(name: &str, server: SocketAddr, namespace: &str, user: &Value) -> Value {
    let cluster = json!({"server": format!("https://{server}"), "certificate-authority": "ca.crt"});
    json!({
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": namespace}}],
        "current-context": name,
    })
}

/// Starts a server that refuses every request with its name and what it was sent. As a proxy, it leads every tunnel to
/// one server, so that its use shows in the answer.
async fn serve(ip: &str, name: &'static str, tunnel: Option<SocketAddr>) -> Result<SocketAddr> {
    let listener = TcpListener::bind((ip, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream, name, tunnel));
        }
    });
    Ok(address)
}

async fn answer(stream: TcpStream, name: &str, tunnel: Option<SocketAddr>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the client has left");
    }
    if let Some(server) = tunnel.filter(|_| head.starts_with("CONNECT ")) {
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        tokio::io::copy_bidirectional(&mut stream, &mut TcpStream::connect(server).await?).await?;
        return Ok(());
    }
    let head = head.to_lowercase();
    let sent = ["/namespaces/", "authorization: bearer ", "impersonate-user: "]
        .map(|start| head.split_once(start).and_then(|(_, rest)| rest.split(['/', '\r']).next()));
    let words: Vec<_> = std::iter::once(name).chain(sent.into_iter().flatten()).collect();
    let message = format!("|{}|", words.join(" "));
    let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 403, "message": message});
    let body = status.to_string();
    let response = format!(
        "HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(response.as_bytes()).await?;
    // Closing with an unread body would reset the connection.
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
    Ok(())
}
