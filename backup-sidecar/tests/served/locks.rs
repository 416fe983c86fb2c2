//! The check before a restore in place finds the locks that have changed hands.

use api::sidecar_protocol::SidecarStatus;
use axum::http::Method;
use serde_json::{Value, json};
use testbed::{cluster::Cluster, programs::Version};

use crate::{
    harness::{Archive, flip},
    sidecar::Site,
};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_moment_is_refused_only_on_request_and_only_if_a_lock_changed_hands_after_it() {
    let (cluster, archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    let client = cluster.client(0).await;
    client.put_leased(b"/leader", b"fig", cluster.grant_lease(900)).await.unwrap();
    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("policy", json!({"backupIntervalInSecond": 3600, "changeLog": {}}));
    let _running = site.start(&archive, &[]).await;
    let is_settled = |it: &SidecarStatus| {
        it.running.is_none() && it.log.as_ref().is_some_and(|log| log.since.is_some())
    };
    site.wait("the log is restorable", is_settled).await;
    let backup = site.backups().await.pop().unwrap().id;
    let before = client.put(b"/other", b"1").await.unwrap().to_string();
    let after = client.put_leased(b"/leader", b"plum", cluster.grant_lease(900)).await.unwrap();
    let last = client.put(b"/other", b"2").await.unwrap();
    testbed::until("the changes are stored", async || {
        let flushed: Value = site.ask(Method::POST, "/v1/log/flush", "").await.json();
        (flushed["revision"] == last).then_some(())
    })
    .await;

    let operator = site.client();
    let check = async |moment: &str, checks_locks| {
        operator.check(moment, "0e1f-77", "3.6.16", false, false, checks_locks).await
    };
    let after = after.to_string();
    for (moment, has_moved) in
        [(&*backup, true), (&before, true), (&after, false), ("latest", false)]
    {
        let chosen = check(moment, false).await.unwrap();
        match check(moment, true).await {
            Ok(checked) => assert!(!has_moved && checked == chosen, "{moment}"),
            Err(sidecar_client::SidecarError::Refused { reason, message, .. }) => {
                assert!(has_moved && reason == "MovedLocks", "{moment}: {message}");
                assert!(message.ends_with(": /leader"), "{message}");
            }
            Err(error) => panic!("{error}"),
        }
    }
    archive.json(&["users", "--at", &before, "--backup", &backup]).await;

    // The check of the locks reads the data in another way, which must find the same damage.
    let files = archive.files();
    let piece = files.iter().find(|it| it.to_str().unwrap().contains(&format!("-{last:016x}-")));
    let snapshot = files.iter().find(|it| it.ends_with("data.db.gz"));
    for file in [piece.unwrap(), snapshot.unwrap()] {
        flip(file, 40);
        for checks_locks in [true, false] {
            let error = check(&last.to_string(), checks_locks).await.unwrap_err();
            assert!(error.to_string().contains("damaged"), "{error}");
        }
        flip(file, 40);
    }
}
