//! Turns the keys, prefixes and object names of the command line into the keys to compare.

use std::sync::Arc;

use archive_reader::{Keyspace, Selection};

use super::args::PutBackArgs;
use super::kubernetes::Kubernetes;
use super::left_out::LeftOut;
use super::revisions::Revisions;
use super::{dependents, revert};
use crate::reading::moment::blocking;
use crate::reading::selection::Selected;
use crate::reading::selection::objects::Naming;

/// What the user wants back.
pub(super) struct Wanted {
    /// What the command line names. An argument that matches no key is reported.
    pub arguments: Selected,
    /// The keys of those arguments, and with `--deleted` those of their dependents.
    pub selection: Selection,
    pub layout: Layout,
    /// Empty without `--deleted`.
    pub left_out: LeftOut,
}

/// How the preview lists the changes.
pub(super) enum Layout {
    Keys,
    /// Like `Keys`, for `--revert`.
    Reverted(Revisions),
    /// For `--deleted`, with a description of what its selection skips.
    Kinds(Option<String>),
    /// No selected key exists at the moment or now.
    NoMatch,
}

/// Adds the named objects to `selected`. With `--deleted` a search may have added them already, and their dependents
/// are looked up.
pub(super) async fn select(
    args: &PutBackArgs,
    keyspace: &Arc<Keyspace>,
    kubernetes: &Kubernetes,
    mut selected: Selected,
    naming: Naming,
) -> anyhow::Result<Wanted> {
    if !args.deleted {
        naming.check_other_prefixes(keyspace, args.choice.strict).await?;
        selected.named.extend(naming.learn(keyspace).await?.finish()?);
        selected.is_escaped = args.revert.is_some();
        let mut selection = selected.selection();
        if let Some(revisions) = args.revert {
            selection = revert::narrow(args, revisions, keyspace.clone(), selection).await?;
        }
        let layout = args.revert.map_or(Layout::Keys, Layout::Reverted);
        return Ok(Wanted { arguments: selected, selection, layout, left_out: LeftOut::default() });
    }
    if selected.named.is_empty() {
        selected.named = naming.learn(keyspace).await?.finish()?;
    }
    let (keyspace, kubernetes) = (keyspace.clone(), kubernetes.clone());
    let all_names = args.selection.objects.all_names()?;
    let (has_chosen_moment, is_strict) = (args.at.is_some(), args.choice.strict);
    blocking(move || {
        let (selection, skipped, containers) =
            dependents::select(&keyspace, &kubernetes, &selected.named, &all_names, is_strict)?;
        let mut left_out = if has_chosen_moment {
            LeftOut::default()
        } else {
            LeftOut::read(&keyspace, &kubernetes, &selection, &containers)?
        };
        left_out.unreadable = containers.unreadable;
        Ok(Wanted { arguments: selected, selection, layout: Layout::Kinds(skipped), left_out })
    })
    .await
}
