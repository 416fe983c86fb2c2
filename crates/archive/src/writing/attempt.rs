//! Writes one backup: reserves a folder, uploads the data, commits.
//!
//! ```text
//! begin: attempt.json ──> upload: data.db.gz ──> commit: manifest-<revision>.json
//! ```
//!
//! Each folder has one writer. If two writers begin in the same second, the second one uses the folder of the next
//! second. If a writer is killed before the commit, no list shows the backup, and [`crate::deleting::abandoned`] removes it
//! after a day.

use std::sync::Arc;

use bytes::Bytes;
use encryption::Encryptor;
use jiff::{SignedDuration, Timestamp};

use crate::{
    base::{digest::Digest, key::Key, time},
    error::{Error, Result},
    formats::{
        attachments::Files,
        encoding::Encoding,
        layout::{
            ATTACHMENTS, ATTEMPT, ArchivePath, BackupId, DATA, ENCRYPTED_DATA, ESCROWED_KEYS,
        },
        manifest::{ENCRYPTED_FORMAT, Encryption, Escrowed, Field, Manifest},
        signature,
    },
    listing::catalogue,
    stores::{Put, Span, Store, Upload, retry},
};

/// How many seconds are tried to find a free folder.
const TRIES: i64 = 60;
/// The object that reserves a folder has only a few bytes.
const MAX_ATTEMPT_SIZE: u64 = 1 << 10;

/// A folder that is reserved for one writer.
#[derive(Debug)]
pub struct Attempt {
    store: Arc<dyn Store>,
    archive: ArchivePath,
    start: Timestamp,
    /// The content of `attempt.json`, unique for each attempt.
    own: Bytes,
}

impl Attempt {
    /// Reserves the folder of this second, or of the next one that is free.
    pub async fn begin(
        store: Arc<dyn Store>,
        archive: ArchivePath,
        now: Timestamp,
    ) -> Result<Self> {
        // Random, because a second put of the same bytes would count as a success.
        let own =
            Bytes::from(format!("{{\"format\":1,\"attempt\":\"{:016x}\"}}\n", fastrand::u64(..)));
        for later in 0..TRIES {
            let start = time::whole_second(now).checked_add(SignedDuration::from_secs(later));
            let start = start.map_err(|error| Error::BadInput(format!("the clock: {error}")))?;
            let key = archive.backup(start)?.join(ATTEMPT)?;
            let put = || store.put_if_absent(&key, own.clone(), None);
            if retry(put).await? == Put::Created {
                return Ok(Self { store, archive, start, own });
            }
        }
        Err(Error::AlreadyExists(format!("a backup for each of the {TRIES} s from {now} on")))
    }

    /// The start of the backup in whole seconds, which names the folder.
    pub fn start(&self) -> Timestamp {
        self.start
    }

    /// The ID of the backup, as soon as its last revision is known.
    pub fn id(&self, revision: u64) -> BackupId {
        BackupId::new(revision, self.start)
    }

    /// Begins the upload of the data.
    pub async fn upload(&self, lock_until: Option<Timestamp>) -> Result<Box<dyn Upload>> {
        self.store.begin_upload(&self.data()?, lock_until).await
    }

    fn data(&self) -> Result<Key> {
        let name = if self.store.keys().is_empty() { DATA } else { ENCRYPTED_DATA };
        self.archive.object(self.id(0), name)
    }

    /// The stage between gzip and the upload, if the store has keys.
    pub fn encryptor(&self) -> Result<Option<Encryptor>> {
        let (keys, data) = (self.store.keys(), self.data()?);
        let encryptor = keys.current().map(|id| keys.encryptor(id, data.as_str())).transpose();
        encryptor.map_err(|error| Error::encrypting(&data, &error))
    }

    /// If the store has keys, stores the key file for the escrow recipients, and turns the manifest into that of an
    /// encrypted backup.
    pub async fn seal(&self, manifest: &mut Manifest) -> Result<()> {
        let keys = self.store.keys();
        let Some(key) = keys.current() else { return Ok(()) };
        let mut encryption = Encryption { key, escrow: None };
        if !keys.escrow().is_empty() {
            let path = self.archive.object(manifest.id, ESCROWED_KEYS)?;
            let bytes =
                Bytes::from(keys.escrowed().map_err(|error| Error::encrypting(&path, &error))?);
            let put = || self.store.put_if_absent(&path, bytes.clone(), manifest.locked_until);
            if retry(put).await? == Put::AlreadyThere {
                return Err(Error::AlreadyExists(path.to_string()));
            }
            let recipients = keys.escrow().iter().map(encryption::Escrow::hash).collect();
            encryption.escrow = Some(Escrowed { recipients, sha256: Digest::of(&bytes) });
        }
        manifest.encryption = Field::new(encryption);
        manifest.format = ENCRYPTED_FORMAT;
        ENCRYPTED_DATA.clone_into(&mut manifest.stored.object);
        manifest.stored.encodings = Encoding { is_encrypted: true }.names();
        // The manifest stays readable, and the spec may hold the values of environment variables.
        manifest.spec = None;
        Ok(())
    }

    /// Stores files with the backup, and records them in its manifest. Does nothing if there are none. Fails if the
    /// store has no keys.
    pub async fn attach(&self, manifest: &mut Manifest, files: &Files) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        let keys = self.store.keys();
        let key = keys.current().ok_or_else(|| Error::BadInput("attachments need a key".into()))?;
        let path = self.archive.object(manifest.id, ATTACHMENTS)?;
        let bytes = files.pack(self.start).and_then(|tar| keys.encrypt(key, path.as_str(), &tar));
        let bytes = Bytes::from(bytes.map_err(|error| Error::encrypting(&path, &error))?);
        let put = || self.store.put_if_absent(&path, bytes.clone(), manifest.locked_until);
        if retry(put).await? == Put::AlreadyThere {
            return Err(Error::AlreadyExists(path.to_string()));
        }
        manifest.attachments = Field::new(files.describe(&bytes, &keys));
        Ok(())
    }

    /// Whether the folder still belongs to this writer. In a store without conditional writes another writer may
    /// have reserved it, and a program whose clock is a day ahead may have removed it as abandoned.
    pub async fn is_ours(&self) -> Result<bool> {
        let key = self.archive.object(self.id(0), ATTEMPT)?;
        let read =
            || async { self.store.get(&key, Span::ALL).await?.bytes(MAX_ATTEMPT_SIZE).await };
        match retry(read).await {
            Ok(there) => Ok(there == self.own),
            Err(Error::NotFound(_) | Error::Damaged { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Commits the backup: when this returns, it is durable and in every list. Fails if the folder does not belong
    /// to this writer any more, or if the data does not have the size in the manifest. After an error the backup
    /// may be committed all the same, so nothing is removed then.
    pub async fn commit(self, manifest: &Manifest) -> Result<Digest> {
        if !self.is_ours().await? {
            return Err(self.taken());
        }
        let data = self.archive.object(manifest.id, &manifest.stored.object)?;
        self.check_data(&data, manifest).await?;
        let (key, mut bytes) = (self.archive.manifest(manifest.id)?, manifest.to_bytes()?);
        if let Some(encryption) = manifest.encryption.valid() {
            bytes = signature::sign(&self.store.keys(), encryption.key, &key, &bytes)?;
        }
        // With retries, because a failure of this small call loses the whole backup. A second put of the same bytes
        // does no harm.
        let put = || self.store.put_if_absent(&key, bytes.clone(), manifest.locked_until);
        if retry(put).await? == Put::AlreadyThere {
            return Err(Error::AlreadyExists(key.to_string()));
        }
        // A program that removes this folder as abandoned deletes the data last, after a check for a manifest.
        self.check_data(&data, manifest).await?;
        Ok(Digest::of(&bytes))
    }

    async fn check_data(&self, data: &Key, manifest: &Manifest) -> Result<()> {
        let there = retry(|| self.store.head(data)).await?.size;
        if there == manifest.stored.size {
            return Ok(());
        }
        let problem = format!("it has {there} bytes, but {} were stored", manifest.stored.size);
        Err(Error::damaged(data, problem))
    }

    /// The error for a folder that belongs to another writer.
    pub fn taken(&self) -> Error {
        Error::AlreadyExists(format!("another attempt at {}", time::print(self.start)))
    }

    /// Tries to remove what was stored so far; [`crate::deleting::abandoned`] removes the rest after a day. Removes nothing
    /// that may belong to another writer: if `cause` says that an object exists already, if the folder belongs to
    /// another writer, or if it has a manifest.
    pub async fn give_up(self, cause: Option<&Error>) {
        let is_foreign = matches!(cause, Some(Error::AlreadyExists(_)));
        if is_foreign || !self.is_ours().await.unwrap_or(false) || self.may_be_listed().await {
            return;
        }
        let keys = [self.data(), self.archive.object(self.id(0), ATTEMPT)];
        for key in keys.into_iter().flatten() {
            let _left_for_later = self.store.delete(&key).await;
        }
    }

    async fn may_be_listed(&self) -> bool {
        let listed = catalogue::list_in(&*self.store, &self.archive, self.start).await;
        listed.map_or(true, |listed| !listed.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::stores::objects::Objects;

    fn memory() -> Arc<dyn Store> {
        Arc::new(Objects::memory())
    }

    async fn begin(store: &Arc<dyn Store>) -> Attempt {
        Attempt::begin(store.clone(), fixture::archive(), fixture::at("10:00:00")).await.unwrap()
    }

    async fn upload(attempt: &Attempt) {
        let mut upload = attempt.upload(None).await.unwrap();
        upload.write(Bytes::from_static(b"plums in gzip")).await.unwrap();
        upload.finish().await.unwrap();
    }

    fn manifest(attempt: &Attempt) -> Manifest {
        let mut manifest = fixture::manifest(7, &attempt.start().to_string());
        manifest.stored.size = 13;
        manifest
    }

    #[tokio::test]
    async fn two_that_begin_in_the_same_second_get_a_folder_each() {
        let store = memory();
        let (one, other) = (begin(&store).await, begin(&store).await);
        assert_eq!(one.start(), fixture::at("10:00:00"));
        assert_eq!(other.start(), fixture::at("10:00:01"));
    }

    #[tokio::test]
    async fn a_backup_is_listed_after_its_commit_and_not_before() {
        let store = memory();
        let attempt = begin(&store).await;
        upload(&attempt).await;
        let listed = async || catalogue::list(&*store, &fixture::archive()).await.unwrap();
        assert_eq!(listed().await, []);
        let said = manifest(&attempt);
        let digest = attempt.commit(&said).await.unwrap();
        let [one] = &listed().await[..] else { panic!("one backup") };
        let committed = catalogue::read(&*store, &one.archive, one.id).await.unwrap();
        assert_eq!(committed.digest, digest);
    }

    #[tokio::test]
    async fn without_its_data_in_full_nothing_is_committed() {
        let store = memory();
        let attempt = begin(&store).await;
        let said = manifest(&attempt);
        assert_eq!(attempt.commit(&said).await.unwrap_err().reason(), "NotFound");

        let attempt = begin(&store).await;
        upload(&attempt).await;
        let mut said = manifest(&attempt);
        said.stored.size = 14;
        let error = attempt.commit(&said).await.unwrap_err();
        assert!(error.to_string().ends_with("it has 13 bytes, but 14 were stored"), "{error}");
        assert_eq!(catalogue::list(&*store, &fixture::archive()).await.unwrap(), []);
    }

    #[tokio::test]
    async fn an_aborted_backup_leaves_nothing() {
        let store = memory();
        let attempt = begin(&store).await;
        upload(&attempt).await;
        attempt.give_up(None).await;
        assert_eq!(objects(&store).await, 0);
    }

    async fn objects(store: &Arc<dyn Store>) -> usize {
        let folder = fixture::archive().folder().unwrap();
        futures::StreamExt::count(store.list(&folder)).await
    }

    /// As a second writer does on a store that knows no conditions.
    async fn take_over(store: &Arc<dyn Store>, attempt: &Attempt) {
        let key = fixture::archive().object(attempt.id(0), ATTEMPT).unwrap();
        store.delete(&key).await.unwrap();
        fixture::put(&**store, key, "another's").await;
    }

    #[tokio::test]
    async fn a_loser_deletes_nothing_of_the_winner() {
        let store = memory();
        let loser = begin(&store).await;
        upload(&loser).await;
        take_over(&store, &loser).await;
        loser.give_up(None).await;
        assert_eq!(objects(&store).await, 2, "the folder is another's");

        let store = memory();
        let loser = begin(&store).await;
        upload(&loser).await;
        let refused = loser.upload(None).await.unwrap().finish().await.unwrap_err();
        loser.give_up(Some(&refused)).await;
        assert_eq!(objects(&store).await, 2, "the data is another's: {refused}");

        let store = memory();
        let one = begin(&store).await;
        upload(&one).await;
        fixture::put(&*store, fixture::archive().manifest(one.id(7)).unwrap(), "{}").await;
        one.give_up(None).await;
        assert_eq!(objects(&store).await, 3, "there is a manifest");
    }

    #[tokio::test]
    async fn in_a_folder_that_another_has_taken_nothing_is_committed() {
        let store = memory();
        let attempt = begin(&store).await;
        upload(&attempt).await;
        take_over(&store, &attempt).await;
        let said = manifest(&attempt);
        assert_eq!(attempt.commit(&said).await.unwrap_err().reason(), "AlreadyExists");
        assert_eq!(catalogue::list(&*store, &fixture::archive()).await.unwrap(), []);
    }
}
