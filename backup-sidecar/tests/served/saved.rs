//! What the operator's sidecar attaches to encrypted backups: the spec, and the Secrets.

use std::fs;
use std::path::Path;

use api::decisions::recoverability::{Case, Facts, Members, Rule, Writer, judge};
use api::resources::spec::BackupPolicy;
use api::sidecar_protocol::{ApiError, Report, SidecarStatus};
use axum::http::Method;
use jiff::Timestamp;
use serde_json::{Value, json};
use testbed::{cluster::Cluster, programs::Version};

use crate::{
    harness::{Archive, add_key},
    sidecar::Site,
};

/// What the operator reports once every delay has passed. A check that has not finished yet is left out.
fn first_problem(status: &SidecarStatus) -> Option<ApiError> {
    let case = Case {
        report: &Report::from(status.clone()),
        policy: &BackupPolicy::default(),
        facts: Facts::default(),
        writer: Writer::Sidecar(Members::Running),
        last_success: None,
        deadline: None,
        before: None,
    };
    let mut problems = judge(case, Timestamp::MAX).problems.into_iter();
    problems.find(|gap| gap.rule != Rule::Keys).map(|gap| gap.problem)
}

fn unsaved(status: &SidecarStatus) -> Option<&str> {
    status.protection.as_ref()?.unsaved.as_deref()
}

/// Writes the attachments of the newest backup into this folder.
async fn fetch(archive: &Archive, folder: &Path) {
    let to = folder.to_str().unwrap();
    let run = archive.run(&["fetch", "latest", "--files-to", to]).await;
    assert_eq!(run.code, Some(0), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_has_the_spec_and_a_new_secret_causes_another_one() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let mut archive = Archive::in_a_folder();
    let [key, secrets, first, second, staged] =
        ["key.txt", "secrets", "first", "second", "staged"].map(|name| archive.scratch(name));
    add_key(&key);
    archive.use_keys(Some(&key));
    let site = Site::of(&cluster, &archive, 3600, 5);
    let spec = json!({"size": 3, "ofALaterRelease": true});
    site.change("spec", spec.clone());
    let _running = site.start(&archive, &["--secrets-dir", secrets.to_str().unwrap()]).await;
    site.wait("the first backup", |status| status.backups == 1).await;
    fetch(&archive, &first).await;
    let saved = fs::read(first.join("cluster/spec.json")).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&saved).unwrap(), spec);
    assert!(!first.join("secrets").exists());

    fs::create_dir_all(staged.join("root")).unwrap();
    fs::write(staged.join("root/password"), "plum").unwrap();
    fs::rename(&staged, &secrets).unwrap();
    site.wait("a backup of the idle etcd", |status| status.backups == 2).await;
    fetch(&archive, &second).await;
    assert_eq!(fs::read(second.join("secrets/root/password")).unwrap(), b"plum");

    fs::create_dir_all(secrets.join("jwt/key")).unwrap();
    let status = site.wait("the problem is reported", |status| unsaved(status).is_some()).await;
    assert_eq!(unsaved(&status), Some("cannot attach secrets/jwt/key: it is not a regular file"));
    assert_eq!(site.ask(Method::GET, "/v1/backupnow", "").await.status, 200);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_scheduled_backup_is_not_stored_for_a_changed_spec() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let mut archive = Archive::in_a_folder();
    let key = archive.scratch("key.txt");
    add_key(&key);
    archive.use_keys(Some(&key));
    let site = Site::of(&cluster, &archive, 1, 5);
    let _running = site.start(&archive, &[]).await;
    // The first of two checks may have started earlier.
    let backups_after_a_check = async || {
        for _ in 0..2 {
            let before = site.status().await.last_success;
            site.wait("another check", |status| status.last_success > before).await;
        }
        site.status().await.backups
    };
    let before = backups_after_a_check().await;
    site.change("spec", json!({"size": 5}));
    assert_eq!(backups_after_a_check().await, before);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_deleted_secret_is_reported_with_the_last_backup_that_has_it() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let mut archive = Archive::in_a_folder();
    let [key, secrets] = ["key.txt", "secrets"].map(|name| archive.scratch(name));
    add_key(&key);
    archive.use_keys(Some(&key));
    fs::create_dir_all(secrets.join("client-ca")).unwrap();
    fs::write(secrets.join("client-ca/tls.key"), "plum").unwrap();
    let site = Site::of(&cluster, &archive, 3600, 5);
    site.change("spec", json!({"size": 1, "TLS": {"auto": {}}}));
    let _running = site.start(&archive, &["--secrets-dir", secrets.to_str().unwrap()]).await;
    let first = site.wait("the first backup", |it| it.backups == 1).await.recent_backup.unwrap().id;

    fs::remove_dir_all(secrets.join("client-ca")).unwrap();
    assert_eq!(site.get("/v1/backupnow").await.status, 200);

    let status = site.wait("the Secret is missed", |status| first_problem(status).is_some()).await;
    let problem = first_problem(&status).unwrap();
    assert_eq!(problem.reason, "SecretsNotSaved");
    assert!(
        problem.message.contains(&format!("kv-client-ca is missing; backup {first}")),
        "{problem:?}"
    );
}
