//! A cluster of real etcd processes in a folder of its own.

use std::time::Duration;

use etcd::{Endpoint, Error, MemberClient, Timeouts};
use tempfile::TempDir;

use crate::{
    member::{Place, Process},
    programs::Version,
    waiting::until,
};

/// The limits of the tests' clients: longer than the defaults, since the machine may be busy.
pub const TIMEOUTS: Timeouts = Timeouts {
    connect: Duration::from_secs(10),
    read: Duration::from_secs(10),
    change: Duration::from_secs(8),
    kv: Duration::from_secs(20),
};

/// Dropping the cluster ends its processes.
pub struct Cluster {
    pub members: Vec<Process>,
    pub(crate) version: Version,
    // Dropped last: the processes above write into the folder.
    folder: TempDir,
}

impl Cluster {
    /// Starts `size` members at once and waits until they agree on a leader.
    pub async fn start(version: Version, size: usize) -> Self {
        Self::start_with(version, size, &[]).await
    }

    /// Like [`Self::start`], with more flags for each member.
    pub async fn start_with(version: Version, size: usize, more: &[&str]) -> Self {
        let places: Vec<_> = (0..size).map(|n| Place::new(&format!("quince-{n}"))).collect();
        Self::start_at(version, &places, more).await
    }

    /// Like [`Self::start_with`], at addresses that the test has chosen.
    pub async fn start_at(version: Version, places: &[Place], more: &[&str]) -> Self {
        let initial = initial_cluster(places);
        let flags = [&["--initial-cluster", &initial], more].concat();
        let folder = tempfile::tempdir().unwrap();
        let members = places
            .iter()
            .map(|place| Process::start(version, place, folder.path(), &flags))
            .collect();
        let cluster = Self { members, version, folder };
        cluster.wait_until_serving().await;
        cluster
    }

    /// Starts the process of a member that was added at `place`.
    pub fn join(&mut self, place: &Place) {
        let mut places: Vec<_> = self.members.iter().map(|m| m.place.clone()).collect();
        places.push(place.clone());
        let initial = initial_cluster(&places);
        let flags = ["--initial-cluster", &initial, "--initial-cluster-state", "existing"];
        self.members.push(Process::start(self.version, place, self.folder.path(), &flags));
    }

    /// A client of the member with that index.
    pub async fn client(&self, index: usize) -> MemberClient {
        self.client_within(index, TIMEOUTS).await
    }

    /// Like [`Self::client`], with other timeouts.
    pub async fn client_within(&self, index: usize, timeouts: Timeouts) -> MemberClient {
        let url = self.members[index].place.client_url.clone();
        connect(&url, timeouts).await
    }

    /// The index of the member that reports itself as the leader.
    pub async fn leader(&self) -> usize {
        for index in 0..self.members.len() {
            let status = self.client(index).await.status().await.unwrap();
            if status.leader == Some(status.member_id) {
                return index;
            }
        }
        panic!("no member says that it leads");
    }

    async fn wait_until_serving(&self) {
        for index in 0..self.members.len() {
            let client = self.client(index).await;
            until("every member has published its name", async || {
                let list = client.member_list().await.ok()?;
                list.members.iter().all(|member| !member.name.is_empty()).then_some(())
            })
            .await;
            // A new member may have the storage version of 3.5 for four seconds. Tests compare the versions in
            // their backups.
            until("the member has the storage version of its etcd", async || {
                let stored = client.status().await.ok()?.storage_version;
                let minor = self.version.minor();
                (self.version == Version::V3_5 || stored.starts_with(minor)).then_some(())
            })
            .await;
        }
    }
}

/// Connects to a member that is starting.
pub async fn connect(url: &str, timeouts: Timeouts) -> MemberClient {
    let endpoint = Endpoint { url: url.to_owned(), server_name: None };
    until(&format!("{url} accepts connections"), async || {
        Box::pin(MemberClient::connect(&endpoint, &timeouts)).await.ok()
    })
    .await
}

/// Repeats a change until etcd answers, also with an error. etcd 3.5 sometimes does not answer a change that comes
/// within milliseconds of the one before (<https://github.com/etcd-io/etcd/issues/15528>). Only tests are so fast.
pub async fn answered<T>(mut change: impl AsyncFnMut() -> Result<T, Error>) -> Result<T, Error> {
    until("etcd answers the change", async || match change().await {
        Err(Error::Timeout(_)) => None,
        answer => Some(answer),
    })
    .await
}

fn initial_cluster(places: &[Place]) -> String {
    let entries: Vec<_> =
        places.iter().map(|place| format!("{}={}", place.name, place.peer_url)).collect();
    entries.join(",")
}
