//! The same archives and targets for `spec.restore`, an `EtcdRestore` and `etcd-restore-init run`.

use std::sync::Arc;

use archive::formats::keyed::Keyed;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::stores::{Store, objects::Objects};
use archive::writing::attempt::Attempt;
use encryption::Keys;
use jiff::{SignedDuration, Timestamp};

use super::*;
use crate::{Reader, Scope, StoreSource, input};

const MANIFEST: &[u8] = include_bytes!(
    "../../../../../backup-sidecar/tests/golden/archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json"
);
const RAISED: u64 = 1_000_000_900;

fn new_keys() -> Keys {
    Keys::parse("the keys", Keys::generate().as_bytes()).unwrap()
}

/// A store, and the keys with which it is written and read.
struct Site {
    store: Arc<dyn Store>,
    keys: Keys,
}

impl Site {
    fn new(keys: Keys) -> Self {
        Self { store: Arc::new(Objects::memory()), keys }
    }

    fn keyed(&self) -> Arc<dyn Store> {
        Arc::new(Keyed::new(self.store.clone(), self.keys.clone()))
    }

    /// A backup that takes 40 seconds. Returns the key of its data.
    async fn back_up(&self, uid: &str, revision: u64, minute: u32) -> archive::base::key::Key {
        let archive = ArchivePath::new("shop", "kv", uid).unwrap();
        let start: Timestamp = format!("2020-01-01T03:{minute:02}:00Z").parse().unwrap();
        let mut manifest = Manifest::from_bytes("golden", MANIFEST).unwrap();
        manifest.id = BackupId::new(revision, start);
        manifest.cluster.uid = uid.to_owned();
        manifest.revision = revision;
        manifest.cluster.etcd_cluster_id.0 += u64::from(revision >= RAISED);
        manifest.compact_revision = if revision >= RAISED { RAISED } else { 1 };
        manifest.started = start;
        manifest.finished = start + SignedDuration::from_secs(40);
        manifest.stored.size = 5;
        let attempt = Attempt::begin(self.keyed(), archive.clone(), start).await.unwrap();
        let mut upload = attempt.upload(None).await.unwrap();
        upload.write("plums".into()).await.unwrap();
        upload.finish().await.unwrap();
        attempt.seal(&mut manifest).await.unwrap();
        attempt.commit(&manifest).await.unwrap();
        archive.object(manifest.id, &manifest.stored.object).unwrap()
    }

    fn reader(&self, uid: Option<&str>) -> Reader {
        Reader::new(StoreSource::new(self.keyed(), "", Scope::new(Some("shop"), Some("kv"), uid)))
    }

    async fn plan(&self, target: Target, uid: Option<&str>) -> Result<RestorePlan> {
        Box::pin(self.reader(uid).plan(target)).await.map_err(|error| match error {
            crate::Error::Store(error) => error,
            refusal => Error::NotFound(refusal.to_string()),
        })
    }

    async fn select(&self, moment: &str, uid: Option<&str>, purpose: Purpose) -> Result<Selection> {
        let target = target(moment);
        let catalog = self.reader(None).catalog().await.unwrap();
        let plan = |uid: String| async move { self.plan(target, Some(&uid)).await };
        catalog.select(target, uid, purpose, plan).await
    }

    /// What `spec.restore`, an `EtcdRestore` and `run` do. The last two restore an inexact moment only with consent.
    async fn results(&self, moment: &str, uid: Option<&str>) -> [String; 3] {
        let new_cluster = in_words(self.select(moment, uid, Purpose::NewCluster).await);
        let in_place = match self.select(moment, uid, Purpose::InPlace).await {
            Ok(Selection::Found(found)) => {
                plan_in_words(self.plan(target(moment), Some(&found.backup.cluster_uid)).await)
            }
            other => in_words(other),
        };
        [new_cluster, in_place, plan_in_words(self.plan(target(moment), uid).await)]
    }

    async fn check(&self, table: &[(&str, Option<&str>, [&str; 3])]) {
        for (moment, uid, expected) in table {
            assert_eq!(self.results(moment, *uid).await, *expected, "{moment} of {uid:?}");
        }
    }
}

fn target(moment: &str) -> Target {
    Target { or_earlier: true, ..input::moment(moment).unwrap() }
}

fn in_words(selection: Result<Selection>) -> String {
    match selection {
        Ok(Selection::Found(found)) => {
            let revision = found.point.map_or(found.backup.revision, |point| point.revision);
            format!("{} {revision}", found.backup.cluster_uid)
        }
        Ok(Selection::Ambiguous { .. }) => "asks".into(),
        Ok(Selection::Unusable { backup, .. }) if backup.is_unread => "unreadable".into(),
        Ok(Selection::Unusable { .. }) => "damaged".into(),
        Ok(Selection::TooEarly { .. }) => "too early".into(),
        Ok(_) => "nothing".into(),
        Err(error) => error.reason().into(),
    }
}

fn plan_in_words(plan: Result<RestorePlan>) -> String {
    match plan {
        Ok(plan) => {
            let inexact = if plan.inexact.is_some() { ", inexact" } else { "" };
            format!("{} {}{inexact}", plan.archive.uid(), plan.revision)
        }
        Err(error) => error.reason().into(),
    }
}

/// A cluster, and one that was restored from it under the same name at 03:20.
async fn restored_once() -> Site {
    let site = Site::new(Keys::default());
    site.back_up("first", 500, 5).await;
    site.back_up("first", 900, 15).await;
    site.back_up("second", RAISED, 20).await;
    site.back_up("second", RAISED + 50, 30).await;
    site
}

#[tokio::test]
async fn a_target_means_the_cluster_that_existed_then() {
    let inexact = "first 900, inexact";
    let table = [
        ("latest", None, ["second 1000000950"; 3]),
        ("latest", Some("first"), ["first 900"; 3]),
        ("latest", Some("third"), ["nothing", "NotFound", "NotFound"]),
        ("600", None, ["first 600"; 3]),
        ("950", None, ["first 900", inexact, inexact]),
        ("1000000920", None, ["second 1000000920"; 3]),
        ("2020-01-01T03:01:00Z", Some("first"), ["too early", "NotFound", "NotFound"]),
        // The backup of 03:15 has started, but not finished.
        ("2020-01-01T03:15:20Z", None, ["first 500", inexact, inexact]),
        // The second cluster may have existed then, and lost its first backups to retention.
        ("2020-01-01T03:19:00Z", None, ["asks", inexact, inexact]),
        ("2020-01-01T03:19:00Z", Some("first"), ["first 900", inexact, inexact]),
        ("00000000000001f4-20200101T030500Z", None, ["first 500"; 3]),
    ];
    restored_once().await.check(&table).await;
}

#[tokio::test]
async fn a_cluster_has_not_had_the_revisions_that_its_restore_in_place_has_jumped_over() {
    let site = Site::new(Keys::default());
    site.back_up("first", 5, 5).await;
    site.back_up("second", 2, 15).await;
    site.back_up("second", RAISED, 20).await;
    site.check(&[("3", None, ["first 3"; 3])]).await;
}

#[tokio::test]
async fn a_selection_names_the_backup_before_it_the_other_clusters_and_their_highest_revision() {
    let selection =
        restored_once().await.select("latest", Some("first"), Purpose::NewCluster).await;
    let Ok(Selection::Found(found)) = selection else { panic!("{selection:?}") };
    assert_eq!(found.previous.as_deref(), Some("00000000000001f4-20200101T030500Z"));
    assert_eq!(found.other_uids, ["second"]);
    assert_eq!(found.highest_revision, 1_000_000_950);
}

#[tokio::test]
async fn a_cluster_that_started_empty_is_not_preferred_to_the_one_before_it() {
    // With revision 1, the earlier cluster has its data in the change log.
    for (full, empty) in [(900, 3), (1, 1)] {
        let site = Site::new(Keys::default());
        site.back_up("full", full, 5).await;
        site.back_up("empty", empty, 30).await;
        site.check(&[("latest", None, ["asks", "asks", &format!("empty {empty}")])]).await;
    }
}

#[tokio::test]
async fn a_backup_without_its_key_is_neither_damaged_nor_absent() {
    let mut site = Site::new(new_keys());
    site.back_up("full", 900, 5).await;
    site.keys = new_keys();
    site.back_up("empty", 1, 30).await;
    let table = [
        ("latest", None, ["asks", "asks", "empty 1"]),
        ("latest", Some("full"), ["unreadable", "KeyMissing", "KeyMissing"]),
        ("latest", Some("empty"), ["empty 1"; 3]),
        ("600", None, ["KeyMissing", "KeyMissing", "empty 1, inexact"]),
        ("2020-01-01T03:10:00Z", None, ["KeyMissing"; 3]),
    ];
    site.check(&table).await;
}

#[tokio::test]
async fn the_missing_key_of_a_restored_cluster_does_not_hold_up_a_revision_of_its_source() {
    let mut site = Site::new(new_keys());
    site.back_up("second", RAISED, 20).await;
    site.keys = new_keys();
    site.back_up("first", 900, 15).await;
    let selection = site.select("950", None, Purpose::NewCluster).await;
    assert_eq!(in_words(selection), "first 900");
}

#[tokio::test]
async fn an_unsigned_backup_does_not_hold_up_a_restore() {
    let mut site = Site::new(Keys::default());
    site.back_up("planted", 900, 5).await;
    site.keys = new_keys();
    site.back_up("signed", 7, 30).await;
    site.check(&[("latest", None, ["signed 7"; 3])]).await;
}

#[tokio::test]
async fn no_older_backup_silently_takes_the_place_of_a_damaged_one() {
    let site = Site::new(Keys::default());
    site.back_up("only", 30, 5).await;
    let data = site.back_up("only", 40, 15).await;
    site.store.delete(&data).await.unwrap();
    let table = [
        ("latest", None, ["damaged", "only 30, inexact", "only 30, inexact"]),
        ("30", None, ["only 30"; 3]),
    ];
    site.check(&table).await;
}

#[tokio::test]
async fn an_id_that_two_clusters_have_needs_its_archive() {
    let site = Site::new(Keys::default());
    site.back_up("first", 500, 5).await;
    site.back_up("second", 500, 5).await;
    let reader = site.reader(None);
    let mut catalog = reader.catalog().await.unwrap();
    let by_id = Target::new(Some(catalog.backups[0].id), None);
    for archive in catalog.archives() {
        assert_eq!(Box::pin(reader.plan_in(Some(&archive), by_id)).await.unwrap().archive, archive);
    }
    Arc::make_mut(&mut catalog.backups[0]).stored.etcd_cluster_id = Some("77".into());
    for (uid, expected) in [(None, "asks"), (Some("first"), "first 500")] {
        let selection = catalog.select(by_id, uid, Purpose::NewCluster, |_| site.plan(by_id, uid));
        assert_eq!(in_words(selection.await), expected);
    }
}

/// The folder `copied`, with a backup of revision 900 that was taken in another namespace.
async fn with_a_copied_folder() -> Site {
    let site = Site::new(Keys::default());
    let start: Timestamp = "2020-01-01T03:05:00Z".parse().unwrap();
    let mut manifest = Manifest::from_bytes("golden", MANIFEST).unwrap();
    manifest.id = BackupId::new(900, start);
    manifest.cluster.namespace = "prod".into();
    manifest.cluster.uid = "copied".into();
    manifest.revision = 900;
    manifest.started = start;
    manifest.finished = start;
    let key = ArchivePath::new("shop", "kv", "copied").unwrap().manifest(manifest.id).unwrap();
    site.store.put_if_absent(&key, manifest.to_bytes().unwrap(), None).await.unwrap();
    site
}

#[tokio::test]
async fn a_copied_folder_does_not_block_the_restore_of_a_later_cluster() {
    let site = with_a_copied_folder().await;
    site.back_up("own", 5, 15).await;
    for (moment, uid, expected) in
        [("latest", None, "own 5"), ("7", None, "own 5"), ("latest", Some("copied"), "unreadable")]
    {
        let selection = site.select(moment, uid, Purpose::NewCluster).await;
        assert_eq!(in_words(selection), expected, "{moment} of {uid:?}");
    }
}

#[tokio::test]
async fn damage_to_a_log_is_reported_once_backups_continue_in_a_copied_folder() {
    let site = with_a_copied_folder().await;
    let key: archive::base::key::Key =
        "v1/shop/kv/copied/log/20200101T030500Z-d9deecef/run.json".parse().unwrap();
    site.store.put_if_absent(&key, "plums".into(), None).await.unwrap();
    let damage = async || Box::pin(site.reader(None).inventory()).await.unwrap().damage(|_| true);
    assert_eq!(damage().await, Vec::<String>::new());
    site.back_up("copied", 950, 15).await;
    assert!(damage().await.concat().contains("damaged run.json"));
}
