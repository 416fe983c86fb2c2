//! Explores every state of a small etcd and its backups within eight steps, and compares what is reported with the truth.
//!
//! The decisions are the product's. The order in which they are asked mirrors the sidecar's `backup` module, whose
//! command-line tests also show that `prune` keeps each unsettled history.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests fail by panicking")]

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::rc::Rc;

use archive::base::digest::Digest;
use archive::formats::layout::BackupId;
use archive::formats::lineage::Lineage;
use archive::formats::manifest::{Fingerprints, LiveKey};
use archive_reader::{Sample, Thresholds, verdict_by_origin};
use jiff::Timestamp;
use snapshot::Record;

const STEPS: usize = 8;
/// Seeding ends at revision 3, so it passes one threshold and not the other.
const THRESHOLDS: Thresholds = Thresholds { long_history: 7, first_revisions: 2 };
/// The keys that `lineage.sample` covers.
const FIRST_KEYS: usize = 1;
const SEEDS: [u64; 2] = [0, 1];

#[derive(Clone, Copy, Debug)]
enum Step {
    Seed,
    Edit,
    Add,
    Delete,
    Compact,
    BackUp,
    RestartEmpty,
    /// To the time of a backup. Unlike a restore, this keeps the cluster ID.
    RevertDisk(usize),
    Restore(usize),
    RestoreRaised(usize),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Change {
    key: u64,
    /// `None` for a deletion.
    value: Option<u64>,
    created: u64,
    modified: u64,
}

/// All that a reader can see.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Etcd {
    id: usize,
    changes: Vec<Change>,
    revision: u64,
    compacted: u64,
    is_raised: bool,
}

impl Etcd {
    fn at(&self, revision: u64) -> Vec<Change> {
        let changes = self.changes.iter().filter(|it| it.modified <= revision);
        let mut last = Vec::<Change>::new();
        for change in changes {
            last.retain(|it| it.key != change.key);
            last.extend(change.value.map(|_| *change));
        }
        last
    }

    fn live(&self) -> Vec<Change> {
        self.at(self.revision)
    }

    fn created(&self, key: u64) -> Option<u64> {
        self.changes.iter().rfind(|it| it.key == key).and_then(|it| it.value.and(Some(it.created)))
    }

    fn write(&mut self, key: u64, value: Option<u64>) {
        self.revision += 1;
        let created = value.map_or(0, |_| self.created(key).unwrap_or(self.revision));
        self.changes.push(Change { key, value, created, modified: self.revision });
    }

    fn compact(&mut self) {
        (self.changes, self.compacted) = (self.live(), self.revision);
    }

    fn first_keys(&self, revision: u64) -> Vec<Change> {
        let mut keys = self.at(revision);
        keys.sort_by_key(|it| it.key);
        keys.truncate(FIRST_KEYS);
        keys
    }

    /// Whether more than half of the other's keys have a value that this etcd shows no sign of.
    fn lacks_most_of(&self, other: &Self) -> bool {
        let has = |it: &Change| self.changes.iter().any(|c| (c.key, c.value) == (it.key, it.value));
        let keys = other.live();
        2 * keys.iter().filter(|it| !has(it)).count() > keys.len()
    }

    /// Whether writes could have turned the keys of `earlier` into the present ones.
    fn could_follow(&self, earlier: &Self) -> bool {
        let fits = |it: &Change| {
            it.created > earlier.revision
                || it.modified > earlier.revision && earlier.created(it.key) == Some(it.created)
                || earlier.live().contains(it)
        };
        let has_other_past =
            self.compacted <= earlier.revision && self.at(earlier.revision) != earlier.live();
        self.id == earlier.id
            && self.revision >= earlier.revision
            && self.live().iter().all(fits)
            && !has_other_past
    }
}

/// What the product reads from one etcd.
struct Evidence {
    sample: Sample,
    keys: Vec<LiveKey>,
    fingerprints: Fingerprints,
}

fn live_keys(changes: &[Change]) -> Vec<LiveKey> {
    let key = |it: &Change| LiveKey {
        name: it.key.to_be_bytes().into(),
        create_revision: it.created,
        mod_revision: it.modified,
        value: it.value.map(|value| Digest::of(&value.to_be_bytes())),
    };
    changes.iter().map(key).collect()
}

impl Evidence {
    fn of(etcd: &Etcd) -> Self {
        let mut sample = Sample::default();
        for change in &etcd.changes {
            sample.add(&Record {
                key: change.key.to_be_bytes().into(),
                value: change.value.unwrap_or(0).to_be_bytes().into(),
                create_revision: change.created,
                mod_revision: change.modified,
                is_deletion: change.value.is_none(),
                ..Record::default()
            });
        }
        let keys = live_keys(&etcd.live());
        (sample.keys, sample.was_restored) = (keys.len() as u64, etcd.is_raised);
        let fingerprints = Fingerprints::of(&keys, u64::MAX, |it| Some(Digest::of(it))).unwrap();
        Self { sample, keys, fingerprints }
    }
}

/// What has really happened since the last backup.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Truth {
    RanOn,
    Emptied,
    WentBackTo(usize),
}

struct Backup {
    etcd: Etcd,
    evidence: Rc<Evidence>,
    lineage: Lineage,
    /// The backups whose data an empty restart has lost.
    lost: Vec<usize>,
}

#[derive(Clone)]
struct World {
    etcd: Etcd,
    truth: Truth,
    backups: Vec<Rc<Backup>>,
    steps: Vec<Step>,
}

fn id(number: usize) -> BackupId {
    BackupId::new(number as u64, Timestamp::UNIX_EPOCH)
}

impl World {
    fn next_steps(&self) -> Vec<Step> {
        use Step::{
            Add, BackUp, Compact, Delete, Edit, RestartEmpty, Restore, RestoreRaised, RevertDisk,
            Seed,
        };
        // Only a backup reports anything.
        if self.steps.len() + 1 == STEPS {
            return self.backups.first().map(|_| BackUp).into_iter().collect();
        }
        let back =
            (0..self.backups.len()).flat_map(|n| [RevertDisk(n), Restore(n), RestoreRaised(n)]);
        [Seed, Edit, Add, Delete, Compact, BackUp, RestartEmpty].into_iter().chain(back).collect()
    }

    fn take(
        &mut self,
        step: Step,
        cache: &mut HashMap<Etcd, Rc<Evidence>>,
    ) -> Result<(), &'static str> {
        self.steps.push(step);
        let (etcd, backups) = (&mut self.etcd, self.backups.len());
        // Users never write the same twice.
        let unique = 1000 * (etcd.revision + 1000 * backups as u64);
        match step {
            Step::Seed => {
                for key in SEEDS {
                    if etcd.created(key).is_none() {
                        etcd.write(key, Some(0));
                    }
                }
            }
            Step::Edit => etcd.live().iter().for_each(|it| etcd.write(it.key, Some(unique))),
            Step::Add => (unique..unique + 3).for_each(|key| etcd.write(key, Some(unique))),
            Step::Delete => {
                etcd.live().iter().rev().take(3).for_each(|it| etcd.write(it.key, None));
            }
            Step::Compact => etcd.compact(),
            Step::BackUp => {
                let evidence =
                    cache.entry(etcd.clone()).or_insert_with(|| Evidence::of(etcd).into());
                return self.back_up(evidence.clone());
            }
            Step::RestartEmpty => {
                *etcd = Etcd { id: etcd.id, revision: 1, ..Etcd::default() };
                self.truth = Truth::Emptied;
            }
            Step::RevertDisk(number) | Step::Restore(number) | Step::RestoreRaised(number) => {
                *etcd = self.backups[number].etcd.clone();
                self.truth = Truth::WentBackTo(number);
                if !matches!(step, Step::RevertDisk(_)) {
                    etcd.id = backups;
                }
                if matches!(step, Step::RestoreRaised(_)) {
                    (etcd.revision, etcd.is_raised) = (100 * backups as u64, true);
                    etcd.compact();
                }
            }
        }
        Ok(())
    }

    fn continues(&self, last: &Backup, evidence: &Evidence) -> bool {
        let (etcd, revision) = (&self.etcd, last.etcd.revision);
        let contradict = |keys: &[LiveKey]| {
            last.evidence.fingerprints.contradict(revision, keys, |it| Some(Digest::of(it)))
        };
        let has_same_past = || {
            etcd.first_keys(revision) == last.etcd.first_keys(revision)
                && !contradict(&live_keys(&etcd.at(revision)))
        };
        etcd.id == last.etcd.id
            && etcd.revision >= revision
            && (etcd.compacted > revision || has_same_past())
            && !contradict(&evidence.keys)
    }

    fn lineage(&self, evidence: &Evidence) -> Lineage {
        let number = self.backups.len();
        let Some(last) = self.backups.last() else { return Lineage::first(id(0)) };
        if self.continues(last, evidence) {
            return last.lineage.clone();
        }
        let mut lineage = last.lineage.clone().next("uid", id(number - 1), id(number));
        let (mut all, mut reported) = (BTreeMap::new(), BTreeSet::new());
        for (index, earlier) in lineage.earlier.iter().enumerate() {
            let backup = &self.backups[usize::try_from(earlier.backup.revision()).unwrap()];
            let (old, new) = (&backup.evidence.sample, &evidence.sample);
            all.insert(index, THRESHOLDS.compare(old, new, false, earlier.is_settled));
            reported.extend((!backup.lineage.is_settled()).then_some(index));
        }
        for index in 0..all.len() {
            if !lineage.is_settled() {
                lineage.add(index, verdict_by_origin(&lineage, index, &all, &reported));
            }
        }
        lineage
    }

    fn lost(&self) -> Vec<usize> {
        let Some(previous) = self.backups.last() else { return Vec::new() };
        let is_lost = |number: &usize| self.etcd.lacks_most_of(&self.backups[*number].etcd);
        let mut lost = match self.truth {
            Truth::WentBackTo(number) => self.backups[number].lost.clone(),
            _ => previous.lost.clone(),
        };
        if self.truth == Truth::Emptied && !self.etcd.could_follow(&previous.etcd) {
            lost.push(self.backups.len() - 1);
        }
        // The return of earlier data undoes the mishaps since.
        lost.into_iter().take_while(is_lost).collect()
    }

    /// Whether etcd has gone back to a backup of the real data, and a reader can tell.
    fn has_real_data(&self, number: usize) -> bool {
        let began = self.backups[number].lineage.began;
        let last = self.backups.iter().rfind(|it| it.lineage.began == began).unwrap();
        let shared: Vec<_> =
            self.etcd.changes.iter().filter(|it| last.etcd.changes.contains(it)).collect();
        // What an unrelated etcd has too makes a tie.
        let reported = self.backups.iter().filter(|it| !it.lineage.is_settled());
        let shows_origin =
            shared.iter().any(|it| reported.clone().all(|other| !other.etcd.changes.contains(it)));
        let newest_real = self.backups.iter().rfind(|it| it.lineage.is_settled()).unwrap();
        let has_values = newest_real.lineage.began == began
            && 2 * last.etcd.live().iter().filter(|it| shared.contains(it)).count()
                >= last.etcd.live().len();
        // Only a contradiction ends the history of an emptied etcd.
        let is_noticed = !self.etcd.could_follow(&self.backups.last().unwrap().etcd);
        last.lineage.is_settled()
            && is_noticed
            && shows_origin
            && (self.etcd.is_raised || has_values)
    }

    fn back_up(&mut self, evidence: Rc<Evidence>) -> Result<(), &'static str> {
        let (lineage, lost) = (self.lineage(&evidence), self.lost());
        // If the data was restored in between, the history that got it is kept instead.
        let is_kept = |lost: &usize| {
            let has_data = |n: &usize| n == lost || self.backups[*n].lineage.is_settled();
            let mut holders = (*lost..self.backups.len()).filter(has_data);
            holders.any(|n| lineage.unsettled().any(|it| it.backup == id(n)))
        };
        if !lost.iter().all(is_kept) {
            return Err("a loss is not reported");
        }
        let is_false_alarm = match self.truth {
            Truth::RanOn => self.backups.last().is_some_and(|last| last.lineage != lineage),
            Truth::WentBackTo(number) => !lineage.is_settled() && self.has_real_data(number),
            Truth::Emptied => false,
        };
        if is_false_alarm {
            return Err("a false alarm");
        }
        self.backups.push(Rc::new(Backup { etcd: self.etcd.clone(), evidence, lineage, lost }));
        self.truth = Truth::RanOn;
        Ok(())
    }
}

#[test]
fn every_loss_is_reported_and_nothing_else() {
    let etcd = Etcd { revision: 1, ..Etcd::default() };
    let mut worlds =
        vec![World { etcd, truth: Truth::Emptied, backups: Vec::new(), steps: Vec::new() }];
    let (mut seen, mut cache, mut failures) = (HashSet::new(), HashMap::new(), Vec::new());
    for _ in 0..STEPS {
        for world in std::mem::take(&mut worlds) {
            for step in world.next_steps() {
                let mut next = world.clone();
                if let Err(failure) = next.take(step, &mut cache) {
                    failures.push(format!("{failure}: {:?}", next.steps));
                    continue;
                }
                let is_repeated = world.backups.last().is_some_and(|it| it.etcd == world.etcd);
                if next.steps.len() == STEPS || is_repeated && matches!(step, Step::BackUp) {
                    continue;
                }
                // The cache has one `Evidence` for each distinct etcd, and the lineages follow from these.
                let stored =
                    next.backups.iter().map(|it| (Rc::as_ptr(&it.evidence), it.lost.clone()));
                if seen.insert((next.etcd.clone(), next.truth, stored.collect::<Vec<_>>())) {
                    worlds.push(next);
                }
            }
        }
    }
    println!("{} states", seen.len());
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
    assert!(seen.iter().flat_map(|(_, _, stored)| stored).any(|(_, lost)| !lost.is_empty()));
}
