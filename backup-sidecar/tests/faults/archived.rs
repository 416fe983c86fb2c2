//! Objects that a bucket lists but does not return, as after a lifecycle rule has moved them to an archive tier.

use testbed::{cluster::Cluster, programs::Version, s3::Server};

use crate::{
    harness::{Archive, Run},
    proxy::{Deed, Proxy, is},
};

const OLDEST: &str = "manifest-0000000000000004";

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn one_object_that_the_store_withholds_stops_nothing_else() {
    let (server, golden) = (Server::start().await, Archive::golden());
    let bucket = Archive::on(&server, "plums").await;
    let mut fill = golden.command(&["copy", "--to", bucket.url()]);
    assert_eq!(Run::of(fill.envs(server.environment()).spawn().unwrap()).await.code, Some(0));
    let ids = bucket.ids().await;

    for (object, code, backups, pieces) in [
        (OLDEST, "InvalidObjectState", 1, 5),
        (OLDEST, "AccessDenied", 1, 5),
        ("20261226t182128z/data.db.gz", "InvalidObjectState", 1, 5),
        ("run.json", "InvalidObjectState", 2, 5),
        ("0000000000000005-0000000000000006", "InvalidObjectState", 2, 4),
    ] {
        let withhold = move |head: &str| {
            if is(head, "get", object) { Deed::Refuse(403, code) } else { Deed::Pass }
        };
        let store = Proxy::start(&server, withhold).url("plums");
        let list = bucket.run(&["list", "--store", &store]).await;
        assert!(list.code == Some(0) && list.stdout.contains(" to 10\n"), "{object}: {list:?}");
        assert_eq!(list.stdout.contains("unreadable"), object == OLDEST, "{object}: {list:?}");

        let pruned = bucket.run(&["prune", "--keep-last=1", "--store", &store]).await;
        assert_eq!(pruned.code, Some((object == OLDEST).into()), "{object}: {pruned:?}");
        assert_eq!(bucket.ids().await, ids, "{object}: the change log begins with the oldest");

        let far = Archive::in_a_folder();
        let copy = bucket.run(&["copy", "--json", "--from", &store, "--to", far.url()]).await;
        assert_eq!(copy.fails(1), "1 backup or piece was not copied or repaired", "{object}");
        let done: serde_json::Value = serde_json::from_str(&copy.stdout).unwrap();
        assert!(done["backups"] == backups && done["pieces"] == pieces, "{object}: {done}");

        // A good copy does not replace what is only withheld.
        let again = bucket.json(&["copy", "--from", &store, "--to", golden.url()]).await;
        assert_eq!(again["repaired"], 0, "{object}");
    }
    bucket.json(&["verify", "--all", "--change-log"]).await;
}

#[tokio::test]
#[ignore = "needs etcd and SeaweedFS"]
async fn a_scheduled_backup_of_an_idle_etcd_replaces_an_archived_one() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_5, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    let archived = Deed::Refuse(403, "InvalidObjectState");
    let by_name = ["--member", &cluster.members[0].place.client_url];
    for (deed, flags, backups) in [
        (Deed::Pass, &[][..], 1),
        (Deed::Pass, &[], 1),
        (Deed::Pass, &by_name, 1),
        (archived, &[], 2),
        (archived, &by_name, 3),
    ] {
        let proxy =
            Proxy::start(
                &server,
                move |head| if is(head, "get", "data.db.gz") { deed } else { Deed::Pass },
            );
        let mut once = archive.once(&cluster, &[&["--reason=scheduled"], flags].concat());
        let run = Run::of(once.env("ETCD_BACKUP_STORE", proxy.url("plums")).spawn().unwrap()).await;
        assert_eq!((run.code, archive.ids().await.len()), (Some(0), backups), "{run:?}");
    }
}
