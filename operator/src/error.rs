//! The errors of the operator.
//!
//! Waiting is never an error: the plan says what the operator waits for. After an error the next reconcile tries
//! again.

use std::time::Duration;

use api::names::reason::Reason;
use jiff::Timestamp;
pub use sidecar_client::SidecarError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the Kubernetes API did not answer within {limit:?} ({what})")]
    Timeout { what: &'static str, limit: Duration },
    /// The object has changed since it was read, so the decision is out of date.
    #[error("retrying after a harmless update conflict ({what})")]
    Conflict { what: &'static str },
    #[error("the Kubernetes API refused ({what})")]
    Kubernetes {
        what: &'static str,
        is_creation: bool,
        #[source]
        source: Box<kube::Error>,
    },
    /// An object with a name that the cluster needs has another owner.
    #[error(
        "{kind} {name} exists and does not belong to this cluster; give the cluster another name{}",
        or_delete(.kind)
    )]
    Clash { kind: &'static str, name: String },
    /// A volume of an earlier cluster of the same name may exist, which is not in the caches yet. A new cluster must
    /// not start empty beside it.
    #[error(
        "PersistentVolumeClaim {claim} may hold data of an earlier cluster of this name ({uid})"
    )]
    KeptVolume { claim: String, uid: String },
    /// The `PersistentVolumeClaim` of the backup volume is being deleted. Kubernetes keeps it while a pod uses it.
    #[error(
        "PersistentVolumeClaim {claim} is being deleted, and the backups on it will be lost as soon as the backup \
         sidecar's pod terminates: leave that pod alone, and keep the volume with `kubectl patch pv {volume} -p \
         '{{\"spec\":{{\"persistentVolumeReclaimPolicy\":\"Retain\"}}}}'`; then see \
         docs/rare.md#the-backup-volume-is-being-deleted"
    )]
    BackupsGoing { claim: String, volume: String },
    #[error("{kind} {name} is missing; {remedy}")]
    Missing {
        kind: &'static str,
        name: String,
        /// What to do.
        remedy: String,
    },
    #[error("{kind} {name} cannot be used: {why}")]
    Unusable { kind: &'static str, name: String, why: String },
    /// The Secret with the key file of encrypted backups is missing, or has no usable key.
    #[error(
        "Secret {name} with the encryption keys {problem}. A running sidecar keeps its keys, but no backup can be restored"
    )]
    KeyMissing { name: String, problem: String },
    /// A `CustomResourceDefinition` is missing, or older than the operator.
    #[error(
        "the CRD of {kind} is {found}, but this operator is of release {current}; run `kubectl apply --server-side \
         --force-conflicts -k deploy/crds` in a checkout of {current}, or upgrade the chart with crds.enabled=true",
        current = api::names::release::CURRENT
    )]
    OldDefinition {
        kind: String,
        /// `missing`, or the installed release.
        found: String,
    },
    #[error("no certificate could be issued")]
    Pki(#[from] CertificateError),
    /// The backup sidecar did not do what it was asked for.
    #[error("the backup sidecar ({what})")]
    Sidecar {
        what: &'static str,
        #[source]
        source: SidecarError,
    },
    /// A call to etcd failed for a reason that does not pass by itself.
    #[error("etcd failed ({what})")]
    Etcd {
        what: &'static str,
        #[source]
        source: etcd::Error,
    },
}

/// A volume may hold the newest data, so nobody is advised to delete one.
fn or_delete(kind: &str) -> &'static str {
    if kind == "PersistentVolumeClaim" { "" } else { ", or delete the object if it is not needed" }
}

impl Error {
    /// For `map_err`. `what` is the purpose of the call.
    pub fn sidecar(what: &'static str) -> impl Fn(SidecarError) -> Self + Copy {
        move |source| Self::Sidecar { what, source }
    }

    /// The same for a call to etcd.
    pub fn etcd(what: &'static str) -> impl Fn(etcd::Error) -> Self + Copy {
        move |source| Self::Etcd { what, source }
    }

    /// The reason in Events and metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Timeout { .. } => "KubernetesTimeout",
            Self::Conflict { .. } => "Conflict",
            Self::Kubernetes { .. } => "KubernetesRefused",
            Self::Clash { .. } | Self::KeptVolume { .. } => Reason::NameClash.name(),
            Self::BackupsGoing { .. } => Reason::BackupVolumeGoing.name(),
            Self::Missing { .. } => "Missing",
            Self::Unusable { .. } => "Unusable",
            Self::KeyMissing { .. } => Reason::KeyMissing.name(),
            Self::OldDefinition { .. } => "OldDefinition",
            Self::Pki(_) => "CertificateFailed",
            Self::Sidecar { source, .. } => source.reason(),
            Self::Etcd { source, .. } => source.reason(),
        }
    }

    pub fn retry_after(&self) -> Duration {
        match self {
            Self::Conflict { .. } => Duration::from_millis(100),
            Self::Etcd { .. } => Duration::from_secs(1),
            Self::Timeout { .. }
            | Self::Kubernetes { .. }
            | Self::Clash { .. }
            | Self::KeptVolume { .. }
            | Self::BackupsGoing { .. }
            | Self::Missing { .. }
            | Self::Unusable { .. }
            | Self::KeyMissing { .. }
            | Self::OldDefinition { .. }
            | Self::Pki(_)
            | Self::Sidecar { .. } => Duration::from_secs(5),
        }
    }

    /// The error with its causes in one line, without repetition.
    pub fn message(&self) -> String {
        let mut text = self.to_string();
        if let Self::Kubernetes { source, .. } = self
            && let kube::Error::Api(status) = source.as_ref()
        {
            // kube's own text contains the answer twice, once in Rust's debug format.
            return format!("{text}: {}", status.message);
        }
        let mut cause = std::error::Error::source(self);
        while let Some(source) = cause {
            let said = source.to_string();
            if !text.contains(&said) {
                text.push_str(": ");
                text.push_str(&said);
            }
            cause = source.source();
        }
        text
    }
}

#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The key or the certificate could not be generated.
    #[error("a certificate cannot be generated")]
    Make(#[from] rcgen::Error),
    /// A Secret holds no certificate, or another key.
    #[error(
        "{what} cannot be read: {detail}; delete its Secret, and the operator will recreate it"
    )]
    Read { what: &'static str, detail: String },
    /// The clock is wrong by centuries.
    #[error("no certificate can be valid at {0}: correct the clock of the operator's node")]
    Time(Timestamp),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_has_the_message_of_kubernetes_once() {
        let words = "pods \"orders-0003\" is forbidden: minimum cpu usage per Container is 50m, but \
                     request is 10m";
        let status = kube::core::Status::failure(words, "Forbidden").with_code(403).boxed();
        let source = Box::new(kube::Error::Api(status));
        let message =
            Error::Kubernetes { what: "creating a pod", is_creation: true, source }.message();
        assert_eq!(message, format!("the Kubernetes API refused (creating a pod): {words}"));
    }

    #[test]
    fn a_cause_that_the_error_contains_is_not_repeated() {
        let io = std::io::Error::other("connection reset");
        let source = Box::new(kube::Error::ReadEvents(io));
        let message =
            Error::Kubernetes { what: "reading a pod", is_creation: false, source }.message();
        assert_eq!(message.matches("connection reset").count(), 1, "{message}");
    }
}
