//! Listings that are truncated without a token, or that return to an earlier page.

use std::sync::Arc;

use archive::stores::{Store, Timeouts};
use futures::TryStreamExt;

use crate::{
    canned::{Server, answer},
    child,
    faults::{bucket, is_inside},
    s3::open,
    suite::key,
};

/// The token in the answer to the first request, and in those to the tokens `a` and `b`. An empty token is sent as an
/// empty element, and `-` not at all. With `end` the page is the last one.
type Tokens = [&'static str; 3];

/// Each with a part of its error.
const BROKEN: [(Tokens, &str); 5] = [
    (["-", "end", "end"], "without a token"),
    (["", "end", "end"], "without a token"),
    (["a", "-", "end"], "without a token"),
    (["a", "a", "end"], "repeats a page"),
    (["a", "b", "a"], "repeats a page"),
];
const WHOLE: Tokens = ["a", "b", "end"];

/// Answers each kind of listing with one item a page.
fn page(head: &str, tokens: Tokens) -> String {
    let is_after =
        |token| ["token", "marker"].iter().any(|it| head.contains(&format!("{it}={token}")));
    let number = ["a", "b"].into_iter().position(is_after).map_or(0, |it| it + 1);
    let item = format!(
        "<Key>p/v1/{number}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>"
    );
    let (root, marker, items) = if head.contains("?uploads") {
        let upload = format!("<Upload>{item}<UploadId>u</UploadId></Upload>");
        ("ListMultipartUploadsResult", "NextKeyMarker", upload)
    } else if head.contains("?versions") {
        let versions = format!(
            "<Version>{item}</Version>\
             <DeleteMarker>{item}<VersionId>v</VersionId><IsLatest>true</IsLatest></DeleteMarker>"
        );
        ("ListVersionsResult", "NextKeyMarker", versions)
    } else {
        ("ListBucketResult", "NextContinuationToken", format!("<Contents>{item}</Contents>"))
    };
    let token = tokens[number];
    let next = match token {
        "-" | "end" => String::new(),
        _ => format!("<{marker}>{token}</{marker}>"),
    };
    format!("<{root}><IsTruncated>{}</IsTruncated>{next}{items}</{root}>", token != "end")
}

async fn count_objects(store: &Arc<dyn Store>) -> archive::Result<usize> {
    Ok(store.list(&key("v1")).try_collect::<Vec<_>>().await?.len())
}

/// The number of objects, of hidden objects and of unfinished uploads.
async fn counts(tokens: Tokens) -> [archive::Result<usize>; 3] {
    let server = Server::start(move |head| answer(200, "", &page(head, tokens))).await;
    let store = bucket(&server, "").await;
    [
        count_objects(&store).await,
        store.hidden(&key("v1"), None).try_collect::<Vec<_>>().await.map(|all| all.len()),
        store.unfinished(&key("v1")).await.map(|all| all.len()),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_listing_of_s3_is_whole_or_an_error() {
    if !is_inside("paging::every_listing_of_s3_is_whole_or_an_error") {
        return;
    }
    assert_eq!(counts(WHOLE).await, [Ok(3), Ok(3), Ok(3)]);
    for (tokens, cause) in BROKEN {
        for count in counts(tokens).await {
            let error = count.unwrap_err().to_string();
            assert!(error.contains(cause), "{tokens:?}: {error}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listing_of_google_is_whole_or_an_error() {
    if child::inside().is_some() {
        let count = async |bucket: String| {
            count_objects(&open(&format!("gs://{bucket}/p"), Timeouts::default()).await).await
        };
        assert_eq!(count("whole".to_owned()).await, Ok(3));
        for (number, (tokens, cause)) in BROKEN.into_iter().enumerate() {
            let error = count(format!("broken{number}")).await.unwrap_err().to_string();
            assert!(error.contains(cause), "{tokens:?}: {error}");
        }
        return;
    }
    let server = Server::start(|head| {
        let broken = (0..BROKEN.len()).find(|number| head.contains(&format!("/broken{number}")));
        answer(200, "", &page(head, broken.map_or(WHOLE, |number| BROKEN[number].0)))
    })
    .await;
    let variables = [
        ("GOOGLE_BASE_URL", &*server.endpoint),
        ("GOOGLE_ALLOW_HTTP", "true"),
        ("GOOGLE_BEARER_TOKEN", "quince"),
        ("GOOGLE_SKIP_SIGNATURE", "true"),
    ];
    child::run("paging::a_listing_of_google_is_whole_or_an_error", "yes", &variables);
}
