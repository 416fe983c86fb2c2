//! The spec as far as it can be followed now. The layer `effective` works it out.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use planner::names::UrlScheme;
use planner::{Modes, Storage, TlsMode};

use crate::spec::held_encryption::HeldEncryption;
use crate::spec::tls::TlsSettings;
use crate::spec::validation::Spec;

/// The settings of the pods and objects that are created now.
#[derive(Clone)]
pub struct Effective {
    /// The spec, without what cannot be followed yet.
    pub followed: Spec,
    /// The encryption of backups, if it does not follow the spec yet.
    pub held_encryption: HeldEncryption,
    /// The TLS settings of new members.
    pub tls: TlsSettings,
    /// The modes that members have and should get.
    pub modes: Modes,
    /// For each existing member, whether its peer URL is plain.
    pub plain_peers: BTreeMap<u32, bool>,
    pub sees_nodes: bool,
    pub restores_with_etcdutl: bool,
}

impl Deref for Effective {
    type Target = Spec;

    fn deref(&self) -> &Spec {
        &self.followed
    }
}

impl DerefMut for Effective {
    fn deref_mut(&mut self) -> &mut Spec {
        &mut self.followed
    }
}

impl Effective {
    /// For work that neither creates nor calls a member.
    pub fn without_members(followed: Spec) -> Self {
        Self {
            followed,
            held_encryption: HeldEncryption::No,
            tls: TlsSettings::default(),
            modes: Modes::default(),
            plain_peers: BTreeMap::new(),
            sees_nodes: true,
            restores_with_etcdutl: false,
        }
    }

    #[must_use]
    pub fn with_image(mut self, image: String, version: String) -> Self {
        (self.followed.image, self.followed.version) = (image, version);
        self
    }

    pub fn tls_mode(&self) -> TlsMode {
        match self.tls_progress.modes.new {
            _ if self.tls.peer.is_none() && self.tls.server.is_none() => TlsMode::Plain,
            TlsMode::Both => TlsMode::Both,
            TlsMode::Plain | TlsMode::Secure => TlsMode::Secure,
        }
    }

    /// The TLS settings with which a client reaches every member.
    pub fn client_tls(&self) -> TlsSettings {
        if self.tls_progress.is_starting() {
            self.tls.without_certificates()
        } else {
            self.tls.clone()
        }
    }

    /// How other members reach this existing or new member.
    pub fn peer_scheme(&self, number: u32) -> UrlScheme {
        let is_new_plain = self.tls_mode() == TlsMode::Both;
        let is_plain = self.plain_peers.get(&number).copied().unwrap_or(is_new_plain);
        if is_plain { UrlScheme::default() } else { self.tls.peers.clone() }
    }

    pub fn peer_url(&self, number: u32) -> String {
        self.name.peer_url(number, &self.peer_scheme(number))
    }

    /// The URL at which the sidecar reaches this member.
    pub fn client_url(&self, number: u32) -> String {
        self.name.client_url(number, &self.client_tls().clients)
    }

    /// The settings with which this member returns. It keeps its volume and its peer URL, whatever the spec says.
    #[must_use]
    pub fn for_member(&self, number: u32) -> Self {
        let mut own = self.clone();
        let Some(mode) = self.modes.members.get(&number) else { return own };
        own.tls_progress.modes.new = mode.tls.after_restart(self.tls_mode());
        if mode.storage != Storage::Pod {
            own.storage.get_or_insert_default();
        }
        own
    }
}

/// The spec of a cluster without members.
#[cfg(test)]
pub fn validate(cluster: &api::resources::Cluster) -> Effective {
    Effective::without_members(Spec::validate(cluster))
}
