//! Checks what `export` reads from the newest backup, but a recovery does not: the escrowed key and the spec.

use std::time::Duration;

use api::sidecar_protocol::attachments::SPEC;
use archive::formats::layout::{BackupId, OUTSIDE_KUBERNETES};
use archive::formats::manifest::Encryption;
use archive::restoring::attachments::read_stored;
use archive::stores::Store;
use archive::{Error, Result};
use archive_reader::Backup;
use tokio::time::Instant;

use crate::copy::escrowed;

/// A check costs two requests.
const INTERVAL: Duration = Duration::from_mins(15);

#[derive(Clone, Debug, Default)]
pub(super) struct ExportCheck {
    pub(super) problem: Option<String>,
    last: Option<(BackupId, Instant)>,
}

impl ExportCheck {
    /// Fails only if the store does.
    pub(super) async fn update(&mut self, store: &dyn Store, backup: &Backup) -> Result<()> {
        let is_known = self.last.is_some_and(|(id, at)| id == backup.id && at.elapsed() < INTERVAL);
        if is_known || backup.archive.namespace() == OUTSIDE_KUBERNETES {
            return Ok(());
        }
        self.problem = match problem(store, backup).await {
            Ok(problem) => problem.map(str::to_owned),
            Err(error @ (Error::NotFound(_) | Error::Damaged { .. })) => Some(error.to_string()),
            Err(error) if error.is_inaccessible() => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        self.last = Some((backup.id, Instant::now()));
        Ok(())
    }
}

async fn problem(store: &dyn Store, backup: &Backup) -> Result<Option<&'static str>> {
    let encryption = backup.encryption.as_ref();
    if !Encryption::is_current(encryption, &store.keys()) {
        return Ok(Some("it lacks the present key or escrow recipients"));
    }
    escrowed(store, &backup.archive, backup.id, encryption).await?;
    match backup.attachments.as_ref().filter(|it| it.names().any(|name| name == SPEC)) {
        Some(attached) => {
            read_stored(store, &backup.archive, backup.id, attached).await?;
            Ok(attached.problem().map(|_| "its attached files are incomplete"))
        }
        None => Ok(encryption.map(|_| "it has no saved spec")),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use archive::base::digest::Digest;
    use archive::formats::keyed::Keyed;
    use archive::formats::layout::{ATTACHMENTS, ArchivePath, ESCROWED_KEYS};
    use archive::stores::objects::Objects;
    use archive::writing::attempt::Attempt;
    use encryption::Keys;
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::clock::Clock;
    use crate::cluster_archive::ClusterArchive;
    use crate::scheduler::tests::world::{GZIPPED, manifest};

    const ESCROW: &str = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";

    fn new_key() -> Keys {
        Keys::parse("a test", Keys::generate().as_bytes()).unwrap()
    }

    /// An encrypted backup with a spec and an escrowed key, in a store without keys, and its keys.
    async fn stored() -> (Arc<Objects>, Keys, Backup) {
        let keys = new_key().with_escrow(vec![ESCROW.parse().unwrap()]).unwrap();
        let objects = Arc::new(Objects::memory());
        let path = ArchivePath::new("shop", "kv", "u-1").unwrap();
        let keyed = Keyed::new(objects.clone(), keys.clone());
        let archive = ClusterArchive::new(keyed, path.clone(), "memory://", Clock::system());
        let time = Timestamp::from_second(1_795_000_000).unwrap();
        let mut manifest = manifest(&path, 7, time, time);
        let attempt = Attempt::begin(archive.store().clone(), path.clone(), time).await.unwrap();
        let mut upload = attempt.upload(None).await.unwrap();
        upload.write(GZIPPED.into()).await.unwrap();
        upload.finish().await.unwrap();
        attempt.seal(&mut manifest).await.unwrap();
        attempt.commit(&manifest).await.unwrap();
        let files = path.object(manifest.id, ATTACHMENTS).unwrap();
        objects.put_if_absent(&files, "sealed".into(), None).await.unwrap();
        let listed = Box::pin(archive.inventory()).await.unwrap();
        let mut backup = Backup::clone(&listed.catalog.backups[0]);
        let digest = Digest::of(b"sealed");
        let attached = json!({"sha256": digest, "files": {SPEC: digest}});
        backup.attachments = Some(serde_json::from_value(attached).unwrap());
        (objects, keys, backup)
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_or_damaged_key_or_spec_is_found_at_the_next_check() {
        for (name, is_damaged) in [
            (ESCROWED_KEYS, false),
            (ESCROWED_KEYS, true),
            (ATTACHMENTS, false),
            (ATTACHMENTS, true),
        ] {
            let (objects, keys, backup) = Box::pin(stored()).await;
            let (store, mut check) = (Keyed::new(objects.clone(), keys), ExportCheck::default());
            check.update(&store, &backup).await.unwrap();
            let key = backup.archive.object(backup.id, name).unwrap();
            objects.delete(&key).await.unwrap();
            if is_damaged {
                objects.put_if_absent(&key, "x".into(), None).await.unwrap();
            }
            check.update(&store, &backup).await.unwrap();
            assert_eq!(check.problem, None, "the store is not asked again yet");
            tokio::time::advance(INTERVAL).await;
            check.update(&store, &backup).await.unwrap();
            assert!(check.problem.is_some(), "{name} {is_damaged}");
        }
    }

    #[tokio::test]
    async fn a_backup_needs_the_present_keys_and_a_spec() {
        let (objects, keys, mut backup) = Box::pin(stored()).await;
        let without_escrow = Keys::parse("a test", keys.to_key_file().as_bytes()).unwrap();
        for other in [new_key(), without_escrow] {
            let found = problem(&Keyed::new(objects.clone(), other), &backup).await.unwrap();
            assert!(found.unwrap().contains("present key"));
        }
        backup.attachments = None;
        let found = problem(&Keyed::new(objects, keys), &backup).await.unwrap();
        assert_eq!(found, Some("it has no saved spec"));
    }
}
