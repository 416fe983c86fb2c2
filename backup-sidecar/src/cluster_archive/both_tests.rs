//! Tests restores whose backup is in an archive tier of the first store, such as S3 Glacier, and cannot be read there.

use std::sync::Arc;

use archive::store::{Keyed, Store, objects::Objects};
use archive_reader::Target;
use jiff::SignedDuration;

use super::ClusterArchive;
use super::both::{CopyArchive, Stores};
use crate::scheduler::tests::failing_store::FailingStore;
use crate::scheduler::tests::world::{GZIPPED, World, manifest, put};

#[tokio::test]
async fn the_copy_serves_an_archived_backup_but_no_older_one_in_its_place() {
    let (world, far) = (World::new(), Arc::new(Objects::memory()));
    let [older, newest] = [(7, 9), (8, 3)].map(|(revision, hours)| {
        let time = world.clock.now() - SignedDuration::from_hours(hours);
        manifest(&world.archive, revision, time, time)
    });
    for (store, manifest) in [(&world.store, &older), (&world.store, &newest), (&far, &older)] {
        put(&**store, &world.archive, manifest, GZIPPED.into()).await;
    }
    world.faults.archived.lock().unwrap().push("manifest-0000000000000008".into());
    let open = |store: Arc<dyn Store>, url| {
        let store = Keyed::new(store, encryption::Keys::default());
        Arc::new(ClusterArchive::new(store, world.archive.clone(), url, world.clock.clone()))
    };
    let failing = FailingStore { store: world.store.clone(), hook: world.faults.clone() };
    let first = open(Arc::new(failing), "s3://near");
    let copy = CopyArchive::default();
    copy.archive.set(open(far.clone(), "s3://far")).unwrap();
    let stores = Stores { first: &first, copy: Some(&copy) };

    // The copy has only the older backup, which would silently restore less data.
    let refused = Box::pin(stores.plan(Target::default(), None)).await.unwrap_err();
    assert_eq!(refused.reason(), "Inaccessible", "{refused}");

    put(&*far, &world.archive, &newest, GZIPPED.into()).await;
    let plan = Box::pin(stores.plan(Target::default(), None)).await.unwrap();
    assert_eq!(plan.manifest.id, newest.id);
}
