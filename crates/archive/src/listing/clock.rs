//! The clock of the store.
//!
//! The local clock may be a day ahead or behind. So before a deletion, ages are computed with the times of the
//! store alone: the time at which an object was written, and the present time.

use bytes::Bytes;
use jiff::Timestamp;

use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::layout::removing,
    stores::{Store, retry},
};

/// How often a probe is written if other processes keep deleting it.
const ATTEMPTS: u32 = 10;

/// The present time of the store. A bucket reports it in its answers, so nothing is written that a retention policy
/// would lock. Other stores get a probe in this folder, which is deleted again. The local time only names the probe.
pub(crate) async fn now(store: &dyn Store, folder: &Key, local: Timestamp) -> Result<Timestamp> {
    let absent = folder.join("clock")?;
    if let Some(time) = retry(|| store.now(&absent)).await? {
        return Ok(time);
    }
    let probe = removing(folder, local)?;
    let time = write_probe(store, &probe).await?;
    if let Err(error) = store.delete(&probe).await {
        tracing::debug!(
            target: "archive::clock",
            "cannot delete the object that probed the store's clock: {error}"
        );
    }
    Ok(time)
}

/// The probe is empty, so that it fits on a full disk. Another process uses the same probe in the same second. That
/// shows the same time, but may be deleted before it is read.
async fn write_probe(store: &dyn Store, probe: &Key) -> Result<Timestamp> {
    let mut attempt = 1;
    loop {
        retry(|| store.put_if_absent(probe, Bytes::new(), None)).await?;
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
