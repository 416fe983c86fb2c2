//! The parts of the messages that tell the user what to do.

use api::annotations::{RESTORE_FROM, START_EMPTY};
use kube::ResourceExt;

use super::StartFacts;

impl StartFacts<'_> {
    /// Returns an addition to the advice to set `spec.TLS`, if the CRD's validation would refuse that change. So that
    /// no client is locked out, a cluster with members may turn TLS on only with `plainClients: Allow`. That rule
    /// applies once `status.nextMember`, the lowest member number that was never used, is above 0. An earlier cluster's
    /// volumes raise that field even before a member exists.
    pub(super) fn how_to_add_tls(&self) -> &'static str {
        if self.cluster.status.as_ref().is_some_and(|status| status.next_member > 0) {
            " (delete this Cluster first, which has no data yet)"
        } else {
            ""
        }
    }

    pub(super) fn uid(&self) -> String {
        self.cluster.uid().unwrap_or_default()
    }

    /// Returns words such as `of shop/kv in s3://near or s3://far`, which follow "data" or "backup" in a message.
    pub(super) fn of_cluster_in_stores(&self) -> String {
        let namespace = self.cluster.namespace().unwrap_or_default();
        format!("of {namespace}/{} in {}", self.cluster.name_any(), self.stores.join(" or "))
    }

    pub(super) fn how_to_start_empty(&self) -> String {
        format!("to start without data: {}", self.annotate_command(START_EMPTY, &self.uid()))
    }

    /// Returns the command that chooses `source`, which is `SOURCE-UID` or `SOURCE-UID/BACKUP-ID`. The value begins
    /// with this Cluster's UID, so that a copy of the annotation in Git does not apply to a later Cluster.
    pub(super) fn choose_command(&self, source: &str) -> String {
        self.annotate_command(RESTORE_FROM, &format!("{}/{source}", self.uid()))
    }

    pub(super) fn annotate_command(&self, key: &str, value: &str) -> String {
        let namespace = self.cluster.namespace().unwrap_or_default();
        let name = self.cluster.name_any();
        format!("`kubectl -n {namespace} annotate --overwrite etcd/{name} {key}={value}`")
    }
}
