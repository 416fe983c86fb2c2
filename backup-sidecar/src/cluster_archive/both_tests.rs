//! Tests that a copy that is behind does not silently supply older data in place of the first store.

use std::sync::Arc;

use archive::formats::{keyed::Keyed, manifest::Manifest};
use archive::stores::{Store, objects::Objects};
use archive_reader::Target;
use jiff::SignedDuration;

use super::ClusterArchive;
use super::both::{CopyArchive, Stores};
use crate::scheduler::tests::failing_store::FailingStore;
use crate::scheduler::tests::world::{GZIPPED, World, manifest, put};

/// The manifests of the revisions 7, 8 and 9.
fn manifests(world: &World) -> [Manifest; 3] {
    [(7, 9), (8, 6), (9, 3)].map(|(revision, hours)| {
        let time = world.clock.now() - SignedDuration::from_hours(hours);
        manifest(&world.archive, revision, time, time)
    })
}

fn open(world: &World, store: Arc<dyn Store>, url: &str) -> Arc<ClusterArchive> {
    let store = Keyed::new(store, encryption::Keys::default());
    Arc::new(ClusterArchive::new(store, world.archive.clone(), url, world.clock.clone()))
}

#[tokio::test]
async fn the_copy_serves_an_archived_backup_but_no_older_one_in_its_place() {
    let (world, far) = (World::new(), Arc::new(Objects::memory()));
    let [older, newest, _] = manifests(&world);
    for (store, manifest) in [(&world.store, &older), (&world.store, &newest), (&far, &older)] {
        put(&**store, &world.archive, manifest, GZIPPED.into()).await;
    }
    world.faults.archived.lock().unwrap().push("manifest-0000000000000008".into());
    let failing = FailingStore { store: world.store.clone(), hook: world.faults.clone() };
    let first = open(&world, Arc::new(failing), "s3://near");
    let copy = CopyArchive::default();
    copy.archive.set(open(&world, far.clone(), "s3://far")).unwrap();
    let stores = Stores { first: &first, copy: Some(&copy) };

    // The copy has only the older backup, which would silently restore less data.
    let refused = Box::pin(stores.plan(Target::default(), None)).await.unwrap_err();
    assert_eq!(refused.reason(), "Inaccessible", "{refused}");

    put(&*far, &world.archive, &newest, GZIPPED.into()).await;
    let plan = Box::pin(stores.plan(Target::default(), None)).await.unwrap();
    assert_eq!(plan.manifest.id, newest.id);
}

#[tokio::test]
async fn the_latest_data_is_exact_only_if_the_copy_has_the_backup_that_is_damaged() {
    let (world, far) = (World::new(), Arc::new(Objects::memory()));
    let [oldest, older, newest] = manifests(&world);
    put(&*world.store, &world.archive, &older, GZIPPED.into()).await;
    put(&*world.store, &world.archive, &newest, "cut".into()).await;
    let first = open(&world, world.store.clone(), "s3://near");
    let copy = CopyArchive::default();
    copy.archive.set(open(&world, far.clone(), "s3://far")).unwrap();
    let stores = Stores { first: &first, copy: Some(&copy) };

    for (copied, revision, is_exact) in
        [(&oldest, 8, false), (&older, 8, false), (&newest, 9, true)]
    {
        put(&*far, &world.archive, copied, GZIPPED.into()).await;
        let plan = Box::pin(stores.plan(Target::default(), None)).await.unwrap();
        assert_eq!((plan.revision, plan.inexact.is_none()), (revision, is_exact), "{plan}");
    }
}

#[tokio::test]
async fn a_copy_that_is_ahead_of_the_usable_backups_but_not_current_is_inexact() {
    let (world, far) = (World::new(), Arc::new(Objects::memory()));
    let [oldest, older, newest] = manifests(&world);
    put(&*world.store, &world.archive, &oldest, GZIPPED.into()).await;
    put(&*world.store, &world.archive, &newest, "cut".into()).await;
    put(&*far, &world.archive, &older, GZIPPED.into()).await;
    let first = open(&world, world.store.clone(), "s3://near");
    let copy = CopyArchive::default();
    copy.archive.set(open(&world, far, "s3://far")).unwrap();
    let stores = Stores { first: &first, copy: Some(&copy) };

    let plan = Box::pin(stores.plan(Target::default(), None)).await.unwrap();
    assert_eq!(plan.revision, 8);
    assert!(plan.inexact.unwrap().starts_with("changes after revision 8 are missing"));
}

#[tokio::test]
async fn each_store_gets_the_record_of_a_restore_and_a_record_in_one_store_counts() {
    const JUMP: u64 = 1_000_000_000;
    let (world, far) = (World::new(), Arc::new(Objects::memory()));
    let [older, newest, _] = manifests(&world);
    for (store, manifest) in [(&world.store, &older), (&world.store, &newest), (&far, &older)] {
        put(&**store, &world.archive, manifest, GZIPPED.into()).await;
    }
    let (first, second) =
        (open(&world, world.store.clone(), "s3://near"), open(&world, far, "s3://far"));
    let copy = CopyArchive::default();
    copy.archive.set(second.clone()).unwrap();
    let both = Stores { first: &first, copy: Some(&copy) };
    let only_copy = Stores { first: &second, copy: None };

    both.record_own_restore(JUMP + 8).await.unwrap();
    assert_eq!(first.catalog().await.unwrap().revision_for(0), 2 * JUMP + 8);
    assert_eq!(only_copy.reserve_revisions(older.id, None, "a").await.unwrap(), 2 * JUMP + 7);
    assert_eq!(both.reserve_revisions(newest.id, None, "b").await.unwrap(), 3 * JUMP + 8);
    assert_eq!(second.catalog().await.unwrap().revision_for(0), 4 * JUMP + 7);
}
