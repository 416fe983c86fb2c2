//! What the rules need to know about earlier states.

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct History {
    /// The numbers of all pods that were created, as bits.
    used_numbers: u64,
    /// The rules that the operator broke by an action, as [`Breach`] bits.
    pub(crate) breaches: u16,
    /// The events that happened, as [`Event`] bits. A model in which an event never happens proves nothing about it.
    pub(crate) events: u32,
    /// The backups that turned out to be damaged in a restore, as bits.
    pub(crate) refused: u64,
    /// The members that were promoted after another operator had let their pods end, as bits.
    pub(crate) promoted_late: u64,
    /// How many faults could still happen when an operator last read Kubernetes and then let a pod end.
    pub(crate) faults_when_let_go: u8,
    /// The etcd cluster of the survivors that the operator deleted, and their highest revision.
    pub(crate) deleted_data: Option<(u32, u8)>,
    /// The status has said that all members are secure, and no person has approved plain clients since.
    pub(crate) must_stay_secure: bool,
}

/// A rule that is broken by an action, not by a state.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Breach {
    NumberTwice = 1,
    SeededAgain = 2,
    QuorumBroken = 4,
    DataDeleted = 8,
    /// A survivor was deleted before the archive held all its data.
    SurvivorDeleted = 16,
    /// A first member was restored from a backup while the lost data might still exist.
    CreatedTooEarly = 32,
    /// The restored backup holds less than another one that is stored.
    OlderRestored = 64,
    /// A recovery began without the approval that it needed.
    Unapproved = 128,
    /// A recovery restored changes that a restore in place had undone.
    Resurrected = 256,
    /// A healthy voter with a volume was removed, although the cluster had no voter to spare.
    LeftTooEarly = 512,
    /// A member returned with another scheme in its peer URL than etcd's membership has.
    PeerUrlChanged = 1024,
    /// A stuck voter with a volume was removed before the pod of its successor had started.
    LeftWithoutPlace = 2048,
}

/// Something that must happen somewhere in the model.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    Refused = 1,
    Conflict = 2,
    LateStart = 4,
    Replaced = 8,
    /// A survivor was saved and then deleted.
    SurvivorGone = 16,
    /// A restored first member became the cluster.
    Restored = 32,
    BackupRefused = 64,
    /// A recovery began again, since its survivor or backup was lost.
    BegunAgain = 128,
    Unrecoverable = 256,
    Approved = 512,
    /// All members got pods with a new template.
    TemplateRolledOut = 1024,
    /// A member whose pod was deleted was removed from etcd before the pod ended.
    LeftInTime = 2048,
    /// A freeze was ended before too many members had.
    Unfrozen = 4096,
    /// All old members of an adopted etcd were removed.
    Adopted = 8192,
    /// A restore in place was given up after the members had stopped, and the cluster returned to its last backup.
    WentBack = 16384,
    /// A member started on the data of its volume.
    Returned = 32768,
}

impl History {
    /// Records that a pod is created with this number. Returns whether it is the first one. Numbers from 64 on count as
    /// one, and no run that ends reaches them.
    pub(crate) fn use_number(&mut self, number: u32) -> bool {
        let bit = 1_u64.checked_shl(number).unwrap_or_default();
        let is_new = self.used_numbers & bit == 0;
        self.used_numbers |= bit;
        is_new
    }

    pub(crate) fn breach(&mut self, breach: Breach) {
        self.breaches |= breach as u16;
    }

    pub(crate) fn has(&self, breach: Breach) -> bool {
        self.breaches & breach as u16 != 0
    }

    pub(crate) fn note(&mut self, event: Event) {
        self.events |= event as u32;
    }

    pub(crate) fn saw(&self, event: Event) -> bool {
        self.events & event as u32 != 0
    }
}
