//! S3, Google and Azure treat a proxy alike, with and without TLS.

use archive::stores::Timeouts;
use tokio::net::TcpSocket;

use crate::{
    canned::{Server, answer},
    child,
    s3::open,
    suite::key,
};

/// What the local credential endpoints of all three clouds answer.
const TOKEN: &str = r#"{
    "AccessKeyId": "fig", "SecretAccessKey": "fig", "Token": "fig", "Expiration": "2099-01-01T00:00:00Z",
    "access_token": "fig", "expires_in": 3600, "expires_on": "4070908800"
}"#;
const STORES: [&str; 3] = ["s3://plums", "gs://plums", "az://testbed/plums"];
const PASSWORD: &str = "quince";

/// In the child: looks for an object, and expects an error that contains the text after the URL.
async fn fails(value: &str) {
    let (url, expected) = value.split_once(' ').unwrap();
    let error = open(url, Timeouts::default()).await.head(&key("x")).await.unwrap_err();
    let text = format!("{}: {error}", error.reason());
    assert!(expected.split('*').all(|part| text.contains(part)), "{url}: {text}");
    assert!(!text.contains(PASSWORD), "{text}");
    assert!(!(text.contains("user and password") && text.contains("is running")), "{text}");
}

/// A port that refuses connections as long as the socket exists, and its address.
fn closed_port() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

struct Case<'a> {
    proxy: &'a str,
    endpoint: &'a str,
    /// Parts of the reason and the error, separated by `*`.
    expected: &'a str,
    more: &'a [(&'a str, &'a str)],
}

/// Runs all cases for these stores at once, because the clients wait between their attempts.
async fn run(test: &str, stores: &[&str], cases: &[Case<'_>]) {
    let local = Server::start(|_| answer(200, "", TOKEN)).await;
    let (local, host) = (local.endpoint.as_str(), local.endpoint.trim_start_matches("http://"));
    let one = |store: &str, case: &Case<'_>| {
        let proxy = case.proxy.replace("://", &format!("://me:{PASSWORD}@"));
        let variables = [
            ("HTTPS_PROXY", proxy.as_str()),
            ("HTTP_PROXY", proxy.as_str()),
            ("NO_PROXY", ""),
            ("AWS_ENDPOINT_URL", case.endpoint),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", local),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("GOOGLE_BASE_URL", case.endpoint),
            ("GOOGLE_ALLOW_HTTP", "true"),
            ("GCE_METADATA_HOST", host),
            ("GCE_METADATA_IP", host),
            ("AZURE_STORAGE_ENDPOINT", case.endpoint),
            ("AZURE_ALLOW_HTTP", "true"),
            ("IDENTITY_ENDPOINT", local),
        ];
        let value = format!("{store} {}", case.expected);
        child::run(&format!("proxies::{test}"), &value, &[&variables[..], case.more].concat());
    };
    std::thread::scope(|scope| {
        for &store in stores {
            for case in cases {
                scope.spawn(move || one(store, case));
            }
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_store_is_asked_through_the_proxy_unless_it_is_an_exception() {
    if let Some(value) = child::inside() {
        return fails(&value).await;
    }
    let proxy = Server::start(|_| answer(404, "", "")).await;
    let exception = Server::start(|_| answer(404, "", "")).await;
    let (_socket, hidden) = closed_port();
    let hidden = format!("http://{hidden}");
    let case = Case { proxy: &proxy.endpoint, endpoint: &hidden, expected: "NotFound", more: &[] };
    let more = &[("NO_PROXY", ".svc,127.0.0.0/8")];
    let cases = [Case { endpoint: &exception.endpoint, more, ..case }, case];
    run("only_the_store_is_asked_through_the_proxy_unless_it_is_an_exception", &STORES, &cases)
        .await;

    assert!(proxy.heads().len() >= STORES.len() && exception.heads().len() >= STORES.len());
    for head in proxy.heads() {
        assert!(head.contains(&format!(" {hidden}/")), "{head}");
        assert!(head.contains("proxy-authorization: basic "), "{head}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_of_the_proxy_names_it_without_its_password() {
    if let Some(value) = child::inside() {
        return fails(&value).await;
    }
    let page = "Content-Type: text/html\r\n";
    let wants_login = Server::start(move |_| answer(407, page, "")).await;
    let forbids = Server::start(move |_| answer(403, page, "")).await;
    let (_socket, closed) = closed_port();
    let (plain, secure) = (format!("http://{closed}"), format!("https://{closed}"));
    let cases = [
        (&wants_login.endpoint, &plain, "Unavailable*the proxy 127.0.0.1*user and password"),
        (
            &wants_login.endpoint,
            &secure,
            "Unavailable*the proxy 127.0.0.1*authorization required*user and password",
        ),
        (&forbids.endpoint, &plain, "Unavailable*the proxy 127.0.0.1*status 403"),
        (&plain, &secure, "Unavailable*the proxy 127.0.0.1*refused"),
    ];
    let cases =
        cases.map(|(proxy, endpoint, expected)| Case { proxy, endpoint, expected, more: &[] });
    run("an_error_of_the_proxy_names_it_without_its_password", &STORES, &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_credentials_are_fetched_through_the_proxy() {
    if let Some(value) = child::inside() {
        return fails(&value).await;
    }
    let proxy = Server::start(|_| answer(403, "", "")).await;
    let (_socket, closed) = closed_port();
    let more = &[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "https://aws.invalid/keys"),
        ("AZURE_AUTHORITY_HOST", "https://azure.invalid"),
        ("AZURE_CLIENT_ID", "fig"),
        ("AZURE_CLIENT_SECRET", "fig"),
        ("AZURE_TENANT_ID", "fig"),
    ];
    let endpoint = &format!("https://{closed}");
    let case = Case { proxy: &proxy.endpoint, endpoint, expected: "the proxy 127.0.0.1", more };
    let stores = ["s3://plums", "az://testbed/plums"];
    run("remote_credentials_are_fetched_through_the_proxy", &stores, &[case]).await;

    for start in ["connect aws.invalid:443 ", "connect azure.invalid:443 "] {
        assert!(proxy.heads().iter().any(|head| head.starts_with(start)), "{:?}", proxy.heads());
    }
}
