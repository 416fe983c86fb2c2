//! Works out which states a store holds, from the names of its files as docs/archive-format.md describes them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{folders::files, keyring::Held};
use crate::ledger::{Ledger, StateId, Time};

/// A backup, or a piece of the log with at least one change.
#[derive(Clone, Debug, PartialEq)]
pub struct Object {
    /// The manifest or the piece, relative to the cluster's folder.
    pub path: String,
    pub uid: String,
    pub kind: Kind,
    /// The last state that it holds.
    pub state: StateId,
    pub key: Option<String>,
    /// Whether a backup was stored with attachments.
    pub has_files: bool,
    /// When the tester first saw it in any store.
    pub seen: Time,
    /// Whether its files, and the file that describes a piece's run, are as they were written.
    pub is_intact: bool,
    /// Whether it cannot be used. A piece may be usable without the file of its run.
    pub is_broken: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    Backup { id: String },
    Piece { first: i64 },
}

impl Object {
    pub fn id(&self) -> Option<&str> {
        match &self.kind {
            Kind::Backup { id } => Some(id),
            Kind::Piece { .. } => None,
        }
    }
}

#[derive(Clone, Default)]
pub struct Contents {
    /// Oldest first.
    pub objects: Vec<Object>,
    pub files: Vec<String>,
}

/// The original states that intact objects lead to.
#[derive(Default)]
pub struct Reach {
    pub all: BTreeSet<StateId>,
    /// Those that the log leads to, whether or not a backup has them too.
    pub logged: BTreeSet<StateId>,
}

impl Contents {
    pub fn backups(&self) -> Vec<&Object> {
        self.objects.iter().filter(|it| it.id().is_some()).collect()
    }

    pub fn has_intact(&self, path: &str) -> bool {
        self.objects.iter().any(|it| it.path == path && it.is_intact)
    }

    /// The latest state of which there is any sign, usable or not.
    pub fn latest(&self) -> Option<StateId> {
        self.objects.last().map(|it| it.state)
    }

    /// Whether one UID has the data of several etcds. A revision may then need `--backup`.
    pub fn mixes_histories(&self, ledger: &Ledger) -> bool {
        let branches: BTreeSet<_> =
            self.objects.iter().map(|it| (&it.uid, ledger.branch(it.state))).collect();
        branches.len() > branches.iter().map(|it| it.0).collect::<BTreeSet<_>>().len()
    }

    /// Whether a UID's backup with the highest revision is followed by data of another etcd.
    pub fn outranks_a_later_etcd(&self, ledger: &Ledger) -> bool {
        let backups = self.backups();
        self.objects.iter().any(|later| {
            let own = backups.iter().filter(|it| it.uid == later.uid);
            own.max_by_key(|it| it.id()).is_some_and(|highest| {
                later.state > highest.state
                    && ledger.branch(later.state) != ledger.branch(highest.state)
            })
        })
    }

    /// Whether `latest` starts from the last backup that was taken, and that backup's UID has the latest state.
    /// Otherwise the manual calls it inexact.
    pub fn leads_to_latest(&self, ledger: &Ledger) -> bool {
        let backups = self.backups();
        let Some(last) = backups.last() else { return false };
        let is_higher = |it: &Object| {
            it.uid == last.uid && ledger[it.state].revision > ledger[last.state].revision
        };
        let mut later = self.objects.iter().filter(|it| it.state > last.state);
        // Of two backups with the same state, either may count as the newer one.
        let equal = backups.iter().filter(|it| it.state == last.state);
        !backups.iter().any(|it| is_higher(it))
            && later.all(|it| equal.clone().all(|backup| backup.uid == it.uid))
    }

    /// Whether several UIDs have this state. A revision then needs `--uid`.
    pub fn has_twice(&self, ledger: &Ledger, state: StateId) -> bool {
        let state = ledger.original(state);
        let uids: BTreeSet<_> = self.objects.iter().map(|it| &it.uid).collect();
        // A backup also has the revisions before its own.
        let has = |it: &Object| {
            ledger.writes(0, it.state).iter().any(|it| it.0 == state)
                || ledger.original(it.state) == state
        };
        uids.into_iter()
            .filter(|uid| self.objects.iter().any(|it| it.uid == **uid && has(it)))
            .count()
            > 1
    }

    /// Whether the objects differ in their keys, or in being encrypted.
    pub fn mixes_keys(&self) -> bool {
        self.objects.windows(2).any(|pair| pair[0].key != pair[1].key)
    }

    /// Whether there is any sign of this state.
    pub fn mentions(&self, ledger: &Ledger, state: StateId) -> bool {
        self.mentioned_by(ledger, state, i64::MAX)
    }

    /// The same, among the objects that were stored by this time.
    pub fn mentioned_by(&self, ledger: &Ledger, state: StateId, time: i64) -> bool {
        self.objects.iter().filter(|it| it.seen.right <= time).any(|it| match it.kind {
            Kind::Backup { .. } => it.state == state,
            Kind::Piece { first } => ledger.writes(first, it.state).iter().any(|it| it.1 == state),
        })
    }

    /// Whether an object is dated clearly before an earlier one, which in turn is dated after `time`.
    pub fn shows_clock_set_back(&self, time: i64) -> bool {
        let is_before = |late: &Object, early: &Object| {
            late.seen.right > early.seen.right && late.seen.shown < early.seen.shown - 60_000
        };
        let mut early = self.objects.iter().filter(|it| it.is_intact && it.seen.shown >= time);
        early.any(|early| self.objects.iter().any(|late| late.is_intact && is_before(late, early)))
    }

    /// What a reader with these keys can restore.
    pub fn reach(&self, ledger: &Ledger, keys: &Held) -> Reach {
        self.reach_with(ledger, |it| it.is_intact && keys.opens(it.key.as_ref()))
    }

    /// What a reader can restore with all keys, or without any.
    pub fn full_reach(&self, ledger: &Ledger, all: &Held) -> Reach {
        let mut reach = self.reach(ledger, all);
        let plain = self.reach(ledger, &Held::default());
        reach.all.extend(plain.all);
        reach.logged.extend(plain.logged);
        reach
    }

    pub fn reach_with(&self, ledger: &Ledger, is_usable: impl Fn(&Object) -> bool) -> Reach {
        let mut known = BTreeSet::new();
        let mut writes = BTreeSet::new();
        for it in self.objects.iter().filter(|it| is_usable(it)) {
            match it.kind {
                Kind::Backup { .. } => drop(known.insert((&it.uid, ledger.original(it.state)))),
                Kind::Piece { first } => {
                    let found = ledger.writes(first, it.state).into_iter();
                    writes.extend(found.map(|(before, after)| (after, before, &it.uid)));
                }
            }
        }
        let mut logged = BTreeSet::new();
        for (after, before, uid) in writes {
            if known.contains(&(uid, before)) {
                known.insert((uid, after));
                logged.insert(after);
            }
        }
        Reach { all: known.into_iter().map(|it| it.1).collect(), logged }
    }
}

/// What the tester remembers about files. A file has the same path in both stores.
#[derive(Default)]
pub struct Catalog {
    objects: BTreeMap<String, Object>,
    /// Paths with the content that the tester gave them.
    pub damaged: BTreeSet<(String, Vec<u8>)>,
}

impl Catalog {
    /// Must be called before another etcd takes over, because a new file is attributed to the latest state with its
    /// revision.
    pub fn scan(&mut self, cluster: &Path, ledger: &Ledger, now: Time) -> Result<Contents> {
        // A listing that runs during a merge can miss both the old pieces and the new one.
        loop {
            let listed = files(cluster);
            let objects: Result<Vec<_>> = listed
                .iter()
                .map(|path| self.object(cluster, path, &listed, ledger, now))
                .collect();
            if files(cluster) == listed {
                let mut objects: Vec<_> = objects?.into_iter().flatten().collect();
                objects.sort_by_key(|it| (it.state, it.seen.right));
                return Ok(Contents { objects, files: listed });
            }
        }
    }

    fn object(
        &mut self,
        cluster: &Path,
        path: &str,
        listed: &[String],
        ledger: &Ledger,
        now: Time,
    ) -> Result<Option<Object>> {
        let Some((folder, _)) = path.rsplit_once('/') else { return Ok(None) };
        let beside = |start: &str| {
            let start = format!("{folder}/{start}");
            listed.iter().find(|it| it.starts_with(&start) && !it.contains('#'))
        };
        if !self.objects.contains_key(path) {
            let Some((kind, revision)) = parse(path) else { return Ok(None) };
            let (key, has_files) = match kind {
                Kind::Backup { .. } => {
                    let manifest: Value = serde_json::from_slice(&fs::read(cluster.join(path))?)?;
                    let key = manifest["encryption"]["key"].as_str().map(str::to_owned);
                    (key, manifest["attachments"].is_object())
                }
                Kind::Piece { .. } => (self.key_of_run(folder, beside("run-")), false),
            };
            // A merged piece may be of an etcd that no longer runs.
            let mut earlier = self.objects.values().filter(|it| it.path.starts_with(folder));
            let merged = earlier.find(|it| ledger[it.state].revision == revision);
            let state =
                merged.map(|it| it.state).or(ledger.find(|it| it.revision == revision).pop());
            let state = state.with_context(|| format!("etcd never had the revision of {path}"))?;
            let uid = path.split('/').next().unwrap_or_default().to_owned();
            let object = Object {
                path: path.into(),
                uid,
                kind,
                state,
                key,
                has_files,
                seen: now,
                is_intact: true,
                is_broken: false,
            };
            self.objects.insert(path.into(), object);
        }
        let mut object = self.objects[path].clone();
        let companion = beside(if object.id().is_some() { "data." } else { "run" });
        object.is_intact = self.is_intact(cluster, path)
            && companion.is_some_and(|it| self.is_intact(cluster, it));
        object.is_broken =
            if object.id().is_some() { !object.is_intact } else { !self.is_intact(cluster, path) };
        Ok(Some(object))
    }

    /// The run's own file may have been deleted, but then an earlier piece tells.
    fn key_of_run(&self, folder: &str, file: Option<&String>) -> Option<String> {
        let named = file.and_then(|it| it.rsplit_once("run-")?.1.strip_suffix(".json"));
        let earlier = self.objects.values().find(|it| it.path.starts_with(folder));
        named.map(str::to_owned).or_else(|| earlier?.key.clone())
    }

    pub fn is_intact(&self, cluster: &Path, path: &str) -> bool {
        let file = cluster.join(path);
        fs::metadata(&file).is_ok_and(|it| it.permissions().mode() & 0o400 != 0)
            && fs::read(file).is_ok_and(|bytes| !self.damaged.contains(&(path.into(), bytes)))
    }
}

/// The highest revision in the names of a cluster's manifests and pieces.
pub fn highest_revision(cluster: &Path) -> i64 {
    files(cluster).iter().filter_map(|it| parse(it)).map(|it| it.1).max().unwrap_or_default()
}

pub fn has_changes(piece: &Path) -> bool {
    piece.to_str().and_then(|it| parse(it.split_once("/kv/")?.1)).is_some()
}

/// The kind and the last revision of a manifest, or of a piece with changes.
fn parse(path: &str) -> Option<(Kind, i64)> {
    let hex = |text| i64::from_str_radix(text, 16).ok();
    // A file has a `#` in its name while it is being written.
    let parts: Vec<_> = path.split('/').filter(|it| !it.contains('#')).collect();
    match parts[..] {
        [_, "snapshots", start, name] => {
            let revision = name.strip_prefix("manifest-")?.strip_suffix(".json")?;
            Some((Kind::Backup { id: format!("{revision}-{start}") }, hex(revision)?))
        }
        [_, "log", _, name] => {
            let mut numbers = name.split('-');
            let first = hex(numbers.next()?)?;
            let last = hex(numbers.next()?)?;
            (first <= last).then_some((Kind::Piece { first }, last))
        }
        _ => None,
    }
}
