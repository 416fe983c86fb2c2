//! The Secret with the password of etcd's user root.

use etcd::{ROOT, User};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;

use crate::certificates::connection::{USER, user};
use crate::certificates::problem::CertificateProblem;
use crate::certificates::secrets::{BASIC_AUTH, SecretStore, new_password};
use crate::error::Error;
use crate::k8s::is_refused;
use crate::spec::Effective;
use crate::spec::pod_template::hash;

pub struct RootSecret<'a> {
    pub name: &'a str,
    pub is_named: bool,
    /// Whether the operator switches authentication on.
    pub is_needed: bool,
    /// Whether a Secret that is missing is created, with a new password.
    pub may_create: bool,
}

impl RootSecret<'_> {
    pub async fn read(
        &self,
        store: &SecretStore<'_>,
        cluster: &Effective,
    ) -> Result<Result<Option<(User, String)>, CertificateProblem>, Error> {
        let Self { name, is_named, is_needed, may_create } = *self;
        let is_paused = cluster.desired.paused;
        let secret = match store.get(name).await {
            Ok(None) if may_create && !is_paused => self.create(store).await.map(Some),
            secret => secret,
        };
        let secret = match secret {
            Err(error) if is_refused(&error) => {
                return Ok(Err(CertificateProblem::user(error.message())));
            }
            secret => secret?,
        };
        let Some(secret) = secret else {
            if may_create {
                // It is created once the cluster is not paused any more.
                return Ok(Ok(None));
            }
            let namespace = &cluster.name.namespace;
            let which = if is_named {
                "which spec.auth.rootSecret names"
            } else {
                "which has the password of etcd's user root"
            };
            let missing = format!(
                "Secret {name}, {which}, is missing: create it in the namespace {namespace}, with type \
                 kubernetes.io/basic-auth"
            );
            return Ok(Err(CertificateProblem::user(missing)));
        };
        Ok(match user(&secret) {
            Some(user) if is_needed && user.name() != ROOT => {
                Err(CertificateProblem::user(format!(
                    "Secret {name} has the username {}: set it to root, which spec.auth.enabled needs",
                    user.name()
                )))
            }
            Some(user) => Ok(Some((user, fingerprint(&secret)))),
            None => Err(CertificateProblem::user(format!(
                "Secret {name} needs a username and a password: those of etcd's user root"
            ))),
        })
    }

    async fn create(&self, store: &SecretStore<'_>) -> Result<Secret, Error> {
        let values = [ROOT.to_owned(), new_password()?].map(|it| ByteString(it.into_bytes()));
        let data = USER.map(str::to_owned).into_iter().zip(values).collect();
        // The cluster's backups have this password, and are restored after it is deleted.
        store.create_for_good(self.name, BASIC_AUTH, data).await
    }
}

/// The Secret's random UID is the salt, so that a reader of the Cluster's status cannot test guesses.
fn fingerprint(secret: &Secret) -> String {
    let values = USER.map(|key| secret.data.as_ref()?.get(key));
    hash(&serde_json::json!([secret.metadata.uid, values]).to_string())
}

#[cfg(test)]
mod tests {
    use api::resources::Cluster;
    use serde_json::json;

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::spec::validate;

    const PATH: &str = "/api/v1/namespaces/shop/secrets/etcd-root";

    fn cluster() -> Effective {
        let cluster: Cluster = serde_json::from_value(json!({
            "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Cluster",
            "metadata": {"name": "orders", "namespace": "shop", "uid": "u-1"}, "spec": {"size": 3},
        }))
        .unwrap();
        validate(&cluster)
    }

    async fn read(server: &FakeApiServer, is_needed: bool) -> Result<Option<User>, String> {
        let may_create = is_needed;
        let secret = RootSecret { name: "etcd-root", is_named: true, is_needed, may_create };
        read_from(server, secret).await
    }

    async fn read_from(
        server: &FakeApiServer,
        secret: RootSecret<'_>,
    ) -> Result<Option<User>, String> {
        let (client, _serving) = server.serve();
        let cluster = cluster();
        let store = SecretStore::new(&client, &cluster);
        let read = secret.read(&store, &cluster).await.unwrap();
        read.map(|found| found.map(|(user, _)| user)).map_err(|problem| problem.message)
    }

    #[tokio::test]
    async fn what_is_missing_of_the_user_of_etcd_is_named() {
        let server = FakeApiServer::default();
        let missing = read(&server, false).await.unwrap_err();
        assert!(
            missing.contains("Secret etcd-root, which spec.auth.rootSecret names"),
            "{missing}"
        );
        // In Base64: root, and quince.
        for (data, is_whole) in [
            (json!({"username": "cm9vdA=="}), false),
            (json!({"username": "cm9vdA==", "password": ""}), false),
            (json!({"username": "cm9vdA==", "password": "cXVpbmNl"}), true),
        ] {
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "data": data,
                "metadata": {"name": "etcd-root"}});
            server.put(PATH, secret);
            match read(&server, false).await {
                Ok(user) => assert!(is_whole && user.is_some(), "{data}"),
                Err(why) => {
                    assert!(!is_whole && why.contains("a username and a password"), "{why}");
                }
            }
        }
    }

    #[tokio::test]
    async fn a_password_is_made_once_and_one_that_is_there_is_used() {
        let server = FakeApiServer::default();
        let made = read(&server, true).await.unwrap().unwrap();
        assert_eq!(made.name(), ROOT);
        let secret = server.get(PATH).unwrap();
        assert_eq!(secret["type"], BASIC_AUTH);
        let owners = &secret["metadata"]["ownerReferences"];
        assert!(owners.is_null(), "the cluster's backups outlive it: {owners}");
        assert_eq!(read(&server, true).await, Ok(Some(made.clone())));
        assert_eq!(server.changes().len(), 1);
        server.remove(PATH);
        assert_ne!(read(&server, true).await, Ok(Some(made)), "every password is another one");
        // In Base64: admin, and quince.
        let admin = json!({"username": "YWRtaW4=", "password": "cXVpbmNl"});
        server.put(PATH, json!({"metadata": {"name": "etcd-root"}, "data": admin}));
        assert!(read(&server, true).await.unwrap_err().contains("has the username admin"));
        assert!(read(&server, false).await.is_ok());
    }

    /// The operator could not log in with another one.
    #[tokio::test]
    async fn a_lost_password_is_not_replaced_while_the_operator_needs_it() {
        let server = FakeApiServer::default();
        let lost =
            RootSecret { name: "orders-root", is_named: false, is_needed: true, may_create: false };
        let missing = read_from(&server, lost).await.unwrap_err();
        assert!(missing.contains("which has the password of etcd's user root, is missing"));
        assert_eq!(server.changes(), Vec::<String>::new());
    }
}
