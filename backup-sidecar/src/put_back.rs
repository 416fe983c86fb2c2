//! `put-back`: resets keys of a running etcd to their values at a moment, or before some revisions.
//!
//! ```text
//! keys at the moment ─┐                                  ┌─> preview, and a token that stands for it
//!                     ├─> differences, in a sorted file ─┤
//! etcd at a revision ─┘                                  └─> transactions that skip keys changed since that revision
//! ```
//!
//! This file has the order of the steps: `destination`, `past`, `wanted`, `changes`, `consent`, `apply` and `report`.
//!
//! For Kubernetes objects, `review` decides before the preview which of them can last and in which order they are
//! written, and `settle` checks afterwards that they have. `deletion` and `dependents` turn `--deleted` into a moment
//! and a selection. With `--revert`, `revert` and `undo` choose a version for each key in place of the moment's.

mod apply;
mod args;
mod beginning;
mod cautions;
mod changes;
mod common_moment;
mod comparison;
mod conflicts;
mod consent;
mod conversion;
mod decryption;
mod deletion;
mod dependents;
mod destination;
mod difference;
mod edit;
mod findings;
mod identity;
mod kubernetes;
mod leases;
mod left_out;
mod live;
mod objects;
mod past;
mod prerequisites;
mod preview;
mod report;
mod revert;
mod review;
mod revisions;
mod sending;
mod services;
mod settle;
mod terminating;
mod trail;
mod undo;
mod unlistable;
mod unmatched_prefixes;
mod unstored;
mod wanted;
mod writing;

use anyhow::bail;
use api::sidecar_protocol::SidecarConfig;

use crate::flags::config::own_cluster;
use crate::members::EtcdConnection;
use crate::reading::moment::blocking;
use crate::reading::selection::Selected;
use crate::terminal::output;

pub(crate) use args::PutBackArgs;
use changes::Changes;
use destination::Destination;
use kubernetes::Kubernetes;
use past::Past;
use report::Outcome;
pub(crate) use revisions::Revisions;
use sending::Done;

pub(crate) async fn run(mut args: PutBackArgs) -> anyhow::Result<()> {
    let at_rest = args.at_rest.read()?;
    args.no_delete |= args.deleted;
    if args.revert.is_some() {
        args.selection.default_to_all();
    }
    let (mut selected, naming) = if args.deleted {
        (Selected::default(), deletion::naming(&args.selection)?)
    } else {
        args.selection.read()?
    };
    let kubernetes = Kubernetes::new(&args.selection.objects.etcd_prefix, at_rest)?;
    let own = own_cluster(&args.etcd)?.map(|SidecarConfig { cluster, .. }| cluster);
    if let Some(own) = own.as_ref().filter(|_| args.scope.cluster.is_none()) {
        // The store may also hold backups of other clusters, whose keys do not belong into this one.
        args.scope.cluster = Some(own.name.clone());
        args.scope.namespace.get_or_insert_with(|| own.namespace.clone());
    }
    let members = EtcdConnection::try_from(args.etcd.clone())?;
    // Before the download, so that a wrong address fails at once.
    let destination = Box::pin(Destination::connect(members)).await?;
    let reading = Past::read(&args, &destination, own, &kubernetes, naming.clone(), &mut selected);
    let mut past = Box::pin(reading).await?;
    let wanted =
        Box::pin(wanted::select(&args, &past.keyspace, &kubernetes, selected, naming)).await?;
    let mut changes =
        Box::pin(Changes::find(&args, &destination, &past, wanted, kubernetes)).await?;
    raise_objections(&args, &past, &changes)?;
    past.plan.warnings.extend(changes.warnings.clone());

    let is_json = args.store.json;
    if !is_json {
        let revision = past.plan.revision;
        changes = blocking(move || {
            report::preview(&mut changes, revision)?;
            Ok(changes)
        })
        .await?;
    }
    let outcome = Box::pin(write_or_offer(&args, &destination, &past, &mut changes)).await?;
    let plan = past.plan;
    blocking(move || report::result(changes, outcome, &plan, is_json)).await
}

/// Prints what speaks against the changes. Fails if `--yes` or `--strict` cannot accept it.
fn raise_objections(args: &PutBackArgs, past: &Past, changes: &Changes) -> anyhow::Result<()> {
    match consent::check_cluster(args, changes.cluster_mismatch.as_deref()) {
        Err(error) if args.yes => return Err(error),
        Err(error) => output::warn(error),
        Ok(()) => {}
    }
    consent::warn_or_refuse(&changes.warnings, args.choice.strict)?;
    if let Some(name) = past.dying.as_ref().filter(|_| args.yes) {
        bail!(
            "{name} was already being deleted at revision {}, so nothing was written; pass --encryption-config, or an \
             earlier --at",
            past.plan.revision
        );
    }
    Ok(())
}

/// Writes the changes if the user agrees. Otherwise says how to write them.
async fn write_or_offer(
    args: &PutBackArgs,
    destination: &Destination,
    past: &Past,
    changes: &mut Changes,
) -> anyhow::Result<Outcome> {
    let Past { opened, plan, keyspace, dying, .. } = past;
    let token = changes.token;
    let has_work = changes.reviewed.differences.count() > 0;
    let may_offer = has_work && !args.store.json && dying.is_none();
    let may_ask =
        may_offer && consent::check_cluster(args, changes.cluster_mismatch.as_deref()).is_ok();
    let has_agreed = args.yes || may_ask && consent::confirm(&destination.member.url).await?;
    if !has_agreed {
        changes.remembered.write(token);
        if may_offer {
            let flags = consent::fixed_moment(args, opened, plan).await;
            output::line(format!(
                "to make exactly these changes, run it again with {flags}--yes --preview {token}"
            ))?;
        }
        return Ok(Outcome { done: Done::new()?, is_final: !has_work, settled: None });
    }
    // Until all is written, a repeated command stays tied to what the user saw.
    if changes.was_previewed || !args.yes {
        changes.remembered.write(token);
    }
    let client = destination.reconnect().await?;
    let applying =
        apply::run(args, keyspace.clone(), &client, &mut changes.reviewed, opened.is_quiet);
    let outcome = Box::pin(applying).await?;
    // All of the preview is written, even if objects were lost afterwards.
    if outcome.done.changed.count() + outcome.done.refused.count() == 0 {
        changes.remembered.forget();
    }
    Ok(outcome)
}
