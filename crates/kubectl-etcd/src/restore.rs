//! `restore`: finds the data, shows what will change, asks, creates the manifest, and follows it.

mod external;
mod manifest;
mod moment;
mod preview;
mod source;
mod users;

use anyhow::{Result, bail, ensure};
use api::names::condition;
use api::names::reason::Reason;
use api::resources::status::Phase;
use api::resources::{Cluster, EtcdRestore, EtcdRestorePhase};
use api::sidecar_protocol::users::UsersAndRoles;
use kube::ResourceExt;

use crate::args::RestoreArgs;
use crate::kubernetes::{Kubernetes, Progress};
use crate::output;
use crate::restore::source::{Data, Source};
use crate::target::Target;

const DRY_RUN: &str = "Nothing was changed. To go ahead, run it again without --dry-run.";

pub(crate) async fn run(kubernetes: &Kubernetes, args: &RestoreArgs) -> Result<()> {
    let cluster = match Box::pin(Target::backed_up(kubernetes, &args.cluster)).await? {
        Target::Cluster(cluster) => cluster,
        Target::External(installation) => {
            return Box::pin(external::run(kubernetes, &installation, args)).await;
        }
    };
    // An operator of 0.1.2 records no release, and its CRDs would silently drop the field.
    let is_old = cluster.status.as_ref().is_some_and(|it| it.records().release.is_none());
    if is_old && args.skip_leased == Some(true) {
        bail!("this operator cannot leave out keys with leases; upgrade it, or omit --skip-leased");
    }
    let source = Box::pin(Source::find(kubernetes, &cluster, args)).await?;
    match &args.into {
        Some(name) => {
            let mut new = manifest::cluster(&cluster, name, &source)?;
            new.spec.restore.get_or_insert_default().skip_leased = args.skip_leased == Some(true);
            Box::pin(as_new(kubernetes, new, &source, args)).await
        }
        None => Box::pin(in_place(kubernetes, &cluster, &source, args)).await,
    }
}

async fn in_place(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    source: &Source,
    args: &RestoreArgs,
) -> Result<()> {
    let (name, request) = (cluster.name_any(), manifest::restore(cluster, source, args));
    if let Some(format) = args.following.output.filter(|_| args.dry_run.is_some()) {
        return output::object(format, &request);
    }
    if !args.yes || args.dry_run.is_some() {
        output::note(&format!(
            "{}/{name} will be restored in place to {}.",
            kubernetes.namespace, source.description
        ));
        let is_complete = Box::pin(preview::show(kubernetes, cluster, source)).await;
        if args.skip_leased == Some(true) {
            output::note("In addition, --skip-leased leaves out every key that had a lease then.");
        }
        output::note(
            "Clients cannot read or write during the restore. The present data is backed up first, so you can undo it.",
        );
        if matches!(source.data, Data::Revision(_)) && cluster.spec.auth.is_some() {
            output::note(
                "Users in spec.auth.users stay as they are. Others come from the backup that the restore starts from.",
            );
        }
        if args.dry_run.is_some() {
            ensure!(
                is_complete,
                "the preview is incomplete; you can still restore without --dry-run"
            );
            output::note(DRY_RUN);
            return Ok(());
        }
        output::confirm(&format!("Restore {name}?"))?;
    }
    let before =
        if args.no_wait { None } else { Some(Box::pin(users::live(kubernetes, cluster)).await) };
    let mut request = kubernetes.create(&request).await?;
    output::note(&format!("created EtcdRestore {}", request.name_any()));
    if !args.no_wait {
        request = kubernetes.follow(&request, args.following.timeout, of_restore).await?;
    }
    if let Some(format) = args.following.output {
        output::object(format, &request)?;
    }
    if args.no_wait && args.following.output.is_none() {
        output::note(&format!(
            "The restore is not finished yet. To follow it: {} get etcdrestores.etcd.coreos.com {} --watch",
            kubernetes.kubectl(),
            request.name_any()
        ));
    }
    let status = request.status.unwrap_or_default();
    let message = status.message.unwrap_or_default();
    match (status.phase, before) {
        (_, None) => Ok(()),
        (Some(EtcdRestorePhase::Succeeded), Some(before)) => {
            let changed = Box::pin(changed_users(kubernetes, cluster, before)).await;
            let outcome = check_clients(kubernetes.get(&name).await.ok().as_ref());
            if args.following.output.is_some() {
                for line in &changed {
                    output::note(line);
                }
                return outcome;
            }
            output::line(&output::plain(&message))?;
            changed.iter().try_for_each(|line| output::line(&output::plain(line)))?;
            let undo = status.undo_backup.unwrap_or_default();
            output::line(&format!(
                "To undo it: {} restore {name} --backup {undo}",
                kubernetes.command()
            ))
            .and(outcome)
        }
        _ => bail!(
            "the restore did not succeed: {message}; see `{} status {name}`",
            kubernetes.command()
        ),
    }
}

/// The restore has succeeded, so a failure here is only a warning.
async fn changed_users(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    before: Result<UsersAndRoles>,
) -> Vec<String> {
    match (before, users::live(kubernetes, cluster).await) {
        (Ok(before), Ok(after)) => {
            users::lines("Users and roles that have changed:", &before, &after)
        }
        (Err(_), Ok(after)) => {
            let none =
                UsersAndRoles { auth_enabled: after.auth_enabled, ..UsersAndRoles::default() };
            users::lines(
                "The earlier users and roles are not known. These were restored:",
                &none,
                &after,
            )
        }
        (_, Err(error)) => {
            output::warn(&format!("it is not known which users and roles have changed: {error:#}"));
            Vec::new()
        }
    }
}

/// The data of another cluster may lack the user of this one's clients.
fn check_clients(cluster: Option<&Cluster>) -> Result<()> {
    let refused = cluster.and_then(|it| it.status.as_ref()?.problem(Reason::ClientsRefused));
    refused.map_or(Ok(()), |it| bail!("the data is restored, but {}", it.message))
}

fn of_restore(request: &EtcdRestore) -> Progress {
    let status = request.status.clone().unwrap_or_default();
    let stage = match status.phase {
        Some(phase) if phase.is_final() => return Progress::Ended,
        Some(EtcdRestorePhase::Saving) => "backing up the present data",
        Some(EtcdRestorePhase::Restoring) if status.finish_time.is_some() => {
            "clients are served again; backing up the restored data"
        }
        Some(EtcdRestorePhase::Restoring) => "replacing the members; clients cannot read or write",
        // A restore is Pending both before and after Checking.
        _ => "checking the cluster and the requested data",
    };
    Progress::Stage(stage, status.message.unwrap_or_else(|| "waiting for the operator".into()))
}

async fn as_new(
    kubernetes: &Kubernetes,
    new: Cluster,
    source: &Source,
    args: &RestoreArgs,
) -> Result<()> {
    let name = new.name_any();
    if args.dry_run.is_some() {
        if let Some(format) = args.following.output {
            return output::object(format, &new);
        }
        let text = format!("Cluster {name} would be created from {}", source.description);
        output::line(&output::plain(&text))?;
        output::note(DRY_RUN);
        return Ok(());
    }
    let mut new = kubernetes.create(&new).await?;
    output::note(&format!("created Cluster {name} from {}", source.description));
    if !args.no_wait {
        new = kubernetes.follow(&new, args.following.timeout, of_cluster).await?;
    }
    let outcome = check_clients(Some(&new));
    if let Some(format) = args.following.output {
        output::object(format, &new)?;
    }
    let see = format!("see `{} status {name}`", kubernetes.command());
    if args.no_wait && args.following.output.is_none() {
        output::note(&format!("The restore is not finished yet; {see}"));
    }
    let status = new.status.unwrap_or_default();
    match (status.phase, status.last_restore) {
        _ if args.no_wait => Ok(()),
        (Some(Phase::Failed), _) | (_, None) => {
            bail!("Cluster {name} does not start: {}; {see}", status.message.unwrap_or_default())
        }
        _ if args.following.output.is_some() => outcome,
        (_, Some(last)) => {
            output::line(&output::plain(&last.message.unwrap_or_default()))?;
            output::line(&format!(
                "Clients reach it at {}:{}",
                api::names::objects::client_service(&name),
                api::names::ports::CLIENT
            ))
            .and(outcome)
        }
    }
}

fn of_cluster(cluster: &Cluster) -> Progress {
    let status = cluster.status.clone().unwrap_or_default();
    let holds = |type_| status.conditions.iter().any(|it| it.type_ == type_ && it.status == "True");
    if holds(condition::READY) || holds(condition::STALLED) && status.phase == Some(Phase::Failed) {
        return Progress::Ended;
    }
    Progress::Working(status.message.unwrap_or_else(|| "waiting for the operator".into()))
}
