//! The address of a member, and the timeouts for calls.

use std::time::Duration;

/// One member's client address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The URL, such as `http://10.244.1.5:2379`. The operator uses pod IPs: if the name of a new pod is looked up
    /// too early, DNS caches "no such host" for half a minute. With certificates it is an https URL.
    pub url: String,
    /// The host name of the member. Requests contain it instead of the IP, and with TLS the certificate must be for it.
    pub server_name: Option<String>,
}

/// The timeouts for calls, from the request to the complete answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// Opening the connection.
    pub connect: Duration,
    /// Reading: status, member list, alarms.
    pub read: Duration,
    /// Changing the membership, the leader, alarms or users, and logging in. Longer than a read, because a majority
    /// must write to disk.
    pub change: Duration,
    /// Reading and writing keys, per request.
    pub kv: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(2),
            read: Duration::from_secs(2),
            change: Duration::from_secs(5),
            kv: Duration::from_secs(5),
        }
    }
}
