//! Reads and writes as an application does: with the connection Secret, at a member behind the Service.

use std::{collections::BTreeMap, io::ErrorKind, time::Duration};

use anyhow::{Context, Result};
use etcd_client::{
    Certificate, Client, Compare, CompareOp, ConnectOptions, GetOptions, GetResponse, Identity,
    TlsOptions, Txn, TxnOp, TxnOpResponse,
};
use k8s_openapi::api::core::v1::Pod;
use tests::scenario::ip_of;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::objects::{ENDPOINTS, Objects, items};
use crate::ledger::{Data, Entry};

pub const CONNECTION: &str = "kv-connection";
const TIMEOUT: Duration = Duration::from_secs(8);
/// Every write gives this key a new value.
const STAMP: &str = "/stamp";

pub async fn connect(objects: &Objects, uid: &str) -> Result<Client> {
    connect_with(objects, uid, &objects.connection().await?).await
}

/// Connects with the content that the connection Secret has had at some time.
pub async fn connect_with(
    objects: &Objects,
    uid: &str,
    secret: &BTreeMap<String, String>,
) -> Result<Client> {
    let service = format!("kubernetes.io/service-name={}-client", objects.cluster);
    let slices = objects.list(ENDPOINTS, &service).await?;
    let endpoints = slices.iter().flat_map(|slice| items(&slice["endpoints"]));
    let ready: Vec<_> = endpoints.filter(|it| it["conditions"]["ready"] == true).collect();
    // The address of a deleted pod may belong to another cluster by now.
    let mut members = objects.members(uid).await?;
    members.retain(|pod| {
        ready.iter().any(|it| it["targetRef"]["uid"].as_str() == pod.metadata.uid.as_deref())
    });
    let member = fastrand::choice(&members).context("the Service has no ready member")?;

    let field = |key: &str| secret.get(key).with_context(|| format!("the Secret has no {key}"));
    let mut options = ConnectOptions::new().with_timeout(TIMEOUT).with_connect_timeout(TIMEOUT);
    let scheme = if field("endpoints")?.starts_with("https") { "https" } else { "http" };
    if scheme == "https" {
        let tls = TlsOptions::new()
            .domain_name("localhost")
            .ca_certificate(Certificate::from_pem(field("ca.crt")?))
            .identity(Identity::from_pem(field("tls.crt")?, field("tls.key")?));
        options = options.with_tls(tls);
    }
    if let Some(user) = secret.get("username") {
        options = options.with_user(user, field("password")?);
    }
    let url = format!("{scheme}://{}:2379", ip_of(member)?);
    Ok(tokio::time::timeout(TIMEOUT, Client::connect([url], Some(options))).await??)
}

/// Whether a member tells its version without TLS, which needs no login. Fails if the member is unreachable.
pub async fn answers_plain_request(member: &Pod) -> Result<bool> {
    const REQUEST: &[u8] = b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let asking = async {
        let mut stream = TcpStream::connect(format!("{}:2379", ip_of(member)?)).await?;
        stream.write_all(REQUEST).await?;
        let mut answer = Vec::new();
        let read = stream.take(4096).read_to_end(&mut answer).await;
        match read {
            Err(error) if error.kind() != ErrorKind::ConnectionReset => Err(error.into()),
            _ => anyhow::Ok(answer.starts_with(b"HTTP/1.1 200")),
        }
    };
    tokio::time::timeout(TIMEOUT, asking).await?
}

/// Whether a member lets a client read that has no certificate and no password. With a CA, that client uses TLS.
pub async fn serves_stranger(member: &Pod, authority: Option<&str>) -> bool {
    let reading = async {
        let mut options = ConnectOptions::new();
        if let Some(authority) = authority {
            let tls = TlsOptions::new().domain_name("localhost");
            options = options.with_tls(tls.ca_certificate(Certificate::from_pem(authority)));
        }
        let scheme = if authority.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}:2379", ip_of(member)?);
        let mut client = Client::connect([url], Some(options)).await?;
        // A member without a quorum answers this too.
        anyhow::Ok(client.get(STAMP, Some(GetOptions::new().with_serializable())).await?)
    };
    matches!(tokio::time::timeout(TIMEOUT / 4, reading).await, Ok(Ok(_)))
}

/// The revision and all keys.
pub async fn read(client: &mut Client) -> Result<(i64, Data)> {
    let response = client.get("/", Some(GetOptions::new().with_prefix())).await?;
    Ok((response.header().context("no header")?.revision(), data(&response)?))
}

/// Makes one revision if etcd still has the data `before`, and returns it with all keys.
pub async fn write(client: &mut Client, before: &Data, value: &str) -> Result<Option<(i64, Data)>> {
    let is_unchanged = match stamp(before) {
        Some(stamp) => Compare::value(STAMP, CompareOp::Equal, stamp),
        None => Compare::version(STAMP, CompareOp::Equal, 0),
    };
    let key = format!("/key/{}", fastrand::u8(..6));
    let change = if fastrand::u8(..4) == 0 {
        TxnOp::delete(key, None)
    } else {
        TxnOp::put(key, value, None)
    };
    let all = TxnOp::get("/", Some(GetOptions::new().with_prefix()));
    let steps = [TxnOp::put(STAMP, value, None), change, all];
    let response = client.txn(Txn::new().when([is_unchanged]).and_then(steps)).await?;
    let Some(TxnOpResponse::Get(all)) = response.op_responses().pop() else { return Ok(None) };
    Ok(Some((response.header().context("no header")?.revision(), data(&all)?)))
}

/// The value of the last write.
pub fn stamp(data: &Data) -> Option<&str> {
    data.get(STAMP).map(|it| it.value.as_str())
}

fn data(response: &GetResponse) -> Result<Data> {
    let mut data = Data::new();
    for it in response.kvs() {
        let entry = Entry {
            value: it.value_str()?.to_owned(),
            created: it.create_revision(),
            modified: it.mod_revision(),
            version: it.version(),
            lease: it.lease(),
        };
        data.insert(it.key_str()?.to_owned(), entry);
    }
    Ok(data)
}
