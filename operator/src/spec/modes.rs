//! The TLS mode and the volumes that the spec asks for, and how far the status says that members have followed. Pure.

use api::resources::Cluster;
use api::resources::spec::{ClaimSpec, PlainClients};
use api::resources::status::MemberModes;
use planner::{TlsMode, TlsModes};
use serde::{Deserialize, Serialize};

/// The default access mode: one member needs the volume on one node.
const ACCESS_MODE: &str = "ReadWriteOnce";

/// Where the members are on their way to the spec's TLS mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TlsProgress {
    /// The spec's mode.
    pub wanted: TlsMode,
    /// Without a record, admission has refused every change, so all members have the spec's mode.
    pub modes: TlsModes,
}

impl TlsProgress {
    pub fn of(cluster: &Cluster) -> Self {
        let wanted = wanted_tls(cluster);
        Self { wanted, modes: recorded(cluster).map_or(TlsModes::all(wanted), read) }
    }

    /// Whether the spec has certificates that not all members use yet. Every client still connects without TLS then.
    pub fn is_starting(self) -> bool {
        self.wanted != TlsMode::Plain && self.modes.least_secure == TlsMode::Plain
    }

    /// Whether the spec allows plain clients, while all members are secure and stay so.
    pub fn needs_approval(self) -> bool {
        self.wanted == TlsMode::Both && self.modes == TlsModes::all(TlsMode::Secure)
    }
}

fn wanted_tls(cluster: &Cluster) -> TlsMode {
    match cluster.tls() {
        None => TlsMode::Plain,
        Some(tls) if tls.plain_clients == Some(PlainClients::Allow) => TlsMode::Both,
        Some(_) => TlsMode::Secure,
    }
}

/// `status.records.modes`.
pub fn recorded(cluster: &Cluster) -> Option<MemberModes> {
    cluster.status.as_ref()?.records.as_ref()?.modes
}

pub fn read(record: MemberModes) -> TlsModes {
    let mode = |recorded| match recorded {
        api::resources::status::TlsMode::Plain => TlsMode::Plain,
        api::resources::status::TlsMode::Both => TlsMode::Both,
        api::resources::status::TlsMode::Secure => TlsMode::Secure,
    };
    TlsModes {
        least_secure: mode(record.least_secure),
        most_secure: mode(record.most_secure),
        new: mode(record.new_members),
    }
}

pub fn write(modes: TlsModes, record: &mut MemberModes) {
    record.least_secure = to_status(modes.least_secure);
    record.most_secure = to_status(modes.most_secure);
    record.new_members = to_status(modes.new);
}

pub fn to_status(mode: TlsMode) -> api::resources::status::TlsMode {
    match mode {
        TlsMode::Plain => api::resources::status::TlsMode::Plain,
        TlsMode::Both => api::resources::status::TlsMode::Both,
        TlsMode::Secure => api::resources::status::TlsMode::Secure,
    }
}

/// The value of [`api::names::annotations::TLS_MODE`].
pub fn tls_annotation(mode: TlsMode) -> &'static str {
    match mode {
        TlsMode::Plain => "Plain",
        TlsMode::Both => "Both",
        TlsMode::Secure => "Secure",
    }
}

/// The part of a claim's spec that only a new volume can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestedVolume {
    /// `None` for the default class.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,
    /// Sorted and never empty, so that another spelling of the same modes replaces no volume.
    pub access_modes: Vec<String>,
}

impl RequestedVolume {
    pub fn of(spec: &ClaimSpec) -> Self {
        let mut access_modes = spec.access_modes.clone();
        if access_modes.is_empty() {
            access_modes.push(ACCESS_MODE.into());
        }
        access_modes.sort();
        access_modes.dedup();
        Self { storage_class_name: spec.storage_class_name.clone(), access_modes }
    }

    /// The value of [`api::names::annotations::REQUESTED_VOLUME`].
    pub fn annotation(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}
