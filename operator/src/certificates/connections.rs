//! The operator's connections to etcd members: URL scheme, certificate and user.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use etcd::{Endpoint, MemberClient, MemberStatus, Timeouts, Tls, User};
use planner::names::UrlScheme;
use planner::version::Version;
use tokio::time::timeout;

/// Time for the first answer of a member. Later calls have a timeout of their own.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection on which the operator is logged in.
#[derive(Clone)]
struct EtcdLogin {
    endpoint: Endpoint,
    /// It had the rights of root at the member's last answer.
    client: MemberClient,
    /// As of that answer. A learner refuses logins.
    is_learner: bool,
}

/// The result of asking a member for its status. A client is too large to move through futures without a box.
pub enum Answer {
    /// Connecting has failed, or the member did not answer in time.
    Unreachable(etcd::Error),
    /// There is a connection, but the call has failed or the operator lacks the rights of root.
    Failed { client: Box<MemberClient>, error: etcd::Error },
    /// The member has given its status on this connection.
    Status { client: Box<MemberClient>, status: MemberStatus },
}

impl Answer {
    pub fn into_status(self) -> Result<MemberStatus, etcd::Error> {
        match self {
            Self::Unreachable(error) | Self::Failed { error, .. } => Err(error),
            Self::Status { status, .. } => Ok(status),
        }
    }

    /// Whether etcd's authentication is known to deny this connection the rights of root.
    async fn needs_login(&self) -> bool {
        match self {
            Self::Unreachable(_) => false,
            Self::Failed { error, .. } => matches!(error, etcd::Error::AuthRequired(_)),
            Self::Status { client, .. } => !is_root(client).await,
        }
    }

    fn with_error(self, error: etcd::Error) -> Self {
        match self {
            Self::Unreachable(_) => Self::Unreachable(error),
            Self::Failed { client, .. } | Self::Status { client, .. } => {
                Self::Failed { client, error }
            }
        }
    }
}

/// The operator's connections to the members of one cluster. The default is plain HTTP without a user.
#[derive(Clone, Default)]
pub struct EtcdConnections {
    /// The members' URLs for clients.
    pub reach: UrlScheme,
    pub tls: Option<Tls>,
    /// The operator's user. A certificate may name it instead.
    pub user: Option<User>,
    /// Connections after a login, by address. They are kept, since etcd writes each login to its log.
    sessions: Arc<Mutex<HashMap<String, EtcdLogin>>>,
}

impl EtcdConnections {
    pub fn new(reach: UrlScheme, tls: Option<Tls>, user: Option<User>) -> Self {
        Self { reach, tls, user, sessions: Arc::default() }
    }

    #[must_use]
    pub fn for_other_members(&self) -> Self {
        Self::new(self.reach.clone(), self.tls.clone(), self.user.clone())
    }

    /// Closes the connections to all addresses but these. Another pod may have an old address by now.
    pub fn retain(&self, is_there: impl Fn(&str) -> bool) {
        self.sessions().retain(|address, _| is_there(address));
    }

    /// Asks the member at this address for its status. The operator logs in only if etcd's authentication is on.
    /// `limit` is the timeout of the first answer.
    pub async fn ask(&self, address: &str, host: &str, limit: Duration) -> Answer {
        if let Some(answer) = self.ask_again(address, limit).await {
            return answer;
        }
        let endpoint = Endpoint {
            url: format!("{}://{address}", if self.reach.encrypted { "https" } else { "http" }),
            server_name: Some(host.to_owned()),
        };
        let Ok(first) = timeout(limit, Box::pin(self.ask_without_login(&endpoint))).await else {
            let message = format!("{address} did not answer in {limit:?}");
            return Answer::Unreachable(etcd::Error::Timeout(message));
        };
        let Some(user) = &self.user else {
            // Report the refusal that later versions of etcd would have sent.
            let is_open =
                matches!(&first, Answer::Status { status, .. } if has_open_status(status));
            if is_open && first.needs_login().await {
                return first.with_error(etcd::Error::AuthRequired("user name is empty".into()));
            }
            return first;
        };
        if !first.needs_login().await {
            return first;
        }
        let client = match Box::pin(self.sign_in(&endpoint, user)).await {
            Ok(client) => Box::new(client),
            Err(refused @ etcd::Error::AuthRequired(_)) => return first.with_error(refused),
            // Without a quorum etcd accepts no login. The status that it gives without one has to do.
            Err(_) => return first,
        };
        Box::pin(self.ask_after_login(address, endpoint, client)).await
    }

    async fn ask_without_login(&self, endpoint: &Endpoint) -> Answer {
        let limits = Timeouts::default();
        let connected = match &self.tls {
            Some(tls) => MemberClient::connect_tls(endpoint, tls, &limits).await,
            None => MemberClient::connect(endpoint, &limits).await,
        };
        let client = match connected {
            Ok(client) => Box::new(client),
            Err(error) => return Answer::Unreachable(error),
        };
        match client.status().await {
            Ok(status) => Answer::Status { client, status },
            Err(error) => Answer::Failed { client, error },
        }
    }

    /// Keeps the connection for later calls if it has the rights of root.
    async fn ask_after_login(
        &self,
        address: &str,
        endpoint: Endpoint,
        client: Box<MemberClient>,
    ) -> Answer {
        let status = match client.status().await {
            Ok(status) => status,
            Err(error) => return Answer::Failed { client, error },
        };
        if !is_root(&client).await {
            let error = etcd::Error::AuthRequired("the user does not have the role root".into());
            return Answer::Failed { client, error };
        }
        let session =
            EtcdLogin { endpoint, client: (*client).clone(), is_learner: status.is_learner };
        self.sessions().insert(address.to_owned(), session);
        Answer::Status { client, status }
    }

    /// Uses the connection of an earlier login. If that no longer works, closes it and returns `None`.
    async fn ask_again(&self, address: &str, limit: Duration) -> Option<Answer> {
        let client = Box::new(self.sessions().get(address)?.client.clone());
        let status = timeout(limit, client.status()).await.ok().and_then(Result::ok);
        if let Some(status) = status
            && is_root(&client).await
        {
            if let Some(session) = self.sessions().get_mut(address) {
                session.is_learner = status.is_learner;
            }
            return Some(Answer::Status { client, status });
        }
        self.sessions().remove(address);
        None
    }

    /// Logs in. A learner refuses that, so the login goes through a voter with an earlier connection.
    async fn sign_in(&self, endpoint: &Endpoint, user: &User) -> Result<MemberClient, etcd::Error> {
        let (tls, limits) = (self.tls.as_ref(), Timeouts::default());
        let refused = match MemberClient::connect_as(endpoint, tls, user, &limits).await {
            Ok(client) => return Ok(client),
            Err(error) => error,
        };
        let voters: Vec<Endpoint> = {
            let sessions = self.sessions();
            let voters = sessions.values().filter(|one| !one.is_learner);
            voters.map(|one| one.endpoint.clone()).collect()
        };
        let by_any = async {
            for voter in voters {
                let asked = MemberClient::connect_learner_as(endpoint, &voter, tls, user, &limits);
                if let Ok(client) = asked.await {
                    return Some(client);
                }
            }
            None
        };
        // Without a quorum no voter accepts a login.
        timeout(limits.change, by_any).await.ok().flatten().ok_or(refused)
    }

    fn sessions(&self) -> std::sync::MutexGuard<'_, HashMap<String, EtcdLogin>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a member of this version gives its status also to clients without a login (CVE-2026-33413, fixed in 3.5.28
/// and in the 3.6 of that time).
fn has_open_status(status: &MemberStatus) -> bool {
    status.version.parse::<Version>().is_ok_and(|it| {
        (it.major, it.minor, it.patch) < (3, 5, 28) || it.minor == 6 && it.patch < 16
    })
}

/// Whether the connection has the rights of root, or authentication is off. Some versions give their status to every
/// client. So a hash at a future revision is asked for: etcd refuses this call without reading any data, and checks the
/// user first.
async fn is_root(client: &MemberClient) -> bool {
    let asked = client.hash_of_keys(i64::MAX, Timeouts::default().read).await;
    !matches!(asked, Err(etcd::Error::AuthRequired(_)))
}

/// Prints no password and no connection.
impl fmt::Debug for EtcdConnections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { reach, tls, user, sessions: _ } = self;
        f.debug_struct("EtcdConnections")
            .field("reach", reach)
            .field("tls", tls)
            .field("user", user)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
#[allow(clippy::large_futures, reason = "a test has a stack of its own")]
mod tests {
    use testbed::cluster::Cluster;
    use testbed::member::{Place, Process};
    use testbed::programs::Version;

    use super::*;
    use crate::certificates::x509::leaf::{CertificateRequest, Purpose};
    use crate::certificates::x509::tests::new_ca;
    use crate::clock;

    /// etcd writes each login to its log, and a cluster at rest must not write.
    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn it_signs_in_where_that_is_asked_for_and_once_on_real_etcd() {
        let version = Version::V3_6;
        let cluster = Cluster::start(version, 1).await;
        let url = cluster.members[0].place.client_url.clone();
        for words in [
            "user add root:secret",
            "user add fig:leaf",
            "user grant-role root root",
            "auth enable",
        ] {
            version.etcdctl(&url, &words.split(' ').collect::<Vec<_>>());
        }
        let address = url.trim_start_matches("http://");
        let is_let_in = async |access: &EtcdConnections| {
            let answer = access.ask(address, "localhost", ANSWER_TIMEOUT).await;
            assert!(!matches!(answer, Answer::Unreachable(_)));
            !answer.needs_login().await
        };
        let index = async |access: &EtcdConnections| {
            access.ask(address, "localhost", ANSWER_TIMEOUT).await.into_status().unwrap().raft_index
        };

        assert!(!is_let_in(&EtcdConnections::default()).await, "without a user it is not root");
        let root =
            EtcdConnections::new(UrlScheme::default(), None, Some(User::new("root", "secret")));
        assert!(is_let_in(&root).await);
        let before = index(&root).await;
        assert_eq!([index(&root).await, index(&root).await], [before; 2]);
        for other in [User::new("root", "typo"), User::new("fig", "leaf")] {
            let access = EtcdConnections::new(UrlScheme::default(), None, Some(other));
            let status = access.ask(address, "localhost", ANSWER_TIMEOUT).await.into_status();
            assert!(matches!(status, Err(etcd::Error::AuthRequired(_))), "{status:?}");
        }
    }

    /// With `TLS.static` and a certificate without the name of root, the password counts.
    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn over_tls_it_signs_in_where_its_certificate_is_nobody_s_on_real_etcd() {
        let (now, folder) = (clock::now(), tempfile::tempdir().unwrap());
        let ca = new_ca("orders", now);
        let sign = |common_name: &str, purpose| {
            let (common_name, names) = (common_name.to_owned(), vec!["orders".to_owned()]);
            CertificateRequest { common_name, names, purpose }.sign(&ca, now).unwrap()
        };
        let file = |name: &str, text: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        let server = sign("server", Purpose::Server);
        let ca_file = file("ca.crt", &ca.certificate);
        let (certificate, key) =
            (file("server.crt", &server.certificate), file("server.key", server.key.expose()));
        let mut place = Place::new("quince-0");
        place.client_url = place.client_url.replace("http://", "https://");
        let initial = format!("{}={}", place.name, place.peer_url);
        let flags =
            ["--initial-cluster", &initial, "--client-cert-auth", "--trusted-ca-file", &ca_file];
        let flags = [&flags[..], &["--cert-file", &certificate, "--key-file", &key]].concat();
        let _process = Process::start(Version::V3_6, &place, folder.path(), &flags);

        let access = |name: &str, user: Option<User>| {
            let pair = sign(name, Purpose::Client);
            let pair = (pair.certificate.as_bytes(), pair.key.expose().as_bytes());
            let tls = etcd::Tls::from_pem(ca.certificate.as_bytes(), Some(pair)).unwrap();
            EtcdConnections::new(UrlScheme { encrypted: true, domain: None }, Some(tls), user)
        };
        let address = place.client_url.trim_start_matches("https://");
        let root = access("root", None);
        testbed::until("etcd serves", async || {
            root.ask(address, "orders", ANSWER_TIMEOUT).await.into_status().ok()
        })
        .await;
        let pair = sign("root", Purpose::Client);
        let (certificate, key) =
            (file("root.crt", &pair.certificate), file("root.key", pair.key.expose()));
        for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
            let mut all = vec!["--cacert", &ca_file, "--cert", &certificate, "--key", &key];
            all.push("--insecure-skip-tls-verify");
            all.extend(words.split(' '));
            Version::V3_6.etcdctl(&place.client_url, &all);
        }
        let is_let_in = async |access: &EtcdConnections| {
            let answer = access.ask(address, "orders", ANSWER_TIMEOUT).await;
            assert!(!matches!(answer, Answer::Unreachable(_)));
            !answer.needs_login().await
        };
        assert!(is_let_in(&root).await, "its certificate is root's");
        assert!(!is_let_in(&access("orders-operator", None)).await);
        let user = Some(User::new("root", "secret"));
        assert!(is_let_in(&access("orders-operator", user)).await);
    }
}
