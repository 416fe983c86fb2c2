//! The preStop hook of a member's pod: delays the end of etcd until the cluster does not need this member.
//!
//! The operator decides that, and signals its decision by health checks to this etcd. etcd counts the health checks in
//! its metrics, and this program reads the counters ([`api::init_protocol::pre_stop`]). Without an operator the member would not be
//! replaced. So the hook ends if no signal comes within [`FIRST_SIGNAL`], or no further signal within [`NEXT_SIGNAL`].
//!
//! A member of a deleted cluster ends at once, and so does a survivor whose data a recovery has stored. A normal
//! shutdown of etcd takes seven seconds while a client watches. It also takes seven seconds if a leader and its
//! followers stop together (`stopServers` and `TryTransferLeadershipOnShutdown` of etcd 3.6).

use std::{process::Stdio, time::Duration};

use anyhow::Context;
use api::init_protocol::pre_stop;
use api::names::ports;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    net::TcpStream,
    process::Command,
    time::{Instant, sleep, timeout},
};

use crate::http;

/// A running operator sends its first signal within this time, even while it waits for another member that does not
/// answer.
const FIRST_SIGNAL: Duration = Duration::from_secs(10);

/// The operator repeats the signal within this time, even if another replica becomes leader, which takes 15 seconds.
const NEXT_SIGNAL: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The timeout for reading the metrics. An etcd that hangs does not extend the wait for the operator.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The time that etcd needs to count health checks that were sent together.
const ONE_MOMENT: Duration = Duration::from_millis(50);

/// The delay before etcd is ended, so that the hook exits first. A hook that ends with its container counts as failed.
const HOOK_ENDS: Duration = Duration::from_millis(300);

/// The metrics of etcd have about 200 KiB.
const MAX_METRICS_SIZE: usize = 8 << 20;

#[derive(Debug, clap::Args)]
pub(crate) struct PreStopArgs {
    /// The address at which this member's etcd serves metrics without TLS
    #[arg(long, value_name = "HOST:PORT", default_value_t = format!("localhost:{}", ports::METRICS))]
    pub metrics: String,

    /// The longest time to wait, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = pre_stop::LIMIT)]
    pub limit: u16,

    /// The process ID of etcd, to stop it immediately when its cluster is deleted
    #[arg(long, value_name = "ID")]
    pub etcd_process: Option<i32>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct EndEtcdArgs {
    /// The process to stop
    process: i32,
}

/// The signals of the operator since this etcd has started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OperatorSignals {
    /// The number of signals to stay, as the metrics show it.
    stay: String,
    /// How often the operator said that etcd may end.
    end: u32,
}

/// Why the metrics were not read.
enum NoMetrics {
    /// No connection is made, as after the end of etcd.
    NotListening,
    /// etcd may still run and hold the only copy of its data, so the hook asks again.
    RequestFailed,
}

/// Returns when etcd may end, with the reason.
pub(crate) async fn run(args: &PreStopArgs) -> &'static str {
    let limit = Duration::from_secs(args.limit.into());
    timeout(limit, wait(args)).await.unwrap_or("the time is up")
}

async fn wait(args: &PreStopArgs) -> &'static str {
    let metrics = &args.metrics;
    let (mut known, mut until) = (None, Instant::now() + FIRST_SIGNAL);
    loop {
        match read_signals(metrics).await {
            Ok(OperatorSignals { end: 1.., .. }) => {
                sleep(ONE_MOMENT).await;
                let signals = read_signals(metrics).await;
                let is_deleted =
                    matches!(signals, Ok(OperatorSignals { end: pre_stop::AT_ONCE.., .. }));
                return match args.etcd_process.filter(|_| is_deleted) {
                    Some(process) if end_soon(process).is_ok() => "its cluster is being deleted",
                    _ => "the operator allows it",
                };
            }
            Ok(OperatorSignals { stay, .. }) => {
                if known.as_ref().is_some_and(|known| *known != stay) {
                    until = Instant::now() + NEXT_SIGNAL;
                }
                known = Some(stay);
            }
            Err(NoMetrics::NotListening) => return "it no longer answers",
            Err(NoMetrics::RequestFailed) => {}
        }
        if Instant::now() >= until {
            return "no operator has asked it to stay";
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Starts a process that ends etcd as soon as the hook has ended.
fn end_soon(etcd: i32) -> anyhow::Result<()> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["end-etcd", &etcd.to_string()]);
    // A kubelet waits until no process has the hook's output open.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.spawn()?;
    Ok(())
}

/// Ends etcd with SIGHUP, which ends a Go program without a handler even as process 1. SIGKILL from inside the
/// container does not end process 1. Acknowledged writes are already on disk.
pub(crate) async fn end_etcd(args: &EndEtcdArgs) -> anyhow::Result<()> {
    sleep(HOOK_ENDS).await;
    let process = Pid::from_raw(args.process).context("0 is not a process ID")?;
    Ok(kill_process(process, Signal::HUP)?)
}

async fn read_signals(metrics: &str) -> Result<OperatorSignals, NoMetrics> {
    let reading = async {
        let stream = TcpStream::connect(metrics).await.map_err(|_| NoMetrics::NotListening)?;
        let text = http::get(stream, metrics, "/metrics", MAX_METRICS_SIZE).await;
        Ok(parse(&String::from_utf8_lossy(&text.map_err(|_| NoMetrics::RequestFailed)?)))
    };
    timeout(TIMEOUT, reading).await.unwrap_or(Err(NoMetrics::RequestFailed))
}

/// Reads the counters of health checks from lines such as
/// `grpc_server_handled_total{grpc_code="OK",grpc_method="Check",grpc_service="grpc.health.v1.Health",…} 3`.
fn parse(metrics: &str) -> OperatorSignals {
    let number = |code: &str| {
        let labels = [("service", "grpc.health.v1.Health"), ("method", "Check"), ("code", code)];
        let labels = labels.map(|(name, value)| format!("grpc_{name}=\"{value}\""));
        let mut lines = metrics.lines().filter_map(|line| {
            let (labelled, number) =
                line.strip_prefix("grpc_server_handled_total{")?.rsplit_once("} ")?;
            labels.iter().all(|label| labelled.contains(label)).then_some(number)
        });
        lines.next().unwrap_or("0").to_owned()
    };
    // etcd writes a counter with an exponent only from a million on. So a counter that cannot be parsed is very large.
    let end = number(pre_stop::END_CODE).parse().unwrap_or(u32::MAX);
    OperatorSignals { stay: number(pre_stop::STAY_CODE), end }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_answers_to_health_checks_count() {
        let line = |code: &str, method: &str, number: u32| {
            format!(
                "grpc_server_handled_total{{grpc_code=\"{code}\",grpc_method=\"{method}\",\
                 grpc_service=\"grpc.health.v1.Health\",grpc_type=\"unary\"}} {number}\n"
            )
        };
        let signals = |text: &str| {
            let OperatorSignals { stay, end } = parse(text);
            (stay, end)
        };
        let others = line("OK", "Watch", 7) + "etcd_server_id{server_id=\"1\"} 1\n";
        assert_eq!(signals(&others), ("0".into(), 0));
        let none = others.clone() + &line("OK", "Check", 0) + &line("NotFound", "Check", 0);
        assert_eq!(signals(&none), ("0".into(), 0));
        let both = others + &line("OK", "Check", 12) + &line("NotFound", "Check", 1);
        assert_eq!(signals(&both), ("12".into(), 1));
    }
}
