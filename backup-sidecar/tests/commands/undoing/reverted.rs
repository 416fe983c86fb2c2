//! `--revert` of revisions that have deleted objects.

use super::{Shop, apps, core, namespace, says};
use crate::followed::Followed;

#[tokio::test]
#[ignore = "needs etcd"]
async fn objects_return_as_they_were_before_their_deletion_began_and_owners_first() {
    let shop = Shop::new(&[]).await;
    let (namespace, owner) = (namespace(), apps("Deployment", "web"));
    let dependent = core("Secret", "web").owned_by(&owner);
    shop.put([&dependent, &owner, &namespace]).await;
    let marked = shop.put([&namespace.marked(), &owner.marked()]).await;
    shop.delete([&dependent, &owner, &namespace]).await;
    let last = shop.back_up().await;

    let alone = shop.run(&format!("--revert {} --yes", marked + 1)).await;
    says(&alone, 1, &["skip    /registry/secrets/shop/web", "1 object cannot be put back"]);
    let run = shop.run(&format!("--revert {}-{last} --only-deletions --yes", marked + 1)).await;
    says(&run, 0, &["3 keys were written", "all 3 objects are still there"]);
    let mut revisions = Vec::new();
    for object in [&namespace, &owner, &dependent] {
        revisions.push(shop.written(object).await.expect(&object.key));
    }
    assert!(revisions.is_sorted(), "{revisions:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_revision_that_began_a_deletion_is_enough_once_the_object_is_gone() {
    let shop = Shop::new(&[]).await;
    let claim = core("PersistentVolumeClaim", "data");
    let began = shop.put([&namespace(), &claim, &claim.marked()]).await;
    shop.back_up().await;
    says(&shop.run(&format!("--revert {began} --yes")).await, 1, &["is still being deleted"]);
    shop.delete([&claim]).await;
    says(&shop.run(&format!("--revert {began} --yes")).await, 0, &["1 key was written"]);
    assert!(shop.written(&claim).await.is_some());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_earlier_backup_is_read_if_the_nearest_has_compacted_the_start_of_a_deletion() {
    let log = Followed::in_a_folder().await;
    let namespace = namespace();
    log.write(&namespace.key, &namespace.json.to_string()).await;
    let _follow = log.begin().await;
    log.write(&namespace.key, &namespace.marked().json.to_string()).await;
    let compacted = log.put("/fig", "meanwhile").await;
    log.cluster.etcdctl(&format!("compact --physical {compacted}"));
    log.archive.take(&log.cluster, &[]).await;
    let deleted = log.delete(&namespace.key).await;
    log.put("/fig", "later").await;

    let Followed { cluster, client, archive } = log;
    let shop = Shop { cluster, client, archive };
    says(&shop.run(&format!("--revert {deleted} --yes")).await, 0, &["1 key was written"]);
    assert!(shop.written(&namespace).await.is_some());
}
