//! `export`: prints the Kubernetes manifests that rebuild a lost Cluster from its store.
//!
//! It chooses the data ([`choice`]), checks that the old cluster has stopped ([`silence`]), and reads the spec and the
//! Secrets that were saved with the backup ([`saved`]). It then prints a Namespace, the Secrets, and a Cluster whose
//! `spec.restore` names that data. Notes for the user go to standard error.
//!
//! It only reads the store, downloads no database, and prints nothing until every check has passed. With `--check` it
//! prints only the notes. `plan.manifest` is not a Kubernetes manifest, but the description of the chosen backup.

mod args;
mod choice;
mod key_ring;
mod manifests;
mod references;
mod rehearsal;
mod same_name;
mod saved;
mod silence;
mod sink;
mod store;

use std::collections::BTreeMap;

use anyhow::{Context, anyhow, bail};
use api::decisions::restored_spec;
use api::names::{annotations, objects};
use api::resources::spec::{BackupPolicy, RestorePolicy, RestoreTarget};
use archive::formats::layout::OUTSIDE_KUBERNETES;
use archive_reader::{RestorePlan, printable};
use encryption::Keys;
use serde_json::{Value, json};

use crate::flags::config;
use crate::terminal::output;
pub(crate) use args::ExportArgs;
use choice::ChosenData;
use manifests::{CreatedBy, Manifests};
use saved::SavedConfig;
use silence::Silence;
use sink::Sink;

const NEXT_STEPS: &str = "to check the result, and before Helm or Git takes the Cluster back, follow \
                          docs/rebuild.md#after-the-rebuild";

pub(crate) async fn run(args: ExportArgs) -> anyhow::Result<()> {
    rehearsal::check_flags(&args)?;
    let sink = Sink::of(&args)?;
    let url = config::location(&args.store)?;
    let access_key = args.with_store_credentials.then(|| store::access_key(&url)).transpose()?;
    let chosen = Box::pin(choice::choose(&args, &url)).await.map_err(reword_missing_bucket)?;
    let plan = &chosen.plan;
    let silence = Silence::of(&chosen).await?;
    // Only a printed Cluster starts a second etcd. `--secrets-only`, `--key-only` and `--check` print none. No client
    // reaches a rehearsal, so it may run beside production.
    let is_rehearsal = args.rehearse_in.is_some();
    if args.wants_cluster() && !args.check && !args.allow_running_source && !is_rehearsal {
        // This fails only if the change log was written recently. Without a log, it cannot tell and passes.
        silence.ensure_stopped()?;
    }
    let mut notes = vec![summary(plan, &silence)];
    // These notes are about newer clusters of this name that have another encryption key.
    notes.extend(chosen.same_name.notes());
    if is_rehearsal {
        // They advise deleting such a cluster, which may be production.
        for note in notes.iter_mut().skip(1) {
            note.insert_str(0, "only a rebuild after a loss must heed this: ");
        }
    }
    notes.extend(chosen.warnings.iter().map(|warning| format!("warning: {warning}")));
    if args.namespace == OUTSIDE_KUBERNETES {
        if !args.check {
            bail!(
                "these backups were taken outside Kubernetes, so there is no Cluster to rebuild; restore them with \
                 `etcd-restore-init`, and if the key file is lost, recover it with `age -d -i ESCROW_KEY key.age`"
            );
        }
        let no_objects = &[];
        notes.push(check_passed_note(&chosen, no_objects));
        print(&notes);
        return Ok(());
    }
    let saved =
        if args.key_only { None } else { Box::pin(SavedConfig::read(&args, &chosen)).await? };
    let manifests = build(&args, &chosen, saved.as_ref(), access_key, &mut notes)?;
    if args.check {
        notes.push(check_passed_note(&chosen, &manifests.names()));
    } else if let Some(namespace) = &args.rehearse_in {
        notes.extend(rehearsal::next_steps(namespace, &args.cluster));
    } else if args.wants_cluster() {
        // Asks the user to make sure that the old cluster has stopped, unless its last backup proves that.
        notes.extend(silence.caveat());
        // A saved `spec.restore` is permanent if it has `ifNoBackup`.
        notes.push(match saved.as_ref().and_then(SavedConfig::permanent_restore) {
            Some(restore) => how_to_reset_restore(restore, &args),
            None => how_to_remove_restore(&args),
        });
        notes.push(NEXT_STEPS.to_owned());
    }
    // The sink decides when the notes are printed: after it has written a file, or before it writes to a pipe.
    sink.write(&manifests.to_yaml()?, || print(&notes))?;
    sink.next_step(is_rehearsal).iter().for_each(output::note);
    Ok(())
}

/// Replaces the usual advice to create a missing bucket, which is meant for commands that write.
fn reword_missing_bucket(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(archive::Error::NoBucket(name)) => {
            anyhow!("{name} does not exist; check the name and the endpoint in --store")
        }
        _ => error,
    }
}

/// Builds the manifests, and adds to `notes` what the user must know or create. `saved` is `None` with `--key-only`, or
/// if the backup has no spec. `access_key` is set with `--with-store-credentials`.
fn build(
    args: &ExportArgs,
    chosen: &ChosenData,
    saved: Option<&SavedConfig>,
    access_key: Option<store::AccessKey>,
    notes: &mut Vec<String>,
) -> anyhow::Result<Manifests> {
    let plan = &chosen.plan;
    let cluster = args.cluster.as_str();
    let policy = saved.and_then(|saved| saved.typed.backup.as_ref());
    let is_rehearsal = args.rehearse_in.is_some();
    let mut manifests = match &args.rehearse_in {
        Some(namespace) => Manifests::of_rehearsal(namespace, cluster),
        None => Manifests::new(&args.namespace, cluster),
    };
    // The store for `spec.restore`, and a note if the user must prepare or check something about that store.
    let (mut location, store_note) = store::location(&chosen.url, cluster, policy, is_rehearsal);
    location.uid = Some(plan.archive.uid().to_owned());
    if is_rehearsal {
        rehearsal::qualify(&mut location, &args.namespace);
    }
    if let (Some(access_key), Some(s3)) = (access_key, &mut location.s3) {
        // `credentials()` is the name of the Secret. It is always set after this `if`.
        if s3.credentials().is_none() {
            s3.credentials_secret = Some(format!("{cluster}-restore-credentials"));
        }
        manifests.add_secret(
            s3.credentials().map_or("", String::as_str),
            &access_key,
            CreatedBy::User,
        );
    }
    if let Some(saved) = saved {
        let adapt =
            |secret| if is_rehearsal { rehearsal::secret(secret, cluster) } else { Some(secret) };
        saved
            .secrets(cluster)?
            .into_iter()
            .filter_map(adapt)
            .for_each(|secret| manifests.add(secret));
        notes.extend(saved.caveats(plan.archive.cluster(), plan.manifest.auth_enabled));
    }
    let key_secret = add_key_secret(&mut manifests, &chosen.keys, cluster, policy);
    let restore = RestorePolicy {
        location: Some(location.clone()),
        target: Some(RestoreTarget { revision: Some(plan.revision.try_into()?), time: None }),
        key_secret,
        ..RestorePolicy::default()
    };
    let by_hand = format!("set spec.restore of your Cluster to {}", json!(restore));
    if args.wants_cluster() {
        let saved = saved.with_context(|| without_spec(args, plan, &by_hand))?;
        // The new cluster gets the etcd version that wrote the backup, which differs from `spec.version` during an
        // upgrade. An imported snapshot file does not tell the exact version, so the saved `spec.version` then stays.
        let version = Some(plan.manifest.source.etcd_version.as_str());
        let version = version.filter(|_| !plan.manifest.is_from_file());
        let mut spec = restored_spec::spec(saved.spec.clone(), version, &restore)?;
        if let Some(namespace) = &args.rehearse_in {
            rehearsal::isolate(&mut spec, &location);
            notes.extend(rehearsal::certificates_note(&spec, namespace, cluster));
        }
        notes.extend(references::missing(&spec, &manifests.secret_names()));
        if args.trust_store {
            notes.extend(fields_to_review(&spec));
        }
        manifests.add_cluster(spec, &cluster_annotations(args, plan));
    } else if saved.and_then(SavedConfig::permanent_restore).is_some() {
        // Only Secrets are exported, and the saved `spec.restore` has `ifNoBackup`.
        notes.push(format!(
            "a Cluster with spec.restore.ifNoBackup restores the latest data once it has its Secrets; without that \
             field, {by_hand}"
        ));
    } else {
        notes.push(format!("to restore this data, {by_hand}"));
    }
    notes.extend(store_note);
    Ok(manifests)
}

/// What the operator must know about the rebuild. A rehearsal has no tool, and production always has later data.
fn cluster_annotations(args: &ExportArgs, plan: &RestorePlan) -> BTreeMap<&'static str, String> {
    let mut all = BTreeMap::new();
    if args.rehearse_in.is_none() {
        // A user who names a revision, a time or a backup has chosen the data. Otherwise the operator reports any later
        // revision that it finds.
        if args.at.is_none_or(|at| at.is_latest() && at.backup.is_none()) {
            all.insert(annotations::LATEST_REVISION, plan.revision.to_string());
        }
        all.extend(args.managed_by.clone().map(|tool| (annotations::HAND_OVER_TO, tool)));
    }
    all
}

/// The error for a backup without a spec. `by_hand` says how to restore it with a manifest of the user's.
fn without_spec(args: &ExportArgs, plan: &RestorePlan, by_hand: &str) -> String {
    let advice = if args.rehearse_in.is_some() {
        format!(
            "take a new backup with `kubectl etcd backup {} -n {}`, and rehearse again",
            args.cluster, args.namespace
        )
    } else {
        format!(
            "run this command with --secrets-only to get the Secret of the backup key, and {by_hand}"
        )
    };
    format!(
        "backup {} has no saved spec, because it is from an earlier release or was not taken by the operator; {advice}",
        plan.manifest.id
    )
}

/// Adds the Secret with the backups' encryption keys, and returns its name. `None` for unencrypted backups.
fn add_key_secret(
    manifests: &mut Manifests,
    keys: &Keys,
    cluster: &str,
    policy: Option<&BackupPolicy>,
) -> Option<String> {
    if keys.is_empty() {
        return None;
    }
    let default_name = objects::backup_key(cluster);
    let name = policy.and_then(|policy| restored_spec::key_secret(cluster, policy));
    let name = name.unwrap_or_else(|| default_name.clone());
    // The default name shows that the operator has created the Secret. It then gets the labels by which the new cluster
    // takes it over.
    let creator = if name == default_name { CreatedBy::Operator } else { CreatedBy::User };
    manifests.add_secret(&name, &[(objects::KEY_FILE, keys.to_key_file())], creator);
    Some(name)
}

/// The first note: which data is restored, and how long the old cluster has stored nothing.
fn summary(plan: &RestorePlan, silence: &Silence) -> String {
    let (namespace, cluster) = (plan.archive.namespace(), plan.archive.cluster());
    format!("{namespace}/{cluster}: {plan}; {silence}")
}

/// The result of `--check`. `objects` are the names of the objects that a real run would print.
fn check_passed_note(chosen: &ChosenData, objects: &[String]) -> String {
    let key = chosen.keys.current().map_or_default(|id| format!(" with the key {id}"));
    let objects = match objects {
        [] => String::new(),
        all => format!(", and give {}", all.join(", ")),
    };
    format!("check passed: the backups of UID {} open{key}{objects}", chosen.plan.archive.uid())
}

/// Tells the user to remove the printed `spec.restore`, which would otherwise name this old revision for ever.
fn how_to_remove_restore(args: &ExportArgs) -> String {
    format!(
        "once the new cluster has its own backup, remove spec.restore: kubectl -n {} patch clusters.etcd/{} --type merge -p \
         '{{\"spec\":{{\"restore\":null}}}}'",
        args.namespace, args.cluster
    )
}

/// Tells the user how to return to `restore`, the old Cluster's `spec.restore` with `ifNoBackup`. The printed Cluster
/// cannot keep that field, because admission refuses it together with a UID and a revision.
fn how_to_reset_restore(restore: &Value, args: &ExportArgs) -> String {
    let patch = json!([{"op": "replace", "path": "/spec/restore", "value": restore}]);
    format!(
        "once the new cluster has its own backup, set spec.restore.ifNoBackup again: kubectl -n {} patch clusters.etcd/{} \
         --type json -p {}",
        args.namespace,
        args.cluster,
        crate::shell::quoted(&patch.to_string())
    )
}

/// Returns a note for each field that a forger would change: the image, the stores and the encryption. With
/// `--trust-store`, nothing has authenticated the spec.
fn fields_to_review(spec: &Value) -> Vec<String> {
    let paths = [
        "repository",
        "version",
        "backup.s3",
        "backup.gcs",
        "backup.azure",
        "backup.copy",
        "backup.encryption",
        "restore.location",
    ];
    let shown = paths.into_iter().filter_map(|path| {
        let value = spec.pointer(&format!("/{}", path.replace('.', "/")));
        let default = (path == "repository").then(|| "the default".to_owned());
        Some(format!("review spec.{path}: {}", value.map(Value::to_string).or(default)?))
    });
    shown.collect()
}

/// Prints each note on one line, with control characters escaped. The notes quote the store, which may be forged.
fn print(notes: &[String]) {
    for note in notes {
        output::note(printable(note.replace('\n', " ").as_bytes()));
    }
}
