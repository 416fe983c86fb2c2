//! What etcd reports: each member its own status, and one member the linearizable member list.
//!
//! The operator connects to pod IPs. DNS remembers for a while that a name does not exist, so no
//! name may be looked up before it is published.

pub mod corruption;
pub mod learner_limit;
pub mod member_answer;
pub mod member_timeout;
pub mod short_names;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use etcd::{Alarm, AlarmKind, ClusterId, MemberClient, MemberId, MemberList, MemberStatus};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use planner::names::ClusterName;
use planner::{DataPosition, Members, Membership};
use tokio::sync::SetOnce;

use crate::certificates::connections::{Answer, EtcdConnections};
use crate::clock;
use crate::k8s::containers::{
    ETCD_CONTAINER, GUARD_CONTAINER, app_container, init_container, is_finished, is_running,
};
use crate::observe::etcd::corruption::Corruption;
use crate::observe::etcd::member_answer::{MemberAnswer, OldMemberAnswer};
use crate::observe::pods::is_marked;

/// The membership counts as unknown if none of this many members gives the list.
const READERS: usize = 3;
/// How long a member on a node that is away is waited for after a quorum has answered.
const AFTER_QUORUM: Duration = Duration::from_millis(200);

#[derive(Default)]
pub struct EtcdState {
    pub answers: BTreeMap<u32, MemberAnswer>,
    /// The answers of members that an adopted etcd cluster had before.
    pub old: Vec<OldMemberAnswer>,
    /// The linearizable member list and the connection that gave it.
    pub list: Option<(MemberList, MemberClient)>,
    /// Which members hold wrong data, if an alarm says that members differ.
    pub wrong: Corruption,
    /// The member IDs in the status, with their numbers.
    pub recorded: BTreeMap<MemberId, u32>,
    /// The answers were [not awaited](crate::observe::members::short_reads), so their absence means nothing.
    pub is_cut_short: bool,
}

impl EtcdState {
    /// Asks the members in these pods. Each call has its own timeout. The member list comes from
    /// the etcd cluster `known` if possible, since another pod may have got an IP. Without `access`
    /// no member is asked.
    ///
    /// Members whose nodes are `away` get little more time once the others have shown a quorum. Without one they get all
    /// of it, since their silence is evidence then.
    pub async fn ask(
        pods: &BTreeMap<u32, Arc<Pod>>,
        away: &BTreeSet<u32>,
        name: &ClusterName,
        known: Option<ClusterId>,
        access: Option<&EtcdConnections>,
    ) -> Self {
        let Some(access) = access else { return Self::default() };
        let now = clock::now();
        let target = |pod: &Pod| {
            Some((
                host_port(&address(pod)?, api::names::ports::CLIENT),
                member_timeout::for_pod(pod, now),
            ))
        };
        let asked = pods.iter().filter_map(|(&number, pod)| Some((number, target(pod)?)));
        let asked: BTreeMap<u32, (String, Duration)> = asked.collect();
        access.retain(|address| asked.values().any(|(one, _)| one == address));
        let quorum_answered = &SetOnce::new();
        let ask = async |(number, (address, timeout)): (u32, (String, Duration))| {
            let host = name.host_by(number, &access.reach);
            let is_late = async {
                quorum_answered.wait().await;
                tokio::time::sleep(AFTER_QUORUM).await;
                etcd::Error::Timeout(format!(
                    "{address} does not answer, and neither does its node"
                ))
            };
            let answer = tokio::select! {
                answer = Box::pin(access.ask(&address, &host, timeout)) => answer,
                error = is_late => Answer::Unreachable(error),
            };
            (number, MemberAnswer::from(answer))
        };
        let (on_away_nodes, others): (Vec<_>, Vec<_>) =
            asked.into_iter().partition(|it| away.contains(&it.0));
        let (on_away_nodes, others): (Vec<_>, Vec<_>) =
            (on_away_nodes.into_iter().map(ask).collect(), others.into_iter().map(ask).collect());
        let first = async {
            let answers: BTreeMap<u32, MemberAnswer> = join_all(others).await.into_iter().collect();
            let list = read_list(&answers, pods, known).await;
            let is_known = |list: &MemberList| known.is_none_or(|known| list.cluster_id == known);
            if list.as_ref().is_some_and(|(list, _)| is_known(list)) {
                quorum_answered.set(()).ok();
            }
            (answers, list)
        };
        let ((mut answers, mut list), on_away_nodes) = tokio::join!(first, join_all(on_away_nodes));
        let has_more = on_away_nodes.iter().any(|(_, answer)| answer.status.is_ok());
        answers.extend(on_away_nodes);
        if has_more && !quorum_answered.initialized() {
            list = read_list(&answers, pods, known).await;
        }
        let wrong = match &list {
            Some((list, _)) => {
                let voters = list.members.iter().filter(|member| !member.is_learner).count();
                corruption::compare(&answers, voters).await
            }
            None => Corruption::default(),
        };
        Self { answers, list, wrong, ..Self::default() }
    }

    /// The answers of all members, also of those without a pod.
    pub fn all_answers(&self) -> impl Iterator<Item = &MemberAnswer> {
        self.answers.values().chain(self.old.iter().map(|old| &old.answer))
    }

    pub fn statuses(&self) -> impl Iterator<Item = &MemberStatus> {
        self.all_answers().filter_map(|answer| answer.status.as_ref().ok())
    }

    /// Whether one of these members has not given its status.
    pub fn misses_one_of(&self, list: &MemberList) -> bool {
        list.members.iter().any(|member| self.statuses().all(|it| it.member_id != member.id))
    }

    /// Whether any voter names a leader. It does so for a while after the loss of the quorum, too.
    pub fn is_led(&self) -> bool {
        self.statuses().any(|status| !status.is_learner && status.leader.is_some())
    }

    /// What this member reports.
    pub fn status_of(&self, member: &planner::Member) -> Option<&MemberStatus> {
        match member.number {
            Some(number) => self.answers.get(&number)?.status.as_ref().ok(),
            None => self.old_status(MemberId(member.id)),
        }
    }

    fn old_status(&self, id: MemberId) -> Option<&MemberStatus> {
        let mut old = self.old.iter().filter_map(|old| old.answer.status.as_ref().ok());
        old.find(|status| status.member_id == id)
    }

    pub fn leader(&self) -> Option<u64> {
        let (list, _) = self.list.as_ref()?;
        let reader = self.statuses().find(|status| status.member_id == list.answered_by)?;
        Some(reader.leader?.0)
    }

    /// The membership in the form that the planner reads, from the answers of these pods.
    pub fn membership(&self, name: &ClusterName, pods: &BTreeMap<u32, Arc<Pod>>) -> Membership {
        let Some((list, _)) = &self.list else { return Membership::Unknown };
        let leader = self.leader();
        let read = |member: &etcd::Member| self.member(member, name, list, leader);
        let members: Vec<planner::Member> = list.members.iter().map(read).collect();
        Membership::Known(Members {
            cluster_id: list.cluster_id.0,
            leader,
            learner_limit: learner_limit::limit(&members, &self.answers, pods),
            members,
        })
    }

    pub fn alarms(&self, known: Option<ClusterId>) -> BTreeSet<Alarm> {
        let cluster = known.or(self.list.as_ref().map(|(list, _)| list.cluster_id));
        let statuses = self.answers.values().filter_map(|answer| answer.status.as_ref().ok());
        let ours = statuses.filter(|status| Some(status.cluster_id) == cluster);
        ours.flat_map(MemberStatus::alarms).collect()
    }

    pub fn is_corrupt(&self, number: u32) -> bool {
        match &self.wrong {
            Corruption::Outvoted(wrong) => wrong.contains(&number),
            Corruption::Named | Corruption::Disputed => self.is_named(number),
        }
    }

    fn is_named(&self, number: u32) -> bool {
        let status = self.answers.get(&number).and_then(|answer| answer.status.as_ref().ok());
        status.is_some_and(|status| {
            let alarm = Alarm { member_id: status.member_id, kind: AlarmKind::Corrupt };
            self.alarms(Some(status.cluster_id)).contains(&alarm)
        })
    }

    /// Whether this member refuses the operator, since it serves authenticated users only. That does not count for a
    /// learner, see [`Self::is_unreadable_learner`].
    pub fn asks_for_user(&self, number: u32, name: &ClusterName) -> bool {
        let mut members = self.list.iter().flat_map(|(list, _)| &list.members);
        let is_it = |url: &String| name.number_of_peer_url(url) == Some(number);
        self.refuses(number) && !members.any(|it| it.is_learner && it.peer_urls.iter().any(is_it))
    }

    fn refuses(&self, number: u32) -> bool {
        let status = self.answers.get(&number).map(|answer| &answer.status);
        matches!(status, Some(Err(etcd::Error::AuthRequired(_))))
    }

    /// Whether this learner runs, but gives its status only after a login. It accepts no login itself, and no token of
    /// a voter that signs with another key. It counts as healthy: etcd refuses its promotion until it is in sync.
    fn is_unreadable_learner(&self, member: &etcd::Member, number: Option<u32>) -> bool {
        member.is_learner && !member.name.is_empty() && number.is_some_and(|it| self.refuses(it))
    }

    /// The data positions of the members without a leader that answer for the etcd cluster `known`.
    /// A learner takes no part in elections, so it does not notice that its leader is gone. Its
    /// leader counts only if that member itself says that it leads. A member with wrong data does
    /// not count.
    pub fn stranded(&self, known: Option<ClusterId>) -> BTreeMap<u32, DataPosition> {
        let position = |answer: &MemberAnswer| {
            let status = answer.status.as_ref().ok()?;
            let is_ours = known.is_none_or(|known| status.cluster_id == known);
            let is_led = status.leader.is_some() && (!status.is_learner || self.leads(status));
            let held =
                DataPosition { revision: status.revision, applied: status.raft_applied_index };
            (is_ours && !is_led).then_some(held)
        };
        let trusted = self.answers.iter().filter(|(number, _)| !self.is_corrupt(**number));
        trusted.filter_map(|(&number, one)| Some((number, position(one)?))).collect()
    }

    /// Whether the leader that this member names says that it leads.
    fn leads(&self, of: &MemberStatus) -> bool {
        let mut others = self.answers.values().filter_map(|answer| answer.status.as_ref().ok());
        others.any(|one| of.leader == Some(one.member_id) && one.leader == of.leader)
    }

    fn member(
        &self,
        member: &etcd::Member,
        name: &ClusterName,
        list: &MemberList,
        leader: Option<u64>,
    ) -> planner::Member {
        let number = self.number(member, name, list.cluster_id);
        let status = match number {
            Some(number) => self.answers.get(&number).and_then(|it| it.status.as_ref().ok()),
            None => self.old_status(member.id),
        };
        let healthy = status.is_some_and(|status| {
            status.member_id == member.id
                && status.cluster_id == list.cluster_id
                && status.leader.map(|id| id.0) == leader
                && leader.is_some()
        });
        let healthy = healthy || self.is_unreadable_learner(member, number);
        let healthy = healthy && !number.is_some_and(|number| self.is_corrupt(number));
        let started = !member.name.is_empty();
        planner::Member { id: member.id.0, number, started, learner: member.is_learner, healthy }
    }

    /// The member's number. It is in one of the peer URLs, unless the user has changed them.
    /// Otherwise the member that answers with this ID has the number, or did when the status was
    /// written. A voter without a number would count as unmanaged, and would lose its pod.
    fn number(&self, member: &etcd::Member, name: &ClusterName, cluster: ClusterId) -> Option<u32> {
        let by_url = member.peer_urls.iter().find_map(|url| name.number_of_peer_url(url));
        let is_it = |answer: &MemberAnswer| {
            let status = answer.status.as_ref();
            status.is_ok_and(|own| own.member_id == member.id && own.cluster_id == cluster)
        };
        let by_id = || self.answers.iter().find(|(_, answer)| is_it(answer)).map(|(&n, _)| n);
        by_url.or_else(by_id).or_else(|| self.recorded.get(&member.id).copied())
    }
}

/// An address with its port, as in a URL: IPv6 in brackets.
pub fn host_port(ip: &str, port: u16) -> String {
    if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") }
}

/// Reads the member list from a voter that has a leader. Members of the etcd cluster `known` come
/// first, then members that are known to hold data, then the leader.
async fn read_list(
    answers: &BTreeMap<u32, MemberAnswer>,
    pods: &BTreeMap<u32, Arc<Pod>>,
    known: Option<ClusterId>,
) -> Option<(MemberList, MemberClient)> {
    let mut readers: Vec<(u32, &MemberClient, &MemberStatus)> = answers
        .iter()
        .filter_map(|(&number, answer)| {
            Some((number, answer.client.as_ref()?, answer.status.as_ref().ok()?))
        })
        .filter(|(_, _, status)| !status.is_learner && status.leader.is_some())
        .collect();
    readers.sort_by_key(|(number, _, status)| {
        let is_of_another = known.is_some_and(|known| status.cluster_id != known);
        let unmarked = !pods.get(number).is_some_and(|pod| is_marked(pod));
        (is_of_another, unmarked, status.leader != Some(status.member_id), *number)
    });
    for (_, client, _) in readers.into_iter().take(READERS) {
        match client.member_list().await {
            Ok(list) => return Some((list, client.clone())),
            Err(error) => tracing::debug!(%error, "no linearizable member list"),
        }
    }
    None
}

/// The IP of a pod whose etcd may run. The kubelet reports a container's start up to a second late,
/// so a joining member is left out only while its guard is reported as running.
fn address(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let ip = status.pod_ip.clone().filter(|ip| !ip.is_empty())?;
    let joins = kube::ResourceExt::annotations(pod).get(api::names::annotations::ROLE)
        != Some(&api::names::annotations::ROLE_SEED.to_owned());
    let gated = init_container(pod, GUARD_CONTAINER).is_some_and(is_running);
    let started = app_container(pod, ETCD_CONTAINER).is_some_and(is_running);
    (!is_finished(pod) && (started || !(joins && gated))).then_some(ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::etcd::member_answer::leader_status as status;
    use planner::names::UrlScheme;

    const CLUSTER: ClusterId = ClusterId(0xC);
    const OURS: &str = "http://orders-0003.orders.shop.svc:2380";

    /// The number of this member, when the pod of number 3 answers as this member of this cluster.
    fn number(urls: &[&str], answers_as: u64, cluster: ClusterId) -> Option<u32> {
        let answer = MemberAnswer { client: None, status: Ok(status(answers_as, cluster)) };
        let view = EtcdState { answers: BTreeMap::from([(3, answer)]), ..EtcdState::default() };
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let member = etcd::Member {
            id: MemberId(7),
            name: "orders-0003".into(),
            peer_urls: urls.iter().map(ToString::to_string).collect(),
            client_urls: Vec::new(),
            is_learner: false,
        };
        view.number(&member, &name, CLUSTER)
    }

    #[tokio::test]
    #[ignore = "needs etcd"]
    async fn a_member_on_an_unreachable_node_is_given_up_early_only_with_a_quorum_on_real_etcd() {
        let folder = tempfile::tempdir().unwrap();
        let (etcd, ip) = crate::observe::members::missing_pods::tests::member(folder.path());
        let client =
            testbed::cluster::connect(&etcd.place.client_url, testbed::cluster::TIMEOUTS).await;
        testbed::until("it serves", async || client.member_list().await.ok()).await;
        let silent_ip = format!("{}.250", ip.rsplit_once('.').unwrap().0);
        let _silent =
            std::net::TcpListener::bind((&*silent_ip, api::names::ports::CLIENT)).unwrap();
        let pod = |ip: &str| {
            let pod = serde_json::json!({"metadata": {}, "status": {"podIP": ip}});
            Arc::new(serde_json::from_value::<Pod>(pod).unwrap())
        };
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let is_given_up = async |pods: &[(u32, Arc<Pod>)], away: &[u32], known| {
            let (pods, away) = (pods.iter().cloned().collect(), away.iter().copied().collect());
            let access = EtcdConnections::default();
            let state = Box::pin(EtcdState::ask(&pods, &away, &name, known, Some(&access))).await;
            let error = state.answers[&1].status.as_ref().unwrap_err().to_string();
            error.contains("neither does its node")
        };
        let both = [(0, pod(&ip)), (1, pod(&silent_ip))];
        assert!(is_given_up(&both, &[1], None).await);
        assert!(!is_given_up(&both, &[], None).await, "its node is ready");
        assert!(!is_given_up(&both[1..], &[1], None).await, "no quorum answers");
        assert!(!is_given_up(&both, &[1], Some(CLUSTER)).await, "another cluster answers");
    }

    #[test]
    fn a_member_of_this_etcd_cluster_without_a_leader_is_stranded() {
        let answer = |status| MemberAnswer { client: None, status };
        let alone = |cluster| MemberStatus { leader: None, revision: 42, ..status(7, cluster) };
        let view = EtcdState {
            answers: BTreeMap::from_iter(vec![
                (0, answer(Ok(alone(CLUSTER)))),
                (1, answer(Ok(status(8, CLUSTER)))),
                (2, answer(Ok(alone(ClusterId(0xD))))),
                (3, answer(Err(etcd::Error::NoLeader))),
            ]),
            ..EtcdState::default()
        };
        let held = DataPosition { revision: 42, applied: 1 };
        assert_eq!(view.stranded(Some(CLUSTER)), BTreeMap::from([(0, held)]));
        assert_eq!(view.stranded(None), BTreeMap::from([(0, held), (2, held)]));
    }

    #[test]
    fn a_learner_is_stranded_once_no_member_says_that_it_leads() {
        let learner = MemberStatus {
            leader: Some(MemberId(7)),
            is_learner: true,
            revision: 42,
            ..status(9, CLUSTER)
        };
        let stranded = |voter: Result<MemberStatus, etcd::Error>| {
            let answer = |status| MemberAnswer { client: None, status };
            let answers = BTreeMap::from([(3, answer(voter)), (4, answer(Ok(learner.clone())))]);
            EtcdState { answers, ..EtcdState::default() }
                .stranded(Some(CLUSTER))
                .into_keys()
                .collect::<Vec<_>>()
        };
        let unled = MemberStatus { leader: None, ..status(7, CLUSTER) };
        assert_eq!(stranded(Ok(status(7, CLUSTER))), [0_u32; 0]);
        assert_eq!(stranded(Ok(unled)), [3, 4]);
        assert_eq!(stranded(Err(etcd::Error::NoLeader)), [4]);
    }

    #[test]
    fn only_an_authentication_error_says_that_a_member_asks_for_a_user() {
        let refusal = etcd::Error::AuthRequired("user name is empty".into());
        let late = etcd::Error::Timeout("no answer".into());
        let answers = [Err(refusal), Err(late), Ok(status(3, CLUSTER))];
        let answers =
            (0..).zip(answers.map(|status| MemberAnswer { client: None, status })).collect();
        let view = EtcdState { answers, ..EtcdState::default() };
        let name = ClusterName { namespace: "shop".into(), name: "kv".into() };
        let asking: Vec<u32> = (0..4).filter(|number| view.asks_for_user(*number, &name)).collect();
        assert_eq!(asking, [0]);
    }

    #[test]
    fn a_member_with_a_corrupt_alarm_is_neither_healthy_nor_a_survivor() {
        let alarm = vec!["memberID:7 alarm:CORRUPT ".to_owned()];
        // The other members report the alarm too, and a member of another etcd cluster may have
        // such an ID.
        let view = |led: Option<MemberId>, alarm_of: ClusterId| {
            let one = |id| MemberStatus { leader: led, ..status(id, CLUSTER) };
            let other = MemberStatus { errors: alarm.clone(), ..status(9, alarm_of) };
            let statuses = [(3, one(7)), (4, one(8)), (5, MemberStatus { leader: led, ..other })];
            let answer =
                |(number, status)| (number, MemberAnswer { client: None, status: Ok(status) });
            EtcdState { answers: statuses.map(answer).into(), ..EtcdState::default() }
        };
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let member = |number: u32| etcd::Member {
            id: MemberId(u64::from(number) + 4),
            name: name.member(number),
            peer_urls: vec![name.peer_url(number, &UrlScheme::default())],
            client_urls: Vec::new(),
            is_learner: false,
        };
        let led = Some(MemberId(8));
        let list = MemberList {
            cluster_id: CLUSTER,
            answered_by: MemberId(8),
            members: vec![member(3), member(4)],
        };
        let healthy =
            |view: &EtcdState, number| view.member(&member(number), &name, &list, Some(8)).healthy;
        let sick = view(led, CLUSTER);
        assert!(!healthy(&sick, 3) && healthy(&sick, 4));
        assert!(healthy(&view(led, ClusterId(0xD)), 3));
        let left: Vec<u32> = view(None, CLUSTER).stranded(Some(CLUSTER)).into_keys().collect();
        assert_eq!(left, [4, 5]);
    }

    #[test]
    fn an_unreachable_member_is_known_by_its_recorded_id() {
        let view = EtcdState { recorded: [(MemberId(7), 3)].into(), ..EtcdState::default() };
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let member = |id| etcd::Member {
            id: MemberId(id),
            name: "orders-0003".into(),
            peer_urls: vec!["http://10.1.2.3:2380".into()],
            client_urls: Vec::new(),
            is_learner: false,
        };
        assert_eq!(view.number(&member(7), &name, CLUSTER), Some(3));
        assert_eq!(view.number(&member(8), &name, CLUSTER), None);
    }

    #[test]
    fn a_member_keeps_its_number_when_a_user_changes_its_peer_urls() {
        let added = "http://10.1.2.3:2380";
        for (urls, answers_as, cluster, expected) in [
            (&[OURS][..], 8, CLUSTER, Some(3)),
            (&[added, OURS], 8, CLUSTER, Some(3)),
            (&[added], 7, CLUSTER, Some(3)),
            (&[added], 8, CLUSTER, None),
            (&[added], 7, ClusterId(0xD), None),
        ] {
            assert_eq!(number(urls, answers_as, cluster), expected, "{urls:?} {answers_as}");
        }
    }

    /// As in a join: the learner gives its status only after a login, and refuses the token of an old member.
    #[test]
    fn a_learner_that_refuses_the_operator_is_healthy_and_a_voter_is_not() {
        let name = ClusterName { namespace: "shop".into(), name: "kv".into() };
        let status = Err(etcd::Error::AuthRequired("invalid auth token".into()));
        let answers = BTreeMap::from([(0, MemberAnswer { client: None, status })]);
        let view = EtcdState { answers, ..EtcdState::default() };
        let is_healthy = |member_name: &str, is_learner: bool| {
            let peer_urls = vec![name.peer_url(0, &planner::names::UrlScheme::default())];
            let (id, client_urls) = (MemberId(2), Vec::new());
            let member =
                etcd::Member { id, name: member_name.into(), peer_urls, client_urls, is_learner };
            let list =
                MemberList { cluster_id: CLUSTER, answered_by: MemberId(1), members: Vec::new() };
            view.member(&member, &name, &list, Some(1)).healthy
        };
        assert!(is_healthy("kv-0000", true));
        assert!(!is_healthy("", true), "it has not started");
        assert!(!is_healthy("kv-0000", false));
    }
}
