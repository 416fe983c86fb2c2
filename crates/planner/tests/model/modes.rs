//! The members' storage and TLS: which edits admission accepts, and what must hold while members differ.

use std::collections::BTreeSet;

use planner::{TlsMode, TlsModes};

use crate::history::Breach;
use crate::world::World;

/// The mode of a pod or a PVC, or the one that the spec asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Mode {
    pub(crate) tls: TlsMode,
    /// The storage class. `None` keeps the data in the pod.
    pub(crate) class: Option<Class>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Class {
    Standard,
    Fast,
}

pub(crate) const PLAIN: Mode = Mode { tls: TlsMode::Plain, class: None };
pub(crate) const BOTH: Mode = Mode { tls: TlsMode::Both, class: None };
pub(crate) const SECURE: Mode = Mode { tls: TlsMode::Secure, class: None };

impl Mode {
    pub(crate) const fn on(self, class: Class) -> Self {
        Self { class: Some(class), ..self }
    }
}

/// `status.records.modes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ModeRecord {
    pub(crate) tls: TlsModes,
    pub(crate) has_volumes: bool,
}

impl ModeRecord {
    pub(crate) fn is_secure(self) -> bool {
        self.tls == TlsModes::all(TlsMode::Secure)
    }
}

impl World {
    /// Whether admission accepts this edit, as in `crates/api/src/resources/rules/modes.rs`.
    pub(crate) fn admits(&self, edit: Mode) -> bool {
        let Some(record) = self.status.modes else { return false };
        let admits_tls = match (self.spec.mode.tls, edit.tls) {
            (TlsMode::Plain, TlsMode::Secure) | (TlsMode::Secure, TlsMode::Plain) => false,
            (TlsMode::Both, TlsMode::Secure) => record.tls.least_secure != TlsMode::Plain,
            (TlsMode::Both, TlsMode::Plain) => record.tls.most_secure != TlsMode::Secure,
            _ => true,
        };
        let removes_storage = self.spec.has_volumes() && edit.class.is_none();
        admits_tls && !(removes_storage && record.has_volumes)
    }

    /// Whether the status asks a person to approve plain clients.
    pub(crate) fn asks_to_open(&self) -> bool {
        let is_secure = self.status.modes.is_some_and(ModeRecord::is_secure);
        is_secure && self.spec.mode.tls == TlsMode::Both && !self.spec.may_open
    }

    /// Each member keeps the mode of its last pod, since it may run on without one.
    pub(crate) fn note_tls_modes(&mut self) {
        for member in self.etcd.values_mut().flat_map(|etcd| &mut etcd.members) {
            let Some(pod) = self.pods.get(&member.number) else { continue };
            let before = member.tls.replace(pod.mode.tls).unwrap_or(pod.mode.tls);
            if (before == TlsMode::Secure) != (pod.mode.tls == TlsMode::Secure) {
                self.history.breach(Breach::PeerUrlChanged);
            }
        }
    }

    /// The modes of all members, and of all pods that may still become one.
    pub(crate) fn tls_modes(&self) -> BTreeSet<TlsMode> {
        let members = self.home().into_iter().flat_map(|etcd| &etcd.members);
        let pods = self.pods.values().filter(|pod| !pod.terminating);
        members.filter_map(|member| member.tls).chain(pods.map(|pod| pod.mode.tls)).collect()
    }

    /// Whether the pods, the PVCs and the record have the spec's mode.
    pub(crate) fn has_wanted_modes(&self) -> bool {
        let wanted = self.spec.mode;
        let record =
            ModeRecord { tls: TlsModes::all(wanted.tls), has_volumes: wanted.class.is_some() };
        self.pods.values().all(|pod| pod.terminating || pod.mode == wanted)
            && self.volumes.values().all(|volume| volume.mode == wanted)
            && self.status.modes.is_none_or(|recorded| recorded == record)
    }
}
