//! Chooses the data for `export`: the cluster's UID, its encryption keys, the backup and the revision. It follows the
//! rules of the operator, which will restore that data.
//!
//! A name has several archives if its Cluster was created again, as when Argo CD or Flux creates an empty Cluster after
//! a loss.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, bail};
use api::init_protocol::restore_report::REVISION_JUMP;
use api::sidecar_protocol::{Purpose, Selection};
use archive::choosing::moment::Moment;
use archive::formats::layout::ArchivePath;
use archive::listing::inventory::Listing;
use archive::stores::{Store, location::StoreUrl};
use archive_reader::{
    ArchiveSource, Judge, LaterKind, Reader, RestorePlan, Scope, State, StoreSource, Target,
    Warning, Winner, with_directions,
};
use encryption::Keys;

use super::args::ExportArgs;
use super::key_ring::{KeyRing, KeySource};
use super::same_name::{NEVER_WRITTEN, SameNameClusters};
use crate::flags::config;
use crate::reading::moment::ChoiceArgs;
use crate::reading::opened::with_keys;

/// The data that the new cluster starts with.
pub(super) struct ChosenData {
    pub url: StoreUrl,
    /// The store, which decrypts with [`Self::keys`].
    pub store: Arc<dyn Store>,
    /// Empty for unencrypted backups.
    pub keys: Keys,
    /// Reads the archive of the chosen UID.
    pub reader: Reader,
    /// The objects of all UIDs of the name.
    pub listing: Listing,
    /// The other clusters of this name in the store.
    pub same_name: SameNameClusters,
    pub plan: RestorePlan,
    pub warnings: Vec<String>,
}

struct NameInStore<'a> {
    args: &'a ExportArgs,
    url: &'a StoreUrl,
    store: Arc<dyn Store>,
}

/// Opens the store, obtains the keys, selects an archive, and plans the restore of `--at` from it.
pub(super) async fn choose(args: &ExportArgs, url: &StoreUrl) -> anyhow::Result<ChosenData> {
    let key_source = KeySource::read(args)?;
    // `export` has no `--backup`, but `--at` can name a backup.
    let exactness =
        ChoiceArgs { backup: None, allow_inexact: args.allow_inexact, strict: args.strict };
    // The default is the latest data. For that, or with `--allow-inexact`, the plan may end before the requested
    // moment. `exactness.check` decides below whether such a plan is accepted.
    let target = exactness.lenient(args.at.unwrap_or_default())?;
    let name = NameInStore { args, url, store: url.open(config::store_timeouts()?).await? };
    let unkeyed = name.source(name.keyed(Keys::default()), args.uid.as_deref());
    // `names` lists the objects of all UIDs of the name without reading any. `selects` then applies `--uid`.
    let listing = unkeyed.names().await?.unwrap_or_default();
    let archives = listing.backups.iter().map(|backup| &backup.archive);
    let archives: BTreeSet<_> = archives.filter(|archive| unkeyed.selects(archive)).collect();
    let Some(first) = archives.first() else {
        let why = with_directions(unkeyed).why_empty().await;
        bail!("{why}; to see which clusters it holds, run `list` with only --store");
    };
    let mut ring = KeyRing::new(&key_source, &args.key_id, &*name.store, &listing).await?;
    if !target.is_latest() {
        // An older backup may need a key that a rotation has since removed.
        let unkeyed = Reader::new(unkeyed);
        ring.add_removed(&key_source, &args.key_id, &*name.store, &unkeyed, &archives).await?;
    }
    let archive = match archives.len() {
        1 => (*first).clone(),
        _ => Box::pin(name.choose_cluster(&ring, &listing, target)).await?,
    };
    let keys = ring.of(&archive)?;
    let store = name.keyed(keys.clone());
    let reader = Reader::new(name.source(store.clone(), Some(archive.uid())));
    let mut plan = reader.plan_for_command(target).await?;
    // Without keys, planning accepts any manifest, even if the backup's data cannot be decrypted.
    if keys.is_empty() && plan.manifest.is_encrypted() {
        bail!("backup {} is encrypted; pass --escrow-key or --key-file", plan.manifest.id);
    }
    // Only a printed Cluster restores data. If the user wants only Secrets or the key, the moment need not be exact.
    if args.wants_cluster() {
        exactness.check(&plan)?;
    }
    // If the keys had to be recovered from an older backup, a real run only warns, because they have opened this data.
    // `--check` fails, because the escrow key may stop working once retention deletes the older backups.
    let problem = ring.problem(&archive);
    if let Some(problem) = problem.as_ref().filter(|_| args.check) {
        bail!("{problem}; it opens only that of an older backup");
    }
    let with_all_keys = name.keyed(ring.all()?);
    let overview = Box::pin(reader.overview_of(listing.clone())).await?;
    // A plan starts from a damaged backup if there is no other, or if the user has named it.
    let planned = overview.backups_of(&archive).find(|backup| backup.id == plan.manifest.id);
    let damage = match planned.map(|backup| backup.state()) {
        Some(State::Damaged(why)) if args.wants_cluster() => {
            Some(format!("backup {} is damaged: {why}", plan.manifest.id))
        }
        _ => None,
    };
    if let Some(damage) = damage.as_ref().filter(|_| args.check || args.strict) {
        bail!(
            "{damage}; take a new backup, or use the other store. To print the Cluster anyway, pass --strict=false"
        );
    }
    let judge = Judge::of(&overview.catalog.backups, &[&overview]);
    let same_name =
        Box::pin(SameNameClusters::of(&archive, &*with_all_keys, &listing, &judge)).await;
    if args.strict {
        enforce_strict(args, &plan, &same_name)?;
    }
    let warnings =
        plan.warnings.iter().filter_map(|warning| warning_text(&plan, &same_name, warning));
    // `inexact` says why the plan is not exactly what was asked for. It is not among the `warnings`.
    let warnings = warnings.chain(plan.inexact.clone()).chain(problem).chain(damage).collect();
    // For the latest data or a bare revision, the plan already has the backup that the operator will choose.
    let is_revision_only =
        target.backup.is_none() && matches!(target.moment, Some(Moment::Revision(_)));
    if args.wants_cluster() && !target.is_latest() && !is_revision_only {
        use_backup_of_revision(&reader, &mut plan).await?;
    }
    Ok(ChosenData { url: url.clone(), store, keys, reader, listing, same_name, plan, warnings })
}

/// Fails if a warning suggests that the user may mean other data (`is_doubt`), and names the
/// flag that confirms the choice. With `--uid`, later data of another UID is accepted.
///
/// `Reader::objection` does not fit: it ignores later data outside the reader's UID, and this reader always has a UID,
/// even if the user has chosen none.
fn enforce_strict(
    args: &ExportArgs,
    plan: &RestorePlan,
    same_name: &SameNameClusters,
) -> anyhow::Result<()> {
    if let Some(newer) = same_name.newer_with_data().filter(|_| args.uid.is_none()) {
        bail!(
            "this may not be the data that you mean: the newer cluster with UID {newer} has data, and another key. If \
             you do want revision {}, pass --uid {}",
            plan.revision,
            plan.archive.uid()
        );
    }
    for warning in plan.warnings.iter().filter(|warning| warning.is_doubt()) {
        let Some(text) = warning_text(plan, same_name, warning) else { continue };
        let is_of_other_uid =
            warning.later.as_ref().is_some_and(|later| later.archive != plan.archive);
        let flag = match (is_of_other_uid, &args.uid) {
            (true, Some(_)) => continue,
            (true, None) => format!("--uid {}", plan.archive.uid()),
            // A plan for a revision is not checked for later data or for an unrelated earlier etcd.
            (false, _) => format!("--at {}", plan.revision),
        };
        bail!(
            "this may not be the data that you mean: {text}. If you do want revision {}, pass {flag}",
            plan.revision
        );
    }
    Ok(())
}

/// Returns the text that `export` prints for a warning of the plan, or `None` to omit it. Only warnings about later
/// data of another UID are changed.
fn warning_text(
    plan: &RestorePlan,
    same_name: &SameNameClusters,
    warning: &Warning,
) -> Option<String> {
    match warning.later.as_ref().filter(|later| later.archive != plan.archive) {
        // The judge disagrees with the choice, which matters even if the other cluster is empty on purpose.
        Some(other) if other.kind == LaterKind::OtherBranch => Some(warning.text.clone()),
        // That cluster never had data, or `SameNameClusters::notes` already reports it.
        Some(other) if other.revision == NEVER_WRITTEN || same_name.is_newer(&other.archive) => {
            None
        }
        // That cluster's backup is unusable. Omit the usual advice to add its key: it may be the empty cluster from
        // Argo CD or Flux, whose key the user deletes before a rebuild.
        Some(other) if other.flaw.is_some() => Some(format!(
            "another cluster of this name (UID {}, revision {}) has a backup that may be later, but is damaged or has \
             another key; its data is left out",
            other.archive.uid(),
            other.revision
        )),
        _ => Some(warning.text.clone()),
    }
}

/// Switches the plan to the backup that the operator will restore. The printed Cluster names only a revision, several
/// backups may lead to it, and the exported passwords must come from the restored backup.
async fn use_backup_of_revision(reader: &Reader, plan: &mut RestorePlan) -> anyhow::Result<()> {
    let by_revision = reader.plan(Target::new(None, Some(Moment::Revision(plan.revision)))).await?;
    // With the same backup, keep the original plan, so that the summary shows the time found for `--at`.
    if by_revision.manifest.id != plan.manifest.id {
        *plan = by_revision;
    }
    Ok(())
}

impl NameInStore<'_> {
    /// Returns the store with these encryption keys.
    fn keyed(&self, keys: Keys) -> Arc<dyn Store> {
        Arc::new(with_keys(self.store.clone(), keys))
    }

    /// Selects the archive of `uid` in `store`, or with `None`, all archives of the name.
    fn source(&self, store: Arc<dyn Store>, uid: Option<&str>) -> StoreSource {
        let scope = Scope::new(Some(&self.args.namespace), Some(&self.args.cluster), uid);
        StoreSource::new(store, &self.url.to_string(), scope)
    }

    /// Chooses among several archives of the name.
    ///
    /// Archives that the keys do not open are left out, such as that of an empty cluster from Argo CD. The exception is
    /// a cluster that was restored from the readable archives, because it has their data and more. If that one is
    /// chosen, the user learns that its key is missing.
    async fn choose_cluster(
        &self,
        ring: &KeyRing,
        listing: &Listing,
        target: Target,
    ) -> anyhow::Result<ArchivePath> {
        let store = self.keyed(ring.all()?);
        let reader = Reader::new(self.source(store.clone(), None));
        let overview = reader.overview_of(listing.clone()).await?;
        // For the latest data, the newest backup of each archive is enough.
        let mut catalog =
            if target.is_latest() { overview.catalog.clone() } else { reader.catalog().await? };
        // `has_manifest` says that the manifest could be read. `ring.of` fails if an archive's keys were not recovered.
        let readable = catalog.backups.iter().filter(|backup| backup.has_manifest());
        let readable: Vec<_> =
            readable.filter(|backup| ring.of(&backup.archive).is_ok()).cloned().collect();
        let Some(highest_readable) = readable.iter().map(|backup| backup.id.revision()).max()
        else {
            // No archive is readable. Return the likeliest, so that reading it tells the user which key is missing.
            // That is the one with the highest revision: a restore raises the revision, and an empty cluster's is low.
            let likeliest = listing.backups.iter().max_by_key(|backup| backup.id.revision());
            return Ok(likeliest.context("the store has no backup")?.archive.clone());
        };
        let archives: BTreeSet<_> = readable.iter().map(|backup| &backup.archive).collect();
        catalog.backups.retain(|backup| {
            // A restore raises the revision by `REVISION_JUMP`, far more than ordinary writes do. Half of that leaves
            // room for a restore of an earlier revision.
            let is_restored =
                backup.id.revision().saturating_sub(highest_readable) > REVISION_JUMP / 2;
            is_restored || archives.contains(&backup.archive)
        });
        let plan = |uid: String| {
            let reader = reader.narrowed(self.source(store, Some(&uid)));
            // A failed plan must not prevent choosing a UID, so every error becomes `NotFound`. For a `NewCluster`,
            // `select` then decides from the list of backups alone. `choose` plans again and reports the error.
            let as_not_found = |error| archive::Error::NotFound(format!("a plan: {error}"));
            async move { reader.plan(target).await.map_err(as_not_found) }
        };
        let any_uid = None;
        let judge = Judge::of(&catalog.backups, &[&overview]);
        let selecting = Box::pin(judge.select(
            &catalog,
            Winner::Last,
            target,
            any_uid,
            Purpose::NewCluster,
            plan,
        ));
        // The plan repeats a warning of the selection.
        let backup = match selecting.await? {
            Selection::Found(selected) => selected.backup,
            // Only the UID matters here. Planning in that archive will report the problem.
            Selection::Unusable { backup, .. } | Selection::TooEarly { oldest: backup } => *backup,
            Selection::Ambiguous { why } => bail!("{why}; choose one with --uid"),
            Selection::Nothing => {
                bail!("no cluster of this name has that backup; run `list` to see what is stored")
            }
        };
        Ok(ArchivePath::new(&self.args.namespace, &self.args.cluster, &backup.cluster_uid)?)
    }
}
