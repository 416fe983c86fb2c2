//! A second store that returns other bytes than it was given, or locks them.

use testbed::{minio, s3::Server};

use crate::{
    harness::{Archive, Run, flip},
    proxy::{Deed, Proxy, is},
};

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_backup_that_is_read_back_changed_is_not_listed_and_not_blamed() {
    let (server, first) = (Server::start().await, Archive::golden());
    let far = Archive::on(&server, "far").await;
    let copy = async |to: &str| {
        let mut copy = first.command(&["copy", "--to", to]);
        Run::of(copy.envs(server.environment()).spawn().unwrap()).await
    };
    for object in ["data.db.gz", "manifest-"] {
        let change =
            move |head: &str| if is(head, "get", object) { Deed::FlipAnswer } else { Deed::Pass };
        let run = copy(&Proxy::start(&server, change).url("far")).await;
        assert!(run.code == Some(1) && run.stderr.contains("writing the copy"), "{run:?}");
        assert_eq!(far.ids().await, [""; 0], "{object}");
    }
    assert_eq!(copy(far.url()).await.code, Some(0));
    assert_eq!(far.json(&["verify", "--all"]).await.as_array().unwrap().len(), 2);
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn a_locked_copy_repairs_the_first_store_and_says_that_it_cannot_be_repaired() {
    let server = minio::Server::with_bucket("far", minio::Bucket::Locking).await;
    let far = format!("s3://far?endpoint={}&lock=compliance&lockDays=30000", server.endpoint());
    let first = Archive::golden();
    let run = async |words: &[&str]| {
        Run::of(first.command(words).envs(server.environment()).spawn().unwrap()).await
    };
    let copy = async || run(&["copy", "--to", &far]).await;
    assert_eq!(copy().await.code, Some(0));
    let data = server.keys("far").into_iter().find(|key| key.ends_with("data.db.gz")).unwrap();
    assert!(server.request(&format!("HEAD /far/{data}"), b"").head.contains("compliance"));

    flip(&first.scratch(&data), 100);
    assert_eq!(run(&["verify", "--all"]).await.code, Some(1));
    assert!(copy().await.stdout.contains("repaired 1"));
    first.json(&["verify", "--all"]).await;

    server.request(&format!("PUT /far/{data}"), b"ransom");
    assert_eq!(run(&["verify", "--all", "--store", &far]).await.code, Some(1));
    let (keys, refused) = (server.keys("far"), copy().await);
    assert!(
        refused.code == Some(1) && refused.stderr.contains("it is locked until"),
        "{refused:?}"
    );
    assert_eq!(server.keys("far"), keys);
}
