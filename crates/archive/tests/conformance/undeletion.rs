//! How hidden objects are found, and the order in which they come back.

use archive::Error;
use archive::deleting::hidden;
use futures::TryStreamExt;

use crate::{
    canned::{Server, answer, refusal},
    faults::{bucket, is, is_inside},
    suite::key,
};

/// A bucket with two hidden backups that refuses to bring back the objects whose paths contain `refused`.
async fn undeleted(refused: &'static str) -> (bool, Vec<String>) {
    let objects = ["20260101T000000Z", "20260102T000000Z"].map(|start| {
        ["data.db.gz", "manifest-0000000000000007.json"].map(|name| {
            let key = format!("<Key>p/v1/shop/kv/u1/snapshots/{start}/{name}</Key>");
            format!(
                "<DeleteMarker>{key}<VersionId>2</VersionId><IsLatest>true</IsLatest></DeleteMarker>\
                 <Version>{key}<VersionId>1</VersionId></Version>"
            )
        })
    });
    let list = format!("<ListVersionsResult>{}</ListVersionsResult>", objects.concat().concat());
    let server = Server::start(move |head| match head.split(' ').next() {
        Some("get") => answer(200, "", &list),
        Some("delete") if head.contains(refused) => refusal(403, "AccessDenied"),
        _ => answer(200, "", ""),
    })
    .await;
    let done = hidden::undelete(&*bucket(&server, "").await, &key("v1"), &|_| true).await;
    let deletions = server.heads().into_iter().filter(|head| is(head, "delete"));
    let kind =
        |head: String| if head.contains("/manifest-") { "manifest" } else { "data" }.to_owned();
    (done.is_ok(), deletions.map(kind).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_come_back_last_and_not_after_a_failure() {
    if !is_inside("undeletion::manifests_come_back_last_and_not_after_a_failure") {
        return;
    }
    let (is_done, order) = undeleted("nothing").await;
    assert!(is_done && order == ["data", "data", "manifest", "manifest"], "{order:?}");
    let (is_done, order) = undeleted("20260102t000000z/data").await;
    assert!(!is_done && order.iter().all(|kind| kind == "data"), "{order:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_in_the_format_of_google_count_as_unsupported() {
    if !is_inside("undeletion::versions_in_the_format_of_google_count_as_unsupported") {
        return;
    }
    for (root, is_unsupported) in [("ListBucketResult", true), ("Nonsense", false)] {
        let list = format!("<{root}><IsTruncated>false</IsTruncated></{root}>");
        let server = Server::start(move |_| answer(200, "", &list)).await;
        let store = bucket(&server, "").await;
        let error = store.hidden(&key("v1"), None).try_next().await.err().unwrap();
        assert_eq!(matches!(error, Error::Unsupported(_)), is_unsupported, "{error}");
    }
}
