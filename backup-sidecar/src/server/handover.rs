//! Keeps the change log running after the stop signal, until a successor takes over or the members have stopped.
//!
//! The signal does not say why the pod is deleted. When its namespace is deleted, no successor comes, and the members'
//! preStop hooks let etcd acknowledge writes for a while longer.

use std::time::Duration;

use api::names::{objects, ports};
use api::sidecar_protocol::SidecarConfig;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// Longer than an election, during which the log may find no member to follow.
const SILENCE: Duration = Duration::from_secs(3);
/// Above the 20 seconds of the members' hooks. It is short because a successor may be waiting for this pod's quota.
const LIMIT: Duration = Duration::from_secs(45);
const INTERVAL: Duration = Duration::from_millis(250);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The address of the sidecar's own Service.
pub(super) struct Handover(String);

impl Handover {
    /// `None` for backups on a volume: the successor may be waiting for it, and it is deleted with the namespace.
    pub(super) fn of(config: &SidecarConfig) -> Option<Self> {
        let host = objects::backup_sidecar_host(&config.cluster.name, &config.cluster.namespace);
        (!config.store.starts_with("file:")).then(|| Self(format!("{host}:{}", ports::SIDECAR)))
    }

    /// Returns when the log may stop. The Service also leads to this process, unless its API `is_closed`.
    pub(super) async fn wait(&self, is_following: impl Fn() -> bool, is_closed: impl Fn() -> bool) {
        let members_stop = async {
            let mut followed = Instant::now();
            while followed.elapsed() < SILENCE {
                sleep(INTERVAL).await;
                if is_following() {
                    followed = Instant::now();
                }
            }
        };
        let successor_answers = async {
            while !(is_closed() && self.is_answered().await) {
                sleep(INTERVAL).await;
            }
        };
        tracing::info!("the change log continues until another sidecar answers or etcd stops");
        tokio::select! {
            () = members_stop => tracing::info!("etcd no longer answers"),
            () = successor_answers => tracing::info!("another sidecar has taken over"),
            () = sleep(LIMIT) => tracing::warn!("no other sidecar has taken over the change log"),
        }
    }

    async fn is_answered(&self) -> bool {
        matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.0)).await, Ok(Ok(_)))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn without_a_successor_the_log_outlasts_the_members_and_an_election() {
        // Bound but not listening, as a Service without pods.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let handover = Handover(socket.local_addr().unwrap().to_string());
        for (members_end, expected) in [(0, 3), (17, 19), (1000, 45)] {
            let start = Instant::now();
            let is_following = || {
                let second = start.elapsed().as_secs();
                second < members_end && !(5..7).contains(&second)
            };
            handover.wait(is_following, || true).await;
            assert_eq!(start.elapsed().as_secs(), expected);
        }
    }

    #[tokio::test]
    async fn a_successor_ends_the_wait_and_the_sidecars_own_api_does_not() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let handover = Handover(listener.local_addr().unwrap().to_string());
        assert!(timeout(INTERVAL * 2, handover.wait(|| true, || false)).await.is_err());
        timeout(SILENCE * 10, handover.wait(|| true, || true)).await.unwrap();
    }
}
