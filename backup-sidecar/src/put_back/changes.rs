//! Works out what the command would change in the running etcd. Writes nothing.

use anyhow::{bail, ensure};
use archive_reader::{RestorePlan, Warning, show_key};
use etcd::MemberClient;

use super::args::PutBackArgs;
use super::comparison::{self, Comparison, Request};
use super::destination::Destination;
use super::identity::has_same_id;
use super::kubernetes::Kubernetes;
use super::leases::Leases;
use super::live::READ_TIMEOUT;
use super::past::Past;
use super::preview::{Remembered, Token};
use super::report::Layout;
use super::review::{self, Reviewed, Rules};
use super::wanted::Wanted;
use crate::reading::selection::objects::hint;
use crate::terminal::output;

pub(super) struct Changes {
    pub reviewed: Reviewed,
    pub layout: Layout,
    pub leased: Leases,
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
        let found = comparison::find(keyspace.clone(), plan.revision, &client, request).await?;
        check_matches(&found, plan)?;
        let layout = if found.has_match { layout } else { Layout::NoMatch };
        let mut reviewed = if found.has_objects {
            let rules = Rules {
                selection,
                at: plan.revision,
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
        warnings.append(&mut reviewed.warnings);
        warnings.extend(found.leased.warning());
        Ok(Self {
            reviewed,
            layout,
            leased: found.leased,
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

/// A key that never existed is a typing error. A prefix may be empty on purpose.
fn check_matches(found: &Comparison, plan: &RestorePlan) -> anyhow::Result<()> {
    let revision = plan.revision;
    for prefix in &found.unmatched_prefixes {
        output::warn(format!(
            "no key begins with \"{prefix}\", either at revision {revision} or now (prefixes do not take wildcards)"
        ));
    }
    let when = format!("at revision {revision} or now");
    if let Some(named) = found.unmatched_objects.0.iter().find(|named| named.is_required) {
        bail!("{}", named.not_found(&when));
    }
    found.unmatched_objects.warn(&when);
    match found.unmatched_keys.first() {
        Some(key) => bail!(
            "there is no key \"{}\", either at revision {revision} or now; see `history`, or pass --prefix for a \
             prefix{}",
            show_key(key),
            hint(key)
        ),
        None => Ok(()),
    }
}
