//! What commands refuse if the stored verdicts cannot be listed.

use std::sync::Arc;

use archive::choosing::moment::Moment;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::lineage::{Lineage, Verdict};
use archive::formats::manifest::Manifest;
use archive::listing::{catalogue::Committed, inventory::Listing, log::Source};
use archive::restoring::download::Origin;
use archive::{Error, Result};
use archive_reader::{ArchiveSource, FileOptions, FileSource, Reader, Row, Target};
use async_trait::async_trait;
use jiff::Timestamp;
use snapshot::build::Builder;

/// One backup, whose manifest names an earlier etcd.
#[derive(Debug)]
struct Unlisted {
    file: FileSource,
    verdict: Option<Verdict>,
}

#[async_trait]
impl ArchiveSource for Unlisted {
    async fn names(&self) -> Result<Option<Listing>> {
        Err(Error::Unavailable("the store".to_owned()))
    }

    async fn manifest(&self, archive: &ArchivePath, id: BackupId) -> Result<Committed> {
        let mut committed = self.file.manifest(archive, id).await?;
        let mut lineage = Lineage::first(id).next("earlier", id, id);
        if let Some(verdict) = self.verdict {
            lineage.add(0, verdict);
        }
        committed.manifest.lineage = Some(lineage).into();
        Ok(committed)
    }

    fn name(&self) -> String {
        self.file.name()
    }

    fn url(&self) -> &str {
        self.file.url()
    }

    fn only_archive(&self) -> Option<ArchivePath> {
        self.file.only_archive()
    }

    async fn list(&self) -> Result<Vec<Row>> {
        self.file.list().await
    }

    async fn why_empty(&self) -> String {
        self.file.why_empty().await
    }

    async fn pin(&self, _: &ArchivePath, _: BackupId) -> Result<()> {
        Ok(())
    }

    fn data(&self, archive: &ArchivePath, manifest: &Manifest) -> Result<Arc<dyn Origin>> {
        self.file.data(archive, manifest)
    }

    async fn written(&self, _: &ArchivePath, _: &Manifest) -> Option<Timestamp> {
        None
    }

    fn log(&self, archive: &ArchivePath) -> Arc<dyn Source> {
        self.file.log(archive)
    }
}

#[tokio::test]
async fn a_doubt_in_the_manifest_stands_if_the_listing_fails() {
    let snapshot = tempfile::NamedTempFile::new().unwrap();
    let mut builder = Builder::new(snapshot.reopen().unwrap(), 4096).unwrap();
    builder.bucket(b"key").unwrap();
    builder.bucket(b"meta").unwrap();
    builder.finish().unwrap();
    let file = FileSource::open(snapshot.path(), FileOptions::new(None, false)).await.unwrap();
    let target = Target::new(None, Some(Moment::Time("2100-01-01T00:00:00Z".parse().unwrap())));
    for (verdict, objects) in
        [(None, true), (Some(Verdict::Unrelated), true), (Some(Verdict::Restored), false)]
    {
        let reader = Reader::new(Unlisted { file: file.clone(), verdict });
        let objection = reader.objection(&Box::pin(reader.plan(target)).await.unwrap());
        assert_eq!(
            objection.map(|it| it.contains("--uid earlier")),
            objects.then_some(true),
            "{verdict:?}"
        );
    }
}
