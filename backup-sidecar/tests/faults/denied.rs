//! A store that refuses some calls.

use testbed::{cluster::Cluster, programs::Version, s3::Server};

use crate::{
    harness::{Archive, Run},
    proxy::{Deed, Proxy},
};

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_denied_manifest_stops_nothing_else_and_a_denied_listing_no_backup() {
    let (cluster, server) = tokio::join!(Cluster::start(Version::V3_6, 1), Server::start());
    let archive = Archive::on(&server, "plums").await;
    archive.take(&cluster, &["--uid=old"]).await;
    let new = archive.take(&cluster, &["--uid=new"]).await;
    let denying = async |mut command: tokio::process::Command, is_denied: fn(&str) -> bool| {
        let proxy = Proxy::start(&server, move |head| {
            if is_denied(head) { Deed::Refuse(403, "AccessDenied") } else { Deed::Pass }
        });
        let run =
            Run::of(command.env("ETCD_BACKUP_STORE", proxy.url("plums")).spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        run
    };

    let is_old_manifest = |head: &str| head.contains("/old/") && head.contains("/manifest-");
    let listed = denying(archive.command(&["list"]), is_old_manifest).await;
    assert!(listed.stdout.contains("unreadable: "), "{listed:?}");
    let keys = denying(archive.command(&["keys"]), is_old_manifest).await;
    assert!(keys.stderr.contains(&new.id.to_string()), "{keys:?}");

    let lists_the_name = |head: &str| head.contains("list-type") && !head.contains("new");
    let once = archive.once(&cluster, &["--uid=new", "--no-encryption"]);
    assert!(denying(once, lists_the_name).await.stderr.contains("only clocks can order"));
}
