//! How a running cluster gets from plain HTTP to TLS, and back.
//!
//! Plain and secure members must never meet: a plain member cannot connect to a secure one, so it could not send it a
//! Raft snapshot. Every change therefore passes through members that serve both.

use std::collections::BTreeSet;

/// What a member serves, from the least to the most secure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TlsMode {
    /// It has no certificates.
    Plain,
    /// It serves clients with and without TLS. Its peer URL is plain, but it can connect to secure members.
    Both,
    /// It uses the certificates wherever the spec has some.
    Secure,
}

impl TlsMode {
    /// The mode that a member of this mode has after a restart on its volume, when new members get `new`. Only `Secure`
    /// has an HTTPS peer URL, and a restart cannot change that URL, so it never leads into or out of `Secure`.
    #[must_use]
    pub fn after_restart(self, new: Self) -> Self {
        let keeps_peer_url = (self == Self::Secure) == (new == Self::Secure);
        if keeps_peer_url { new } else { self }
    }
}

/// The range of modes that members may have, as the Cluster's status records it. It is written before a member gets a
/// new mode, so that the CRD's validation rules can rely on it, and it outlasts the loss of all members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TlsModes {
    /// While this is [`TlsMode::Plain`], the operator and the clients connect without TLS.
    pub least_secure: TlsMode,
    /// While this is [`TlsMode::Secure`], the spec must keep its certificates.
    pub most_secure: TlsMode,
    /// The mode of new members, including the first one of a recovery.
    pub new: TlsMode,
}

/// The modes on the pods and volumes that belong to a member, or may still become one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresentModes {
    /// Each mode that at least one of them has.
    pub modes: BTreeSet<TlsMode>,
    /// Whether etcd has listed its members, and each has a pod or a volume. A member with neither may still run, in any
    /// recorded mode. Without etcd's list, the members come from the status, which may still have a removed one.
    pub is_complete: bool,
}

impl TlsModes {
    /// A cluster in which nothing is changing.
    pub fn all(mode: TlsMode) -> Self {
        Self { least_secure: mode, most_secure: mode, new: mode }
    }

    /// Builds the first record of a cluster from the modes that are `present` and the mode that the spec wants.
    ///
    /// `None` if these include both `Plain` and `Secure`, as with volumes that were taken over under other settings.
    /// Recording `Plain` would give new members a port without TLS, even if the spec wants `Secure`.
    pub fn first(present: &BTreeSet<TlsMode>, wanted: TlsMode) -> Option<Self> {
        let least_secure = present.first().copied().unwrap_or(wanted);
        let most_secure = present.last().copied().unwrap_or(wanted);
        let would_meet = least_secure.min(wanted) == TlsMode::Plain
            && most_secure.max(wanted) == TlsMode::Secure;
        // The first record only describes what exists. `next` then begins any change toward `wanted`.
        let new = wanted.clamp(least_secure, most_secure);
        (!would_meet).then_some(Self { least_secure, most_secure, new })
    }

    /// Returns the next record on the way to `wanted`. New members get `Both` while a member of the opposite mode
    /// exists.
    ///
    /// Certificates may be the only access control. So a cluster that has become secure stays so, unless `may_open`
    /// says that the user allows plain clients again. That is needed only to begin: once `self.new` is no longer
    /// `Secure`, `may_open` is ignored.
    #[must_use]
    pub fn next(self, present: &PresentModes, wanted: TlsMode, may_open: bool) -> Self {
        // Keep the recorded range unless the list is complete. An incomplete list may lack a running member's mode, or
        // include that of a removed member whose pod is still terminating.
        let range = present.modes.first().zip(present.modes.last()).filter(|_| present.is_complete);
        let (&least_secure, &most_secure) =
            range.unwrap_or((&self.least_secure, &self.most_secure));
        // The recorded mode counts too, so that a leftover pod of a less secure mode cannot open the cluster again.
        let has_become_secure = least_secure.max(self.least_secure) == TlsMode::Secure;
        if has_become_secure && self.new == TlsMode::Secure && !may_open {
            return Self::all(TlsMode::Secure);
        }
        let new = match wanted {
            TlsMode::Secure if least_secure == TlsMode::Plain => TlsMode::Both,
            TlsMode::Plain if most_secure == TlsMode::Secure => TlsMode::Both,
            reachable => reachable,
        };
        Self { least_secure: least_secure.min(new), most_secure: most_secure.max(new), new }
    }
}
