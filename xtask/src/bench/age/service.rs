//! A running `serve --standalone`.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use testbed::member::{memory, send_signal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

const LIMIT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The service is at rest if it uses a twentieth of a core for this long. A tick has 10 ms.
const REST: Duration = Duration::from_secs(2);
const TICKS_AT_REST: u64 = 10;

pub(super) struct Service {
    child: Child,
    id: u32,
}

impl Service {
    /// Returns when the service is ready. `sidecar` has the store and the endpoints in its environment.
    pub(super) async fn start(mut sidecar: Command) -> Result<Self> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        sidecar.args(["serve", "--standalone", "--cluster=kv", "--log=warn"]);
        let mut child = sidecar.arg(format!("--health-listen={address}")).spawn()?;
        let id = child.id().context("the service has exited")?;
        let waiting = async {
            while !is_ready(address).await.unwrap_or(false) {
                ensure!(child.try_wait()?.is_none(), "the service has exited");
                sleep(POLL_INTERVAL).await;
            }
            anyhow::Ok(())
        };
        timeout(LIMIT, waiting).await.context("the service does not become ready")??;
        Ok(Self { child, id })
    }

    /// Waits until the work of the start is done. That includes a round of retention and of the log's maintenance.
    pub(super) async fn until_at_rest(&self) -> Result<()> {
        let waiting = async {
            loop {
                let before = self.cpu_ticks()?;
                sleep(REST).await;
                if self.cpu_ticks()? < before + TICKS_AT_REST {
                    return anyhow::Ok(());
                }
            }
        };
        timeout(LIMIT, waiting).await.context("the service stays busy")?
    }

    fn cpu_ticks(&self) -> Result<u64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.id))?;
        let (_, after_name) = stat.rsplit_once(')').context("unexpected format of /proc")?;
        // `utime` and `stime`, see proc_pid_stat(5).
        let times = after_name.split_whitespace().skip(11).take(2);
        Ok(times.map(str::parse::<u64>).sum::<Result<u64, _>>()?)
    }

    pub(super) fn peak_mib(&self) -> Result<f64> {
        memory(self.id, "VmHWM:").context("the service has exited")
    }

    pub(super) async fn stop(mut self) -> Result<()> {
        ensure!(self.child.try_wait()?.is_none(), "the service has exited");
        send_signal(self.id, "TERM");
        timeout(LIMIT, self.child.wait()).await.context("the service does not stop")??;
        Ok(())
    }
}

async fn is_ready(address: SocketAddr) -> std::io::Result<bool> {
    let (mut stream, mut answer) = (TcpStream::connect(address).await?, String::new());
    stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: bench\r\nConnection: close\r\n\r\n").await?;
    stream.read_to_string(&mut answer).await?;
    Ok(answer.starts_with("HTTP/1.1 200"))
}
