//! A program written against release 28d06b8e: it asks for a proof, and records which etcd a backup is from.
//! That release added no exhaustive type. Never edit this file.

use std::collections::BTreeSet;

use api::current::{Cluster, ClusterStatus};
use api::proof::{Facts, Gap, Rule, prove};
use api::sidecar::SidecarStatus;
use api::v1beta1::ClusterSpec;
use archive::layout::BackupId;
use archive::lineage::{Lineage, Verdict};
use archive::manifest::Manifest;
use jiff::Timestamp;

pub fn main() {
    let now = Timestamp::UNIX_EPOCH;
    let mut facts = Facts::default();
    assert_eq!(prove(&SidecarStatus::default(), &facts, now).unwrap().plan, None);
    facts.known.push(Gap::new(Rule::Stores, "Denied", "the bucket refuses writes".into()));
    let gaps = prove(&SidecarStatus::default(), &facts, now).unwrap_err();
    assert_eq!(gaps, facts.known);

    let (first, second) = (BackupId::new(7, now), BackupId::new(9, now));
    let undecided = Lineage::first(first).next("0e1f-77", first, second);
    assert_eq!(undecided.unsettled().count(), 1);
    let marker = undecided.clone().add(0, Verdict::Restored);
    assert_eq!(undecided.with_markers(&BTreeSet::from([marker])).unsettled().count(), 0);

    let mut status = ClusterStatus::default();
    status.records_mut().stored_revision = Some(9);
    assert_eq!(status.records().stored_revision, Some(9));
}

// The rest is only compiled.

fn through_a_cluster(spec: ClusterSpec) -> ClusterSpec {
    Cluster::new("kv", spec).spec
}

fn origin(manifest: &Manifest) -> (Option<Lineage>, Option<u64>) {
    (manifest.lineage(), manifest.auth_revision())
}
