//! What nodes, the kubelet, the guard and the start of etcd do to a pod.

use planner::PodRole;

use crate::etcd::{Etcd, is_alive};
use crate::history::{Breach, Event};
use crate::volumes::Content;
use crate::world::{Node, Source, Stage, Trouble, World};

/// More revisions than a cluster of this model writes.
const LEAP: u8 = 10;

impl World {
    /// Takes the pod to its next stage, if possible. A pod on a node that is gone is removed.
    pub(crate) fn progress(&mut self, number: u32) {
        let Some(pod) = self.pods.get(&number) else { return };
        match pod.node {
            Node::Ready if !pod.terminating => {}
            Node::Ready | Node::Gone => {
                self.pods.remove(&number);
                return;
            }
            Node::Away { .. } => return,
        }
        let is_member = |etcd: &Etcd| etcd.member(number).is_some();
        if pod.shutting_down.is_some() && !self.etcd.values().any(is_member) {
            // An etcd that was removed from the membership exits by itself.
            self.pods.remove(&number);
            return self.history.note(Event::LeftInTime);
        }
        match pod.stage {
            Stage::Pending if pod.mode.class.is_some() && !self.volumes.contains_key(&number) => {
                self.set_stage(number, Stage::DataLost);
            }
            Stage::Pending => {
                if self.has_free_node() && self.bind(number) {
                    let is_stuck = self.stuck == Some(number);
                    self.set_stage(number, if is_stuck { Stage::Stuck } else { Stage::Gated });
                }
            }
            Stage::Gated | Stage::Crashing => self.start(number),
            Stage::Running => self.catch_up(number),
            Stage::Wedged | Stage::Stuck | Stage::DataLost | Stage::Refused => {}
        }
    }

    /// Whether a node would take one more pod.
    pub(crate) fn has_free_node(&self) -> bool {
        let scheduled = self.pods.values().filter(|pod| pod.stage != Stage::Pending);
        self.trouble != Some(Trouble::NoSpareNode) || scheduled.count() < self.spec.size
    }

    /// The guard of a first member lets etcd start at once, that of a joiner when it is a member. etcd then compares
    /// the membership in its flags with the real one, and exits if they differ (etcd 3.6.16
    /// `api/membership/cluster.go`, `ValidateClusterAndAssignIDs`: `member count is unequal`).
    fn start(&mut self, number: u32) {
        let Some(pod) = self.pods.get(&number) else { return };
        if self.volumes.get(&number).is_some_and(|volume| volume.content == Content::Data) {
            return self.start_again(number);
        }
        let PodRole::Joiner(initial) = &pod.role else { return self.start_first(number) };
        let lists = |etcd: &&Etcd| {
            etcd.member(number).is_some() && etcd.numbers().iter().any(|&n| is_alive(&self.pods, n))
        };
        let Some(etcd) = self.etcd.values().find(lists) else { return };
        if etcd.numbers() == *initial {
            return self.set_stage(number, Stage::Running);
        }
        self.history.note(Event::LateStart);
        self.set_stage(number, Stage::Crashing);
    }

    /// With a log on its volume, etcd ignores the membership in its flags. It exits if it was removed.
    fn start_again(&mut self, number: u32) {
        let is_member = self.etcd.values().any(|etcd| etcd.member(number).is_some());
        self.history.note(Event::Returned);
        self.set_stage(number, if is_member { Stage::Running } else { Stage::Crashing });
    }

    /// A first member starts empty or from its backup.
    fn start_first(&mut self, number: u32) {
        let data = match self.pods.get(&number).map(|pod| &pod.role) {
            Some(PodRole::Restored(id)) => {
                let id = id.clone();
                match self.restored(&id) {
                    Some(revision) => revision,
                    None => return self.refuse(number, &id),
                }
            }
            _ => 0,
        };
        if self.status.served == Some(number) {
            self.history.breach(Breach::SeededAgain);
        }
        self.etcd.insert(number, Etcd::seeded(number, data));
        self.set_stage(number, Stage::Running);
    }

    /// The revision after the restore of a backup. None if the backup is refused.
    fn restored(&self, id: &str) -> Option<u8> {
        match self.archive.backup(id) {
            Some(backup) => (!backup.is_damaged).then(|| self.raised(backup.revision)),
            None => (id == Source::ID
                && matches!(self.spec.source, Some(Source::Sound | Source::Copy)))
            .then_some(1),
        }
    }

    /// Every recovery raises the revision above all stored ones, so that its backups are the newest.
    fn raised(&self, revision: u8) -> u8 {
        let stored = self.archive.backups.iter().map(|backup| backup.revision).max();
        stored.unwrap_or(revision).saturating_add(LEAP)
    }

    fn refuse(&mut self, number: u32, id: &str) {
        self.history.note(Event::BackupRefused);
        let backup = id.trim_start_matches('b').parse::<u32>();
        self.history.refused |= backup.map_or(0, |number| 1 << number);
        self.set_stage(number, Stage::Refused);
    }

    /// The member publishes its name and applies the log.
    fn catch_up(&mut self, number: u32) {
        let Self { etcd, pods, .. } = self;
        let home = etcd.values_mut().find(|etcd| etcd.member(number).is_some());
        if let Some(etcd) = home.filter(|etcd| etcd.has_quorum(pods)) {
            etcd.catch_up(number);
        }
    }

    pub(crate) fn hang(&mut self, number: u32) {
        self.budget.hangs -= 1;
        self.stuck = Some(number);
        self.set_stage(number, Stage::Stuck);
    }

    /// A pod vanishes. Its process may still run if the node is away.
    pub(crate) fn lose(&mut self, number: u32) {
        self.budget.losses -= 1;
        let Some(pod) = self.pods.remove(&number) else { return };
        if pod.stage == Stage::Running && matches!(pod.node, Node::Away { .. }) {
            self.still_running.insert(number, pod.node);
        }
    }

    /// A pod that shuts down ends with its data. If the operator did not keep it running, that counts as a deletion.
    /// A learner may be let go. If a promotion was already on its way, the effect is that of a lost pod.
    pub(crate) fn expire(&mut self, number: u32) {
        if self.pods.get(&number).is_some_and(|pod| pod.shutting_down == Some(true)) {
            self.budget.expiries -= 1;
        } else if self.history.promoted_late & (1 << number) == 0 && !self.is_on_volume(number) {
            self.check_deletion(number, self.history.faults_when_let_go);
        }
        self.pods.remove(&number);
    }

    /// The kubelet of a node that is back ends processes without a pod. A person who marks a node as gone has ended
    /// them.
    pub(crate) fn set_node(&mut self, number: u32, node: Node) {
        if let Some(pod) = self.pods.get_mut(&number) {
            pod.node = node;
        } else if matches!(node, Node::Away { .. }) {
            self.still_running.insert(number, node);
        } else {
            self.still_running.remove(&number);
        }
    }

    /// The node was set up again under its old name, so the same pod starts on an empty directory. The guard refuses
    /// that if the pod is marked. Without the mark, a joiner starts with its old identity and panics, and a first
    /// member starts a new cluster.
    pub(crate) fn wipe(&mut self, number: u32) {
        let Some(pod) = self.pods.get(&number) else { return };
        let stage = match pod.role {
            _ if pod.marked => Stage::DataLost,
            PodRole::Seed | PodRole::Restored(_) => Stage::Gated,
            PodRole::Joiner(_) => Stage::DataLost,
        };
        if stage == Stage::Gated {
            self.etcd.remove(&number);
        }
        self.set_stage(number, stage);
    }

    fn set_stage(&mut self, number: u32, stage: Stage) {
        if let Some(pod) = self.pods.get_mut(&number) {
            pod.stage = stage;
        }
        if stage == Stage::Running
            && let Some(volume) = self.volumes.get_mut(&number)
        {
            volume.content = Content::Data;
        }
    }
}
