//! The members' volumes, which outlive their pods.

use crate::history::{Breach, Event};
use crate::modes::Mode;
use crate::world::{Trouble, World};

/// The PVC of a member, with its volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Volume {
    /// It is deleted as soon as no pod uses it.
    pub(crate) terminating: bool,
    /// The etcd cluster that its annotation names, by the number of its first member.
    pub(crate) holds: Option<u32>,
    pub(crate) content: Content,
    pub(crate) mode: Mode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Content {
    /// The PVC has no volume yet.
    Unbound,
    Empty,
    /// etcd has run on it.
    Data,
}

impl World {
    /// Whether this member's data stays without its pod.
    pub(crate) fn is_on_volume(&self, number: u32) -> bool {
        self.volumes.get(&number).is_some_and(|it| it.content == Content::Data && !it.terminating)
    }

    /// Whether the quota refuses another PVC.
    pub(crate) fn is_quota_full(&self) -> bool {
        self.trouble == Some(Trouble::Quota) && self.volumes.len() >= self.spec.size
    }

    /// Creates the PVC of a new member, if it gets a volume.
    pub(crate) fn create_volume(&mut self, number: u32, mode: Mode) {
        if mode.class.is_some() {
            let new = Volume { terminating: false, holds: None, content: Content::Unbound, mode };
            self.volumes.entry(number).or_insert(new);
        }
    }

    /// Binds the PVC of this pod, if it has one. Returns whether the pod can be scheduled.
    pub(crate) fn bind(&mut self, number: u32) -> bool {
        let Some(volume) = self.volumes.get_mut(&number) else { return true };
        if volume.content == Content::Unbound && self.trouble != Some(Trouble::Provisioner) {
            volume.content = Content::Empty;
        }
        volume.content != Content::Unbound
    }

    /// Deletes the PVC, unless it has changed since it was read.
    pub(crate) fn delete_volume(&mut self, number: u32, seen: Option<Volume>, faults: u8) {
        let Some(volume) = self.volumes.get(&number).copied() else { return };
        if Some(volume) != seen {
            return self.history.note(Event::Conflict);
        }
        if self.is_on_volume(number) {
            self.check_deletion(number, faults);
        }
        self.volumes.insert(number, Volume { terminating: true, ..volume });
    }

    /// Kubernetes removes a deleted PVC once no pod uses it.
    pub(crate) fn release(&mut self, number: u32) {
        let is_deleted = self.volumes.get(&number).is_some_and(|volume| volume.terminating);
        if is_deleted && !self.pods.contains_key(&number) {
            self.volumes.remove(&number);
        }
    }

    /// A person deletes a member's PVC and its pod, and so declares its data lost.
    pub(crate) fn lose_volume(&mut self, number: u32) {
        self.budget.volume_losses -= 1;
        self.volumes.remove(&number);
        self.pods.remove(&number);
    }

    pub(crate) fn lose_all(&mut self) {
        self.budget.disasters -= 1;
        self.volumes.clear();
        self.pods.clear();
    }

    /// The end of a restore in place gives up the old volumes, so all of their data must be stored by then.
    pub(crate) fn check_old_volumes(&mut self) {
        let Some((seed, home)) = self.status.served.zip(self.home()) else { return };
        let is_kept = home.numbers().into_iter().any(|number| self.is_on_volume(number));
        let is_stopped = self.status.hibernation.as_ref().is_some_and(|it| it.backup.is_some());
        if is_kept && is_stopped && self.archive.stored(seed) < Some(home.committed) {
            self.history.breach(Breach::DataDeleted);
        }
    }
}
