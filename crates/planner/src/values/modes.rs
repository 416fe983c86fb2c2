//! The members' [modes](crate#terms). The operator restarts or replaces, one at a time, the members whose mode differs
//! from the spec's.

use std::collections::BTreeMap;

use crate::values::tls_modes::TlsMode;

/// Where a member keeps its data.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Storage {
    /// The data is lost with the pod.
    Pod,
    /// The data is on a PVC. The text names its requested storage class and access modes, and is only compared.
    Volume(String),
}

/// The mode of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Mode {
    /// Whether it serves plain HTTP, TLS or both.
    pub tls: TlsMode,
    /// Where it keeps its data.
    pub storage: Storage,
}

/// The modes that members have and should get. The default changes no member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Modes {
    /// The present modes by member number. The pod shows the mode. The PVC records it for the time without a pod.
    pub members: BTreeMap<u32, Mode>,
    /// `None` leaves each member its TLS mode.
    pub wanted_tls: Option<TlsMode>,
    /// `None` leaves each member its storage.
    pub wanted_storage: Option<Storage>,
}

impl Modes {
    /// Whether this member must move to other storage.
    pub fn has_other_storage(&self, number: u32) -> bool {
        let both = self.members.get(&number).zip(self.wanted_storage.as_ref());
        both.is_some_and(|(mode, wanted)| mode.storage != *wanted)
    }

    /// Whether the member must be replaced to get the wanted mode. A restart changes neither its volume nor the scheme
    /// of its peer URL.
    pub(crate) fn needs_new_member(&self, number: u32) -> bool {
        // `after_restart` is the TLS mode that a restart alone would give the member.
        let tls = self.members.get(&number).zip(self.wanted_tls);
        self.has_other_storage(number)
            || tls.is_some_and(|(mode, wanted)| mode.tls.after_restart(wanted) != wanted)
    }

    /// Why this member is changed, for the end of a message. `None` if it has the wanted mode.
    pub(crate) fn change_reason(&self, number: u32) -> Option<&'static str> {
        if self.has_other_storage(number) {
            return Some("to follow spec.storage");
        }
        let present = self.members.get(&number)?.tls;
        Some(match self.wanted_tls.filter(|wanted| *wanted != present)? {
            TlsMode::Plain => "to turn TLS off",
            TlsMode::Both => "to serve clients with and without TLS",
            TlsMode::Secure => "so that clients must use TLS",
        })
    }
}
