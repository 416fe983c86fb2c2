//! What is remembered of the backups of all clusters between reconciles.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use jiff::Timestamp;

use crate::certificates::sidecar_secrets::ClientCertificate;
use crate::resources::sidecar::proxy::uses_bucket;
use crate::sidecar::client::SidecarClient;
use crate::sidecar::watch::SidecarWatches;
use crate::spec::backup::ValidatedBackup;
use crate::spec::backup_defaults::BackupDefaults;
use crate::spec::store_access::StoreAccess;

pub struct BackupMemory {
    /// The operator's flags about backups.
    pub defaults: BackupDefaults,
    pub watches: SidecarWatches,
    secrets: Mutex<HashMap<String, CachedSecrets>>,
}

/// The content of a cluster's Secrets, and the clients that use it. After a restart the Secrets are read again.
#[derive(Clone)]
pub struct CachedSecrets {
    pub(crate) at: Timestamp,
    /// When the Secret with the encryption keys was last seen.
    pub(crate) key_seen: Timestamp,
    /// The policy, with what was found in the Secrets that it names.
    pub found: Option<ValidatedBackup>,
    pub(crate) identity: ClientCertificate,
    /// By the host name that the server must prove.
    pub(crate) clients: HashMap<String, (SocketAddr, Arc<SidecarClient>)>,
}

impl CachedSecrets {
    pub(crate) fn new(identity: ClientCertificate, at: Timestamp) -> Self {
        Self { at, key_seen: at, found: None, identity, clients: HashMap::new() }
    }

    /// The credentials of the store of these backups, if they are known.
    pub fn access(&self, backup: &ValidatedBackup) -> Option<&StoreAccess> {
        let found @ ValidatedBackup { credentials, ca, key, copy, access, .. } =
            self.found.as_ref()?;
        ((credentials, ca, key, copy, uses_bucket(found))
            == (&backup.credentials, &backup.ca, &backup.key, &backup.copy, uses_bucket(backup)))
            .then_some(access)
    }
}

impl BackupMemory {
    pub fn new(defaults: BackupDefaults, watches: SidecarWatches) -> Self {
        Self { defaults, watches, secrets: Mutex::default() }
    }

    pub(crate) fn secrets(&self, uid: &str) -> Option<CachedSecrets> {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner).get(uid).cloned()
    }

    pub(crate) fn set_secrets(&self, uid: &str, secrets: CachedSecrets) {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner).insert(uid.into(), secrets);
    }

    pub(crate) fn forget(&self, uid: &str) {
        self.retain(|other| other != uid);
    }

    /// Forgets all clusters but these.
    pub fn retain(&self, is_there: impl Fn(&str) -> bool) {
        self.watches.retain(&is_there);
        let mut secrets = self.secrets.lock().unwrap_or_else(PoisonError::into_inner);
        secrets.retain(|uid, _| is_there(uid));
    }
}
