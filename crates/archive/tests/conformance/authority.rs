//! Stores with a private certificate authority (CA).

use std::path::Path;

use archive::stores::{Span, Timeouts, location::StoreUrl};
use futures::TryStreamExt;
use testbed::tls::Front;

use crate::{
    canned::{Server, answer},
    child,
    s3::open,
    suite::key,
};

const KEYS: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "quince"),
    ("AWS_SECRET_ACCESS_KEY", "quince"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

/// In the child: reads an object. `value` has the URL, and the expected error if there is one.
async fn read(value: &str) {
    let (url, expected) = value.split_once(' ').unwrap();
    let store = open(url, Timeouts::default()).await;
    let got = async { store.get(&key("x"), Span::ALL).await?.bytes(9).await };
    match (got.await, expected) {
        (got, "") => assert_eq!(got.unwrap(), "plums"),
        (got, expected) => {
            let error = got.unwrap_err();
            assert_eq!(error.reason(), "Untrusted", "{error}");
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_behind_an_authority_of_ones_own_is_reached_by_each_way_to_name_it() {
    let test =
        "authority::a_bucket_behind_an_authority_of_ones_own_is_reached_by_each_way_to_name_it";
    if let Some(value) = child::inside() {
        return read(&value).await;
    }
    let server = Server::start(|_| answer(200, "", "plums")).await;
    let front = Front::before(&server.endpoint).await;
    let folder = tempfile::tempdir().unwrap();
    let [config, other] = ["config", "other.crt"].map(|name| folder.path().join(name));
    let authority = front.authority();
    std::fs::write(&config, format!("[default]\r\nca_bundle = {}\r\n", authority.display()))
        .unwrap();
    std::fs::copy(Front::before(&server.endpoint).await.authority(), &other).unwrap();
    let url = format!("s3://plums?endpoint={}", front.endpoint);
    let unknown = "provide its CA certificate with AWS_CA_BUNDLE, or with s3.caSecret in a Cluster";
    let missing = "AWS_CA_BUNDLE points to /nowhere.crt, which cannot be read";
    for (more, expected) in [
        (&[("AWS_CA_BUNDLE", text(&authority))][..], ""),
        (&[("AWS_CONFIG_FILE", text(&config))], ""),
        (&[("SSL_CERT_FILE", text(&authority))], ""),
        (&[("SSL_CERT_FILE", text(&other))], unknown),
        (&[("AWS_CA_BUNDLE", text(&other)), ("AWS_CONFIG_FILE", text(&config))], unknown),
        (&[("AWS_CA_BUNDLE", "/nowhere.crt")], missing),
    ] {
        child::run(test, &format!("{url} {expected}"), &[&KEYS, more].concat());
    }
    // The CA bundle is not used for an endpoint without TLS.
    let plain = format!("s3://plums?endpoint={} ", server.endpoint);
    child::run(test, &plain, &[&KEYS[..], &[("AWS_CA_BUNDLE", "/nowhere.crt")]].concat());
}

/// The other stores use another library. The response is a copy of Google's, not from a real store.
#[tokio::test(flavor = "multi_thread")]
async fn the_authority_counts_for_buckets_of_google_too() {
    let test = "authority::the_authority_counts_for_buckets_of_google_too";
    if let Some(expected) = child::inside() {
        let store = open("gs://plums", Timeouts::default()).await;
        let listed = store.list(&key("v1")).try_collect::<Vec<_>>().await;
        return match &*expected {
            "" => assert_eq!(listed, Ok(Vec::new())),
            reason => assert_eq!(listed.unwrap_err().reason(), reason),
        };
    }
    let list = "<ListBucketResult></ListBucketResult>";
    let server =
        Server::start(move |_| answer(200, "Content-Type: application/xml\r\n", list)).await;
    let front = Front::before(&server.endpoint).await;
    let google = [("GOOGLE_BASE_URL", &*front.endpoint), ("GOOGLE_SKIP_SIGNATURE", "true\n")];
    let authority = front.authority();
    child::run(test, "", &[&google[..], &[("AWS_CA_BUNDLE", text(&authority))]].concat());
    child::run(test, "Untrusted", &google);
}

/// `SSL_CERT_FILE` stands for the public CAs. Only a store that is trusted can answer that the object is missing.
#[tokio::test(flavor = "multi_thread")]
async fn every_store_trusts_a_proxys_ca_in_addition_to_its_others() {
    let test = "authority::every_store_trusts_a_proxys_ca_in_addition_to_its_others";
    if let Some(value) = child::inside() {
        let (url, expected) = value.split_once(' ').unwrap();
        let head = async {
            let store = url.parse::<StoreUrl>().unwrap().open(Timeouts::default()).await?;
            store.head(&key("x")).await
        };
        let error = head.await.unwrap_err();
        return assert!(format!("{}: {error}", error.reason()).contains(expected), "{error}");
    }
    let server = Server::start(|_| answer(404, "", "")).await;
    let (front, other) =
        tokio::join!(Front::before(&server.endpoint), Front::before(&server.endpoint));
    let (right, wrong) = (front.authority(), other.authority());
    let [right_pem, wrong_pem] = [&right, &wrong].map(|it| std::fs::read_to_string(it).unwrap());
    let (right, wrong) = (text(&right), text(&wrong));
    let stores = [
        ("AWS_ENDPOINT_URL", &*front.endpoint),
        ("GOOGLE_BASE_URL", &front.endpoint),
        ("GOOGLE_SKIP_SIGNATURE", "true"),
        ("AZURE_STORAGE_ENDPOINT", &front.endpoint),
        ("AZURE_STORAGE_ACCOUNT_KEY", "cXVpbmNl"),
    ];
    let cases = [
        (&*right_pem, wrong, "", "NotFound"),
        (&right_pem, wrong, wrong, "NotFound"),
        (&wrong_pem, right, "", "NotFound"),
        (&wrong_pem, wrong, right, "NotFound"),
        (&wrong_pem, right, wrong, "docs/stores.md#behind-a-proxy"),
        ("", wrong, "", "docs/stores.md#behind-a-proxy"),
        (right, right, "", "invalid ETCD_BACKUP_PROXY_CA"),
    ];
    std::thread::scope(|scope| {
        for (proxy, public, own, expected) in cases {
            let cas = [
                ("ETCD_BACKUP_PROXY_CA", proxy),
                ("SSL_CERT_FILE", public),
                ("AWS_CA_BUNDLE", own),
            ];
            let variables = [&KEYS[..], &stores, &cas].concat();
            scope.spawn(move || {
                for url in ["s3://plums", "gs://plums", "az://testbed/plums"] {
                    child::run(test, &format!("{url} {expected}"), &variables);
                }
            });
        }
    });
}
