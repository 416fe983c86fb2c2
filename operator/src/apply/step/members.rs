//! Steps on etcd's membership.
//!
//! Calls go to the member that gave the linearizable list, or to the leader. A timeout is an error, and the next reconcile reads
//! whether etcd has made the change.

use api::corruption::NamedMember;
use etcd::{MemberClient, MemberId};

use crate::apply::end_members;
use crate::apply::step::StepRunner;
use crate::error::Error;
use crate::status::outcome::StepOutcome;

impl StepRunner<'_> {
    pub(crate) async fn add_learner(&self, number: u32) -> Result<StepOutcome, Error> {
        let what = "adding a learner";
        let peer_url = self.cluster.peer_url(number);
        let added = self.reader(what)?.add_learner(&peer_url).await.map(|_| ());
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
        let alarm = planner::Alarm { member: id, kind: planner::AlarmKind::Corrupt };
        if self.current.observed.space.alarms.contains(&alarm) {
            self.note_corrupt(NamedMember::new(id, &self.cluster.name.member(number))).await?;
        }
        let what = "removing a member";
        let removed = self.reader(what)?.remove(MemberId(id)).await;
        let outcome = outcome(what, removed, |error| matches!(error, etcd::Error::MemberNotFound))?;
        if outcome == StepOutcome::Done {
            // The etcd of a removed member ends by itself a second later.
            end_members::end(self.current, number).await;
        }
        Ok(outcome)
    }

    /// The operator touches neither the process nor the data of an old member.
    pub(crate) async fn remove_old_member(&self, id: u64) -> Result<StepOutcome, Error> {
        let what = "removing an old member";
        let removed = self.reader(what)?.remove(MemberId(id)).await;
        outcome(what, removed, |error| matches!(error, etcd::Error::MemberNotFound))
    }

    /// Only the leader hands over leadership.
    pub async fn move_leader(&self, to: u64) -> Result<StepOutcome, Error> {
        let what = "moving leadership";
        let Some(leader) = self.leader() else {
            return Ok(StepOutcome::NotYet("the leader does not answer".into()));
        };
        outcome(what, leader.move_leader(MemberId(to)).await, |_| false)
    }

    fn leader(&self) -> Option<&MemberClient> {
        let leads = |status: &etcd::MemberStatus| status.leader == Some(status.member_id);
        let answers = self.current.etcd.all_answers();
        answers.filter(|it| it.status.as_ref().is_ok_and(leads)).find_map(|it| it.client.as_ref())
    }

    pub(crate) fn reader(&self, what: &'static str) -> Result<&MemberClient, Error> {
        let list = self.current.etcd.list.as_ref();
        // A membership step is planned only from a list; without one there is nothing to ask.
        list.map(|(_, client)| client).ok_or(Error::Etcd { what, source: etcd::Error::NoLeader })
    }
}

fn outcome(
    what: &'static str,
    answer: Result<(), etcd::Error>,
    is_done: impl Fn(&etcd::Error) -> bool,
) -> Result<StepOutcome, Error> {
    match answer {
        Ok(()) => Ok(StepOutcome::Done),
        Err(error) if is_done(&error) => Ok(StepOutcome::Done),
        Err(error) if error.is_wait() => Ok(StepOutcome::NotYet(error.to_string())),
        Err(source) => Err(Error::Etcd { what, source }),
    }
}
