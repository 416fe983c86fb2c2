//! What etcd reports only in its metrics, such as the Raft traffic between a leader and its peers.

use std::{collections::BTreeMap, time::Duration};

use crate::{endpoint::Endpoint, http, id::MemberId, tls::Tls};

/// What a member has exchanged with one peer since its process started.
///
/// `etcd_network_active_peers` is of no use here: it stays 1 for a frozen peer until the connection's buffers are full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes of Raft messages, including heartbeats. A snapshot counts only once it is complete.
    pub sent: u64,
    /// Bytes of Raft messages, including the answers to heartbeats.
    pub received: u64,
    /// The snapshots that are being sent. One to a frozen peer stays in flight.
    pub snapshots_in_flight: u64,
    /// The snapshots that the peer has not accepted.
    pub failed_snapshots: u64,
}

/// The traffic of the member `leader` by peer. A peer with which it has exchanged nothing is missing. `None` if it does
/// not answer within `limit`, is another member, or does not lead.
///
/// This asks the client port, which needs no login for metrics. Network policies may close the metrics port.
pub async fn leader_traffic(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
    leader: MemberId,
    limit: Duration,
) -> Option<BTreeMap<MemberId, Traffic>> {
    parse(&http::get(endpoint, tls, "/metrics", limit).await?.text, leader)
}

/// The member's revision of users and roles. Unlike `auth status`, this needs no quorum and no login.
pub async fn auth_revision(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<u64> {
    let metrics = http::get(endpoint, tls, "/metrics", limit).await?.text;
    metrics.split_once("\netcd_debugging_auth_revision ")?.1.split_once('\n')?.0.parse().ok()
}

fn parse(metrics: &str, leader: MemberId) -> Option<BTreeMap<MemberId, Traffic>> {
    // The metrics are sorted by name, so an answer that was cut short after these lines has all of `etcd_network_`.
    let id = format!("etcd_server_id{{server_id=\"{leader}\"}} 1");
    let has = |wanted: &str| metrics.lines().any(|line| line == wanted);
    if !has(&id) || !has("etcd_server_is_leader 1") {
        return None;
    }
    let mut peers = BTreeMap::<MemberId, Traffic>::new();
    for (name, peer, value) in metrics.lines().filter_map(series_of_peer) {
        match name {
            "peer_sent_bytes_total" => peers.entry(peer).or_default().sent = value,
            "peer_received_bytes_total" => peers.entry(peer).or_default().received = value,
            "snapshot_send_inflights_total" => {
                peers.entry(peer).or_default().snapshots_in_flight = value;
            }
            "snapshot_send_failures" => peers.entry(peer).or_default().failed_snapshots = value,
            _ => {}
        }
    }
    Some(peers)
}

/// Reads a line such as `etcd_network_peer_sent_bytes_total{To="34e20c8e8a7de4bc"} 8.030427e+06`.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a count is written as a floating point number"
)]
fn series_of_peer(line: &str) -> Option<(&str, MemberId, u64)> {
    let (name, rest) = line.strip_prefix("etcd_network_")?.split_once('{')?;
    let (peer, value) = rest.split_once("=\"")?.1.split_once("\"} ")?;
    // The messages that keep a connection open come from the ID 0.
    let peer = u64::from_str_radix(peer, 16).ok().filter(|id| *id != 0)?;
    Some((name, MemberId(peer), value.parse::<f64>().ok()? as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: MemberId = MemberId(0xb09e_6881_0d05_7869);
    /// Lines of etcd 3.6 while it sends a snapshot.
    const METRICS: &str = r#"# TYPE etcd_network_active_peers gauge
etcd_network_active_peers{Local="b09e68810d057869",Remote="34e20c8e8a7de4bc"} 1
etcd_network_peer_received_bytes_total{From="0"} 800
etcd_network_peer_received_bytes_total{From="34e20c8e8a7de4bc"} 2171
etcd_network_peer_received_bytes_total{From="81a9f1bd1f6c7efa"} 17852
etcd_network_peer_sent_bytes_total{To="34e20c8e8a7de4bc"} 3237
etcd_network_peer_sent_bytes_total{To="81a9f1bd1f6c7efa"} 7.0021607e+07
etcd_network_peer_sent_failures_total{To="34e20c8e8a7de4bc"} 244
etcd_network_snapshot_send_failures{To="34e20c8e8a7de4bc"} 2
etcd_network_snapshot_send_inflights_total{To="34e20c8e8a7de4bc"} 1
etcd_server_id{server_id="b09e68810d057869"} 1
etcd_server_is_leader 1
"#;

    #[test]
    fn the_traffic_is_read_by_peer() {
        let behind =
            Traffic { sent: 3237, received: 2171, snapshots_in_flight: 1, failed_snapshots: 2 };
        let healthy = Traffic { sent: 70_021_607, received: 17852, ..Traffic::default() };
        let expected =
            [(MemberId(0x34e2_0c8e_8a7d_e4bc), behind), (MemberId(0x81a9_f1bd_1f6c_7efa), healthy)];
        assert_eq!(parse(METRICS, LEADER), Some(BTreeMap::from(expected)));
    }

    #[test]
    fn only_a_complete_answer_of_the_leader_counts() {
        assert_eq!(parse(METRICS, MemberId(7)), None);
        assert_eq!(parse(&METRICS.replace("is_leader 1", "is_leader 0"), LEADER), None);
        for length in 0..METRICS.trim_end().len() {
            assert_eq!(parse(&METRICS[..length], LEADER), None, "cut at {length}");
        }
    }
}
