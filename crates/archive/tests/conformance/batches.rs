//! Responses to a batch of deletions: for each object, for some of them, or for none.

use archive::stores::Timeouts;

use crate::{
    canned::{Answer, Server, answer, refusal},
    child,
    s3::open,
    suite::key,
};

const CREDENTIALS: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "quince"),
    ("AWS_SECRET_ACCESS_KEY", "quince"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];
const NO_VERSIONS: &str = "<VersioningConfiguration></VersioningConfiguration>";

/// In the child: deletes `a`, `b` and `c` and compares the results.
async fn delete_three(url: &str, expected: [Result<(), &str>; 3]) {
    let store = open(url, Timeouts::default()).await;
    let outcomes = store.delete_many(&["a", "b", "c"].map(key)).await;
    let said: Vec<_> =
        outcomes.into_iter().map(|one| one.map_err(|error| error.reason())).collect();
    assert_eq!(said, expected);
}

/// A bucket without versions that answers `batch` to a batch of deletions.
async fn bucket(batch: impl Fn() -> Answer + Send + Sync + 'static) -> Server {
    Server::start(move |head| match head.split(' ').next() {
        Some("get") if head.contains("?versioning") => answer(200, "", NO_VERSIONS),
        Some("post") => batch(),
        Some("head") => answer(200, "", ""),
        _ => answer(204, "", ""),
    })
    .await
}

fn run(test: &str, server: &Server) {
    let url = format!("s3://plums?endpoint={}", server.endpoint);
    child::run(&format!("batches::{test}"), &url, &CREDENTIALS);
}

fn deletions(server: &Server) -> Vec<String> {
    let heads = server.heads().into_iter().filter(|head| head.starts_with("delete "));
    heads.filter_map(|head| head.split([' ', '?']).nth(1).map(str::to_owned)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_object_has_its_own_outcome_and_one_without_an_answer_is_deleted_alone() {
    if let Some(url) = child::inside() {
        return delete_three(&url, [Ok(()), Err("Denied"), Ok(())]).await;
    }
    let said = "<DeleteResult><Deleted><Key>a</Key></Deleted><Error><Key>b</Key>\
                <Code>AccessDenied</Code><Message>no</Message></Error></DeleteResult>";
    let server = bucket(|| answer(200, "", said)).await;
    run("each_object_has_its_own_outcome_and_one_without_an_answer_is_deleted_alone", &server);
    assert_eq!(deletions(&server), ["/plums/c"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_does_not_take_many_deletions_gets_one_after_the_other() {
    if let Some(url) = child::inside() {
        return delete_three(&url, [Ok(()); 3]).await;
    }
    let server = bucket(|| refusal(400, "MissingContentMD5")).await;
    run("a_store_that_does_not_take_many_deletions_gets_one_after_the_other", &server);
    let mut deleted = deletions(&server);
    deleted.sort();
    assert_eq!(deleted, ["/plums/a", "/plums/b", "/plums/c"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn where_there_may_be_versions_no_deletion_of_many_is_sent() {
    if let Some(url) = child::inside() {
        return delete_three(&url, [Ok(()); 3]).await;
    }
    let on = "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>";
    for (status, versions) in [(200, on), (403, "")] {
        let server = Server::start(move |head| match head.split(' ').next() {
            Some("get") => answer(status, "", versions),
            Some("head") => answer(200, "x-amz-version-id: null\r\n", ""),
            _ => answer(204, "", ""),
        })
        .await;
        run("where_there_may_be_versions_no_deletion_of_many_is_sent", &server);
        assert_eq!(deletions(&server).len(), 3);
        assert!(!server.heads().iter().any(|head| head.starts_with("post ")), "{status}");
    }
}
