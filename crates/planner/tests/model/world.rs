//! The state of the model.

use std::collections::BTreeMap;

use planner::{BackupRef, Hibernation, InPlaceRestore, PodRole, Restore, Rollout};

use crate::archive::{Archive, Backup};
use crate::etcd::{Etcd, Rules};
use crate::history::History;
use crate::modes::{Mode, ModeRecord};
use crate::operator::Operator;
use crate::volumes::{Content, Volume};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct World {
    pub(crate) spec: Spec,
    /// The value of the annotation by which a person approves a recovery.
    pub(crate) approved: Option<String>,
    /// The status of the cluster object. It is written only if it has not changed since it was read.
    pub(crate) status: Status,
    /// The pods in Kubernetes. Processes of unmanaged members are here too, and the operator does not see them.
    pub(crate) pods: BTreeMap<u32, Pod>,
    /// The PVCs, by member number.
    pub(crate) volumes: BTreeMap<u32, Volume>,
    /// The nodes that are away and may still run a process whose pod is gone, by member number.
    pub(crate) still_running: BTreeMap<u32, Node>,
    /// The etcd clusters, by the number of their first member. There should be only one.
    pub(crate) etcd: BTreeMap<u32, Etcd>,
    pub(crate) archive: Archive,
    /// The operator, and a second one that acts for a moment.
    pub(crate) operators: [Operator; 2],
    /// Which faults and changes may still happen.
    pub(crate) budget: Budget,
    /// What is wrong until a person repairs it.
    pub(crate) trouble: Option<Trouble>,
    /// The member whose etcd never starts again, and whose deadline has passed.
    pub(crate) stuck: Option<u32>,
    /// The member that is to leave its node, and cannot take a volume along.
    pub(crate) moving: Option<u32>,
    /// The flags of etcd.
    pub(crate) rules: Rules,
    /// All timeouts of running pods and of a restore in place are over.
    pub(crate) late: bool,
    pub(crate) history: History,
}

/// The number of the first unmanaged member in the model. The operator knows only its member ID.
pub(crate) const UNMANAGED: u32 = 60;

pub(crate) fn is_unmanaged(number: u32) -> bool {
    number >= UNMANAGED
}

/// A fault that lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Trouble {
    /// The members' certificates cannot be used. Running members keep their earlier ones.
    Certificates,
    /// The sidecar does not answer.
    Sidecar,
    /// No new PVC is bound.
    Provisioner,
    /// A quota allows only one PVC for each member.
    Quota,
    /// The members have anti-affinity, and there are only as many nodes as the spec has members.
    NoSpareNode,
}

/// The spec of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the spec")]
pub(crate) struct Spec {
    pub(crate) size: usize,
    /// There is a backup policy.
    pub(crate) has_backups: bool,
    pub(crate) mode: Mode,
    /// The annotation by which a person approves plain clients for a secure cluster.
    pub(crate) may_open: bool,
    /// A recovery needs an approval.
    pub(crate) is_manual: bool,
    /// The data of a new cluster comes from another one's backup.
    pub(crate) source: Option<Source>,
    /// How many members the etcd has that the cluster takes over; 0 without one.
    pub(crate) old_members: u32,
    /// The pod template, as the number of its changes.
    pub(crate) template: u8,
    /// No member is to run.
    pub(crate) hibernated: bool,
    /// The backup that an `EtcdRestore` asks for.
    pub(crate) request: Option<Backup>,
}

impl Spec {
    pub(crate) fn has_volumes(self) -> bool {
        self.mode.class.is_some()
    }

    pub(crate) fn adopts(self) -> bool {
        self.old_members > 0
    }
}

/// Another cluster's backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    Sound,
    Damaged,
    /// The copy of a running etcd, which is frozen first.
    Copy,
}

impl Source {
    pub(crate) const ID: &str = "source";
}

/// The status that the operator writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Status {
    pub(crate) next_number: u32,
    /// The recorded etcd cluster, by the number of its first member.
    pub(crate) served: Option<u32>,
    pub(crate) reached_size: usize,
    /// The recorded members, and whether each votes.
    pub(crate) members: BTreeMap<u32, bool>,
    /// The recorded unmanaged members, and whether each votes.
    pub(crate) unmanaged: BTreeMap<u32, bool>,
    /// The unmanaged members are the old ones of an adopted etcd.
    pub(crate) has_old: bool,
    /// The etcd that is copied refuses writes.
    pub(crate) is_source_frozen: bool,
    pub(crate) recoveries: u32,
    pub(crate) restore: Option<Restore>,
    pub(crate) rollout: Option<Rollout>,
    pub(crate) hibernation: Option<Hibernation>,
    pub(crate) in_place: Option<InPlaceRestore>,
    /// The restore in place has ended, in whichever way.
    pub(crate) is_request_done: bool,
    /// What a restore in place has restored, and the last revision that it has undone.
    pub(crate) undone: Option<(BackupRef, i64)>,
    /// Only scenarios that edit the mode have this record.
    pub(crate) modes: Option<ModeRecord>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pod {
    pub(crate) role: PodRole,
    pub(crate) stage: Stage,
    pub(crate) marked: bool,
    pub(crate) terminating: bool,
    /// The pod is being deleted with a grace period, and its etcd runs on. True if the operator keeps it running.
    pub(crate) shutting_down: Option<bool>,
    /// The client service selects the pod when it is ready.
    pub(crate) has_service_labels: bool,
    pub(crate) node: Node,
    /// The template of the pod.
    pub(crate) template: u8,
    pub(crate) mode: Mode,
}

/// The progress of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stage {
    Pending,
    Gated,
    /// etcd runs.
    Running,
    /// etcd was killed in its first start and hangs.
    Wedged,
    /// The pod has a node, and etcd does not serve, for a cause that the operator does not know.
    Stuck,
    /// etcd refuses to start.
    Crashing,
    /// The guard refuses to start etcd, since the data is gone, or the pod waits for a PVC that is gone.
    DataLost,
    /// The backup was refused.
    Refused,
}

/// The state of a pod's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Node {
    Ready,
    /// The node is not ready: for a moment, or for longer than the timeout for members.
    Away {
        long: bool,
    },
    /// A person has marked the node as gone.
    Gone,
}

/// How often each fault or change may still happen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Budget {
    /// A pod vanishes, and with it all data that is not on a volume, unless it may still run on a node that is away.
    pub(crate) losses: u8,
    /// A person deletes a PVC and its pod.
    pub(crate) volume_losses: u8,
    /// All pods and PVCs vanish at once.
    pub(crate) disasters: u8,
    /// This may begin at any moment.
    pub(crate) trouble: Option<Trouble>,
    /// The data of a pod is gone and the pod stays.
    pub(crate) wipes: u8,
    /// A node becomes unreachable.
    pub(crate) node_failures: u8,
    /// A person deletes a pod, or drains its node.
    pub(crate) evictions: u8,
    /// The grace period of a pod that was kept running is over.
    pub(crate) expiries: u8,
    /// A member or the sidecar does not answer the operator in time.
    pub(crate) timeouts: u8,
    /// A first member is killed in its first start and hangs.
    pub(crate) wedges: u8,
    /// A voter gets stuck for ever while all are healthy.
    pub(crate) hangs: u8,
    /// A member is chosen to move to another node.
    pub(crate) moves: u8,
    /// The operator is killed after it recorded a number and before it created the pod.
    pub(crate) crashes: u8,
    /// The second operator reads Kubernetes.
    pub(crate) second_reads: u8,
    /// A client writes.
    pub(crate) writes: u8,
    /// A scheduled backup is taken.
    pub(crate) backups: u8,
    /// A stored backup is damaged.
    pub(crate) damages: u8,
    /// A backup vanishes from the archive.
    pub(crate) prunes: u8,
    /// An order of a backup fails.
    pub(crate) failures: u8,
    /// The sidecar restarts.
    pub(crate) restarts: u8,
    /// A person approves a recovery.
    pub(crate) approvals: u8,
    /// The pod template changes.
    pub(crate) template_changes: u8,
    /// A person sets `spec.hibernated` to the other value.
    pub(crate) hibernations: u8,
    /// A person creates an `EtcdRestore`.
    pub(crate) restores: u8,
    /// A person deletes it.
    pub(crate) withdrawals: u8,
    /// The sizes that the spec will ask for.
    pub(crate) resizes: Vec<usize>,
    /// The modes that the spec will ask for.
    pub(crate) edits: Vec<Mode>,
    /// The operator takes a step although the record of the modes is due, because its cache did not show that yet.
    pub(crate) late_records: u8,
    /// Deleted pods and PVCs are gone before anything else happens. Each one that may linger multiplies the states.
    pub(crate) deletes_at_once: bool,
}

impl Budget {
    /// How many faults may still happen.
    pub(crate) fn faults(&self) -> u8 {
        self.losses
            + self.wipes
            + self.hangs
            + self.node_failures
            + self.prunes
            + self.expiries
            + self.volume_losses
            + self.disasters
    }
}

impl World {
    /// etcd elects leaders, and clusters without any data are dropped.
    pub(crate) fn settle(&mut self) {
        self.note_tls_modes();
        let Self { pods, volumes, etcd, status, .. } = self;
        for cluster in etcd.values_mut() {
            cluster.elect(pods);
        }
        let holds = |number| volumes.get(&number).is_some_and(|it| it.content == Content::Data);
        let has_volume = |cluster: &Etcd| cluster.members.iter().any(|it| holds(it.number));
        etcd.retain(|seed, cluster| {
            status.served == Some(*seed) || cluster.is_anywhere(pods) || has_volume(cluster)
        });
    }

    /// Whether there is a sign that the cluster may hold data.
    pub(crate) fn may_hold_data(&self) -> bool {
        let is_stored = !self.archive.backups.is_empty();
        is_stored || self.status.served.is_some() || self.pods.values().any(|pod| pod.marked)
    }

    /// The first member of the etcd cluster that may hold the data.
    pub(crate) fn home_seed(&self) -> Option<u32> {
        let marked = self.pods.iter().find(|(_, pod)| pod.marked && pod.role == PodRole::Seed);
        self.status.served.or(marked.map(|(&number, _)| number))
    }

    /// The etcd cluster that may hold the data.
    pub(crate) fn home(&self) -> Option<&Etcd> {
        self.etcd.get(&self.home_seed()?)
    }

    /// Whether the data of this member may still exist.
    pub(crate) fn is_left(&self, number: u32) -> bool {
        self.may_run(number) || self.is_on_volume(number)
    }

    /// Whether the etcd of this member may still run.
    pub(crate) fn may_run(&self, number: u32) -> bool {
        let runs = |pod: &Pod| pod.stage == Stage::Running && pod.node != Node::Gone;
        self.still_running.contains_key(&number) || self.pods.get(&number).is_some_and(runs)
    }

    /// Whether clients reach this etcd cluster through the client service.
    pub(crate) fn is_reachable(&self, etcd: &Etcd) -> bool {
        let leads_to = |number| {
            self.pods.get(&number).is_some_and(|pod| pod.has_service_labels && !pod.terminating)
        };
        let is_ready = |number| leads_to(number) && crate::etcd::is_alive(&self.pods, number);
        self.status.served.is_some()
            && etcd.has_quorum(&self.pods)
            && etcd.voters().any(|voter| is_ready(voter.number))
    }
}
