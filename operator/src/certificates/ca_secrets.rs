//! The CAs in their Secrets, and the certificates that they sign.
//!
//! | Secret | in the namespace | signs for |
//! |---|---|---|
//! | `etcd-operator-ca` | of the operator | backup sidecars |
//! | `<cluster>-peer-ca`, `<cluster>-client-ca` | of the cluster | members and their clients |
//!
//! A rotation names the resource version that was read. So two replicas never make two successors.

use api::names::objects;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Client;

use crate::certificates::secrets::{
    self, CURRENT, NEXT, OPAQUE, PairKeys, SecretStore, TLS, TRUSTED, pair, text,
};
use crate::certificates::x509::CertifiedKey;
use crate::certificates::x509::ca::{CaOptions, CertificateAuthority, OF_SIDECARS};
use crate::certificates::x509::leaf::CertificateRequest;
use crate::error::{CertificateError, Error};
use crate::spec::store_access::Data;

const RETIRED: &str = "retired.crt";
const OPTIONAL: [&str; 3] = [NEXT.0, NEXT.1, RETIRED];

/// Reads the CA for sidecars. Creates or rotates it if that is due.
pub async fn of_sidecars(
    client: &Client,
    namespace: &str,
    now: Timestamp,
) -> Result<CertificateAuthority, Error> {
    let name = objects::OPERATOR_CA;
    let Some(secret) = secrets::read(client, namespace, name).await? else {
        let first = CertificateAuthority::first(&OF_SIDECARS, now)?;
        return match secrets::replace(client, namespace, name, data(&first), None).await {
            // Another replica has created it first, and that one counts.
            Err(Error::Conflict { what }) => {
                let made = secrets::read(client, namespace, name).await?;
                Ok(read(&made.ok_or(Error::Conflict { what })?)?)
            }
            made => made.map(|_| first),
        };
    };
    let stored = read(&secret)?;
    let Some(rotated) = stored.rotated(&OF_SIDECARS, now)? else { return Ok(stored) };
    tracing::info!(secret = name, "rotating the CA");
    secrets::replace(client, namespace, name, data(&rotated), Some(secret)).await?;
    Ok(rotated)
}

/// Reads a CA of a cluster. Creates or rotates it if that is due. A CA that members trust is never
/// created again: they would refuse all that the new one signs.
pub async fn of_cluster(
    store: &SecretStore<'_>,
    name: &str,
    options: &CaOptions<'_>,
    is_trusted: bool,
    now: Timestamp,
) -> Result<CertificateAuthority, Error> {
    let Some(secret) = store.owned(name).await? else {
        if is_trusted {
            return Err(lost("Secret", name));
        }
        let first = CertificateAuthority::first(options, now)?;
        store.write(name, OPAQUE, data(&first), None).await?;
        return Ok(first);
    };
    let stored = read(&secret).map_err(|_| lost("a key of Secret", name))?;
    let Some(rotated) = stored.rotated(options, now)? else { return Ok(stored) };
    tracing::info!(secret = name, "rotating the CA");
    store.write_exactly(name, data(&rotated), &OPTIONAL, Some(&secret)).await?;
    Ok(rotated)
}

/// Reads a CA of a cluster as it is.
pub async fn stored(
    store: &SecretStore<'_>,
    name: &str,
) -> Result<(CertificateAuthority, Secret), Error> {
    let secret = store.owned(name).await?.ok_or_else(|| lost("Secret", name))?;
    Ok((read(&secret).map_err(|_| lost("a key of Secret", name))?, secret))
}

/// Begins to replace a CA of a cluster. [`of_cluster`] does the rest.
pub async fn retire(store: &SecretStore<'_>, name: &str) -> Result<(), Error> {
    let (ca, secret) = stored(store, name).await?;
    store.write_exactly(name, data(&ca.retire()), &OPTIONAL, Some(&secret)).await.map(drop)
}

fn lost(kind: &'static str, secret: &str) -> Error {
    let remedy = "it holds the CA that the members trust: restore it. If it is lost, create a new cluster \
                  from a backup of this one (spec.restore) before the current certificates expire";
    Error::Missing { kind, name: secret.to_owned(), remedy: remedy.into() }
}

/// Reads certificates from a Secret of the cluster. Those that are missing, due or wrong are issued.
pub async fn certificates(
    store: &SecretStore<'_>,
    name: &str,
    ca: &CertificateAuthority,
    requests: &[(PairKeys, CertificateRequest)],
    life: SignedDuration,
    now: Timestamp,
) -> Result<Secret, Error> {
    let there = store.owned(name).await?;
    let wanted = renewed(there.as_ref(), ca, requests, life, now)?;
    match there {
        Some(there) if contains(&there, &wanted) => Ok(there),
        there => store.write(name, TLS, wanted, there.as_ref()).await,
    }
}

/// The trusted CAs and the requested certificates, under their keys. Those of `there` stay unless they are due.
pub fn renewed(
    there: Option<&Secret>,
    ca: &CertificateAuthority,
    requests: &[(PairKeys, CertificateRequest)],
    life: SignedDuration,
    now: Timestamp,
) -> Result<Data, Error> {
    let mut pairs = Vec::new();
    for (keys, request) in requests {
        let stored = there.and_then(|secret| pair(secret, *keys));
        let is_met = |pair: &CertifiedKey| request.is_met_by(pair, &ca.current, now);
        let pair = match stored.filter(is_met) {
            Some(pair) => pair,
            None => request.sign_for(life, &ca.current, now)?,
        };
        pairs.push((*keys, pair));
    }
    Ok(secrets::data(&ca.trusted, pairs.iter().map(|(keys, pair)| (*keys, pair))))
}

/// Keys that others have added stay.
fn contains(secret: &Secret, wanted: &Data) -> bool {
    let data = secret.data.as_ref();
    wanted.iter().all(|(key, value)| data.and_then(|data| data.get(key)) == Some(value))
}

fn data(ca: &CertificateAuthority) -> Data {
    let next = ca.next.as_ref().map(|next| (NEXT, next));
    let mut data = secrets::data(&ca.trusted, [(CURRENT, &ca.current)].into_iter().chain(next));
    if !ca.retired.is_empty() {
        data.insert(RETIRED.to_owned(), ByteString(ca.retired.clone().into_bytes()));
    }
    data
}

/// A successor that is missing or cannot be read is made again.
fn read(secret: &Secret) -> Result<CertificateAuthority, CertificateError> {
    let incomplete = || CertificateError::Read {
        what: "a CA",
        detail: format!(
            "a key is missing in Secret {}",
            secret.metadata.name.as_deref().unwrap_or_default()
        ),
    };
    let current = pair(secret, CURRENT).ok_or_else(incomplete)?;
    current.issuer()?;
    let next = pair(secret, NEXT).filter(|next| next.issuer().is_ok());
    Ok(CertificateAuthority {
        current,
        next,
        trusted: text(secret, TRUSTED).ok_or_else(incomplete)?,
        retired: text(secret, RETIRED).unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;

    #[test]
    fn what_is_stored_is_read_back_with_its_successor() {
        let now = clock::now();
        let first = CertificateAuthority::first(&OF_SIDECARS, now).unwrap();
        let due = now + jiff::SignedDuration::from_hours(7 * 365 * 24);
        let both = first.rotated(&OF_SIDECARS, due).unwrap().unwrap();
        let stored = read(&Secret { data: Some(data(&both)), ..Secret::default() }).unwrap();
        assert_eq!(stored.trusted, both.trusted);
        assert_eq!(stored.next.unwrap().certificate, both.next.unwrap().certificate);
        assert_eq!(stored.current.certificate, first.current.certificate);
    }

    #[test]
    fn half_a_secret_is_no_authority() {
        let mut half = data(&CertificateAuthority::first(&OF_SIDECARS, clock::now()).unwrap());
        half.remove("tls.key");
        let half = Secret { data: Some(half), ..Secret::default() };
        let error = read(&half).err().unwrap().to_string();
        assert!(error.contains("delete its Secret"), "{error}");
    }
}
