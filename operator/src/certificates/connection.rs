//! The Secrets `<cluster>-connection` and `<cluster>-user-<name>`: what an application needs to connect to the cluster.
//!
//! The first names a user once the operator manages etcd's authentication. So it also records that, until
//! authentication is off again.

use api::names::{annotations, objects, ports};
use api::resources::Cluster;
use etcd::User;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use planner::names::UrlScheme;

use crate::certificates::ca_secrets;
use crate::certificates::issued::of_client;
use crate::certificates::logins::Login;
use crate::certificates::problem::CertificateProblem;
use crate::certificates::secrets::{CURRENT, GATEWAY, SecretStore, TRUSTED, new_password, text};
use crate::certificates::x509::ca::CertificateAuthority;
use crate::error::Error;
use crate::k8s::is_refused;
use crate::spec::Effective;
use crate::spec::store_access::Data;

/// Key of the URL of the Service for clients. etcdctl has the same word.
pub const ENDPOINTS: &str = "endpoints";
/// Keys of a user, as in every Secret of the type `kubernetes.io/basic-auth`.
pub const USER: [&str; 2] = ["username", "password"];
/// The other keys that the operator writes. More keys are the user's.
const KEYS: [&str; 6] = [ENDPOINTS, TRUSTED, CURRENT.0, CURRENT.1, GATEWAY.0, GATEWAY.1];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdUsers {
    pub root: User,
    /// The user of the clients. It has the name in their certificate.
    pub clients: User,
}

/// Whether the cluster has the Secret by now. The first member needs the clients' password before it serves, and only
/// this Secret says whether volumes that are taken over have passwords.
pub fn is_due(cluster: &Cluster) -> bool {
    let Some(status) = &cluster.status else { return false };
    let takes_over = cluster.annotations().contains_key(annotations::TAKE_OVER);
    status.served
        || (cluster.spec.enables_auth() || takes_over) && !status.member_statuses.is_empty()
}

/// The Secret, as it was read. Members do not need it, so it is no error if Kubernetes refuses it.
pub struct ConnectionSecret<'a> {
    store: SecretStore<'a>,
    cluster: &'a Effective,
    there: Result<Option<Secret>, CertificateProblem>,
    /// The Secret is from an earlier cluster of the name, so it does not say whether this one has authentication.
    is_inherited: bool,
}

impl<'a> ConnectionSecret<'a> {
    /// Reads the Secret. `takes_over`: the cluster continues on the volumes of an earlier one.
    pub async fn read(
        store: SecretStore<'a>,
        cluster: &'a Effective,
        takes_over: bool,
    ) -> Result<Self, Error> {
        let (name, mut is_inherited) = (name(cluster), false);
        let read = async {
            let Some(there) = store.get(&name).await? else { return Ok(None) };
            is_inherited = !takes_over && !store.is_labelled(&there);
            store.claim(&name, there).await.map(Some)
        };
        let there = match read.await {
            Err(error) if matches!(error, Error::Clash { .. }) || is_refused(&error) => {
                Err(problem(&error))
            }
            there => Ok(there?),
        };
        Ok(Self { store, cluster, there, is_inherited })
    }

    pub fn secret(&self) -> Option<&Secret> {
        self.there.as_ref().ok()?.as_ref()
    }

    /// The user that the Secret names. An inherited password is still used if the spec enables authentication.
    pub fn user(&self) -> Option<User> {
        self.there.as_ref().ok()?.as_ref().filter(|_| !self.is_inherited).and_then(user)
    }

    /// Writes the Secret if it differs, and gives the user that it names then. `certificates` are those for clients,
    /// under their keys, and `None` if they are not known now. A user stays until [`forget_user`].
    pub async fn write(
        self,
        reach: &UrlScheme,
        certificates: Option<Data>,
        needs_user: bool,
    ) -> Result<(Option<User>, Option<CertificateProblem>), Error> {
        let user = self.user();
        let there = match self.there {
            Ok(there) => there,
            Err(problem) => return Ok((None, Some(problem))),
        };
        let Some(mut wanted) = certificates.filter(|_| !self.cluster.desired.paused) else {
            return Ok((user, None));
        };
        wanted.retain(|key, _| KEYS.contains(&key.as_str()));
        let url = url(self.cluster, reach);
        wanted.insert(ENDPOINTS.to_owned(), ByteString(url.into_bytes()));
        if needs_user || user.is_some() {
            let password = there.as_ref().and_then(|there| text(there, USER[1]));
            let password = password.map_or_else(new_password, Ok)?;
            let values = [objects::client_user(&self.cluster.name.name), password];
            let values = values.map(|value| ByteString(value.into_bytes()));
            wanted.extend(USER.map(str::to_owned).into_iter().zip(values));
        }
        if there.as_ref().is_some_and(|there| is_written(there, &wanted)) {
            return Ok((there.as_ref().and_then(self::user), None));
        }
        let own = [&KEYS[..], &USER[..]].concat();
        let written =
            self.store.write_exactly(&name(self.cluster), wanted, &own, there.as_ref()).await;
        Ok(match written {
            Ok(written) => (self::user(&written), None),
            Err(error) => (user, Some(problem(&error))),
        })
    }
}

fn problem(error: &Error) -> CertificateProblem {
    let why = format!("applications have no Secret to connect with: {}", error.message());
    CertificateProblem::connection(why)
}

/// Takes the user out of the Secret, once etcd's authentication is off.
pub async fn forget_user(store: &SecretStore<'_>, cluster: &Effective) -> Result<(), Error> {
    let name = name(cluster);
    let Some(there) = store.owned(&name).await?.filter(|there| user(there).is_some()) else {
        return Ok(());
    };
    let mut data = there.data.clone().unwrap_or_default();
    data.retain(|key, _| KEYS.contains(&key.as_str()));
    store.write_exactly(&name, data, &USER, Some(&there)).await.map(drop)
}

/// Writes a new password into the Secret, if it has one. etcd gets it from there.
pub async fn replace_password(store: &SecretStore<'_>, cluster: &Effective) -> Result<(), Error> {
    let name = name(cluster);
    let Some(there) = store.owned(&name).await?.filter(|there| user(there).is_some()) else {
        return Ok(());
    };
    let mut data = there.data.clone().unwrap_or_default();
    data.retain(|key, _| KEYS.iter().chain(&USER).any(|own| own == key));
    data.insert(USER[1].to_owned(), ByteString(new_password()?.into_bytes()));
    store.write_exactly(&name, data, &[], Some(&there)).await.map(drop)
}

/// Writes the Secrets of declared users, which have the same keys.
pub struct UserSecrets<'a> {
    store: SecretStore<'a>,
    cluster: &'a str,
    /// The entries that are the same for all clients.
    shared: Data,
    /// The CA and the life of a new certificate, with `TLS.auto`.
    issuer: Option<(CertificateAuthority, SignedDuration)>,
}

impl<'a> UserSecrets<'a> {
    /// `life` is that of new certificates, if the operator issues them.
    pub async fn new(
        store: SecretStore<'a>,
        cluster: &'a str,
        life: Option<SignedDuration>,
    ) -> Result<Self, Error> {
        let own = store.owned(&objects::connection(cluster)).await?;
        let mut shared = own
            .and_then(|it| it.data)
            .ok_or(Error::Conflict { what: "reading the clients' Secret" })?;
        shared.retain(|key, _| key == ENDPOINTS || key == TRUSTED);
        let issuer = match life {
            Some(life) => {
                Some((ca_secrets::stored(&store, &objects::client_ca(cluster)).await?.0, life))
            }
            None => None,
        };
        Ok(Self { store, cluster, shared, issuer })
    }

    /// Writes the Secret of the declared user `name`, if it differs or a certificate is due.
    pub async fn write(&self, name: &str, login: &Login, now: Timestamp) -> Result<(), Error> {
        let name = objects::user(self.cluster, name);
        let there = self.store.owned(&name).await?;
        let mut wanted = self.shared.clone();
        if let Some((ca, life)) = &self.issuer {
            let same =
                there.as_ref().filter(|it| text(it, USER[0]).as_ref() == Some(&login.username));
            wanted.extend(ca_secrets::renewed(same, ca, &of_client(&login.username), *life, now)?);
        }
        let values =
            [&login.username, &login.password].map(|value| ByteString(value.clone().into_bytes()));
        wanted.extend(USER.map(str::to_owned).into_iter().zip(values));
        if there.as_ref().is_some_and(|there| is_written(there, &wanted)) {
            return Ok(());
        }
        self.store.write_exactly(&name, wanted, &KEYS, there.as_ref()).await.map(drop)
    }
}

pub fn user(secret: &Secret) -> Option<User> {
    let [name, password] = USER.map(|key| text(secret, key).filter(|text| !text.is_empty()));
    Some(User::new(name?, password?))
}

fn name(cluster: &Effective) -> String {
    objects::connection(&cluster.name.name)
}

fn is_written(there: &Secret, wanted: &Data) -> bool {
    let value = |key| there.data.as_ref().and_then(|data| data.get(key));
    KEYS.iter().chain(&USER).all(|key| value(*key) == wanted.get(*key))
}

/// The URL of the Service for clients, as pods of every namespace reach it.
fn url(cluster: &Effective, reach: &UrlScheme) -> String {
    let service = objects::client_service(&cluster.name.name);
    let domain = reach.domain.as_ref().map_or_default(|domain| format!(".{domain}"));
    reach.url(&format!("{service}.{}.svc{domain}", cluster.name.namespace), ports::CLIENT)
}

#[cfg(test)]
mod tests {
    use api::resources::Cluster;
    use http::StatusCode;
    use serde_json::json;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::spec::validate;

    const PATH: &str = "/api/v1/namespaces/shop/secrets/orders-connection";

    async fn ensure(
        server: &FakeApiServer,
        ca: &str,
        needs_user: bool,
    ) -> (Option<User>, Option<CertificateProblem>) {
        let cluster: Cluster = serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3},
        }))
        .unwrap();
        let (client, _serving) = server.serve();
        let cluster = &validate(&cluster);
        let store = SecretStore::new(&client, cluster);
        let reach = &UrlScheme { encrypted: true, domain: None };
        let certificates = [(TRUSTED.to_owned(), ByteString(ca.into()))];
        let certificates = Some(certificates.into());
        let secret = ConnectionSecret::read(store, cluster, false).await.unwrap();
        secret.write(reach, certificates, needs_user).await.unwrap()
    }

    fn value(server: &FakeApiServer, key: &str) -> String {
        let secret: Secret = serde_json::from_value(server.get(PATH).unwrap()).unwrap();
        text(&secret, key).unwrap()
    }

    #[tokio::test]
    async fn the_secret_follows_a_renewal_and_is_not_written_without_a_change() {
        let server = FakeApiServer::default();
        for (ca, writes) in [("first", 1), ("first", 0), ("second", 1)] {
            assert_eq!(ensure(&server, ca, false).await, (None, None));
            assert_eq!(server.changes().len(), writes, "{ca}");
            assert_eq!(value(&server, TRUSTED), ca);
        }
        assert_eq!(value(&server, ENDPOINTS), "https://orders-client.shop.svc:2379");
    }

    #[tokio::test]
    async fn a_user_keeps_its_password_and_stays_until_authentication_is_off() {
        let server = FakeApiServer::default();
        ensure(&server, "ca", false).await;
        let user = ensure(&server, "ca", true).await.0.unwrap();
        assert_eq!(user, User::new("orders-client", value(&server, "password")));
        assert_eq!(ensure(&server, "renewed", false).await.0, Some(user));
    }

    #[tokio::test]
    async fn a_secret_that_cannot_be_written_is_a_problem_of_no_member() {
        let server = FakeApiServer::default();
        server.refuse(&format!("PATCH {PATH}"), StatusCode::FORBIDDEN, "exceeded quota: secrets");
        let (user, problem) = ensure(&server, "ca", true).await;
        let problem = problem.unwrap();
        assert!(problem.message.contains("exceeded quota") && !problem.concerns_members);
        assert_eq!(user, None, "nobody could read this password");
        server.put(PATH, json!({"metadata": {"name": "orders-connection", "uid": "s"}}));
        let (_, problem) = ensure(&server, "ca", false).await;
        assert!(problem.unwrap().message.contains("does not belong to this cluster"));
    }
}
