//! Finds keys in the v2 store of etcd 3.4 and 3.5, which no snapshot contains.

use std::time::Duration;

use crate::{
    client::MemberClient,
    connection::Window,
    endpoint::{Endpoint, Timeouts},
    http,
    tls::Tls,
    user::User,
};

enum Answer {
    HasKeys(bool),
    /// With `--listen-client-http-urls`, the client port serves only gRPC.
    NotHttp,
}

/// Whether the member serves keys through the v2 API. `None` if it does not answer within `limit`.
pub async fn has_v2_keys(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<bool> {
    match ask(endpoint, tls, limit).await? {
        Answer::HasKeys(has_keys) => Some(has_keys),
        Answer::NotHttp => None,
    }
}

/// Like [`has_v2_keys`] for a cluster, whose members may serve HTTP on another port. `limit` applies to each request.
pub async fn find_v2_keys(
    endpoints: &[Endpoint],
    tls: Option<&Tls>,
    user: Option<&User>,
    limit: Duration,
) -> Option<bool> {
    let mut without_http = Vec::new();
    for endpoint in endpoints {
        match ask(endpoint, tls, limit).await {
            Some(Answer::HasKeys(has_keys)) => return Some(has_keys),
            Some(Answer::NotHttp) => without_http.push(endpoint),
            None => {}
        }
    }
    for endpoint in without_http {
        if let Some(has_keys) = Box::pin(at_advertised_urls(endpoint, tls, user, limit)).await {
            return Some(has_keys);
        }
    }
    None
}

/// etcd names its HTTP port nowhere else. So if the member answers and none of these URLs does, no keys are found.
async fn at_advertised_urls(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
    user: Option<&User>,
    limit: Duration,
) -> Option<bool> {
    let timeouts = Timeouts { connect: limit, read: limit, ..Timeouts::default() };
    let client =
        Box::pin(MemberClient::open(endpoint, tls, user, Window::Large, &timeouts)).await.ok()?;
    let list = client.member_list_serializable().await.ok()?;
    let own = list.members.iter().find(|member| member.id == list.answered_by)?;
    for url in &own.client_urls {
        let other = Endpoint { url: url.clone(), server_name: endpoint.server_name.clone() };
        let tls = tls.filter(|_| url.starts_with("https:"));
        if let Some(has_keys) = has_v2_keys(&other, tls, limit).await {
            return Some(has_keys);
        }
    }
    Some(false)
}

async fn ask(endpoint: &Endpoint, tls: Option<&Tls>, limit: Duration) -> Option<Answer> {
    let answer = http::get(endpoint, tls, "/v2/keys/?recursive=true", limit).await?;
    if !answer.text.starts_with("HTTP/") {
        return Some(Answer::NotHttp);
    }
    // Folders have no value. Error 110 asks for a v2 user, which exists only where that store is in use. An answer is
    // too long with about 10,000 empty folders.
    let has_keys = answer.text.contains(r#""value":"#)
        || answer.text.contains(r#""errorCode":110"#)
        || answer.is_too_long;
    (has_keys || !answer.is_broken).then_some(Answer::HasKeys(has_keys))
}
