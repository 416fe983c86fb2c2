//! Starts the demo's servers on free ports of loopback, and waits until they are ready.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use etcd::{Endpoint, MemberClient, Timeouts};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::shell::{Shell, within};

/// The names of the jobs.
pub(super) const ETCD: &str = "etcd";
pub(super) const BACKUPS: &str = "backups";
const PAGE: &str = "page";

const CALL: Duration = Duration::from_secs(10);
const TIMEOUTS: Timeouts = Timeouts { connect: CALL, read: CALL, change: CALL, kv: CALL };
const PAUSE: Duration = Duration::from_millis(100);
/// Another program can take a port between our choice and the server's start.
const ATTEMPTS: usize = 3;

pub(super) async fn etcd(shell: &mut Shell) -> Result<MemberClient> {
    let line = |address| {
        format!(
            "etcd --name demo --data-dir data --listen-peer-urls http://127.0.0.1:0 \\\n    \
             --listen-client-urls http://{address} --advertise-client-urls http://{address}"
        )
    };
    let connect = async |address| {
        let endpoint = Endpoint { url: format!("http://{address}"), server_name: None };
        let client = Box::pin(MemberClient::connect(&endpoint, &TIMEOUTS)).await?;
        let members = client.member_list().await?.members;
        ensure!(members.iter().all(|member| member.name == "demo"), "another etcd has this port");
        Ok(client)
    };
    let (address, client) = Box::pin(on_a_free_port(shell, ETCD, line, connect)).await?;
    shell.export("ETCDCTL_ENDPOINTS", &format!("http://{address}"))?;
    Ok(client)
}

/// The running `serve --standalone`.
pub(super) struct Backups(SocketAddr);

impl Backups {
    /// Returns when the first backup is stored, and the change log continues it.
    pub(super) async fn start(shell: &mut Shell) -> Result<Self> {
        let line = |address| {
            format!(
                "etcd-backup-sidecar serve --standalone --policy policy.yaml --health-listen {address}"
            )
        };
        let is_ready = async |address| Self(address).has_stored(0).await;
        let (address, ()) = Box::pin(on_a_free_port(shell, BACKUPS, line, is_ready)).await?;
        Ok(Self(address))
    }

    /// Waits until the store has every write so far.
    pub(super) async fn catch_up(&self, shell: &mut Shell, etcd: &MemberClient) -> Result<()> {
        let revision = u64::try_from(Box::pin(etcd.status()).await?.revision)?;
        wait_for(shell, BACKUPS, async |_| self.has_stored(revision).await).await
    }

    async fn status(&self) -> Result<String> {
        let mut stream = TcpStream::connect(self.0).await?;
        let request = format!("GET /status HTTP/1.0\r\nHost: {}\r\n\r\n", self.0);
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer.split_once("\r\n\r\n").context("the answer has no body")?.1.to_owned())
    }

    async fn has_stored(&self, revision: u64) -> Result<()> {
        let text = tokio::time::timeout(CALL, self.status()).await??;
        let status: Value = serde_json::from_str(&text).with_context(|| text.clone())?;
        let is_ready = status.get("ready") == Some(&Value::Bool(true));
        let end_of_log = status.pointer("/sidecar/log/revision").and_then(Value::as_u64);
        ensure!(is_ready && end_of_log >= Some(revision), "the status is {text}");
        Ok(())
    }
}

/// Returns the address of the history page. It picks its own port.
pub(super) async fn history_page(shell: &mut Shell) -> Result<String> {
    shell.start(PAGE, "etcd-backup-sidecar ui")?;
    wait_for(shell, PAGE, async |log| {
        let address = log.lines().find(|line| line.starts_with("http://"));
        Ok(address.context("it has printed no address")?.to_owned())
    })
    .await
}

/// The system picks the port. A fixed one could lead the demo, or a local application, to the wrong etcd.
async fn on_a_free_port<T>(
    shell: &mut Shell,
    job: &'static str,
    line: impl Fn(SocketAddr) -> String,
    ready: impl AsyncFn(SocketAddr) -> Result<T>,
) -> Result<(SocketAddr, T)> {
    let mut attempt = 1;
    loop {
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        shell.start(job, &line(address))?;
        match wait_for(shell, job, async |_| ready(address).await).await {
            Ok(value) => return Ok((address, value)),
            Err(_) if attempt < ATTEMPTS && shell.has_exited(job)? => attempt += 1,
            Err(error) => return Err(error),
        }
    }
}

/// Repeats `check`, which gets the job's output, until it succeeds. Fails at once if the job exits.
async fn wait_for<T>(
    shell: &mut Shell,
    job: &str,
    check: impl AsyncFn(&str) -> Result<T>,
) -> Result<T> {
    let mut last_error = "no answer".to_owned();
    let waited = within(job, async {
        loop {
            ensure!(!shell.has_exited(job)?, "{job} has exited");
            match check(&shell.log(job)).await {
                Ok(value) => return Ok(value),
                Err(error) => last_error = format!("{error:#}"),
            }
            tokio::time::sleep(PAUSE).await;
        }
    });
    let outcome = Box::pin(waited).await.context(last_error).flatten();
    outcome.inspect_err(|_| eprintln!("{job}.log:\n{}", shell.log(job)))
}
