//! The running etcd, with which the restored one is compared.

use etcd::{Endpoint, Fingerprints, MemberClient, Tls, User, Window};
use sidecar_client::SidecarClient;

use super::args::LiveArgs;
use super::failure::Failure;
use super::server::TIMEOUTS;

/// Which member is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Witness {
    First,
    /// Another member, if there is one.
    Second,
}

pub(super) enum Live {
    Sidecar(SidecarClient),
    Members { urls: Vec<String>, tls: Option<Tls>, user: Option<User> },
}

impl Live {
    /// `None` without endpoints.
    pub(super) fn of_members(args: &LiveArgs) -> Result<Option<Self>, Failure> {
        let own = args.cert.as_deref().zip(args.key.as_deref());
        let tls = args.cacert.as_ref().map(|ca| Tls::from_files(ca, own)).transpose();
        let tls = tls.map_err(|error| Failure::Usage(error.to_string()))?;
        let user = args.user.as_ref().map(|user| match (&args.password, user.split_once(':')) {
            (Some(password), _) => Ok(User::new(user, password)),
            (None, Some((name, password))) => Ok(User::new(name, password)),
            (None, None) => {
                Err(Failure::Usage("--user needs a password; set ETCDCTL_PASSWORD".into()))
            }
        });
        let (user, scheme) = (user.transpose()?, if tls.is_some() { "https" } else { "http" });
        let urls = args.endpoints.iter().map(|url| url.trim()).filter(|url| !url.is_empty());
        let urls: Vec<_> = urls
            .map(|url| if url.contains("://") { url.into() } else { format!("{scheme}://{url}") })
            .collect();
        Ok((!urls.is_empty()).then_some(Self::Members { urls, tls, user }))
    }

    /// The keys from `from` on.
    pub(super) async fn read(
        &self,
        from: &[u8],
        revision: u64,
        witness: Witness,
    ) -> Result<Fingerprints, Failure> {
        const DOING: &str = "cannot read the running etcd";
        let (urls, tls, user) = match self {
            Self::Members { urls, tls, user } => (urls, tls.as_ref(), user.as_ref()),
            Self::Sidecar(client) => {
                // A change of the leader must not cost a whole drill.
                let call = || async {
                    let read = client.live(from, revision, witness == Witness::Second).await;
                    read.map_err(|error| archive::Error::Unavailable(error.to_string()))
                };
                return archive::download::retry(call).await.map_err(|error| match error {
                    archive::Error::Unavailable(why) => Failure::undecided(DOING)(why),
                    other => Failure::undecided(DOING)(other),
                });
            }
        };
        let (mut urls, mut failure) = (urls.clone(), Failure::Undecided(DOING.to_owned()));
        if witness == Witness::Second {
            urls.reverse();
        }
        for url in urls {
            let reading = async {
                let endpoint = Endpoint { url, server_name: None };
                let client =
                    MemberClient::open(&endpoint, tls, user, Window::Large, &TIMEOUTS).await?;
                client.fingerprints(from, i64::try_from(revision).unwrap_or(i64::MAX)).await
            };
            match Box::pin(reading).await {
                Ok(read) => return Ok(read),
                Err(error) => failure = Failure::undecided(DOING)(error),
            }
        }
        Err(failure)
    }
}
