//! Settings of etcd, and their defaults.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};

use super::jwt::JwtPolicy;
use crate::resources::duration::Duration;
use crate::resources::quantity;
#[cfg(feature = "crd")]
use crate::resources::rules;

/// Settings of etcd.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "crd", schemars(extend("x-kubernetes-validations" = rules::ETCD)))]
pub struct EtcdPolicy {
    /// Maximum size of the database, 16Mi to 100Gi. At this size etcd refuses writes until data is deleted. Default:
    /// 2Gi, or half of a member's volume if that is less. The volume, or else the node's disk, must hold at least twice
    /// this size. etcd's authors recommend at most 8Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("maxLength" = 32, "x-kubernetes-validations" = rules::QUOTA))
    )]
    pub quota_backend_bytes: Option<Quantity>,

    /// The unit of autoCompactionRetention: a duration or a number of revisions. Default: Periodic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_compaction_mode: Option<CompactionMode>,

    /// How much history of the keys is kept: a duration such as 1h or 30m, or with mode Revision a number such as
    /// 10000. Older revisions cannot be read or watched, and their space is reused. 0: keep all history until a client
    /// compacts it. Default: 1h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "crd", schemars(extend("maxLength" = 24)))]
    pub auto_compaction_retention: Option<IntOrString>,

    /// Number of writes after which etcd saves its state and truncates its Raft log, 100 to 1000000. A lower number
    /// uses less memory; a higher one lets a lagging member catch up without a copy of the whole database. Default:
    /// 10000.
    ///
    /// etcd 3.7 cannot read Raft entries of 3.5, and exits with "unmarshal should never fail". So before an upgrade
    /// to 3.7, the operator adds this many entries that change no keys or revisions. That takes seconds with the
    /// default, and starts over if the operator restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend("x-kubernetes-validations" = rules::SNAPSHOT_COUNT))
    )]
    pub snapshot_count: Option<i32>,

    /// Members issue JSON Web Tokens (JWT) to clients that log in with a password. Required to join an etcd that uses
    /// JWT. Cannot be added or removed once the cluster has members. Default: etcd's simple tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<JwtPolicy>,
}

/// The unit of autoCompactionRetention: Periodic (a duration) or Revision (a number of revisions). Default: Periodic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
// In the CRD, this description would replace that of the field.
#[cfg_attr(feature = "crd", schemars(description = ""))]
pub enum CompactionMode {
    /// Time.
    #[default]
    Periodic,
    /// Revisions.
    Revision,
}

/// The settings that etcd starts with: the policy, with defaults for absent fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EtcdSettings {
    /// Bytes that the database may take.
    pub quota_backend_bytes: u64,
    /// The history that automatic compaction keeps.
    pub auto_compaction: AutoCompaction,
    /// Writes between two snapshots of the raft log.
    pub snapshot_count: u32,
}

/// The history that automatic compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// All history.
    Off,
    /// The history of this period.
    Periodic(Duration),
    /// The last revisions.
    Revision(u32),
}

impl EtcdSettings {
    /// The settings without a policy.
    ///
    /// - 2 GiB is etcd's own quota. (On small volumes the operator gives less: a full disk stops a member, a
    ///   reached quota only refuses writes.)
    /// - One hour of history: a Kubernetes API server compacts every five minutes by itself, but most other
    ///   clients never do, and their database grows until it is full.
    /// - 10,000 writes: etcd's own from 3.6 on. 3.5 had ten times as many, all of them in memory.
    pub const DEFAULT: Self = Self {
        quota_backend_bytes: 2 << 30,
        auto_compaction: AutoCompaction::Periodic(Duration::ONE_HOUR),
        snapshot_count: 10_000,
    };
}

impl EtcdPolicy {
    /// The settings that etcd starts with. An unreadable value gets the default, though admission should refuse it.
    pub fn settings(&self) -> EtcdSettings {
        let default = EtcdSettings::DEFAULT;
        let quota = self.quota_backend_bytes.as_ref().and_then(|size| quantity::bytes(&size.0));
        let count = self.snapshot_count.and_then(|count| u32::try_from(count).ok());
        EtcdSettings {
            quota_backend_bytes: quota
                .and_then(|bytes| u64::try_from(bytes).ok())
                .unwrap_or(default.quota_backend_bytes),
            auto_compaction: self.auto_compaction().unwrap_or(default.auto_compaction),
            snapshot_count: count.unwrap_or(default.snapshot_count),
        }
    }

    fn auto_compaction(&self) -> Option<AutoCompaction> {
        let retention = match self.auto_compaction_retention.as_ref()? {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text.clone(),
        };
        if retention == "0" {
            return Some(AutoCompaction::Off);
        }
        match self.auto_compaction_mode.unwrap_or_default() {
            CompactionMode::Periodic => retention.parse().ok().map(AutoCompaction::Periodic),
            CompactionMode::Revision => retention.parse().ok().map(AutoCompaction::Revision),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(policy: &str) -> EtcdSettings {
        serde_json::from_str::<EtcdPolicy>(policy).unwrap().settings()
    }

    #[test]
    fn what_is_absent_is_as_the_default() {
        assert_eq!(settings("{}"), EtcdSettings::DEFAULT);
        let settings = settings(r#"{"quotaBackendBytes": "8Gi", "snapshotCount": 500}"#);
        let expected = EtcdSettings {
            quota_backend_bytes: 8 << 30,
            snapshot_count: 500,
            ..EtcdSettings::DEFAULT
        };
        assert_eq!(settings, expected);
    }

    #[test]
    fn history_is_kept_by_time_by_number_or_whole() {
        let minutes = |text: &str| AutoCompaction::Periodic(text.parse().unwrap());
        for (policy, expected) in [
            (r#"{"autoCompactionRetention": "30m"}"#, minutes("30m")),
            (r#"{"autoCompactionMode": "Periodic"}"#, minutes("1h")),
            (r#"{"autoCompactionRetention": 0}"#, AutoCompaction::Off),
            (
                r#"{"autoCompactionMode": "Revision", "autoCompactionRetention": "0"}"#,
                AutoCompaction::Off,
            ),
            (
                r#"{"autoCompactionMode": "Revision", "autoCompactionRetention": 700}"#,
                AutoCompaction::Revision(700),
            ),
            (
                r#"{"autoCompactionMode": "Revision", "autoCompactionRetention": "700"}"#,
                AutoCompaction::Revision(700),
            ),
        ] {
            assert_eq!(settings(policy).auto_compaction, expected, "{policy}");
        }
    }
}
