//! Works out what the command would change in the running etcd. Writes nothing.

use std::collections::HashSet;
use std::sync::Arc;

use anyhow::{bail, ensure};
use archive_reader::{RestorePlan, Selection, Sorted, ValueHasher, Warning, show_key};
use etcd::MemberClient;

use super::args::PutBackArgs;
use super::comparison::{self, Comparison, Request};
use super::destination::Destination;
use super::difference::Difference;
use super::findings::Findings;
use super::identity::has_same_id;
use super::kubernetes::{Id, Kubernetes};
use super::leases::Leases;
use super::live::READ_TIMEOUT;
use super::past::Past;
use super::preview::{Remembered, Token};
use super::revert::Revert;
use super::review::{self, Reviewed, Rules};
use super::revisions::Revisions;
use super::wanted::{Layout, Wanted};
use crate::reading::selection::objects::hint;
use crate::terminal::output;

pub(super) struct Changes {
    pub reviewed: Reviewed,
    pub layout: Layout,
    pub leased: Leases,
    /// The keys that the reverted revisions have changed, and that stay as they are.
    pub left_alone: Findings,
    /// Stands for exactly these changes.
    pub token: Token,
    /// Whether `--yes` is tied to an earlier preview. That preview had the same token.
    pub was_previewed: bool,
    /// Where the token is kept for the next run.
    pub remembered: Remembered,
    /// Why the running etcd may be a different cluster, judging by IDs and by its data.
    pub cluster_mismatch: Option<String>,
    /// Includes [`Past::warnings`]. They are not printed yet.
    pub warnings: Vec<Warning>,
}

impl Changes {
    /// Fails if `--yes` is tied to a preview that showed other changes.
    pub async fn find(
        args: &PutBackArgs,
        destination: &Destination,
        past: &Past,
        wanted: Wanted,
        kubernetes: Kubernetes,
    ) -> anyhow::Result<Self> {
        let Past { opened, plan, keyspace, .. } = past;
        let Wanted { arguments, selection, layout, left_out } = wanted;
        let remembered = Remembered::of(plan, destination.cluster_id(), &selection, args.no_delete);
        let earlier_token = args.preview.or_else(|| remembered.read().filter(|_| args.yes));
        let client = destination.reconnect().await?;
        let live = compared_revision(&client, plan, earlier_token).await?;
        let mut warnings = past.warnings.clone();
        // Those warnings offer moments, which would lie in the middle of the deletion too.
        if past.dying.is_none() {
            warnings.extend(Box::pin(left_out.warnings(opened, plan, &client)).await?);
        }
        let mut request = Request::new(selection.clone(), live, args.no_delete, opened.is_quiet);
        request.look_for(arguments);
        request.is_thorough = args.settle;
        request.skips_leased = args.skip_leased;
        request.overwrites = args.overwrite;
        let hasher = Arc::new(ValueHasher::new()?);
        if let Some(revisions) = args.revert {
            let reading = Revert::read(args, revisions, past, &selection, &kubernetes, &hasher);
            let mut revert = Box::pin(reading).await?;
            if !args.overwrite {
                Box::pin(revert.find_later_creations(past, &selection, &client, live)).await?;
            }
            request.revert = Some(revert.sorted()?);
        }
        let finding = comparison::find(keyspace.clone(), plan.revision, &client, hasher, request);
        let mut found = Box::pin(finding).await?;
        check_matches(&found, plan, args.revert)?;
        let layout = if found.has_match { layout } else { Layout::NoMatch };
        let mut reviewed = if found.has_objects {
            let rules = Rules {
                selection: match args.revert {
                    Some(_) => changed_keys(selection, &mut found.differences)?,
                    None => selection,
                },
                at: args.revert.map_or(plan.revision, |revisions| revisions.first - 1),
                live,
                only_missing: args.no_delete,
                settles: args.settle,
                has_one_config: args.at_rest.encryption_config.len() == 1,
            };
            Box::pin(review::review(
                keyspace.clone(),
                &client,
                found.differences,
                kubernetes,
                rules,
            ))
            .await?
        } else {
            Reviewed::plain(found.differences, kubernetes, args.settle)?
        };

        let token = Token::new(plan.revision, live, &mut reviewed.differences)?;
        ensure!(
            earlier_token.is_none_or(|earlier| earlier == token),
            "the changes are no longer those of the preview; run it without --yes to see them"
        );
        let mut cluster_mismatch = past.cluster_mismatch.clone();
        if cluster_mismatch.is_none()
            && found.has_other_history
            && has_same_id(plan, &destination.member)
        {
            cluster_mismatch = Some(format!(
                "{} has the backup's cluster ID but different data at the same revisions: it has been restored, or is \
                 a different cluster",
                destination.member.url
            ));
        }
        warnings.append(&mut found.doubts);
        warnings.append(&mut reviewed.warnings);
        warnings.extend(found.leased.warning());
        Ok(Self {
            reviewed,
            layout,
            leased: found.leased,
            left_alone: found.left_alone,
            token,
            was_previewed: earlier_token.is_some(),
            remembered,
            cluster_mismatch,
            warnings,
        })
    }
}

/// The revision of the running etcd that is compared: that of the preview, or the current one.
async fn compared_revision(
    client: &MemberClient,
    plan: &RestorePlan,
    token: Option<Token>,
) -> anyhow::Result<u64> {
    let Some(Token { at, live, .. }) = token else {
        return Ok(client.moment(READ_TIMEOUT).await?.revision);
    };
    output::note(format!(
        "making only the changes of the preview, which saw etcd at revision {live}; run it without --yes for a new one"
    ));
    ensure!(
        at == plan.revision,
        "the preview was for revision {at}, and --at now means revision {}; pass --at {at}, or run it without --yes \
         for a new preview",
        plan.revision
    );
    Ok(live)
}

/// Narrows the selection to the keys that differ. `--revert` resets no others.
fn changed_keys(selection: Selection, differences: &mut Sorted) -> anyhow::Result<Selection> {
    let all = Difference::all(differences)?.filter(|it| !it.as_ref().is_ok_and(|it| it.is_kept));
    let ids: HashSet<_> = all.map(|it| it.map(|it| Id::of(it.key))).collect::<Result<_, _>>()?;
    Ok(selection.filtered("the reverted keys".into(), move |key| ids.contains(&Id::of(key))))
}

/// A key that never existed is a typing error. A prefix may be empty on purpose.
fn check_matches(
    found: &Comparison,
    plan: &RestorePlan,
    reverted: Option<Revisions>,
) -> anyhow::Result<()> {
    let (either, when) = match reverted {
        Some(revisions) => ("", format!("among the changes of {}", revisions.name())),
        None => (", either", format!("at revision {} or now", plan.revision)),
    };
    for prefix in &found.unmatched_prefixes {
        output::warn(format!(
            "no key begins with \"{prefix}\"{either} {when} (prefixes do not take wildcards)"
        ));
    }
    if let Some(named) = found.unmatched_objects.0.iter().find(|named| named.is_required) {
        bail!("{}", named.not_found(&when));
    }
    found.unmatched_objects.warn(&when);
    match found.unmatched_keys.first() {
        Some(key) => bail!(
            "there is no key \"{}\"{either} {when}; see `history`, or pass --prefix for a prefix{}",
            show_key(key),
            hint(key)
        ),
        None => Ok(()),
    }
}
