//! Finds the UID, its keys and the revision, by the rules of the operator that will restore them.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, bail};
use api::restore::REVISION_JUMP;
use api::selection::{Purpose, Selection};
use archive::{
    inventory::Listing, layout::ArchivePath, location::StoreUrl, store::Store, timeline::Moment,
};
use archive_reader::internal::with_directions;
use archive_reader::{ArchiveSource, Reader, RestorePlan, Scope, StoreSource, Target, Warning};
use encryption::Keys;

use super::args::ExportArgs;
use super::key_ring::{Flags, KeyRing};
use super::same_name::{NEVER_WRITTEN, Namesakes};
use crate::flags::config;
use crate::reading::moment::ChoiceArgs;
use crate::reading::opened::with_keys;

/// The data that the new cluster starts with.
pub(super) struct Chosen {
    pub url: StoreUrl,
    /// With [`Self::keys`].
    pub store: Arc<dyn Store>,
    /// Empty for unencrypted backups.
    pub keys: Keys,
    /// Of the chosen UID.
    pub reader: Reader,
    /// Of all UIDs of the name.
    pub listing: Listing,
    pub namesakes: Namesakes,
    pub plan: RestorePlan,
    pub warnings: Vec<String>,
}

/// The store, and the name that is looked for in it.
struct Search<'a> {
    args: &'a ExportArgs,
    url: &'a StoreUrl,
    store: Arc<dyn Store>,
}

pub(super) async fn choose(args: &ExportArgs, url: &StoreUrl) -> anyhow::Result<Chosen> {
    let flags = Flags::read(args)?;
    let choice = ChoiceArgs { backup: None, allow_inexact: args.allow_inexact };
    let target = choice.lenient(args.at.unwrap_or_default())?;
    let search = Search { args, url, store: url.open(config::store_timeouts()?).await? };
    let unkeyed = search.source(search.keyed(Keys::default()), args.uid.as_deref());
    let listing = unkeyed.names().await?.unwrap_or_default();
    let archives = listing.backups.iter().map(|one| &one.archive);
    let archives: BTreeSet<_> = archives.filter(|archive| unkeyed.selects(archive)).collect();
    let Some(first) = archives.first() else {
        let why = with_directions(unkeyed).why_empty().await;
        bail!("{why}; to see which clusters it holds, run `list` with only --store");
    };
    let mut ring = KeyRing::new(&flags, &args.key_id, &*search.store, &listing).await?;
    if !target.is_latest() {
        ring.add_removed(&flags, &args.key_id, &*search.store, &Reader::new(unkeyed)).await?;
    }
    let archive = match archives.len() {
        1 => (*first).clone(),
        _ => Box::pin(search.among_namesakes(&ring, &listing, target)).await?,
    };
    let keys = ring.of(&archive)?;
    let store = search.keyed(keys.clone());
    let reader = Reader::new(search.source(store.clone(), Some(archive.uid())));
    let mut plan = reader.plan(target).await?;
    if keys.is_empty() && plan.extensions.is_encrypted() {
        bail!("backup {} is encrypted; pass --escrow-key or --key-file", plan.manifest.id);
    }
    if args.wants_cluster() {
        choice.check(&plan)?;
    }
    let problem = ring.problem(&archive);
    if let Some(problem) = problem.as_ref().filter(|_| args.check) {
        bail!("{problem}; it opens only that of an older backup");
    }
    let with_all_keys = search.keyed(ring.all()?);
    let namesakes = Box::pin(Namesakes::of(&archive, &*with_all_keys, &listing)).await;
    if args.strict {
        refuse_doubts(args, &plan, &namesakes)?;
    }
    let warnings =
        plan.coded_warnings.iter().filter_map(|warning| reworded(&plan, &namesakes, warning));
    let warnings = warnings.chain(plan.inexact.clone()).chain(problem).collect();
    let is_pinned = target.backup.is_none() && matches!(target.moment, Some(Moment::Revision(_)));
    if args.wants_cluster() && !target.is_latest() && !is_pinned {
        use_backup_of_revision(&reader, &mut plan).await?;
    }
    Ok(Chosen { url: url.clone(), store, keys, reader, listing, namesakes, plan, warnings })
}

/// The plan's reader always has a UID, so it cannot tell whether the user has chosen that.
fn refuse_doubts(
    args: &ExportArgs,
    plan: &RestorePlan,
    namesakes: &Namesakes,
) -> anyhow::Result<()> {
    for doubt in plan.coded_warnings.iter().filter(|warning| warning.is_doubt()) {
        let Some(text) = reworded(plan, namesakes, doubt) else { continue };
        let is_of_other_uid = doubt.later.as_ref().is_some_and(|it| it.archive != plan.archive);
        let flag = match (is_of_other_uid, &args.uid) {
            (true, Some(_)) => continue,
            (true, None) => format!("--uid {}", plan.archive.uid()),
            (false, _) => format!("--at {}", plan.revision),
        };
        bail!(
            "--strict refuses this data: {text}. If you do want revision {}, pass {flag}",
            plan.revision
        );
    }
    Ok(())
}

/// Git may have created another cluster since the loss. The usual advice to add its key would be wrong, and if it never
/// had data there is nothing to say.
fn reworded(plan: &RestorePlan, namesakes: &Namesakes, warning: &Warning) -> Option<String> {
    match warning.later.as_ref().filter(|it| it.archive != plan.archive) {
        Some(other) if other.revision == NEVER_WRITTEN || namesakes.is_newer(&other.archive) => {
            None
        }
        Some(other) if other.flaw.is_some() => Some(format!(
            "another cluster of this name (UID {}, revision {}) has a backup that may be later, but is damaged or has \
             another key; its data is left out",
            other.archive.uid(),
            other.revision
        )),
        _ => Some(warning.text.clone()),
    }
}

/// The Cluster names only a revision. If several backups lead to it, the passwords must come from the one that the
/// operator will choose.
async fn use_backup_of_revision(reader: &Reader, plan: &mut RestorePlan) -> anyhow::Result<()> {
    let pinned = reader.plan(Target::new(None, Some(Moment::Revision(plan.revision)))).await?;
    if pinned.manifest.id != plan.manifest.id {
        *plan = pinned;
    }
    Ok(())
}

impl Search<'_> {
    fn keyed(&self, keys: Keys) -> Arc<dyn Store> {
        Arc::new(with_keys(self.store.clone(), keys))
    }

    fn source(&self, store: Arc<dyn Store>, uid: Option<&str>) -> StoreSource {
        let scope = Scope::new(Some(&self.args.namespace), Some(&self.args.cluster), uid);
        StoreSource::new(store, &self.url.to_string(), scope)
    }

    /// Leaves out the clusters with other keys, such as an empty one that Git has created. One that was restored from
    /// the others still counts, because it has their data and more.
    async fn among_namesakes(
        &self,
        ring: &KeyRing,
        listing: &Listing,
        target: Target,
    ) -> anyhow::Result<ArchivePath> {
        let store = self.keyed(ring.all()?);
        let reader = Reader::new(self.source(store.clone(), None));
        let mut catalog = if target.is_latest() {
            reader.overview_of(listing.clone()).await?.catalog
        } else {
            reader.catalog().await?
        };
        let opened = catalog.backups.iter().filter(|one| one.has_manifest());
        let opened: Vec<_> = opened.filter(|one| ring.of(&one.archive).is_ok()).cloned().collect();
        let Some(highest) = opened.iter().map(|one| one.id.revision()).max() else {
            // Reading it will say which key is missing.
            let likeliest = listing.backups.iter().max_by_key(|one| one.id.revision());
            return Ok(likeliest.context("the store has no backup")?.archive.clone());
        };
        let archives: BTreeSet<_> = opened.iter().map(|one| &one.archive).collect();
        catalog.backups.retain(|one| {
            let is_restored = one.id.revision().saturating_sub(highest) > REVISION_JUMP / 2;
            is_restored || archives.contains(&one.archive)
        });
        let plan = |uid: String| {
            let reader = reader.narrowed(self.source(store, Some(&uid)));
            // The selection then uses the list, and the plan for its UID reports the problem.
            let unplanned = |error| archive::Error::NotFound(format!("a plan: {error}"));
            async move { reader.plan(target).await.map_err(unplanned) }
        };
        let backup = match Box::pin(catalog.select(target, None, Purpose::NewCluster, plan)).await?
        {
            Selection::Found(selected) => selected.backup,
            Selection::Unusable { backup, .. } | Selection::TooEarly { oldest: backup } => *backup,
            Selection::Ambiguous { why } => bail!("{why}; choose one with --uid"),
            _ => bail!("no cluster of this name has that backup; run `list` to see what is stored"),
        };
        Ok(ArchivePath::new(&self.args.namespace, &self.args.cluster, &backup.cluster_uid)?)
    }
}
