//! Reads one archive from a backup sidecar.

use std::collections::BTreeSet;
use std::sync::Arc;

use archive::base::digest::Digest;
use archive::formats::authenticity;
use archive::formats::layout::{ArchivePath, BackupId, OUTSIDE_KUBERNETES};
use archive::formats::log::{MAX_PIECE_SIZE, Run, Step};
use archive::formats::manifest::Manifest;
use archive::listing::{catalogue::Committed, log::Source};
use archive::restoring::download::{Origin, retry};
use archive::{Error, Result};
use async_trait::async_trait;
use bytes::Bytes;
use encryption::Keys;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use sidecar_client::{Body, SidecarClient, SidecarError};

use super::{ArchiveSource, Row};
use crate::inventory::backup::Backup;
use crate::sources::log_listing::LogListing;

/// The archive of a sidecar's own cluster, or of an earlier cluster with the same name.
#[derive(Clone, Debug)]
pub struct SidecarSource {
    client: SidecarClient,
    uid: Option<String>,
    keys: Keys,
}

impl SidecarSource {
    /// Without a UID, the sidecar's own cluster is meant.
    pub fn new(client: SidecarClient, uid: Option<&str>) -> Self {
        Self { client, uid: uid.map(str::to_owned), keys: Keys::default() }
    }

    /// The keys for encrypted backups. The sidecar sends their data as it is stored, but decrypts the change log.
    #[must_use]
    pub fn with_keys(self, keys: Keys) -> Self {
        Self { keys, ..self }
    }

    fn uid(&self) -> Option<&str> {
        self.uid.as_deref()
    }

    /// Makes a small call, with retries.
    async fn ask<T, F>(&self, call: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T, SidecarError>>,
    {
        let url = self.client.url();
        retry(|| futures::TryFutureExt::map_err(call(), |error| translate(url, error))).await
    }

    fn stream(&self, body: Body) -> BoxStream<'static, Result<Bytes>> {
        let url = self.client.url().to_owned();
        body.into_stream().map_err(move |error| translate(&url, error)).boxed()
    }
}

/// Only the sidecar knows the cluster's name, and this source never looks at a path. So the names are placeholders.
fn path(uid: &str) -> Result<ArchivePath> {
    ArchivePath::new(OUTSIDE_KUBERNETES, "served", uid)
}

#[async_trait]
impl ArchiveSource for SidecarSource {
    fn name(&self) -> String {
        self.client.url().to_owned()
    }

    fn url(&self) -> &str {
        self.client.url()
    }

    fn only_archive(&self) -> Option<ArchivePath> {
        path(self.uid().unwrap_or("own")).ok()
    }

    async fn list(&self) -> Result<Vec<Row>> {
        let list = match self.uid {
            Some(_) => self.ask(|| self.client.all_backups()).await?,
            None => self.ask(|| self.client.list()).await?,
        };
        let rows = list.backups.into_iter();
        rows.filter(|it| self.uid().is_none_or(|uid| it.cluster_uid == uid))
            .map(|it| Ok(Row::Described(Arc::new(Backup::served(path(&it.cluster_uid)?, it)?))))
            .collect()
    }

    fn selects(&self, archive: &ArchivePath) -> bool {
        self.uid.as_deref().is_none_or(|uid| uid == archive.uid())
    }

    /// Without a UID the sidecar's own cluster is meant, and the sidecar is not asked about others.
    async fn namesakes(&self) -> Result<Vec<Backup>> {
        let Some(own) = self.uid() else { return Ok(Vec::new()) };
        let mut seen = BTreeSet::from([own.to_owned()]);
        let mut newest = Vec::new();
        for stored in self.ask(|| self.client.all_backups()).await?.backups {
            if !seen.insert(stored.cluster_uid.clone()) {
                continue;
            }
            let other = Self::new(self.client.clone().without_pins(), Some(&stored.cluster_uid));
            let other = other.with_keys(self.keys.clone());
            let mut backup = Backup::served(path(&stored.cluster_uid)?, stored)?;
            // Without the manifest, which may need another key, clocks and revisions decide.
            let committed = other.manifest(&backup.archive, backup.id).await.ok();
            backup.follows = committed.and_then(|it| it.manifest.follows.into_valid());
            newest.push(backup);
        }
        Ok(newest)
    }

    async fn why_empty(&self) -> String {
        format!("{} has no such backup", self.name())
    }

    async fn manifest(&self, _: &ArchivePath, id: BackupId) -> Result<Committed> {
        let (name, what) = (id.to_string(), format!("backup {id}"));
        let bytes = self.ask(|| self.client.manifest(&name, self.uid())).await?;
        let manifest = Manifest::from_bytes(&what, &bytes)?;
        if manifest.id != id {
            return Err(Error::damaged(
                what,
                format!("its manifest belongs to backup {}", manifest.id),
            ));
        }
        authenticity::check_manifest(&self.keys, &what, &manifest, &bytes)?;
        Ok(Committed { manifest, digest: Digest::of(&bytes) })
    }

    /// The sidecar pins every backup that a client reads.
    async fn pin(&self, _: &ArchivePath, _: BackupId) -> Result<()> {
        Ok(())
    }

    async fn reserve_revisions(&self, id: BackupId, restore: u64) -> Result<Option<u64>> {
        let (id, by) = (id.to_string(), format!("{restore:016x}"));
        let first = self.ask(|| self.client.reserve_revisions(&id, self.uid(), &by)).await?;
        Ok(Some(first.unsigned_abs()))
    }

    fn data(&self, _: &ArchivePath, manifest: &Manifest) -> Result<Arc<dyn Origin>> {
        Ok(Arc::new(Data { source: self.clone(), id: manifest.id, size: manifest.stored.size }))
    }

    async fn written(&self, _: &ArchivePath, manifest: &Manifest) -> Option<Timestamp> {
        let id = manifest.id.to_string();
        let headers = self.ask(|| self.client.data_headers(&id, self.uid())).await.ok()?;
        DateTimeParser::new().parse_timestamp(headers.last_modified()?).ok()
    }

    fn log(&self, _: &ArchivePath) -> Arc<dyn Source> {
        Arc::new(self.clone())
    }
}

#[async_trait]
impl Source for SidecarSource {
    async fn runs(&self) -> Result<Vec<Run>> {
        let listing = self.client.log::<LogListing>(self.uid()).await;
        listing.map_err(|error| translate(self.url(), error))?.into_runs()
    }

    async fn piece(&self, step: &Step) -> Result<BoxStream<'static, Result<Bytes>>> {
        let (run, piece) = (step.run.to_string(), step.piece.to_string());
        let body = self.client.piece(&run, &piece, self.uid()).await;
        let stream = self.stream(body.map_err(|error| translate(self.url(), error))?);
        // The sidecar of an earlier release sends a piece of any size.
        let mut left = MAX_PIECE_SIZE;
        let counted = stream.map(move |bytes| {
            let bytes = bytes?;
            let rest = u64::try_from(bytes.len()).ok().and_then(|size| left.checked_sub(size));
            let problem = || format!("it has more than the limit of {MAX_PIECE_SIZE} bytes");
            left = rest.ok_or_else(|| Error::damaged(format!("{run}/{piece}"), problem()))?;
            Ok(bytes)
        });
        Ok(counted.boxed())
    }
}

struct Data {
    source: SidecarSource,
    id: BackupId,
    /// The size in the manifest.
    size: u64,
}

#[async_trait]
impl Origin for Data {
    async fn read(&self, from: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        let (source, url) = (&self.source, self.source.url());
        let body = source.client.data(&self.id.to_string(), source.uid(), from).await;
        let body = body.map_err(|error| translate(url, error))?;
        match body.extent() {
            Some((start, size)) if start == from && size == self.size => Ok(source.stream(body)),
            Some((start, size)) if start == from => Err(Error::damaged(
                format!("backup {}", self.id),
                format!("it has {size} bytes, but its manifest says {}", self.size),
            )),
            _ => Err(other(url, format!("the response does not start at byte {from}"))),
        }
    }

    fn keys(&self) -> Keys {
        self.source.keys.clone()
    }
}

/// The same errors as from a store, so that callers need not know the source.
fn translate(url: &str, error: SidecarError) -> Error {
    match error {
        SidecarError::Timeout(_) => Error::Timeout(format!("asking {url}")),
        SidecarError::Unreachable(why) => Error::ServerUnreachable { url: url.to_owned(), why },
        SidecarError::Refused { status, reason, message } => match (&*reason, status.as_u16()) {
            ("Damaged", _) | (_, 416) => Error::damaged(url, message),
            ("KeyMissing", _) => Error::KeyMissing(message),
            ("NotEncrypted", _) => Error::NotEncrypted(message),
            ("Inaccessible", _) => Error::Inaccessible(message),
            ("OtherName", _) => Error::OtherName(message),
            (_, 404) => Error::NotFound(message),
            (_, 401 | 403) => Error::Credentials { store: url.to_owned(), answer: message },
            (_, 429 | 500..) => Error::Unavailable(message),
            _ => other(url, message),
        },
        error => other(url, error.to_string()),
    }
}

fn other(url: &str, detail: String) -> Error {
    Error::Other { what: format!("asking {url}"), detail }
}
