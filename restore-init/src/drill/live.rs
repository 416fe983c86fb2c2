//! The running etcd, with which the restored one is compared.

use api::sidecar_protocol::corruption::NamedMember;
use etcd::{ClusterId, Endpoint, Fingerprints, Member, MemberClient, Tls, User, Window};
use sidecar_client::{SidecarClient, SidecarError};

use super::args::LiveArgs;
use super::failure::Failure;
use super::server::TIMEOUTS;
use crate::output;

const DOING: &str = "cannot read the running etcd";

/// A voter of the running etcd.
#[derive(Debug)]
pub(super) struct Witness {
    pub(super) member: NamedMember,
    address: Address,
}

#[derive(Debug)]
enum Address {
    Url(String),
    /// The sidecar finds it by its ID.
    Id,
}

impl Witness {
    /// Whether it is another member than the one with this ID.
    pub(super) fn is_other_than(&self, id: u64) -> bool {
        !self.member.has_id(id)
    }
}

pub(super) enum Live {
    Sidecar(SidecarClient),
    Members { urls: Vec<String>, discovers: bool, tls: Option<Tls>, user: Option<User> },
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
        let discovers = args.all_members;
        Ok((!urls.is_empty()).then_some(Self::Members { urls, discovers, tls, user }))
    }

    /// The voters that answer, each once.
    pub(super) async fn witnesses(&self) -> Result<Vec<Witness>, Failure> {
        let (urls, mut found) = match self {
            Self::Sidecar(client) => return Box::pin(of_sidecar(client)).await,
            // Before the endpoints, which may be a Service that leads to another member each time.
            Self::Members { urls, discovers: true, .. } => {
                (urls, Box::pin(self.advertised(urls)).await)
            }
            Self::Members { urls, .. } => (urls, Vec::new()),
        };
        let mut failure = Failure::Undecided(format!("{DOING}: only learners answer"));
        for url in urls {
            match Box::pin(async { self.connect(url).await?.status().await }).await {
                Ok(status) if status.is_learner => {}
                Ok(status) if found.iter().any(|it| it.member.has_id(status.member_id.0)) => {}
                Ok(status) => found.push(Witness {
                    member: NamedMember::new(status.member_id.0, url),
                    address: Address::Url(url.clone()),
                }),
                Err(error) => {
                    output::warn(format_args!("{url} is not compared: {error}"));
                    failure = Failure::undecided(DOING)(error);
                }
            }
        }
        if found.is_empty() { Err(failure) } else { Ok(found) }
    }

    /// The voters that answer at a URL that they advertise.
    async fn advertised(&self, endpoints: &[String]) -> Vec<Witness> {
        for endpoint in endpoints {
            let listing = async { self.connect(endpoint).await?.member_list_serializable().await };
            let list = match Box::pin(listing).await {
                Ok(list) => list,
                Err(error) => {
                    output::warn(format_args!("{endpoint} does not list the members: {error}"));
                    continue;
                }
            };
            let mut found = Vec::new();
            for member in list.members.iter().filter(|member| !member.is_learner) {
                found.extend(Box::pin(self.reach(member, list.cluster_id)).await);
            }
            return found;
        }
        Vec::new()
    }

    /// A URL such as that of localhost may lead to another member from here, or to another etcd.
    async fn reach(&self, member: &Member, cluster: ClusterId) -> Option<Witness> {
        let mut failures = Vec::new();
        for url in &member.client_urls {
            match Box::pin(async { self.connect(url).await?.status().await }).await {
                Ok(status) if status.member_id == member.id && status.cluster_id == cluster => {
                    let member = NamedMember::new(member.id.0, url);
                    return Some(Witness { member, address: Address::Url(url.clone()) });
                }
                Ok(_) => {
                    failures.push(format!("{url} does not lead to the member {}", member.name));
                }
                Err(error) => failures.push(format!("{url} is not compared: {error}")),
            }
        }
        for failure in failures {
            output::warn(failure);
        }
        None
    }

    /// The first keys from `from` on, and before `until`.
    pub(super) async fn read(
        &self,
        from: &[u8],
        until: Option<&[u8]>,
        revision: u64,
        witness: &Witness,
    ) -> Result<Fingerprints, Failure> {
        match (self, &witness.address) {
            (Self::Sidecar(client), _) => {
                let member = &witness.member;
                Box::pin(retry(|| client.live_of(from, until, revision, member))).await
            }
            (Self::Members { .. }, Address::Url(url)) => {
                let revision = i64::try_from(revision).unwrap_or(i64::MAX);
                let reading =
                    async { self.connect(url).await?.fingerprints(from, until, revision).await };
                Box::pin(reading).await.map_err(Failure::undecided(DOING))
            }
            (Self::Members { .. }, Address::Id) => {
                Err(Failure::Undecided(format!("{DOING}: {} has no URL", witness.member.name)))
            }
        }
    }

    async fn connect(&self, url: &str) -> Result<MemberClient, etcd::Error> {
        let (tls, user) = match self {
            Self::Members { tls, user, .. } => (tls.as_ref(), user.as_ref()),
            Self::Sidecar(_) => (None, None),
        };
        let endpoint = Endpoint { url: url.to_owned(), server_name: None };
        MemberClient::open(&endpoint, tls, user, Window::Large, &TIMEOUTS).await
    }
}

async fn of_sidecar(client: &SidecarClient) -> Result<Vec<Witness>, Failure> {
    let members = retry(|| client.live_members()).await?;
    Ok(members.into_iter().map(|member| Witness { member, address: Address::Id }).collect())
}

/// A change of the leader must not cost a whole drill.
async fn retry<T, F>(call: impl Fn() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, SidecarError>>,
{
    let call =
        || async { call().await.map_err(|error| archive::Error::Unavailable(error.to_string())) };
    archive::restoring::download::retry(call).await.map_err(|error| match error {
        archive::Error::Unavailable(why) => Failure::undecided(DOING)(why),
        other => Failure::undecided(DOING)(other),
    })
}
