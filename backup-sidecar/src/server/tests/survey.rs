//! What a restore server says about the objects under its cluster's name.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::sidecar_protocol::Selection;
use api::sidecar_protocol::survey::{Holding, Survey};
use archive::formats::{layout::ArchivePath, manifest::Reason};
use archive::stores::Store;

use super::fixture::Site;
use crate::scheduler::tests::world::{GZIPPED, World, manifest, put};
use crate::server::listener::Limits;

const PATH: &str = "/v1/survey/latest";

async fn restore_server(mut world: World) -> Site {
    world.is_read_only = true;
    let site = Site::with(world, Limits::default()).await;
    site.until(async || site.world.shared.archive.get().is_some()).await;
    site
}

#[tokio::test]
async fn any_object_under_the_name_counts_and_none_under_another() {
    let site = restore_server(World::new()).await;
    for (key, holding) in
        [("v1/shop/kv-2/u/notes", Holding::Nothing), ("v1/shop/kv/notes", Holding::Objects)]
    {
        site.world.store.put_if_absent(&key.parse().unwrap(), "x".into(), None).await.unwrap();
        let survey: Survey = site.get(PATH).await.json();
        assert_eq!((survey.stores, survey.selection), (vec![holding], Selection::Nothing));
    }
}

#[tokio::test]
async fn a_final_backup_ends_a_cluster_and_its_data_remains_without_the_manifest() {
    let site = restore_server(World::new()).await;
    let (store, time) = (&*site.world.store, "2026-11-23T03:00:00Z".parse().unwrap());
    let old = ArchivePath::new("shop", "kv", "old").unwrap();
    let mut last = manifest(&old, 7, time, time);
    last.reason = Reason::Final;
    last.spec = Some(serde_json::json!({"size": 1, "TLS": {"auto": {}}}));
    put(store, &old, &last, GZIPPED.into()).await;
    let survey: Survey = site.get(PATH).await.json();
    let for_other_restores = site.get("/v1/selection/latest?for=new-cluster").await.json();
    for selection in [&survey.selection, &for_other_restores] {
        let Selection::Found(selected) = selection else { panic!("{selection:?}") };
        assert!(selected.clients.unwrap().requires_tls);
    }
    assert_eq!((survey.clusters[0].is_deleted, survey.clusters[0].remains), (true, None));

    store.delete(&old.manifest(last.id).unwrap()).await.unwrap();
    let survey: Survey = site.get(PATH).await.json();
    assert_eq!((survey.clusters[0].is_deleted, survey.clusters[0].remains), (false, Some(time)));
    assert_eq!((survey.stores, survey.selection), (vec![Holding::Objects], Selection::Nothing));

    let before = "2026-11-22T03:00:00Z".parse().unwrap();
    put(store, &old, &manifest(&old, 5, before, before), GZIPPED.into()).await;
    let survey: Survey = site.get(PATH).await.json();
    assert_eq!(survey.clusters[0].remains, Some(time), "an earlier backup does not hide it");
}

#[tokio::test]
async fn there_is_no_answer_while_either_store_fails() {
    let site = restore_server(World::new()).await;
    site.world.faults.no_lists.store(true, Ordering::SeqCst);
    assert_eq!(site.get(PATH).await.error().0, 503);

    let mut with_unopened_copy = World::new();
    with_unopened_copy.copy = Some(Arc::default());
    let site = restore_server(with_unopened_copy).await;
    assert_eq!(site.get(PATH).await.error().0, 503);
}

#[tokio::test]
async fn a_rehearsal_is_selected_only_if_it_has_all_writes_of_production() {
    for (production, rehearsal, expected) in
        [(5, 1001, Some("rehearsal")), (9, 1000, Some("production")), (9, 1001, None)]
    {
        let site = restore_server(World::new()).await;
        let restored = serde_json::json!({"firstRevision": 1000, "ancestors": {"production": 5}});
        for (uid, revision, time, ancestry) in [
            ("production", production, "2026-11-22T03:00:00Z", serde_json::json!({})),
            ("rehearsal", rehearsal, "2026-11-23T03:00:00Z", restored),
        ] {
            let (archive, time) =
                (ArchivePath::new("shop", "kv", uid).unwrap(), time.parse().unwrap());
            let mut backup = manifest(&archive, revision, time, time);
            backup.ancestry = serde_json::from_value(ancestry).unwrap();
            put(&*site.world.store, &archive, &backup, GZIPPED.into()).await;
        }
        let survey: Survey = site.get(PATH).await.json();
        let superseded = survey.clusters.iter().filter(|it| it.is_superseded).map(|it| &*it.uid);
        let other = expected.map(|uid| if uid == "rehearsal" { "production" } else { "rehearsal" });
        assert_eq!(superseded.collect::<Vec<_>>(), other.as_slice());
        match (survey.selection, expected) {
            (Selection::Found(selected), Some(uid)) => {
                assert_eq!(selected.backup.cluster_uid, uid);
                assert_eq!(selected.highest_revision.unsigned_abs(), rehearsal);
            }
            (Selection::Ambiguous { why }, None) => {
                assert!(why.contains("revision 5 of production"), "{why}");
            }
            other => panic!("{other:?}"),
        }
    }
}
