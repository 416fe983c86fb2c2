//! `--revert`: finds the keys that some revisions have changed, and the version that each returns to.
//!
//! The comparison then treats them like the keys of a moment, unless a client has written them since.

use std::sync::Arc;

use anyhow::{Context, ensure};
use archive_reader::{
    ByFolder, Code, Entries, Event, Keyspace, Kind, Selection, Sorter, ValueHasher, Warning,
    may_have_jumped,
};
use etcd::MemberClient;
use snapshot::Record;
use tokio::sync::mpsc;

use super::args::PutBackArgs;
use super::kubernetes::Kubernetes;
use super::past::Past;
use super::revisions::Revisions;
use super::undo::{Undo, Version, Walk};
use super::unstored::replay;
use crate::reading::moment::blocking;
use crate::reading::opened::temporary_folder;
use crate::terminal::output::{self, counted};

/// The keys and prefixes that are read in the running etcd, each with its own requests.
const MOST_PARTS: usize = 200;
/// A deletion within this many revisions may belong to the same mistake.
const SOON: u64 = 100;

/// `V` has every stored version of the keys, and their later creations: first collected, then sorted.
pub(super) struct Revert<V = Entries> {
    revisions: Revisions,
    only_deletions: bool,
    has_deletions: bool,
    versions: V,
    /// The deleted objects whose last version cannot be read.
    unreadable: u64,
    /// Why some later changes are not known.
    unknown: Option<String>,
}

/// Narrows the selection to few prefixes that have all reverted keys, so that the rest of etcd is not read.
pub(super) async fn narrow(
    args: &PutBackArgs,
    revisions: Revisions,
    keyspace: Arc<Keyspace>,
    selection: Selection,
) -> anyhow::Result<Selection> {
    let only_deletions = args.only_deletions;
    let description = format!("{selection:?} {revisions} {only_deletions} {}", args.overwrite);
    blocking(move || {
        let mut changed = ByFolder::default();
        keyspace.records(&selection, |record| {
            if revisions.contains(record.mod_revision) && (record.is_deletion || !only_deletions) {
                changed.count(record.key, Kind::Changed);
            }
            Ok(())
        })?;
        let (mut keys, mut prefixes) = (Vec::new(), Vec::new());
        for part in changed.finish(MOST_PARTS) {
            if part.is_key { &mut keys } else { &mut prefixes }.push(part.start().to_vec());
        }
        ensure!(
            keys.len() + prefixes.len() > 0,
            "{} did not {} any of the selected keys; see `history --summary`",
            revisions.name(),
            if only_deletions { "delete" } else { "change" }
        );
        Ok(Selection::new(keys, prefixes).filtered(description, move |key| selection.contains(key)))
    })
    .await
}

impl Revert<Sorter> {
    pub async fn read(
        args: &PutBackArgs,
        revisions: Revisions,
        past: &Past,
        selection: &Selection,
        kubernetes: &Kubernetes,
        hasher: &Arc<ValueHasher>,
    ) -> anyhow::Result<Self> {
        let (keyspace, keys) = (past.keyspace.clone(), selection.clone());
        let (kubernetes, hasher) = (kubernetes.clone(), hasher.clone());
        let (versions, has_deletions) = blocking(move || {
            let (mut versions, mut has_deletions) = (Sorter::default(), false);
            keyspace.records(&keys, |record| {
                let version = Version::stored(&record, &kubernetes, &hasher)?;
                has_deletions |= revisions.contains(record.mod_revision) && version.is_going();
                versions.push(&record.key, &version.encode())
            })?;
            Ok((versions, has_deletions))
        })
        .await?;
        // `--allow-inexact` may have shortened the plan.
        let (revisions, only_deletions) =
            (Revisions { last: past.plan.revision, ..revisions }, args.only_deletions);
        Ok(Self {
            revisions,
            only_deletions,
            has_deletions,
            versions,
            unreadable: 0,
            unknown: None,
        })
    }

    /// A missing key may have been created and deleted again. The store shows that as far as it goes, and etcd after that.
    pub async fn find_later_creations(
        &mut self,
        Past { opened, plan, .. }: &Past,
        selection: &Selection,
        client: &MemberClient,
        live: u64,
    ) -> anyhow::Result<()> {
        if !self.has_deletions {
            return Ok(());
        }
        let mut following = 0_u64;
        let mut note = |record: Record| {
            let is_soon = record.mod_revision <= live.min(plan.revision + SOON);
            following +=
                u64::from(record.is_deletion && is_soon && selection.contains(&record.key));
            let is_creation = Kind::of(&record) == Kind::Created && record.mod_revision <= live;
            if is_creation && selection.contains(&record.key) {
                self.versions.push(&record.key, &Version::later(&record).encode())?;
            }
            anyhow::Ok(())
        };
        let (folder, (sender, mut events)) = (temporary_folder()?, mpsc::channel(1));
        let reading =
            opened.reader.history(selection, [Some(plan), None], folder.path(), &|_, _| {}, sender);
        let (unknown, mut stored) = (&mut self.unknown, plan.revision);
        let collecting = async {
            while let Some(event) = events.recv().await {
                match event {
                    Event::Changes(changes) => {
                        changes.into_iter().try_for_each(|(record, _)| note(record))?;
                    }
                    Event::Reading { revisions, .. } => stored = *revisions.end(),
                    Event::Compacted(gap) if !may_have_jumped(&gap) => {
                        *unknown = Some(format!(
                            "revisions {} to {} are not stored",
                            gap.start(),
                            gap.end()
                        ));
                    }
                    Event::Damaged(problem) | Event::Inaccessible(problem) => {
                        *unknown = Some(problem);
                    }
                    Event::Compacted(_) | Event::Restored => {}
                }
            }
            anyhow::Ok(())
        };
        tokio::try_join!(async { Ok(reading.await?) }, collecting)?;
        if let Err(error) = Box::pin(replay(client, stored, live, note)).await {
            *unknown =
                Some(format!("the changes after revision {stored} are not stored, and {error}"));
        }
        if following > 0 {
            output::warn(format!(
                "this leaves out {} with the same prefix just after revision {}; see `history --summary`",
                counted(following, "deletion"),
                plan.revision
            ));
        }
        Ok(())
    }

    pub fn sorted(self) -> anyhow::Result<Revert> {
        let Self { revisions, only_deletions, has_deletions, versions, unreadable, unknown } = self;
        let versions = versions.finish()?.entries()?;
        Ok(Revert { revisions, only_deletions, has_deletions, versions, unreadable, unknown })
    }
}

impl Revert {
    /// What the revisions did to this key, if anything. Keys must come in order.
    pub fn take(&mut self, key: &[u8]) -> anyhow::Result<Option<Undo>> {
        let mut walk = Walk::new(self.revisions, self.only_deletions);
        while self.versions.next_key().is_some_and(|next| next <= key) {
            let (own, bytes) = self.versions.next().context("a temporary file is damaged")??;
            if own == key {
                walk.see(Version::decode(&bytes)?);
            }
        }
        let Some(undo) = walk.undo else { return Ok(None) };
        self.unreadable += u64::from(undo.may_return_terminating());
        Ok(Some(undo))
    }

    /// Call this after the last key.
    pub fn doubts(self) -> Vec<Warning> {
        let unreadable = (self.unreadable > 0).then(|| {
            format!(
                "cannot read {}, so each returns as it was last stored, even if its deletion had begun; pass \
                 --encryption-config",
                counted(self.unreadable, "deleted object")
            )
        });
        let unknown = self.unknown.map(|why| {
            format!("a key that was deleted again on purpose may return, because {why}")
        });
        unreadable
            .into_iter()
            .chain(unknown)
            .map(|text| Warning::new(Code::PartlyUndone, text))
            .collect()
    }
}
