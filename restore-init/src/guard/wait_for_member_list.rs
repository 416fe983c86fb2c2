//! A joiner waits until the existing members list its peer URL.
//!
//! The operator adds the member to etcd, and the guard polls the member list. There is no overall timeout: the operator
//! deletes a pod that is not needed.

use std::{net::SocketAddr, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::{
    net::lookup_host,
    time::{Instant, sleep, timeout},
};

use super::config::{Joining, OtherMember, is_secure, other_member};
use super::{
    peers::{self, Member},
    tls::{Connector, PeerTls},
};

/// The shortest pause between two polls. Pauses are random, so that joiners that started together do not poll together.
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// The longest pause at the beginning.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// The longest pause after a while.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// How often the same message is printed again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// The timeout of a DNS lookup, and the shortest time between two lookups of the Service.
const LOOKUP: Duration = Duration::from_secs(1);

/// Longer than the 30 seconds for which CoreDNS usually caches an answer.
const NAME_TIMEOUT: Duration = Duration::from_secs(45);

/// A member list that contains this member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Listed {
    pub own: Member,
    /// The peer URLs of the members that have started, in the order in which etcd asks them.
    pub others: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum PollResult {
    /// A list contains this member.
    Listed(Listed),
    /// No list contains this member. With the peer URLs in the last list.
    NotListed(Vec<String>),
    NoAnswer,
}

/// Waits until a member lists `joining.peer_url`.
pub(crate) async fn wait(joining: &Joining) -> Listed {
    let mut progress = Progress::default();
    let mut service = Service { name: joining.service.as_deref(), looked_up: None };
    let is_secure = is_secure(&joining.peer_url);
    let mut longest = FIRST_PAUSE;
    loop {
        let tls = joining.tls.as_ref().map(PeerTls::read).transpose();
        let (mut found, mut failures) = match &tls {
            Ok(tls) => {
                ask_all(&joining.ask, tls.as_ref().filter(|_| is_secure), &joining.peer_url).await
            }
            Err(error) => (PollResult::NoAnswer, vec![format!("the certificates: {error}")]),
        };
        if let (PollResult::NoAnswer, Ok(tls)) = (&found, &tls)
            && !joining.others.is_empty()
        {
            let (answer, more) =
                ask_by_name(&joining.others, tls.as_ref(), &joining.peer_url).await;
            found = answer;
            failures.extend(more);
        }
        if let (PollResult::NoAnswer, Ok(tls)) = (&found, &tls)
            && service.is_lookup_due()
        {
            let addresses = service.look_up(&mut failures).await;
            let (answer, more) =
                ask_all(&addresses, tls.as_ref().filter(|_| is_secure), &joining.peer_url).await;
            found = answer;
            failures.extend(more);
        }
        if let PollResult::Listed(listed) = found {
            return listed;
        }
        progress.print(found, &failures, &joining.peer_url);
        sleep(pause(longest)).await;
        longest = MAX_PAUSE.min(longest.mul_f64(1.05));
    }
}

/// Waits until the list can also be read at the members' peer URLs.
///
/// A joining etcd tries each of them once, and exits if none answers (`GetClusterFromRemotePeers` in
/// `etcdserver/cluster_util.go`). DNS may still say that a name is missing, or has the address of a deleted cluster's
/// member. A problem that outlasts the cache is left to etcd, whose error reaches the cluster's status.
pub(crate) async fn wait_by_name(joining: &Joining, urls: &[String]) {
    let Ok(tls) = joining.tls.as_ref().map(PeerTls::read).transpose() else { return };
    let members: Vec<_> =
        urls.iter().filter_map(|url| other_member(url, tls.is_some()).ok()).collect();
    if members.is_empty() {
        return;
    }
    let mut progress = Progress::default();
    let asking = async {
        loop {
            let (found, failures) = ask_by_name(&members, tls.as_ref(), &joining.peer_url).await;
            if matches!(found, PollResult::Listed(_)) {
                return;
            }
            progress.print(found, &failures, &joining.peer_url);
            sleep(pause(MAX_PAUSE)).await;
        }
    };
    if timeout(NAME_TIMEOUT, Box::pin(asking)).await.is_err() {
        eprintln!(
            "warning: no member has answered at its peer URL for {NAME_TIMEOUT:?}; starting etcd anyway"
        );
    }
}

fn pause(longest: Duration) -> Duration {
    MIN_PAUSE + longest.saturating_sub(MIN_PAUSE).mul_f64(fastrand::f64())
}

/// Asks all members concurrently, and returns with the first list that contains the URL. Also gives the errors.
async fn ask_all(
    peers: &[SocketAddr],
    tls: Option<&Connector>,
    peer_url: &str,
) -> (PollResult, Vec<String>) {
    let question = async |peer: &SocketAddr| (*peer, peers::members(*peer, tls).await);
    let mut questions: FuturesUnordered<_> = peers.iter().map(question).collect();
    let (mut found, mut failures) = (PollResult::NoAnswer, Vec::new());
    while let Some((peer, answer)) = questions.next().await {
        match answer {
            Ok(members) => match members.iter().find(|it| it.has_url(peer_url)).cloned() {
                Some(own) => {
                    let others = urls(members.into_iter().filter(Member::has_started));
                    return (PollResult::Listed(Listed { own, others }), failures);
                }
                None => found = PollResult::NotListed(urls(members)),
            },
            Err(error) => failures.push(format!("{peer}: {error}")),
        }
    }
    (found, failures)
}

/// Asks one member after the other, until one answers.
async fn ask_by_name(
    members: &[OtherMember],
    tls: Option<&Connector>,
    peer_url: &str,
) -> (PollResult, Vec<String>) {
    let mut failures = Vec::new();
    for OtherMember { address, server_name } in members {
        let found = match timeout(LOOKUP, lookup_host(address)).await {
            Ok(Ok(found)) => found.collect::<Vec<_>>(),
            Ok(Err(error)) => {
                failures.push(format!("{address}: {error}"));
                continue;
            }
            Err(_) => {
                failures.push(format!("{address}: not resolved within {LOOKUP:?}"));
                continue;
            }
        };
        let tls = tls.zip(server_name.clone());
        let tls = tls.map(|(tls, server_name)| Connector { server_name, ..tls.clone() });
        let (answer, more) = ask_all(&found, tls.as_ref(), peer_url).await;
        failures.extend(more);
        if answer != PollResult::NoAnswer {
            return (answer, failures);
        }
    }
    (PollResult::NoAnswer, failures)
}

fn urls(members: impl IntoIterator<Item = Member>) -> Vec<String> {
    let mut urls: Vec<_> = members.into_iter().flat_map(|member| member.peer_urls).collect();
    urls.sort();
    urls
}

/// The host of `--ask-service`. The host is looked up only if no member in `--ask` or `--ask-member` answers.
struct Service<'a> {
    name: Option<&'a str>,
    looked_up: Option<Instant>,
}

impl Service<'_> {
    fn is_lookup_due(&self) -> bool {
        self.name.is_some() && self.looked_up.is_none_or(|at| at.elapsed() >= LOOKUP)
    }

    async fn look_up(&mut self, failures: &mut Vec<String>) -> Vec<SocketAddr> {
        let Some(name) = self.name else { return Vec::new() };
        let answer = timeout(LOOKUP, lookup_host(name)).await;
        self.looked_up = Some(Instant::now());
        match answer {
            Ok(Ok(addresses)) => return addresses.collect(),
            Ok(Err(error)) => failures.push(format!("{name}: {error}")),
            Err(_) => failures.push(format!("{name}: not resolved within {LOOKUP:?}")),
        }
        Vec::new()
    }
}

/// Prints on standard error what the guard waits for: after each change, and every [`REPEAT_INTERVAL`].
#[derive(Default)]
struct Progress {
    last: Option<(PollResult, Instant)>,
}

impl Progress {
    fn print(&mut self, found: PollResult, failures: &[String], peer_url: &str) {
        if self
            .last
            .as_ref()
            .is_some_and(|(last, at)| *last == found && at.elapsed() < REPEAT_INTERVAL)
        {
            return;
        }
        let failures = failures.join("; ");
        match &found {
            PollResult::Listed(_) => {}
            PollResult::NotListed(members) => {
                let members = members.join(", ");
                eprintln!("waiting until {peer_url} is a member; the members are {members}");
            }
            PollResult::NoAnswer => {
                eprintln!("waiting for the member list of an existing member: {failures}");
            }
        }
        self.last = Some((found, Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_member_that_never_answers_by_name_only_delays_etcd() {
        let deaf = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", deaf.local_addr().unwrap());
        let joining = Joining {
            peer_url: String::new(),
            ask: vec![],
            service: None,
            others: vec![],
            tls: None,
        };
        let start = Instant::now();
        wait_by_name(&joining, &[url]).await;
        assert!(start.elapsed() >= NAME_TIMEOUT);
    }
}
