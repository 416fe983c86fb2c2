//! A program written against release dfdbd306: it plans a restore in place, encrypts data, and reads an archive. Its
//! struct literals name every field, and its matches have no wildcard. Never edit this file.

#![allow(unused_variables, reason = "the patterns name every field")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use api::drill::{DrillResult, Verdict};
use api::restore::RestoreReport;
use api::sidecar::{SidecarStatus, StoredBackup};
use api::v1beta1::{
    BackupPolicy, BackupServiceStatus, BackupStatus, ClusterStatus, CopyPolicy, DrillPolicy,
    EncryptionPolicy, EtcdPolicy, EtcdRestorePhase, EtcdRestoreSpec, LastRestoreStatus,
    RestorePolicy,
};
use archive::location::StoreUrl;
use archive::manifest::Reason;
use archive::store::{Keyed, Timeouts};
use archive::timeline::Moment;
use archive_reader::{
    DatabaseFile, Destination, FileSource, Reader, RestorePlan, Scope, StoreSource, Target,
};
use encryption::Keys;
use jiff::Timestamp;
use kube_objects::{Names, Namespaces};
use planner::{
    BackupRef, Desired, InPlace, InPlaceRestore, Observed, Plan, Record, RecordChange, Step,
};
use sidecar_client::{SidecarClient, SidecarError};

pub fn main() {
    let mut policy = backup_policy();
    policy.copy = Some(CopyPolicy::default());
    policy.drill = Some(DrillPolicy::default());
    policy.encryption = Some(EncryptionPolicy::default());
    assert_ne!(policy, backup_policy());
    let manifest = r#"{"clusterName": "kv", "allowInexact": true}"#;
    let restore: EtcdRestoreSpec = serde_json::from_str(manifest).unwrap();
    assert!(restore.cluster_name == "kv" && restore.allow_inexact);
    assert!(EtcdRestorePhase::Succeeded.is_final());
    assert_eq!(DrillResult::Disproven.exit_code(), 3);
    assert_eq!(api::objects::backup_key("kv"), "kv-backup-key");

    assert!(observed().trusted_membership().is_err());
    assert_eq!(step_name(&Step::SaveRecord(RecordChange::InPlace(None))), "SaveRecord");
    assert_eq!(change_name(&RecordChange::InPlace(None)), "InPlace");
    assert_eq!(reason_name(&Reason::BeforeRestore), "BeforeRestore");

    let keys = Keys::parse("the key", Keys::generate().as_bytes()).unwrap();
    let stored = keys.encrypt(keys.current().unwrap(), "shop/kv", b"data").unwrap();
    assert_eq!(keys.decrypt("shop/kv", &stored).unwrap(), b"data");
    assert!(keys.decrypt("shop/other", &stored).is_err());
    assert_eq!(archive::manifest::ENCRYPTED_FORMAT, 2);

    assert!(Target::new(None, Some(Moment::Latest)).is_latest());
    assert_eq!(archive_reader::parse_key(br"a\nb"), b"a\nb");
    let names = Names::new("/registry", Namespaces::One("shop".into())).unwrap();
    assert!(names.resolve("secret/login").unwrap().contains(b"/registry/secrets/shop/login"));
    assert!(kube_objects::decode(b"no object").is_err());
}

fn backup_policy() -> BackupPolicy {
    BackupPolicy {
        azure: None,
        backup_interval_in_second: None,
        change_log: None,
        cleanup_backups_on_cluster_delete: false,
        copy: None,
        drill: None,
        encryption: None,
        gcs: None,
        max_backups: None,
        pv: None,
        resources: None,
        retention: None,
        rpo: None,
        s3: None,
        schedule: None,
        service_account_name: None,
        storage_type: Default::default(),
        suspend: false,
        time_zone: None,
    }
}

fn etcd_policy() -> EtcdPolicy {
    EtcdPolicy {
        auto_compaction_mode: None,
        auto_compaction_retention: None,
        jwt: None,
        quota_backend_bytes: None,
        snapshot_count: None,
    }
}

fn restore_policy() -> RestorePolicy {
    RestorePolicy {
        backup: None,
        backup_cluster_name: None,
        keep_revisions: false,
        key_secret: None,
        location: None,
        storage_type: Default::default(),
        target: None,
    }
}

fn cluster_status() -> ClusterStatus {
    ClusterStatus {
        adoption: None,
        backup_service_status: None,
        client_port: None,
        cluster_id: None,
        conditions: Vec::new(),
        current_version: None,
        drills: Vec::new(),
        failed_pods: None,
        hibernation: None,
        highest_revision: None,
        in_place_restores: Vec::new(),
        last_restore: None,
        member_statuses: Vec::new(),
        members: None,
        message: None,
        next_member: 0,
        observed_generation: None,
        phase: None,
        proven_pods: None,
        reached_size: 0,
        ready: None,
        recoveries: 0,
        restore: None,
        selector: None,
        served: false,
        service_name: None,
        size: None,
        target_version: None,
        upgrade: None,
    }
}

fn backup_service_status() -> BackupServiceStatus {
    BackupServiceStatus {
        backup_size: 0.0,
        backups: 0,
        change_log: None,
        copy: None,
        earlier_backups: 0,
        final_backup: None,
        keys: Vec::new(),
        last_success: None,
        next: None,
        recent_backup: None,
        suspended: false,
    }
}

fn backup_status() -> BackupStatus {
    BackupStatus {
        cluster_uid: None,
        compact_revision: None,
        conditions: Vec::new(),
        etcd_version: None,
        finish_time: None,
        id: None,
        kept: false,
        location: None,
        manifest_digest: None,
        message: None,
        observed_generation: None,
        phase: None,
        raw_size_bytes: None,
        reason: None,
        revision: None,
        size: None,
        start_time: None,
        store: None,
        stored_size_bytes: None,
        stores: Vec::new(),
    }
}

fn last_restore_status(other: LastRestoreStatus) -> LastRestoreStatus {
    LastRestoreStatus {
        asked: None,
        backed_up: false,
        backup: other.backup,
        cause: other.cause,
        message: None,
        revision: 0,
        time: other.time,
        up_to: None,
    }
}

fn sidecar_status() -> SidecarStatus {
    SidecarStatus {
        backup_size: 0.0,
        backups: 0,
        earlier_backups: 0,
        failing: None,
        last_success: None,
        log: None,
        next: None,
        protection: None,
        recent_backup: None,
        running: None,
        sequence: 0,
        unlisted: false,
    }
}

fn stored_backup(now: Timestamp) -> StoredBackup {
    StoredBackup {
        auth_enabled: false,
        cluster_uid: String::new(),
        compact_revision: 0,
        damaged: None,
        etcd_cluster_id: None,
        etcd_version: String::new(),
        finish_time: now,
        id: String::new(),
        is_kept: false,
        is_unread: false,
        location: String::new(),
        manifest_digest: String::new(),
        raft_applied_index: None,
        raw_size: 0,
        reason: String::new(),
        request: None,
        revision: 0,
        start_time: now,
        stored_size: 0,
        verified: None,
    }
}

fn restore_report() -> RestoreReport {
    RestoreReport {
        already_restored: false,
        auth_enabled: None,
        backup: None,
        bumped_revision: None,
        cluster_uid: None,
        fault: None,
        log_refused: None,
        manifest_digest: None,
        message: String::new(),
        reason: String::new(),
        remarks: Vec::new(),
        retryable: false,
        revision: None,
        seconds: None,
    }
}

fn observed() -> Observed {
    Observed {
        archive: Default::default(),
        has_traces: false,
        leaderless: BTreeMap::new(),
        membership: Default::default(),
        pod_refusal: None,
        pods: BTreeMap::new(),
        pull_refusal: None,
        record: record(),
        revisions: BTreeMap::new(),
        running: None,
        sharing: Default::default(),
        source: Default::default(),
        space: Default::default(),
        still_running: BTreeSet::new(),
        volumes: BTreeMap::new(),
    }
}

fn record() -> Record {
    Record {
        cluster_id: None,
        failed_template: None,
        hibernation: None,
        last_good_template: None,
        members: BTreeMap::new(),
        next_number: 0,
        old_members: BTreeMap::new(),
        reached_size: 0,
        recoveries: 0,
        restore: None,
        rollout: None,
        served: false,
        unmanaged: BTreeMap::new(),
        version: None,
    }
}

fn reason_name(reason: &Reason) -> &'static str {
    match reason {
        Reason::BeforeHibernation => "BeforeHibernation",
        Reason::BeforeRecovery => "BeforeRecovery",
        Reason::BeforeRestore => "BeforeRestore",
        Reason::BeforeUpgrade => "BeforeUpgrade",
        Reason::Final => "Final",
        Reason::OnDemand => "OnDemand",
        Reason::Other => "Other",
        Reason::Scheduled => "Scheduled",
    }
}

fn archive_error_name(error: &archive::Error) -> &'static str {
    match error {
        archive::Error::AlreadyExists(value) => "AlreadyExists",
        archive::Error::BadInput(value) => "BadInput",
        archive::Error::Credentials(value) => "Credentials",
        archive::Error::Damaged { problem, what } => "Damaged",
        archive::Error::Denied { detail, what } => "Denied",
        archive::Error::Disk { detail, kind, path } => "Disk",
        archive::Error::Full(value) => "Full",
        archive::Error::Locked(value) => "Locked",
        archive::Error::NoBucket(value) => "NoBucket",
        archive::Error::NoCredentials(value) => "NoCredentials",
        archive::Error::NotFound(value) => "NotFound",
        archive::Error::Other { detail, what } => "Other",
        archive::Error::Throttled(value) => "Throttled",
        archive::Error::Timeout(value) => "Timeout",
        archive::Error::Unavailable(value) => "Unavailable",
        archive::Error::UnknownFormat { format, what } => "UnknownFormat",
        archive::Error::Unsupported(value) => "Unsupported",
        archive::Error::Untrusted(value) => "Untrusted",
        archive::Error::WrongAddress(value) => "WrongAddress",
    }
}

fn snapshot_error_name(error: &snapshot::Error) -> &'static str {
    match error {
        snapshot::Error::Digest => "Digest",
        snapshot::Error::Entry { bucket, key } => "Entry",
        snapshot::Error::Meta { flaw, page } => "Meta",
        snapshot::Error::Misplaced { page, parent } => "Misplaced",
        snapshot::Error::NoBucket(value) => "NoBucket",
        snapshot::Error::Outside { page, parent } => "Outside",
        snapshot::Error::Page { flaw, offset, page } => "Page",
        snapshot::Error::Read { offset, source } => "Read",
        snapshot::Error::Shared { page, parent } => "Shared",
        snapshot::Error::Size { expected, found } => "Size",
        snapshot::Error::TooComplex { page } => "TooComplex",
        snapshot::Error::TooDeep { page } => "TooDeep",
        snapshot::Error::TooShort { size } => "TooShort",
    }
}

fn step_name(step: &Step) -> &'static str {
    match step {
        Step::AddLearner { number } => "AddLearner",
        Step::ClearAlarm(value) => "ClearAlarm",
        Step::Compact { revision } => "Compact",
        Step::ConfirmImage { number } => "ConfirmImage",
        Step::CreatePod { data, number } => "CreatePod",
        Step::Defragment { number } => "Defragment",
        Step::DeletePod { number } => "DeletePod",
        Step::DeleteVolume { number } => "DeleteVolume",
        Step::FinishRestore { cluster_id, number } => "FinishRestore",
        Step::MarkHasData { number } => "MarkHasData",
        Step::MoveLeader { number, to } => "MoveLeader",
        Step::OrderBackup { id, member } => "OrderBackup",
        Step::PromoteLearner { id, number } => "PromoteLearner",
        Step::RecreatePod { image, number } => "RecreatePod",
        Step::RemoveMember { id, number } => "RemoveMember",
        Step::RemoveOldMember { id } => "RemoveOldMember",
        Step::SaveRecord(value) => "SaveRecord",
        Step::SetFrozen(value) => "SetFrozen",
        Step::SetImage { again, image, number } => "SetImage",
        Step::SetSourceFrozen(value) => "SetSourceFrozen",
    }
}

fn change_name(change: &RecordChange) -> &'static str {
    match change {
        RecordChange::Adoption(value) => "Adoption",
        RecordChange::AdoptionFinished => "AdoptionFinished",
        RecordChange::FailedTemplate(value) => "FailedTemplate",
        RecordChange::Hibernation(value) => "Hibernation",
        RecordChange::InPlace(value) => "InPlace",
        RecordChange::RecoveryCancelled => "RecoveryCancelled",
        RecordChange::Restore(value) => "Restore",
        RecordChange::Rollout(value) => "Rollout",
        RecordChange::RolloutFinished(value) => "RolloutFinished",
        RecordChange::Served(value) => "Served",
    }
}

// The rest needs a cluster or a server, so it is only compiled.

fn restore_in_place(desired: &Desired, backup: BackupRef, now: Timestamp) -> Plan {
    let mut in_place = InPlace::default();
    in_place.requested = Some(InPlaceRestore::new("undo".into(), backup, now));
    planner::plan_in_place(desired, &observed(), &in_place, now)
}

async fn open(url: &StoreUrl, keys: Keys) -> archive::Result<Reader> {
    let store = Keyed::new(url.open(Timeouts::default()).await?, keys);
    let scope = Scope::new(Some("shop"), Some("kv"), None);
    Ok(Reader::new(StoreSource::new(Arc::new(store), &url.to_string(), scope)))
}

async fn open_file(file: &Path) -> archive_reader::Result<Reader> {
    Ok(Reader::new(FileSource::open(file).await?))
}

async fn fetch(reader: &Reader, folder: &Path) -> archive_reader::Result<DatabaseFile> {
    let mut plan: RestorePlan = reader.plan(Target::default()).await?;
    let on_progress = |done: u64, total: u64| {};
    reader.write_database(&mut plan, &Destination::new(folder, false, &on_progress)).await
}

async fn record_drill(sidecar: &SidecarClient, id: &str) -> Result<SidecarStatus, SidecarError> {
    sidecar.record_drill(id, &Verdict::Proven).await?;
    sidecar.status(None).await
}

async fn fingerprints(member: &etcd::MemberClient) -> Result<Vec<etcd::Fingerprint>, etcd::Error> {
    Ok(member.fingerprints(b"/shop", 7).await?.keys)
}

async fn minio() -> testbed::minio::Server {
    testbed::minio::Server::with_bucket("backups", testbed::minio::Bucket::Versioned).await
}
