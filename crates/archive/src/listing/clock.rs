//! The clock of the store.
//!
//! The local clock may be a day ahead or behind. So before a deletion, ages are computed with the times of the
//! store alone: the time at which an object was written, and the present time.

use bytes::Bytes;
use jiff::Timestamp;

use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::layout::clock_probe,
    stores::{Store, retry},
};

/// How often a probe is written if other processes keep deleting it.
const ATTEMPTS: u32 = 10;

/// Returns the present time of the store.
///
/// A bucket reports its time in every response, so it is asked for a key that does not exist. That writes nothing that
/// the bucket could lock against deletion. Other stores get a *probe*: a temporary object in `folder`, whose
/// modification time is the result. `local` is the local time, and only names the probe.
pub(crate) async fn now(store: &dyn Store, folder: &Key, local: Timestamp) -> Result<Timestamp> {
    let absent = folder.join("clock")?;
    if let Some(time) = retry(|| store.now(&absent)).await? {
        return Ok(time);
    }
    let probe = clock_probe(folder, local)?;
    let time = write_probe(store, &probe).await?;
    if let Err(error) = store.delete(&probe).await {
        tracing::debug!(
            target: "archive::clock",
            "cannot delete the object that probed the store's clock: {error}"
        );
    }
    Ok(time)
}

/// Writes the probe and returns its modification time. The probe is empty, so that it fits on a full disk.
///
/// Processes that ask in the same second share one probe. If another process deletes it before it is read, it is
/// written again.
async fn write_probe(store: &dyn Store, probe: &Key) -> Result<Timestamp> {
    let lock_until = None;
    let mut attempt = 1;
    loop {
        retry(|| store.put_if_absent(probe, Bytes::new(), lock_until)).await?;
        match retry(|| store.head(probe)).await {
            Err(Error::NotFound(_)) if attempt < ATTEMPTS => attempt += 1,
            read => return Ok(read?.modified),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::try_join_all;

    use super::*;
    use crate::stores::Timeouts;
    use crate::stores::files::Files;

    #[tokio::test]
    async fn several_writers_can_probe_one_folder_in_the_same_second() {
        let root = tempfile::tempdir().unwrap();
        let store = Files::open(root.path(), Timeouts::default()).await.unwrap();
        let folder: Key = "log".parse().unwrap();
        store.put_if_absent(&folder.join("piece").unwrap(), Bytes::new(), None).await.unwrap();
        for _ in 0..20 {
            let probes = (0..8).map(|_| now(&store, &folder, Timestamp::UNIX_EPOCH));
            try_join_all(probes).await.unwrap();
        }
    }
}
