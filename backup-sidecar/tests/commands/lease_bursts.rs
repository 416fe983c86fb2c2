//! Many leases that are granted at once.

use etcd_client::{Client, PutOptions};
use futures::{StreamExt, stream};
use testbed::{eventually, member::send_signal};

use crate::followed::{Followed, fetch};

/// The writer is stopped meanwhile, so that it gets all of them at once, however slow etcd is.
#[tokio::test]
#[ignore = "needs etcd"]
async fn every_lease_of_a_burst_is_restored_with_its_ttl() {
    let log = Followed::in_a_folder().await;
    let writer = log.begin().await;
    let client = Client::connect([&log.cluster.members[0].place.client_url], None).await.unwrap();
    send_signal(writer.id().unwrap(), "STOP");
    let grants = stream::iter(1..=1500).for_each_concurrent(200, |id| {
        let mut client = client.clone();
        async move {
            let lease = client.lease_grant(200 + id, None).await.unwrap().id();
            let options = PutOptions::new().with_lease(lease);
            client.put(format!("/worker/{id}"), "", Some(options)).await.unwrap();
        }
    });
    grants.await;
    send_signal(writer.id().unwrap(), "CONT");
    let has_all =
        async || log.archive.run(&["list"]).await.stdout.contains(" to 1502\n").then_some(());
    eventually("the log has every put", has_all).await;

    for at in ["latest", "700"] {
        let (fetched, _) = fetch(&log.archive, &["--at", at]).await;
        assert_eq!(fetched["unknownLeases"], 0, "{fetched}");
    }
}
