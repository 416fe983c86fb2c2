//! The file that `gcloud auth application-default login` writes.

use archive::stores::Timeouts;
use futures::TryStreamExt;
use testbed::tls::Front;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::{
    canned::{Server, answer},
    child,
    s3::open,
    suite::key,
};

const LOGIN: &str = r#"{"type": "authorized_user", "client_id": "fig", "client_secret": "plum", "refresh_token": "quince"}"#;

/// A proxy whose every tunnel ends at `front`, because the client has a fixed name for the token server.
async fn proxy_to(front: &Front) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let front = front.endpoint.trim_start_matches("https://").to_owned();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(client.read_u8().await.unwrap());
            }
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut server = TcpStream::connect(&front).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_users_login_is_exchanged_for_a_token() {
    if let Some(url) = child::inside() {
        let store = open(&url, Timeouts::default()).await;
        return assert_eq!(store.list(&key("v1")).try_collect().await, Ok(Vec::new()));
    }
    let server = Server::start(|head| match head.split(' ').next() {
        Some("post") => answer(200, "", r#"{"access_token": "medlar", "expires_in": 3600}"#),
        _ => answer(200, "", "<ListBucketResult></ListBucketResult>"),
    })
    .await;
    let front = Front::named(&server.endpoint, Some("accounts.google.com")).await;
    let (home, authority) = (tempfile::tempdir().unwrap(), front.authority());
    std::fs::write(home.path().join("login.json"), LOGIN).unwrap();
    let variables = [
        ("HOME", home.path().to_str().unwrap()),
        ("GOOGLE_APPLICATION_CREDENTIALS", "~/login.json"),
        ("GOOGLE_BASE_URL", &front.endpoint),
        ("GOOGLE_PROXY_URL", &proxy_to(&front).await),
        ("AWS_CA_BUNDLE", authority.to_str().unwrap()),
    ];
    child::run("google_login::a_users_login_is_exchanged_for_a_token", "gs://plums", &variables);

    assert!(server.bodies()[0].contains("refresh_token=quince"), "{:?}", server.bodies());
    assert!(server.heads()[1].contains("authorization: bearer medlar"), "{:?}", server.heads());
}
