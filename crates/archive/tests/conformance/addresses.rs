//! Wrong endpoints: another region, a console, a proxy, a port without TLS.

use std::sync::Arc;

use archive::stores::{Span, Store};
use bytes::Bytes;
use futures::TryStreamExt;
use tokio::{io::AsyncWriteExt, net::TcpListener};

use crate::{
    canned::{Answer, Server, answer},
    child,
    faults::{bucket, is, is_inside},
    s3::open,
    suite::key,
};

/// The errors of each program's first call.
async fn each_call(store: &Arc<dyn Store>) -> [(&'static str, archive::Error); 4] {
    let (name, folder) = (key("v1/x"), key("v1"));
    let list = store.list(&folder).try_collect::<Vec<_>>().await.unwrap_err();
    let get = store.get(&name, Span::ALL).await.unwrap_err();
    let put = store.put_if_absent(&name, Bytes::from_static(b"x"), None).await.unwrap_err();
    let upload = store.begin_upload(&name, None).await.unwrap_err();
    [("list", list), ("get", get), ("put", put), ("upload", upload)]
}

async fn every_call_says(words: &str, say: impl Fn(&str) -> Answer + Send + Sync + 'static) {
    let server = Server::start(say).await;
    for (call, error) in each_call(&bucket(&server, "").await).await {
        assert_eq!(error.reason(), "WrongAddress", "{call}: {error}");
        assert!(error.to_string().contains(words), "{call}: {error}");
    }
}

/// An answer to HEAD has no body.
fn said(head: &str, status: u16, headers: &str, body: &str) -> Answer {
    answer(status, headers, if is(head, "head") { "" } else { body })
}

const REGION: &str = "the bucket plums is in the region eu-west-1, not in us-east-1; add region=";

#[tokio::test(flavor = "multi_thread")]
async fn the_region_of_a_bucket_is_named_by_every_call() {
    if !is_inside("addresses::the_region_of_a_bucket_is_named_by_every_call") {
        return;
    }
    let region = "x-amz-bucket-region: eu-west-1\r\n";
    for (status, code) in [(301, "PermanentRedirect"), (307, "TemporaryRedirect")] {
        let body = format!("<Error><Code>{code}</Code><Message>elsewhere</Message></Error>");
        every_call_says(REGION, move |head| said(head, status, region, &body)).await;
    }
    let body = "<Error><Code>AuthorizationHeaderMalformed</Code><Message>the region 'us-east-1' is wrong; \
                expecting 'eu-west-1'</Message><Region>eu-west-1</Region></Error>";
    every_call_says(REGION, move |head| said(head, 400, "", body)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_is_reported_with_where_it_leads() {
    if !is_inside("addresses::a_redirect_is_reported_with_where_it_leads") {
        return;
    }
    let location = "Location: https://minio.example/\r\n";
    every_call_says("redirects to https://minio.example/", move |_| answer(308, location, ""))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_console_is_distinguished_from_a_store() {
    if !is_inside("addresses::a_console_is_distinguished_from_a_store") {
        return;
    }
    let (kind, page) = ("Content-Type: text/html\r\n", "<!doctype html><title>Console</title>");
    every_call_says("the store's console", move |head| said(head, 200, kind, page)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_knows_nothing_is_no_empty_store() {
    if !is_inside("addresses::a_server_that_knows_nothing_is_no_empty_store") {
        return;
    }
    let server = Server::start(|head| said(head, 404, "", "404 page not found")).await;
    let store = bucket(&server, "").await;
    let listed = store.list(&key("v1")).try_collect::<Vec<_>>().await.unwrap_err();
    let put = store.put_if_absent(&key("x"), Bytes::from_static(b"x"), None).await.unwrap_err();
    for error in [listed, put] {
        assert!(error.to_string().contains("address of the S3 API"), "{error}");
    }
    let twice = format!("s3://plums?endpoint={}/plums", server.endpoint);
    let store = open(&twice, crate::faults::SHORT).await;
    let listed = store.list(&key("v1")).try_collect::<Vec<_>>().await.unwrap_err();
    assert!(listed.to_string().contains("remove it from the endpoint"), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_without_tls_is_reported() {
    if !is_inside("addresses::a_port_without_tls_is_reported") {
        return;
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            // An HTTP server sends this response to a request that is not HTTP.
            let _gone = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
        }
    });
    let url = format!("s3://plums?endpoint=https://{address}");
    let store = open(&url, crate::faults::SHORT).await;
    let error = store.get(&key("x"), Span::ALL).await.unwrap_err().to_string();
    assert!(error.contains(&format!("use http://{address} as the endpoint")), "{error}");
}

/// `AWS_ENDPOINT_URL` has the same effect as `endpoint` in the URL: the bucket is in the path.
#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_from_the_environment_has_the_bucket_in_its_path() {
    let test = "addresses::an_endpoint_from_the_environment_has_the_bucket_in_its_path";
    if let Some(url) = child::inside() {
        let store = open(&url, crate::faults::SHORT).await;
        return assert_eq!(store.head(&key("x")).await.unwrap().size, 7);
    }
    for name in ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"] {
        let server = Server::start(|_| answer(200, "Content-Length: 7\r\n", "")).await;
        // The endpoint needs a host name: with an IP address the SDK always puts the bucket into the path.
        let endpoint = server.endpoint.replace("127.0.0.1", "localhost");
        let endpoint = format!("\"{endpoint}\"\r\n");
        child::run(
            test,
            "s3://plums/p",
            &[&crate::faults::CREDENTIALS[..], &[(name, &endpoint)]].concat(),
        );
        assert!(server.heads()[0].starts_with("head /plums/p/x "), "{:?}", server.heads());
    }
}

/// The proxy keeps a wrong result from sending a request to Amazon.
#[tokio::test(flavor = "multi_thread")]
async fn an_empty_variable_does_not_hide_the_endpoint() {
    if child::inside().is_some() {
        let store = open("s3://plums?region=us-east-1", archive::stores::Timeouts::default()).await;
        return assert_eq!(store.list(&key("v1")).try_collect::<Vec<_>>().await, Ok(Vec::new()));
    }
    let server = Server::start(|_| answer(200, "", "<ListBucketResult></ListBucketResult>")).await;
    let proxy = Server::start(|_| answer(403, "", "")).await;
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&config, format!("[default]\nendpoint_url = {}\n", server.endpoint)).unwrap();
    let always = [
        ("AWS_ACCESS_KEY_ID", "quince"),
        ("AWS_SECRET_ACCESS_KEY", "quince"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("HTTPS_PROXY", &proxy.endpoint),
    ];
    for variables in [
        [("AWS_ENDPOINT_URL_S3", ""), ("AWS_ENDPOINT_URL", &server.endpoint)],
        [("AWS_ENDPOINT_URL", ""), ("AWS_CONFIG_FILE", config.path().to_str().unwrap())],
    ] {
        let test = "addresses::an_empty_variable_does_not_hide_the_endpoint";
        child::run(test, "", &[&always[..], &variables].concat());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_that_cannot_be_parsed_is_reported_with_the_reason() {
    if !is_inside("addresses::an_answer_that_cannot_be_parsed_is_reported_with_the_reason") {
        return;
    }
    let server = Server::start(|_| answer(200, "", "<Plums></Plums>")).await;
    let error = bucket(&server, "").await.unfinished(&key("v1")).await.unwrap_err().to_string();
    assert!(
        error.contains("status 200: ") && error.contains("ListMultipartUploadsResult"),
        "{error}"
    );
}
