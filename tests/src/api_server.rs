//! A kube-apiserver without the rest of Kubernetes. It stores objects in an etcd, and no pod runs.

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result};
use kube::api::{GetParams, Request};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};
use serde_json::json;
use tokio::process::Child;

use crate::command::{command, run_with_input};
use crate::localkube::cache;
use crate::scenario::{Poll, TIMEOUT, until};

/// The administrator's token.
const TOKEN: &str = "quince";

/// A running kube-apiserver.
pub struct ApiServer {
    /// The name in error messages.
    pub name: &'static str,
    /// A client of this API server.
    pub client: Client,
    folder: PathBuf,
    args: Vec<String>,
    child: Child,
}

impl ApiServer {
    /// Starts an API server on this etcd. Its files are in the folder `name` below `folder`.
    pub async fn start(name: &'static str, folder: &Path, etcd: &str) -> Result<Self> {
        Self::start_with(name, folder, etcd, &[]).await
    }

    /// Like [`Self::start`], with more flags.
    pub async fn start_with(
        name: &'static str,
        folder: &Path,
        etcd: &str,
        flags: &[&str],
    ) -> Result<Self> {
        let folder = folder.join(name);
        std::fs::create_dir(&folder)?;
        let address = free_address()?;
        let mut args = args(&folder, etcd, address)?;
        args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        std::fs::write(folder.join("kubeconfig"), kubeconfig(address).to_string())?;
        let child = spawn(&folder, &args)?;
        let server = Self { name, client: client(address).await?, folder, args, child };
        server.ready().await?;
        Ok(server)
    }

    /// Runs kubectl on this API server, and returns its output.
    pub async fn kubectl(&self, args: &[&str], input: &str) -> Result<String> {
        let mut kubectl = command(cache::folder()?.join("kubernetes").join("kubectl"));
        kubectl.arg("--kubeconfig").arg(self.folder.join("kubeconfig"));
        kubectl.arg("--cache-dir").arg(self.folder.join("cache")).args(args);
        Ok(run_with_input(&mut kubectl, input, TIMEOUT).await?)
    }

    /// The file with which other programs reach this API server.
    pub fn kubeconfig(&self) -> PathBuf {
        self.folder.join("kubeconfig")
    }

    /// Kills the process.
    pub async fn kill(&mut self) -> Result<()> {
        Ok(self.child.kill().await?)
    }

    /// Starts the process again at the same address.
    pub async fn restart(&mut self) -> Result<()> {
        self.child = spawn(&self.folder, &self.args)?;
        self.ready().await
    }

    async fn ready(&self) -> Result<()> {
        until(&format!("the API server {} is ready", self.name), TIMEOUT, async || {
            let asking = Request::new("").get("readyz", &GetParams::default())?;
            let answer = self.client.request_text(asking).await?;
            Ok(Poll::ready_if(answer == "ok", || answer.clone()))
        })
        .await
    }
}

fn free_address() -> Result<std::net::SocketAddr> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?)
}

fn args(folder: &Path, etcd: &str, address: std::net::SocketAddr) -> Result<Vec<String>> {
    let file = |name: &str| folder.join(name).display().to_string();
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    std::fs::write(file("sa.key"), key.serialize_pem())?;
    std::fs::write(file("sa.pub"), key.public_key_pem())?;
    std::fs::write(file("tokens.csv"), format!("{TOKEN},admin,1,system:masters\n"))?;
    Ok(vec![
        format!("--etcd-servers={etcd}"),
        format!("--bind-address={}", address.ip()),
        format!("--secure-port={}", address.port()),
        // An address for documentation (RFC 5737): no client uses the Service `kubernetes`.
        "--advertise-address=192.0.2.1".into(),
        "--endpoint-reconciler-type=none".into(),
        "--service-cluster-ip-range=192.0.2.128/25".into(),
        "--authorization-mode=AlwaysAllow".into(),
        "--anonymous-auth=false".into(),
        // Pods are stored and never run.
        "--disable-admission-plugins=ServiceAccount".into(),
        "--enable-priority-and-fairness=false".into(),
        "--service-account-issuer=https://kubernetes.default.svc".into(),
        format!("--service-account-key-file={}", file("sa.pub")),
        format!("--service-account-signing-key-file={}", file("sa.key")),
        format!("--token-auth-file={}", file("tokens.csv")),
        format!("--cert-dir={}", file("certificates")),
        "--profiling=false".into(),
    ])
}

fn spawn(folder: &Path, args: &[String]) -> Result<Child> {
    let program = cache::folder()?.join("kubernetes").join("kube-apiserver");
    let log = File::options().create(true).append(true).open(folder.join("log"))?;
    let mut server = command(&program);
    server.args(args).stdout(Stdio::null()).stderr(log);
    server.spawn().with_context(|| format!("starting {}", program.display()))
}

/// The server's certificate is self-signed and used on loopback only.
fn kubeconfig(address: std::net::SocketAddr) -> serde_json::Value {
    json!({
        "clusters": [{"name": "plane", "cluster": {
            "server": format!("https://{address}"), "insecure-skip-tls-verify": true}}],
        "users": [{"name": "admin", "user": {"token": TOKEN}}],
        "contexts": [{"name": "plane", "context": {"cluster": "plane", "user": "admin"}}],
        "current-context": "plane",
    })
}

async fn client(address: std::net::SocketAddr) -> Result<Client> {
    let config: Kubeconfig = serde_json::from_value(kubeconfig(address))?;
    let options = KubeConfigOptions::default();
    Ok(Client::try_from(Config::from_custom_kubeconfig(config, &options).await?)?)
}
