//! How the operator keeps the record of the members' modes, and what follows from it for pods and for the planner.
//!
//! This mirrors `operator/src/apply/modes`, with certificates that are usable and volumes that are large enough.

use std::collections::{BTreeMap, BTreeSet};

use planner::{Modes, Observed, PresentModes, Storage, TlsMode};

use crate::modes::{Class, Mode, ModeRecord};
use crate::view::View;
use crate::world::{Pod, Spec, Stage, Status, World};

/// A write to the Cluster that takes a reconcile of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ModeUpdate {
    RemoveApproval,
    Record(ModeRecord),
}

impl World {
    /// The Cluster's resource version is a precondition, so an edit of the spec also makes the write fail.
    pub(crate) fn update_modes(&mut self, update: ModeUpdate, spec: Spec, status: &Status) {
        if self.spec != spec || self.status != *status {
            return;
        }
        match update {
            ModeUpdate::RemoveApproval => self.spec.may_open = false,
            ModeUpdate::Record(record) => self.record_modes(record),
        }
    }

    pub(crate) fn record_modes(&mut self, record: ModeRecord) {
        let was_secure = self.status.modes.replace(record).is_some_and(ModeRecord::is_secure);
        self.history.must_stay_secure |= record.is_secure() && !was_secure;
    }
}

impl View {
    /// What is due before the next step.
    pub(crate) fn mode_update(&self, observed: &Observed) -> Option<ModeUpdate> {
        let before = self.status.modes?;
        let needs_approval = self.spec.mode.tls == TlsMode::Both && before.is_secure();
        if self.spec.may_open && !needs_approval {
            return Some(ModeUpdate::RemoveApproval);
        }
        let holds_data = self.volumes.values().any(|volume| volume.holds.is_some());
        let record = ModeRecord {
            tls: before.tls.next(&self.present(observed), self.spec.mode.tls, self.spec.may_open),
            has_volumes: holds_data || before.has_volumes && self.spec.has_volumes(),
        };
        (record != before).then_some(ModeUpdate::Record(record))
    }

    fn present(&self, observed: &Observed) -> PresentModes {
        let listed = observed.trusted_membership().ok();
        let recorded = || self.status.members.keys().copied().collect();
        let members: BTreeSet<u32> = listed.map_or_else(recorded, planner::Members::numbers);
        let mut modes = self.member_modes();
        modes.retain(|number, _| {
            members.contains(number)
                || self.pods.get(number).is_some_and(|pod| !pod.terminating)
                || self.volumes.get(number).is_some_and(|volume| !volume.terminating)
        });
        PresentModes {
            is_complete: listed.is_some() && members.iter().all(|it| modes.contains_key(it)),
            modes: modes.values().map(|mode| mode.tls).collect(),
        }
    }

    /// The pod's mode counts if a member also has a PVC.
    fn member_modes(&self) -> BTreeMap<u32, Mode> {
        let volumes = self.volumes.iter().map(|(&number, volume)| (number, volume.mode));
        volumes.chain(self.pods.iter().map(|(&number, pod)| (number, pod.mode))).collect()
    }

    /// The planner's input.
    pub(crate) fn modes(&self) -> Modes {
        let Some(record) = self.status.modes else { return Modes::default() };
        let (members, new) = (self.member_modes(), self.new_mode());
        let class = self.spec.mode.class;
        let input = |mode: Mode| planner::Mode { tls: mode.tls, storage: storage(mode.class) };
        Modes {
            members: members.into_iter().map(|(number, mode)| (number, input(mode))).collect(),
            wanted_tls: (new.tls == record.tls.new).then_some(new.tls),
            wanted_storage: (class.is_some() || !record.has_volumes).then(|| storage(class)),
        }
    }

    /// The mode of a new member. Without `spec.TLS` there are no certificates, whatever the record says.
    pub(crate) fn new_mode(&self) -> Mode {
        let mut wanted = self.spec.mode;
        let is_untried = self.status.modes.is_some_and(|record| !record.has_volumes);
        wanted.class.take_if(|_| is_untried && self.status.restore.is_some());
        let record = self.status.modes.filter(|_| wanted.tls != TlsMode::Plain);
        record.map_or(wanted, |record| Mode { tls: record.tls.new, ..wanted })
    }

    /// The mode in which this member returns, as in `ValidatedCluster::for_member`.
    pub(crate) fn returning_mode(&self, number: u32) -> Mode {
        let new = self.new_mode();
        let own = self.member_modes().remove(&number).unwrap_or(new);
        Mode { tls: own.tls.after_restart(new.tls), ..own }
    }

    /// Whether this pod is down and its mode is out of date, as in `ClusterState::with_outdated_pods`.
    pub(crate) fn has_outdated_mode(&self, number: u32, pod: &Pod) -> bool {
        let Some(record) = self.status.modes else { return false };
        if !matches!(pod.stage, Stage::Pending | Stage::Crashing) {
            return false;
        }
        let is_member = self.status.members.contains_key(&number);
        let next = if is_member { self.returning_mode(number) } else { self.new_mode() };
        let has_old_tls = pod.mode.tls == TlsMode::Both
            && next.tls == TlsMode::Plain
            && record.tls.least_secure == TlsMode::Plain;
        let never_ran = pod.stage == Stage::Pending && !pod.marked;
        never_ran && pod.mode != next || has_old_tls && self.volumes.contains_key(&number)
    }
}

fn storage(class: Option<Class>) -> Storage {
    class.map_or(Storage::Pod, |class| Storage::Volume(format!("{class:?}")))
}
