//! Steps on etcd's membership.
//!
//! Calls go first to the member that gave the linearizable list, or to the leader. A timeout is an error, and the next reconcile reads
//! whether etcd has made the change.

use api::sidecar_protocol::corruption::NamedMember;
use etcd::{MemberClient, MemberId, MemberList, MemberStatus};
use planner::{NodeState, Outage};

use crate::apply::end_members;
use crate::apply::step::StepRunner;
use crate::clock;
use crate::error::Error;
use crate::observe::answers::Repairs;
use crate::record::replacements;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    pub(crate) async fn add_learner(&self, number: u32) -> Result<StepOutcome, Error> {
        let what = "adding a learner";
        let peer_url = self.cluster.peer_url(number);
        let voters = self.voters(what, None)?;
        let calls: Vec<_> =
            voters.into_iter().map(|it| Box::pin(it.add_learner(&peer_url))).collect();
        let added = in_turn(calls).await.map(drop);
        outcome(what, added, |error| matches!(error, etcd::Error::PeerUrlExists))
    }

    /// At the leader: a follower of etcd 3.5.17 passes the call on without the user, and the leader refuses it.
    pub(crate) async fn promote(&self, id: u64) -> Result<StepOutcome, Error> {
        let what = "promoting a learner";
        let member = self.leader().map_or_else(|| self.reader(what), Ok)?;
        let promoted = member.promote(MemberId(id)).await;
        outcome(what, promoted, |error| matches!(error, etcd::Error::NotLearner))
    }

    pub(crate) async fn remove_member(
        &mut self,
        id: u64,
        number: u32,
    ) -> Result<StepOutcome, Error> {
        Box::pin(self.try_successor(number)).await?;
        let current = self.current;
        let mut members = current.members().into_iter().flat_map(|it| &it.members);
        if members.any(|member| member.id == id && member.learner && !member.healthy) {
            self.record_failed_join(number).await?;
        }
        let alarm = planner::Alarm { member: id, kind: planner::AlarmKind::Corrupt };
        let is_corrupt = current.observed.space.alarms.contains(&alarm);
        if is_corrupt || self.has_failed(number) {
            let (member, node) =
                (current.name.member(number), current.last_node(number).map(str::to_owned));
            self.update_status(|status| replacements::add(status, member, node, clock::now()))
                .await?;
        }
        if is_corrupt {
            self.note_corrupt(NamedMember::new(id, &self.cluster.name.member(number))).await?;
        }
        let outcome = self.remove_from_etcd("removing a member", MemberId(id)).await?;
        if outcome == StepOutcome::Done {
            // The etcd of a removed member ends by itself a second later.
            end_members::end(self.current, number).await;
        }
        Ok(outcome)
    }

    /// Whether this member is replaced because it is down, or because its pod or its node is deleted. A drain, a smaller
    /// size and an upgrade are no failures, and nor is a new member whose pod has gone out of date.
    fn has_failed(&self, number: u32) -> bool {
        let (observed, Repairs { healing, drained, .. }) =
            (&self.current.observed, &self.answers.repairs);
        let all = || self.current.members().into_iter().flat_map(|it| &it.members);
        let pod = observed.pods.get(&number);
        let outage = healing.outages.get(&number);
        let is_overdue = |it: &Outage| {
            clock::now().duration_since(it.since) >= self.cluster.desired.replace_after
        };
        let has_run = all().any(|member| member.number == Some(number) && member.started);
        let is_down = outage.is_some_and(|outage| has_run || is_overdue(outage));
        let is_surplus =
            all().filter(|member| member.number.is_some()).count() > self.cluster.desired.size;
        let is_upgraded =
            observed.record.rollout.as_ref().is_some_and(|it| it.replaced.contains(&number));
        let is_ended = pod.is_some_and(|pod| pod.shutting_down || pod.node == NodeState::Gone);
        (is_ended || is_down && !is_surplus) && !is_upgraded && !drained.contains(&number)
    }

    /// The operator touches neither the process nor the data of an old member.
    pub(crate) async fn remove_old_member(&self, id: u64) -> Result<StepOutcome, Error> {
        self.remove_from_etcd("removing an old member", MemberId(id)).await
    }

    async fn remove_from_etcd(
        &self,
        what: &'static str,
        id: MemberId,
    ) -> Result<StepOutcome, Error> {
        let voters = self.voters(what, Some(id))?;
        let calls: Vec<_> = voters.into_iter().map(|it| Box::pin(it.remove(id))).collect();
        let removed = in_turn(calls).await;
        outcome(what, removed, |error| matches!(error, etcd::Error::MemberNotFound))
    }

    /// Only the leader hands over leadership.
    pub async fn move_leader(&self, to: u64) -> Result<StepOutcome, Error> {
        let what = "moving leadership";
        let Some(leader) = self.leader() else {
            return Ok(StepOutcome::NotYet("waiting for the members to elect a new leader".into()));
        };
        outcome(what, leader.move_leader(MemberId(to)).await, |_| false)
    }

    fn leader(&self) -> Option<&MemberClient> {
        let leads = |status: &MemberStatus| status.leader == Some(status.member_id);
        let answers = self.current.etcd.all_answers();
        answers.filter(|it| it.status.as_ref().is_ok_and(leads)).find_map(|it| it.client.as_ref())
    }

    /// The member that gave the list, and then the other voters that may change the membership.
    fn voters(
        &self,
        what: &'static str,
        leaving: Option<MemberId>,
    ) -> Result<Vec<&MemberClient>, Error> {
        let mut voters = vec![self.reader(what)?];
        let Some((list, _)) = &self.current.etcd.list else { return Ok(voters) };
        for answer in self.current.etcd.all_answers() {
            if answer.status.as_ref().is_ok_and(|status| is_other_voter(status, list, leaving)) {
                voters.extend(answer.client.as_ref());
            }
        }
        Ok(voters)
    }

    pub(crate) fn reader(&self, what: &'static str) -> Result<&MemberClient, Error> {
        let list = self.current.etcd.list.as_ref();
        // A membership step is planned only from a list; without one there is nothing to ask.
        list.map(|(_, client)| client).ok_or(Error::Etcd { what, source: etcd::Error::NoLeader })
    }
}

/// A member that removes itself may stop before it answers.
fn is_other_voter(status: &MemberStatus, list: &MemberList, leaving: Option<MemberId>) -> bool {
    let id = status.member_id;
    status.cluster_id == list.cluster_id
        && status.leader.is_some()
        && id != list.answered_by
        && Some(id) != leaving
        && list.members.iter().any(|member| member.id == id && !member.is_learner)
}

/// Makes these calls until a member does not answer `unhealthy cluster`, which changes nothing.
///
/// Each member judges by its own connections. After all members have restarted, one may count a working peer as
/// inactive for good.
async fn in_turn<T>(
    calls: Vec<impl Future<Output = Result<T, etcd::Error>>>,
) -> Result<T, etcd::Error> {
    for call in calls {
        match call.await {
            Err(etcd::Error::UnhealthyCluster) => {}
            answer => return answer,
        }
    }
    Err(etcd::Error::UnhealthyCluster)
}

fn outcome(
    what: &'static str,
    answer: Result<(), etcd::Error>,
    is_done: impl Fn(&etcd::Error) -> bool,
) -> Result<StepOutcome, Error> {
    match answer {
        Ok(()) => Ok(StepOutcome::Done),
        Err(error) if is_done(&error) => Ok(StepOutcome::Done),
        Err(etcd::Error::UnhealthyCluster) => Ok(StepOutcome::NotYet(
            "etcd accepts that once all members have been connected for 5 seconds".into(),
        )),
        Err(error) if error.is_wait() => Ok(StepOutcome::NotYet(error.to_string())),
        Err(source) => Err(Error::Etcd { what, source }),
    }
}

#[cfg(test)]
mod tests {
    use etcd::ClusterId;

    use super::*;
    use crate::observe::etcd::member_answer::leader_status;

    #[tokio::test]
    async fn the_next_voter_is_asked_only_if_the_last_one_has_changed_nothing() {
        let ask = |answers: [Result<(), etcd::Error>; 2]| {
            in_turn(Vec::from(answers.map(std::future::ready)))
        };
        let refused = || Err(etcd::Error::UnhealthyCluster);
        let unknown = || Err(etcd::Error::Timeout("no answer".into()));
        assert_eq!(ask([refused(), Ok(())]).await, Ok(()));
        assert_eq!(ask([refused(), refused()]).await, refused());
        assert_eq!(ask([unknown(), Ok(())]).await, unknown());
    }

    #[test]
    fn only_staying_voters_of_the_same_cluster_are_asked() {
        let member = |id: u64| etcd::Member {
            id: MemberId(id),
            name: String::new(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            is_learner: id == 4,
        };
        let members = (1..=4).map(member).collect();
        let list = MemberList { cluster_id: ClusterId(7), answered_by: MemberId(1), members };
        let is_asked = |id, cluster| {
            is_other_voter(&leader_status(id, ClusterId(cluster)), &list, Some(MemberId(3)))
        };
        assert_eq!([1, 2, 3, 4, 5].map(|id| is_asked(id, 7)), [false, true, false, false, false]);
        assert!(!is_asked(2, 8));
    }
}
