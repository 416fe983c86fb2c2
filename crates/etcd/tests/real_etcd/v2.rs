//! Keys in the v2 store.

use etcd::{Endpoint, find_v2_keys};
use testbed::{
    cluster::{Cluster, TIMEOUTS},
    member::Place,
    programs::Version,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

async fn put(url: &str, path: &str) {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
    stream.write_all(format!("PUT /v2/keys/{path} HTTP/1.0\r\n\r\n").as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.contains("201 Created"), "{answer}");
}

async fn has_keys(url: &str) -> Option<bool> {
    let endpoint = Endpoint { url: url.to_owned(), server_name: None };
    find_v2_keys(&[endpoint], None, None, TIMEOUTS.read).await
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn folders_are_not_keys_and_an_advertised_http_port_is_found() {
    for is_advertised in [true, false] {
        let place = Place::new("quince-0");
        let (grpc, http) = (place.client_url.clone(), Place::new("http").client_url);
        let urls = if is_advertised { format!("{grpc},{http}") } else { grpc.clone() };
        let flags =
            ["--enable-v2", "--listen-client-http-urls", &http, "--advertise-client-urls", &urls];
        let mut cluster = Cluster::start_at(Version::V3_5, &[place], &flags).await;

        put(&http, "service/members?dir=true").await;
        assert_eq!(has_keys(&http).await, Some(false));
        put(&http, "service/members/one?value=").await;
        assert_eq!(has_keys(&http).await, Some(true));
        assert_eq!(has_keys(&grpc).await, Some(is_advertised));
        cluster.members[0].kill();
        assert_eq!(has_keys(&grpc).await, None);
    }
}
