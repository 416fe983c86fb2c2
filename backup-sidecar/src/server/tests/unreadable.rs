//! A sidecar that starts on a store with a backup in an archive tier.

use api::sidecar_protocol::{BackupList, StoredBackup};

use super::fixture::Site;
use crate::scheduler::tests::world::{GZIPPED, World, manifest, put};
use crate::server::listener::Limits;

#[tokio::test]
async fn an_archived_manifest_stops_neither_backups_nor_the_list() {
    let world = World::new();
    let time = world.clock.now() - jiff::SignedDuration::from_hours(9);
    let old = manifest(&world.archive, 7, time, time);
    put(&*world.store, &world.archive, &old, GZIPPED.into()).await;
    let folder = world.archive.backup(time).unwrap().to_string();
    world.faults.archived.lock().unwrap().push(folder);

    let site = Site::with(world, Limits::default()).await;
    site.until(async || site.world.status().backups == 2).await;

    assert_eq!(site.world.status().failing, None);
    let list: BackupList = site.get("/v1/backups").await.json();
    let states: Vec<_> = list.backups.iter().map(|one| (one.revision, one.is_unread)).collect();
    assert_eq!(states, [(100, false), (7, true)]);
    assert_eq!(site.get("/v1/backups/latest").await.json::<StoredBackup>().revision, 100);
    let manifest = site.get(&format!("/v1/backups/{}/manifest", old.id)).await;
    assert_eq!(manifest.error(), (503, "Inaccessible".into()));
}

/// An older backup would silently lack data.
#[tokio::test]
async fn no_older_backup_takes_the_place_of_an_archived_one() {
    let mut world = World::new();
    world.is_read_only = true;
    for (revision, hours) in [(7, 9), (8, 3)] {
        let time = world.clock.now() - jiff::SignedDuration::from_hours(hours);
        let manifest = manifest(&world.archive, revision, time, time);
        put(&*world.store, &world.archive, &manifest, GZIPPED.into()).await;
    }
    world.faults.archived.lock().unwrap().push("manifest-0000000000000008".into());

    let site = Site::with(world, Limits::default()).await;
    site.until(async || site.world.status().backups == 2).await;

    assert_eq!(site.get("/v1/backups/latest").await.error(), (503, "Inaccessible".into()));
}
