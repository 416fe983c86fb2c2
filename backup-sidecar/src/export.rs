//! `export`: prints the manifests that rebuild a Cluster from its store.
//!
//! It only reads the store, downloads no database, and prints nothing until every check has passed.

mod args;
mod choice;
mod key_ring;
mod manifests;
mod references;
mod same_name;
mod saved;
mod silence;
mod sink;
mod store;

use anyhow::{Context, anyhow, bail};
use api::v1beta1::{RestorePolicy, RestoreTarget};
use api::{objects, restored};
use archive::layout::OUTSIDE_KUBERNETES;
use archive_reader::{RestorePlan, printable};
use serde_json::{Value, json};

use crate::flags::config;
use crate::terminal::output;
pub(crate) use args::ExportArgs;
use choice::Chosen;
use manifests::Manifests;
use saved::Saved;
use silence::Silence;
use sink::Sink;

const NEXT_STEPS: &str = "to check the result, and before Helm or Git takes the Cluster back, follow \
                          docs/rebuild.md#after-the-rebuild";

pub(crate) async fn run(args: ExportArgs) -> anyhow::Result<()> {
    let sink = Sink::of(&args)?;
    let url = config::location(&args.store)?;
    let access_key = args.with_store_credentials.then(|| store::access_key(&url)).transpose()?;
    let chosen = Box::pin(choice::choose(&args, &url)).await.map_err(for_reader)?;
    let plan = &chosen.plan;
    let silence = Silence::of(&chosen).await?;
    if args.wants_cluster() && !args.check && !args.allow_running_source {
        silence.ensure_stopped()?;
    }
    let mut notes = vec![summary(plan, &silence)];
    notes.extend(chosen.namesakes.notes());
    notes.extend(chosen.warnings.iter().map(|warning| format!("warning: {warning}")));
    if args.namespace == OUTSIDE_KUBERNETES {
        if !args.check {
            bail!(
                "these backups were taken outside Kubernetes, so there is no Cluster to rebuild; restore them with \
                 `etcd-restore-init`, and if the key file is lost, recover it with `age -d -i ESCROW_KEY key.age`"
            );
        }
        notes.push(passed(&chosen, &[]));
        print(&notes);
        return Ok(());
    }
    let saved = if args.key_only { None } else { Box::pin(Saved::read(&args, &chosen)).await? };
    let manifests = build(&args, &chosen, saved.as_ref(), access_key, &mut notes)?;
    if args.check {
        notes.push(passed(&chosen, &manifests.names()));
    } else if args.wants_cluster() {
        notes.extend(silence.caveat());
        let lasting = saved.as_ref().and_then(Saved::lasting_restore);
        notes.push(lasting.map_or_else(|| removal_of_restore(&args), |it| return_to(it, &args)));
        notes.push(NEXT_STEPS.to_owned());
    }
    sink.write(&manifests.to_yaml()?, || print(&notes))
}

/// The usual advice to create a missing bucket is meant for commands that write.
fn for_reader(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(archive::Error::NoBucket(name)) => {
            anyhow!("{name} does not exist; check the name and the endpoint in --store")
        }
        _ => error,
    }
}

/// Adds to `notes` what the user must know or create.
fn build(
    args: &ExportArgs,
    chosen: &Chosen,
    saved: Option<&Saved>,
    access_key: Option<store::AccessKey>,
    notes: &mut Vec<String>,
) -> anyhow::Result<Manifests> {
    let (plan, cluster) = (&chosen.plan, args.cluster.as_str());
    let policy = saved.and_then(|saved| saved.typed.backup.as_ref());
    let mut manifests = Manifests::new(&args.namespace, cluster);
    let (mut location, caveat) = store::location(&chosen.url, cluster, policy);
    location.uid = Some(plan.archive.uid().to_owned());
    if let (Some(access_key), Some(s3)) = (access_key, &mut location.s3) {
        if s3.credentials().is_none() {
            s3.credentials_secret = Some(format!("{cluster}-restore-credentials"));
        }
        manifests.add_secret(s3.credentials().map_or("", String::as_str), &access_key, false);
    }
    if let Some(saved) = saved {
        saved.secrets(cluster)?.into_iter().for_each(|secret| manifests.add(secret));
        notes.extend(saved.caveats(plan.archive.cluster(), plan.manifest.auth_enabled));
    }
    let mut key_secret = None;
    if !chosen.keys.is_empty() {
        let generated = objects::backup_key(cluster);
        let name = policy.and_then(|policy| restored::key_secret(cluster, policy));
        let name = name.unwrap_or_else(|| generated.clone());
        let data = [(objects::KEY_FILE, chosen.keys.to_key_file())];
        manifests.add_secret(&name, &data, name == generated);
        key_secret = Some(name);
    }
    let restore = RestorePolicy {
        location: Some(location),
        target: Some(RestoreTarget { revision: Some(plan.revision.try_into()?), time: None }),
        key_secret,
        ..RestorePolicy::default()
    };
    let by_hand = format!("set spec.restore of your Cluster to {}", json!(restore));
    if args.wants_cluster() {
        let id = plan.manifest.id;
        let saved = saved.with_context(|| {
            format!(
                "backup {id} has no saved spec, because it is from an earlier release or was not taken by the \
                 operator; run this command with --secrets-only to get the Secret of the backup key, and {by_hand}"
            )
        })?;
        let version = Some(plan.manifest.source.etcd_version.as_str());
        let version = version.filter(|_| !plan.extensions.is_from_file());
        let spec = restored::spec(saved.spec.clone(), version, &restore)?;
        notes.extend(references::missing(&spec, &manifests.secret_names()));
        if args.trust_store {
            notes.extend(for_review(&spec));
        }
        manifests.add_cluster(spec);
        if args.at.is_none_or(|at| at.is_latest() && at.backup.is_none()) {
            manifests.mark_as_latest(plan.revision);
        }
    } else if saved.and_then(Saved::lasting_restore).is_some() {
        notes.push(format!(
            "a Cluster with spec.restore.ifNoBackup restores the latest data once it has its Secrets; without that \
             field, {by_hand}"
        ));
    } else {
        notes.push(format!("to restore this data, {by_hand}"));
    }
    notes.extend(caveat);
    Ok(manifests)
}

fn summary(plan: &RestorePlan, silence: &Silence) -> String {
    let (namespace, cluster) = (plan.archive.namespace(), plan.archive.cluster());
    format!("{namespace}/{cluster}: {plan}; {silence}")
}

fn passed(chosen: &Chosen, objects: &[String]) -> String {
    let key = chosen.keys.current().map(|id| format!(" with the key {id}")).unwrap_or_default();
    let objects = match objects {
        [] => String::new(),
        all => format!(", and give {}", all.join(", ")),
    };
    format!("check passed: the backups of UID {} open{key}{objects}", chosen.plan.archive.uid())
}

fn removal_of_restore(args: &ExportArgs) -> String {
    format!(
        "once the new cluster has its own backup, remove spec.restore: kubectl -n {} patch etcd {} --type merge -p \
         '{{\"spec\":{{\"restore\":null}}}}'",
        args.namespace, args.cluster
    )
}

/// The printed Cluster names a UID and a revision, and admission refuses those together with `ifNoBackup`.
fn return_to(restore: &Value, args: &ExportArgs) -> String {
    let patch = json!([{"op": "replace", "path": "/spec/restore", "value": restore}]);
    format!(
        "once the new cluster has its own backup, set spec.restore.ifNoBackup again: kubectl -n {} patch etcd {} \
         --type json -p '{}'",
        args.namespace,
        args.cluster,
        patch.to_string().replace('\'', r"'\''")
    )
}

/// What a forged spec would change first.
fn for_review(spec: &Value) -> Vec<String> {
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

/// The notes quote the store, which may be forged.
fn print(notes: &[String]) {
    for note in notes {
        output::note(printable(note.replace('\n', " ").as_bytes()));
    }
}
