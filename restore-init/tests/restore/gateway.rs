//! etcd's JSON gateway, for what etcdctl cannot do: keep a token, or raise an alarm.

use serde_json::Value;
use testbed::{member::Place, within};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// Returns the whole response, with its head.
pub(crate) async fn post(place: &Place, path: &str, token: Option<&str>, body: &Value) -> String {
    let address = place.client_url.strip_prefix("http://").unwrap();
    let token = token.map_or_default(|token| format!("Authorization: {token}\r\n"));
    let body = body.to_string();
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{token}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let asking = async {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    };
    within("etcd answers", asking).await
}
