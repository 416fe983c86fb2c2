//! The etcd cluster that the operator has announced after a restore.

use tokio::sync::watch;
use tokio::time::Instant;

use super::announced_cluster::{AnnouncedCluster, VALID_FOR};
use super::announcement_file::AnnouncementFile;

/// The last announcement and its time. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Announced {
    last: watch::Sender<Option<(AnnouncedCluster, Instant)>>,
    file: Option<AnnouncementFile>,
}

impl Announced {
    /// Announcements are also written to this file.
    pub fn shared_through(file: AnnouncementFile) -> Self {
        Self { file: Some(file), ..Self::default() }
    }

    /// Returns whether this is another cluster than in the last announcement.
    pub fn set(&self, cluster: AnnouncedCluster) -> bool {
        if let Some(Err(error)) = self.file.as_ref().map(|file| file.write(&cluster)) {
            tracing::warn!(
                "commands in this pod may not find the restored cluster for a minute: {error}"
            );
        }
        self.last.send_if_modified(|last| {
            let is_new = last.as_ref().is_none_or(|(last, _)| last.id != cluster.id);
            *last = Some((cluster, Instant::now()));
            is_new
        })
    }

    /// `None` once the announcement has expired.
    pub fn current(&self) -> Option<AnnouncedCluster> {
        let (cluster, time) = self.last.borrow().clone()?;
        (time.elapsed() < VALID_FOR).then_some(cluster)
    }

    /// Completes once another cluster is announced after this call, even if it is awaited only later.
    pub fn next(&self) -> impl Future<Output = ()> + Send + use<> {
        let sender = self.last.clone();
        let mut receiver = sender.subscribe();
        async move {
            // This cannot fail while a sender exists.
            receiver.changed().await.ok();
            drop(sender);
        }
    }
}

#[cfg(test)]
mod tests {
    use etcd::ClusterId;
    use futures::FutureExt;

    use super::*;

    fn cluster(id: u64) -> AnnouncedCluster {
        AnnouncedCluster { id: ClusterId(id), endpoints: Vec::new() }
    }

    #[tokio::test(start_paused = true)]
    async fn a_repeated_announcement_lasts_longer_and_wakes_nobody() {
        let announced = Announced::default();
        let first = announced.next();
        assert!(announced.set(cluster(7)));
        assert!(first.now_or_never().is_some());

        tokio::time::sleep(VALID_FOR / 2).await;
        let second = announced.next();
        assert!(!announced.set(cluster(7)));
        assert!(second.now_or_never().is_none());
        tokio::time::sleep(VALID_FOR / 2).await;
        assert_eq!(announced.current(), Some(cluster(7)));
        tokio::time::sleep(VALID_FOR / 2).await;
        assert_eq!(announced.current(), None);
    }
}
