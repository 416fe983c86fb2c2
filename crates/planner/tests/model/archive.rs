//! The backup sidecar and its archive.

use planner::BackupRef;

use crate::etcd::{Etcd, is_alive};
use crate::view::now;
use crate::world::World;

/// The backups of this cluster, and the state of each order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Archive {
    pub(crate) backups: Vec<Backup>,
    pub(crate) orders: Vec<Order>,
    next: u8,
}

/// A stored backup. A higher number was finished later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Backup {
    pub(crate) number: u8,
    /// The etcd cluster of its data.
    pub(crate) cluster: u32,
    pub(crate) revision: u8,
    /// The damage is found when the backup is restored.
    pub(crate) is_damaged: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Order {
    pub(crate) id: String,
    pub(crate) survivor: u32,
    pub(crate) state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum State {
    Pending,
    /// The data of this etcd cluster up to this revision is being uploaded.
    Uploading {
        cluster: u32,
        revision: u8,
    },
    Stored(Backup),
    Failed,
}

/// What the sidecar does next with an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// The sidecar reads the survivor. The order fails if that is gone.
    Read,
    /// The sidecar stores what it read. It does not notice damage.
    Store {
        is_damaged: bool,
    },
    GiveUp,
}

impl Backup {
    pub(crate) fn id(self) -> String {
        format!("b{}", self.number)
    }

    pub(crate) fn reference(self) -> BackupRef {
        BackupRef {
            id: self.id(),
            manifest_digest: "d".into(),
            location: "s".into(),
            revision: self.revision.into(),
            applied: None,
            cluster_id: Some(self.cluster.into()),
            finished: now() + jiff::SignedDuration::from_secs(i64::from(self.number) - 1000),
        }
    }
}

impl Archive {
    /// Accepts an order. One with a known id is the same order.
    pub(crate) fn order(&mut self, id: String, survivor: u32) {
        if self.orders.iter().all(|order| order.id != id) {
            self.orders.push(Order { id, survivor, state: State::Pending });
        }
    }

    pub(crate) fn state(&self, id: &str) -> Option<State> {
        self.orders.iter().find(|order| order.id == id).map(|order| order.state)
    }

    pub(crate) fn backup(&self, id: &str) -> Option<&Backup> {
        self.backups.iter().find(|backup| backup.id() == id)
    }

    pub(crate) fn store(&mut self, cluster: u32, revision: u8, is_damaged: bool) -> Backup {
        let backup = Backup { number: self.next, cluster, revision, is_damaged };
        self.next += 1;
        self.backups.push(backup);
        backup
    }

    /// The highest stored revision of this etcd cluster.
    pub(crate) fn stored(&self, cluster: u32) -> Option<u8> {
        let of_it = self.backups.iter().filter(|backup| backup.cluster == cluster);
        of_it.map(|backup| backup.revision).max()
    }

    /// The sidecar process restarts. It finds only what is stored.
    pub(crate) fn restart(&mut self) {
        self.orders.retain(|order| matches!(order.state, State::Stored(_)));
    }
}

impl World {
    /// What can happen to an order next.
    pub(crate) fn works(&self, order: &Order) -> Vec<Work> {
        let mut works = match order.state {
            State::Pending => vec![Work::Read],
            State::Uploading { .. } => vec![Work::Store { is_damaged: false }],
            State::Stored(_) | State::Failed => return Vec::new(),
        };
        if self.budget.failures > 0 {
            works.push(Work::GiveUp);
        }
        if self.budget.damages > 0 && works.contains(&Work::Store { is_damaged: false }) {
            works.push(Work::Store { is_damaged: true });
        }
        works
    }

    pub(crate) fn work(&mut self, index: usize, work: Work) {
        let Some(Order { survivor, state, .. }) = self.archive.orders.get(index).cloned() else {
            return;
        };
        let after = match (work, state) {
            (Work::Read, State::Pending) => self.read(survivor),
            (Work::Store { is_damaged }, State::Uploading { cluster, revision }) => {
                self.budget.damages -= u8::from(is_damaged);
                State::Stored(self.archive.store(cluster, revision, is_damaged))
            }
            (Work::GiveUp, _) => {
                self.budget.failures -= 1;
                State::Failed
            }
            _ => return,
        };
        self.archive.orders[index].state = after;
    }

    /// A survivor that exists and does not answer is tried again.
    fn read(&self, survivor: u32) -> State {
        if !is_alive(&self.pods, survivor) {
            let is_there =
                self.pods.contains_key(&survivor) || self.still_running.contains_key(&survivor);
            return if is_there { State::Pending } else { State::Failed };
        }
        let mut data =
            self.etcd.iter().filter_map(|(&seed, etcd)| Some((seed, etcd.member(survivor)?)));
        data.next().map_or(State::Failed, |(cluster, member)| State::Uploading {
            cluster,
            revision: member.revision,
        })
    }

    /// The members from which a scheduled backup can be taken.
    pub(crate) fn sources(&self) -> Vec<u32> {
        let home = self.home().filter(|etcd| etcd.has_quorum(&self.pods));
        let voters = home.into_iter().flat_map(Etcd::voters).map(|voter| voter.number);
        voters.filter(|&number| is_alive(&self.pods, number)).collect()
    }

    pub(crate) fn back_up(&mut self, source: u32, is_damaged: bool) {
        let taken = self
            .etcd
            .iter()
            .find_map(|(&seed, etcd)| etcd.member(source).map(|member| (seed, member.revision)));
        let Some((cluster, revision)) = taken else { return };
        self.budget.backups -= 1;
        self.budget.damages -= u8::from(is_damaged);
        self.archive.store(cluster, revision, is_damaged);
    }
}
