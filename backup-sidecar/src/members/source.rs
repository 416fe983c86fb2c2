//! Finds the members that answer.
//!
//! ```text
//! endpoints ──> first answer ──> member list ──> status of each member
//! ```
//!
//! Only calls that write nothing into etcd's log are made: each entry would count as a change since the last backup.
//! Listing the alarms, for instance, writes an entry.

use std::collections::BTreeMap;
use std::time::Duration;

use etcd::{
    ClusterId, Endpoint, Error, Member, MemberClient, MemberStatus, Timeouts, Tls, User, Window,
};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::time::timeout;

use crate::error::BackupError;

/// Healthy members answer in milliseconds; a DNS lookup may come first.
const TIMEOUTS: Timeouts = Timeouts {
    connect: Duration::from_secs(5),
    read: Duration::from_secs(5),
    // Only for authentication by password: etcd computes a slow hash for it.
    change: Duration::from_secs(15),
    kv: Duration::from_secs(5),
};

/// A member that refuses a TLS connection sends the reason at once.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// A proxy lists itself without asking a member.
const PROXY_TIMEOUT: Duration = Duration::from_secs(2);

/// Why there is no member to take a snapshot from.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SourceError {
    /// No member answered, or all refused.
    #[error("no etcd member can be reached: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Unreachable(Vec<Error>),
    /// No member answered, and one has refused the user.
    #[error(
        "etcd refuses the login ({0}); check the user name and password, and that the user has the role root, which snapshots need"
    )]
    LoginRefused(String),
    /// The endpoints are of several clusters.
    #[error(
        "the endpoints belong to different etcd clusters ({one} and {other}); pass the endpoints of only one"
    )]
    SeveralClusters { one: ClusterId, other: ClusterId },
    /// All members that answered belong to another cluster.
    #[error(
        "{} but these are the backups of etcd cluster {expected}, so nothing was stored; find out why the address \
         leads to another cluster",
        .found.iter().map(|(url, id)| format!("{url} is etcd cluster {id},")).collect::<Vec<_>>().join(" ")
    )]
    OtherCluster {
        expected: ClusterId,
        /// The URL and the cluster ID of each member that answered.
        found: Vec<(String, ClusterId)>,
    },
    /// All members that answered are unsuitable.
    #[error("no etcd member can be backed up: {}; {advice}", .unfit.join(", "))]
    Unfit {
        /// Each member with the reason.
        unfit: Vec<String>,
        advice: &'static str,
    },
    /// Neither the chosen member nor the leader is in contact with a majority.
    #[error(
        "no member can confirm that it has all writes; check that a majority is up, and that --member (if set) is not \
         lagging behind"
    )]
    Behind,
    /// A proxy may send the confirmation and the snapshot to different members.
    #[error(
        "{0} is an etcd grpc-proxy, which cannot confirm that a snapshot has all writes; pass the client URLs of the \
         members as --endpoints"
    )]
    Proxy(String),
}

impl SourceError {
    /// A fixed word for conditions and metrics.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Unreachable(_) => "EtcdUnreachable",
            Self::LoginRefused(_) => "AuthRequired",
            Self::SeveralClusters { .. } => "SeveralClusters",
            Self::OtherCluster { .. } => "OtherCluster",
            Self::Unfit { .. } => "NoFitMember",
            Self::Behind | Self::Proxy(_) => "Behind",
        }
    }
}

impl From<SourceError> for BackupError {
    fn from(error: SourceError) -> Self {
        Self::new(error.reason(), error)
    }
}

/// A member that answered.
#[derive(Clone)]
pub(crate) struct ReachableMember {
    pub client: MemberClient,
    pub status: MemberStatus,
    /// Its entry in the member list.
    pub member: Option<Member>,
    /// The URL at which it answered.
    pub url: String,
}

impl ReachableMember {
    /// The name of the member, or its ID while it has no name.
    pub fn name(&self) -> String {
        let name = self.member.as_ref().map(|member| member.name.clone());
        name.filter(|name| !name.is_empty()).unwrap_or_else(|| self.status.member_id.to_string())
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectOptions<'a> {
    pub tls: Option<&'a Tls>,
    /// For an etcd with authentication, if the client certificate names no user.
    pub user: Option<&'a User>,
    /// The name that the certificates at the endpoints must be for. Default: the hosts in the URLs.
    pub server_name: Option<&'a str>,
    /// The size of the HTTP/2 window: how much a member sends before it is read.
    pub window: Window,
    /// How long to wait for the members that are not at the endpoints. Default: until each answers or fails.
    pub others: Option<Duration>,
}

/// Finds all members that can be reached, starting from the endpoints. With `expected`, members of other clusters are
/// left out: the name or the address of a member may belong to another cluster by now.
pub(crate) async fn find_members(
    endpoints: &[String],
    options: &ConnectOptions<'_>,
    expected: Option<ClusterId>,
) -> Result<Vec<ReachableMember>, SourceError> {
    let mut search = Search::default();
    search.add(endpoints, *options);
    // Without an ID, every endpoint has to show that it belongs to the same cluster.
    let knows_members = |one: &ReachableMember| {
        let status = &one.status;
        Some(status.cluster_id) == expected && status.leader.is_some() && !status.is_learner
    };
    search.wait_until(|found| found.values().any(knows_members)).await;
    let mut found: Vec<_> = search.found.values().cloned().collect();
    if let Some(expected) = expected {
        let of_others: Vec<_> =
            found.extract_if(.., |one| one.status.cluster_id != expected).collect();
        if found.is_empty() && !of_others.is_empty() {
            let found = of_others.into_iter().map(|one| (one.url, one.status.cluster_id));
            return Err(SourceError::OtherCluster { expected, found: found.collect() });
        }
    }
    let Some(first) = found.first() else {
        let errors: Vec<_> = search.errors.into_values().collect();
        return Err(match errors.iter().find_map(refusal) {
            Some(why) => SourceError::LoginRefused(why.to_owned()),
            None => SourceError::Unreachable(most_useful(errors)),
        });
    };
    if let Some(other) = found.iter().find(|one| one.status.cluster_id != first.status.cluster_id) {
        let [one, other] = [first, other].map(|found| found.status.cluster_id);
        return Err(SourceError::SeveralClusters { one, other });
    }
    let cluster = first.status.cluster_id;
    let members = search.during(Box::pin(member_list(&found))).await;
    let is_found = |member: &&Member| found.iter().any(|one| one.status.member_id == member.id);
    let rest: Vec<_> = members.iter().filter(|member| !is_found(member)).cloned().collect();
    let urls: Vec<_> = rest.iter().flat_map(|member| member.client_urls.clone()).collect();
    // `server_name` is for the endpoints only: these URLs have the names of the members.
    search.add(&urls, ConnectOptions { server_name: None, ..*options });
    // Once every member has answered, the remaining addresses lead to nothing new. One without a URL has never run.
    let waiting = search.wait_until(|found| {
        let ours = || found.values().filter(|one| one.status.cluster_id == cluster);
        let mut started = members.iter().filter(|member| !member.client_urls.is_empty());
        !members.is_empty()
            && started.all(|member| ours().any(|one| one.status.member_id == member.id))
    });
    timeout(options.others.unwrap_or(Duration::MAX), waiting).await.ok();
    let mut found: Vec<_> = search.found.into_values().collect();
    // A client URL such as 127.0.0.1 may lead to another cluster from here.
    found.retain(|one| one.status.cluster_id == cluster);
    for one in &mut found {
        one.member = members.iter().find(|member| member.id == one.status.member_id).cloned();
    }
    found.sort_by_key(|one| one.status.member_id);
    found.dedup_by_key(|one| one.status.member_id);
    Ok(found)
}

/// Whether the token has expired, so that a new login helps.
pub(crate) fn has_expired(error: &Error) -> bool {
    const EXPIRED: [&str; 2] = ["invalid auth token", "revision of auth store is old"];
    matches!(error, Error::AuthRequired(why) if EXPIRED.contains(&why.as_str()))
}

/// Why etcd has refused the user, if only another user or password can help.
pub(crate) fn refusal(error: &Error) -> Option<&str> {
    match error {
        Error::AuthRequired(why) if !has_expired(error) => Some(why),
        _ => None,
    }
}

/// Drops the errors of unreachable endpoints if others were refused with a reason: a local etcd listens at only one of
/// its two default addresses.
fn most_useful(mut errors: Vec<Error>) -> Vec<Error> {
    let is_unreachable =
        |error: &Error| matches!(error, Error::Unreachable { .. } | Error::Timeout(_));
    if !errors.iter().all(is_unreachable) {
        errors.retain(|error| !is_unreachable(error));
    }
    errors
}

/// Connects to several URLs at once. The results are numbered in the order in which the URLs were added.
#[derive(Default)]
struct Search<'a> {
    pending: FuturesUnordered<BoxFuture<'a, (usize, Result<ReachableMember, Error>)>>,
    found: BTreeMap<usize, ReachableMember>,
    errors: BTreeMap<usize, Error>,
}

impl<'a> Search<'a> {
    fn add(&mut self, urls: &[String], options: ConnectOptions<'a>) {
        let first = self.pending.len() + self.found.len() + self.errors.len();
        for (number, url) in (first..).zip(urls.iter().cloned()) {
            let answer = async move { (number, Box::pin(connect(&url, &options)).await) };
            self.pending.push(answer.boxed());
        }
    }

    /// Also returns when every URL has answered or failed.
    async fn wait_until(&mut self, is_enough: impl Fn(&BTreeMap<usize, ReachableMember>) -> bool) {
        while !is_enough(&self.found) {
            match self.pending.next().await {
                Some((number, Ok(one))) => drop(self.found.insert(number, one)),
                Some((number, Err(error))) => drop(self.errors.insert(number, error)),
                None => return,
            }
        }
    }

    /// Keeps connecting during other work, which would otherwise use up the timeouts.
    async fn during<T>(&mut self, mut work: BoxFuture<'_, T>) -> T {
        tokio::select! {
            done = &mut work => done,
            () = self.wait_until(|_| false) => work.await,
        }
    }
}

async fn connect(url: &str, options: &ConnectOptions<'_>) -> Result<ReachableMember, Error> {
    let server_name = options.server_name.map(str::to_owned);
    let endpoint = Endpoint { url: url.to_owned(), server_name };
    let ConnectOptions { tls, user, window, .. } = *options;
    let open = async |user| {
        let client = MemberClient::open(&endpoint, tls, user, window, &TIMEOUTS).await?;
        let status = client.status().await?;
        Ok::<_, Error>((client, status))
    };
    let opened = match open(user).await {
        // Authentication by password needs a quorum, even if it is off, and fails on learners. The call without a user
        // works in these cases if authentication is off.
        Err(refused) if user.is_some() => open(None).await.map_err(|_| refused),
        opened => opened,
    };
    match opened {
        Ok((client, status)) => {
            Ok(ReachableMember { client, status, member: None, url: endpoint.url })
        }
        // The member may have sent a reason before it closed the connection.
        Err(error @ Error::Unreachable { .. }) => {
            Err(etcd::refusal(&endpoint, tls, REFUSAL_TIMEOUT).await.unwrap_or(error))
        }
        Err(error) => Err(error),
    }
}

/// Succeeds once the member has all writes that were acknowledged before this call. A snapshot that begins after that
/// misses nothing. This is a linearizable read, which writes nothing into etcd's log.
pub(crate) async fn wait_until_up_to_date(one: &ReachableMember) -> Result<(), Error> {
    one.client.member_list().await.map(drop)
}

/// The error for a member that has failed [`wait_until_up_to_date`].
pub(crate) async fn why_unconfirmed(one: &ReachableMember) -> SourceError {
    if one.client.is_proxy(PROXY_TIMEOUT).await {
        SourceError::Proxy(one.url.clone())
    } else {
        SourceError::Behind
    }
}

/// The member list of the majority; without a majority, the list of the first member that answers. It is only used to
/// find more members: each reports its own status.
async fn member_list(found: &[ReachableMember]) -> Vec<Member> {
    for one in found.iter().filter(|one| one.status.leader.is_some() && !one.status.is_learner) {
        if let Ok(list) = one.client.member_list().await {
            return list.members;
        }
    }
    for one in found {
        if let Ok(list) = one.client.member_list_serializable().await {
            return list.members;
        }
    }
    Vec::new()
}
