//! Runs an etcd on the restored data. It listens on the loopback interface, requires a certificate on both ports, and
//! gets none of the user's variables.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use api::init_protocol::drill::Blame;
use etcd::{AlarmKind, Endpoint, Error, MemberClient, Timeouts};
use tokio::process::Child;
use tokio::time::{Instant, sleep, timeout};

use super::certificates::{self, Certificates};
use super::failure::Failure;
use crate::data_dir::child_process;

pub(super) const MEMBER: &str = "drill";
/// etcd reads the whole database before it serves.
const START_TIMEOUT: Duration = Duration::from_mins(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);
/// The end of etcd's log that is searched for the cause of an exit, and the part of it that is quoted.
const LOG_TAIL: u64 = 64 << 10;
const QUOTED: usize = 600;
/// Generous, because a drill must not fail on a busy node.
pub(super) const TIMEOUTS: Timeouts = Timeouts {
    connect: Duration::from_secs(10),
    read: Duration::from_secs(30),
    change: Duration::from_secs(30),
    kv: Duration::from_mins(1),
};

/// Two free ports. They stay reserved until etcd starts, because the peer URL is part of the restored data.
pub(super) struct Ports {
    pub(super) client_url: String,
    pub(super) peer_url: String,
    _reserved: [TcpListener; 2],
}

impl Ports {
    pub(super) fn reserve() -> std::io::Result<Self> {
        let [client, peer] = [(); 2].map(|()| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
        let (client, peer) = (client?, peer?);
        let (client_url, peer_url) = (
            format!("https://{}", client.local_addr()?),
            format!("https://{}", peer.local_addr()?),
        );
        Ok(Self { client_url, peer_url, _reserved: [client, peer] })
    }
}

/// The process. Dropping it kills etcd.
pub(super) struct Server {
    child: Child,
    log: PathBuf,
    endpoint: Endpoint,
    certificates: Certificates,
}

impl Server {
    /// `folder` gets the certificates and the log.
    pub(super) fn start(
        program: &Path,
        folder: &Path,
        data_dir: &Path,
        ports: Ports,
    ) -> anyhow::Result<Self> {
        let (certificates, log) = (certificates::create(folder)?, folder.join("etcd.log"));
        let (client_url, peer_url) = (ports.client_url.clone(), ports.peer_url.clone());
        let mut command = child_process::command(program)?;
        command.env_clear().arg("--data-dir").arg(data_dir).args([
            format!("--name={MEMBER}"),
            format!("--listen-client-urls={client_url}"),
            format!("--advertise-client-urls={client_url}"),
            format!("--listen-peer-urls={peer_url}"),
            format!("--initial-advertise-peer-urls={peer_url}"),
            // A backup of a full database is as good as any other.
            "--quota-backend-bytes=-1".to_owned(),
            "--enable-grpc-gateway=false".to_owned(),
            "--log-level=warn".to_owned(),
        ]);
        // This etcd compacts its history during the comparison, and each sync would hold up a member on the same disk.
        // Its data is thrown away. Versions without this setting ignore the variable, but would refuse the flag.
        command.env("ETCD_UNSAFE_NO_FSYNC", "true");
        for prefix in ["--", "--peer-"] {
            command.arg(format!("{prefix}client-cert-auth"));
            command.arg(format!("{prefix}trusted-ca-file")).arg(&certificates.ca);
            command.arg(format!("{prefix}cert-file")).arg(&certificates.certificate);
            command.arg(format!("{prefix}key-file")).arg(&certificates.key);
        }
        drop(ports);
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log)?)
            .spawn()?;
        Ok(Self {
            child,
            log,
            endpoint: Endpoint { url: client_url, server_name: None },
            certificates,
        })
    }

    /// Waits until etcd has accepted a write and returned it.
    pub(super) async fn write(&mut self) -> Result<MemberClient, Failure> {
        let (deadline, key) = (
            Instant::now() + START_TIMEOUT,
            format!("/etcd-operator/drill/{:016x}", fastrand::u64(..)),
        );
        loop {
            let error = match Box::pin(self.try_write(key.as_bytes())).await {
                Ok(Some(client)) => return Ok(client),
                Ok(None) => {
                    return Err(disproven(
                        "the restored etcd did not return a key that it had accepted",
                    ));
                }
                Err(error @ (Error::Corrupt | Error::AuthRequired(_))) => {
                    return Err(disproven(&format!("the restored etcd refuses writes: {error}")));
                }
                Err(error) => error,
            };
            self.check_running()?;
            if Instant::now() > deadline {
                return Err(Failure::Undecided(format!(
                    "the restored etcd did not serve in time: {error}"
                )));
            }
            sleep(POLL).await;
        }
    }

    async fn try_write(&self, key: &[u8]) -> Result<Option<MemberClient>, Error> {
        let client =
            MemberClient::connect_tls(&self.endpoint, &self.certificates.client, &TIMEOUTS).await?;
        // A write without a leader would wait for etcd's own timeout, and distort the time.
        let status = client.status().await?;
        if status.leader.is_none() {
            return Err(Error::NoLeader);
        }
        for alarm in status.alarms().filter(|alarm| alarm.kind == AlarmKind::NoSpace) {
            client.disarm(alarm).await?;
        }
        client.put(key, key).await?;
        Ok(client.get(key).await?.is_some_and(|read| read.value == key).then_some(client))
    }

    /// Fails with the cause if etcd has exited.
    pub(super) fn check_running(&mut self) -> Result<(), Failure> {
        let status = self.child.try_wait().map_err(Failure::undecided("watching etcd"))?;
        let Some(status) = status else { return Ok(()) };
        let words = last_words(&self.log).unwrap_or_default();
        Err(Failure::of_exit(status, format!("the restored etcd exited ({status}): {words}")))
    }

    /// Ends etcd, so that its files can be removed.
    pub(super) async fn stop(mut self) {
        drop(timeout(STOP_TIMEOUT, self.child.kill()).await);
    }
}

fn disproven(message: &str) -> Failure {
    Failure::Disproven(Blame::Backup, message.to_owned())
}

/// The line that names the cause of an exit, or else the last one.
fn last_words(log: &Path) -> std::io::Result<String> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_TAIL)))?;
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let is_cause =
        |line: &&str| ["panic", "fatal", "not defined"].iter().any(|word| line.contains(word));
    let line = text.lines().find(is_cause).or(text.lines().last()).unwrap_or_default();
    Ok(line.chars().take(QUOTED).collect())
}
