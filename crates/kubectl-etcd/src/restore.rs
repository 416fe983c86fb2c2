//! `restore`: finds the data, shows what will change, asks, creates the manifest, and follows it.

mod earlier;
mod external;
mod manifest;
mod moment;
mod preview;
mod source;
mod users;

use anyhow::{Result, bail};
use api::names::condition;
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
    if let Some(name) = &args.as_name {
        output::warn(&format!(
            "--as names the new cluster {name}, and does not impersonate a user as in kubectl; --into means the same"
        ));
    }
    let cluster = match Box::pin(Target::backed_up(kubernetes, &args.cluster)).await? {
        Target::Cluster(cluster) => cluster,
        Target::External(installation) => {
            return Box::pin(external::run(kubernetes, &installation, args)).await;
        }
    };
    let source = Box::pin(Source::find(kubernetes, &cluster, args)).await?;
    match args.into.as_ref().or(args.as_name.as_ref()) {
        Some(name) => {
            Box::pin(as_new(kubernetes, manifest::cluster(&cluster, name, &source)?, &source, args))
                .await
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
        Box::pin(preview::show(kubernetes, cluster, source)).await;
        output::note(
            "Clients cannot read or write during the restore. The present data is backed up first, so you can undo it.",
        );
        if matches!(source.data, Data::Revision(_)) && cluster.spec.auth.is_some() {
            output::note(
                "Users, roles and passwords come from the last backup before that moment.",
            );
        }
        if args.dry_run.is_some() {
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
    if !args.no_wait {
        warn_of_lockout(kubernetes.get(&name).await.ok().as_ref());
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
            if args.following.output.is_some() {
                for line in &changed {
                    output::note(line);
                }
                return Ok(());
            }
            output::line(&output::plain(&message))?;
            changed.iter().try_for_each(|line| output::line(&output::plain(line)))?;
            let undo = status.undo_backup.unwrap_or_default();
            output::line(&format!(
                "To undo it: {} restore {name} --backup {undo}",
                kubernetes.command()
            ))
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
fn warn_of_lockout(cluster: Option<&Cluster>) {
    let conditions = cluster.iter().flat_map(|it| &it.status).flat_map(|it| &it.conditions);
    for refused in conditions.filter(|it| it.reason == condition::reason::CLIENTS_REFUSED) {
        output::warn(&refused.message);
    }
}

fn of_restore(request: &EtcdRestore) -> Progress {
    let status = request.status.clone().unwrap_or_default();
    match status.phase {
        None => Progress::Working("waiting for the operator".into()),
        Some(phase) if phase.is_final() => Progress::Ended,
        Some(phase) => {
            Progress::Working(format!("{}: {}", phase.as_str(), status.message.unwrap_or_default()))
        }
    }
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
    warn_of_lockout(Some(&new));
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
        _ if args.following.output.is_some() => Ok(()),
        (_, Some(last)) => {
            output::line(&output::plain(&last.message.unwrap_or_default()))?;
            output::line(&format!(
                "Clients reach it at {}:{}",
                api::names::objects::client_service(&name),
                api::names::ports::CLIENT
            ))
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
