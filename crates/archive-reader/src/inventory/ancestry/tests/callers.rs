//! Puts the stores that the exploration reaches before every caller of the judge.

use std::collections::HashSet;
use std::future::ready;
use std::sync::{Arc, LazyLock};

use api::sidecar_protocol::{Purpose, Selection};
use archive::base::digest::Digest;
use archive::choosing::moment::Moment;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::manifest::Manifest;
use archive::listing::{catalogue::Committed, inventory::Contents};
use futures::FutureExt;
use jiff::Timestamp;

use super::{STEPS, World, explore, original, rebuilt_from};
use crate::inventory::Inventory;
use crate::inventory::ancestry::branch::Branch;
use crate::inventory::ancestry::judge::{BranchChoice, Judge};
use crate::inventory::backup::Backup;
use crate::inventory::later_data::Held;
use crate::inventory::other_data::rivals;
use crate::planning::operator_selection::Winner;
use crate::planning::restore_plan::Target;
use crate::planning::warning::Warning;

static MANIFEST: LazyLock<Manifest> = LazyLock::new(|| {
    let bytes = include_bytes!(
        "../../../../../../backup-sidecar/tests/golden/archive/v1/shop/kv/0e1f-77/snapshots/20261226T182128Z/manifest-0000000000000004.json"
    );
    Manifest::from_bytes("golden", bytes).unwrap()
});

/// The UID that a caller takes, and whether it warns. `None` if it asks the user.
type Answer = Option<(String, bool)>;

struct Store {
    inventory: Inventory,
    judge: Judge,
}

impl Store {
    /// One backup for each branch, the first at second 100 and each further one a second earlier.
    fn of(branches: &[Branch]) -> Self {
        let mut inventory = Inventory::default();
        for (branch, age) in branches.iter().zip(0..) {
            let archive = ArchivePath::new("shop", "kv", &branch.uid).unwrap();
            let mut manifest = MANIFEST.clone();
            manifest.id = BackupId::new(branch.revision, at(100 - age));
            manifest.revision = branch.revision;
            let committed = Committed { manifest, digest: Digest::of(b"") };
            let mut backup = Backup::new("", &archive, &committed);
            backup.ancestry.clone_from(&branch.ancestry);
            inventory.catalog.backups.push(Arc::new(backup));
            inventory.archives.insert(archive, Contents::default());
        }
        Self { judge: Judge::of(&inventory.catalog.backups, &[&inventory]), inventory }
    }

    fn select(&self, winner: Winner) -> Answer {
        let (catalog, latest) = (&self.inventory.catalog, Target::default());
        let plan = |_| ready(Err(archive::Error::NotFound("a plan".into())));
        let selecting = self.judge.select(catalog, winner, latest, None, Purpose::NewCluster, plan);
        match Box::pin(selecting).now_or_never().unwrap().unwrap() {
            Selection::Found(found) => Some((found.backup.cluster_uid, found.warning.is_some())),
            Selection::Ambiguous { .. } => None,
            other => panic!("{other:?}"),
        }
    }

    /// Whether commands refuse this cluster's data.
    fn has_doubts(&self, uid: &str) -> bool {
        let backup = self.inventory.catalog.backups.iter().find(|it| it.archive.uid() == uid);
        let later = self.inventory.later_undeclined(&Held::of_backup(backup.unwrap()), &self.judge);
        later.into_iter().any(|data| Warning::from(data).is_doubt())
    }

    fn export(&self) -> Answer {
        let (uid, _) = self.select(Winner::Last)?;
        Some((uid.clone(), self.has_doubts(&uid)))
    }

    fn fetch(&self) -> Answer {
        let undeclined = self.inventory.undeclined(&self.inventory.catalog, Moment::Latest);
        let uid = undeclined.latest()?.archive.uid();
        Some((uid.to_owned(), self.has_doubts(uid)))
    }

    /// What `spec.restore`, `export` and `fetch` do.
    fn by_default(&self) -> [Answer; 3] {
        [self.select(Winner::Last), self.export(), self.fetch()]
    }
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn check(branches: &[Branch]) {
    let store = Store::of(branches);
    let judged = match store.judge.choice() {
        BranchChoice::Complete(branch) => Some((branch.uid.clone(), false)),
        _ => None,
    };
    let is_judged = |uid: &str| judged.as_ref().is_some_and(|(judged, _)| judged == uid);
    assert_eq!(store.select(Winner::Complete), judged, "ifNoBackup in {branches:#?}");

    let last = &store.judge.undeclined[0];
    let is_undisputed = |branch: &Branch| !branches.iter().any(|other| other.declines(branch));
    let was_declined = branches.iter().any(|other| other.declines(last) && is_undisputed(other));
    assert!(!was_declined, "declined data wins in {branches:#?}");
    for answer in store.by_default() {
        let is_right = match &answer {
            Some((uid, warns)) => *uid == last.uid && *warns != is_judged(uid),
            None => !is_judged(&last.uid),
        };
        assert!(is_right, "{answer:?} in {branches:#?}");
    }

    let exported = store.export();
    for Branch { uid, .. } in branches {
        let found = rivals(uid, &store.inventory.catalog, &[&store.inventory]).unwrap();
        let forecast = (found.iter().all(|it| it.only_for_export), found.is_empty());
        let outcome = (is_judged(uid), exported == Some((uid.clone(), false)));
        assert_eq!(forecast, outcome, "the check of {uid} finds {found:?} in {branches:#?}");
    }
}

#[test]
fn every_caller_takes_the_judges_choice_without_a_doubt_or_warns() {
    let stores: HashSet<_> = explore(true, STEPS - 2).iter().map(World::branches).collect();
    let mut stores = Vec::from_iter(stores);
    stores.sort_by_key(Vec::len);
    for branches in &stores {
        check(branches);
    }
    let has_declined = |all: &Vec<Branch>| Judge::new(all.clone()).undeclined.len() < all.len();
    assert!(stores.iter().any(has_declined));
}

fn declining_production() -> Branch {
    let mut production = original("old", 9);
    production.ancestry.as_mut().unwrap().declined.raise("new", 5001);
    production
}

#[test]
fn declined_data_neither_wins_nor_casts_doubt_even_without_an_ancestry() {
    let recorded = Branch { revision: 5001, ..rebuilt_from(&[original("old", 9)]) };
    for rehearsal in [recorded, Branch::new("new", 5001, None)] {
        for (rest, expected) in [
            (vec![declining_production()], "old"),
            (vec![Branch::new("downgraded", 1009, None), declining_production()], "downgraded"),
        ] {
            for position in 0..=rest.len() {
                let mut branches = rest.clone();
                branches.insert(position, rehearsal.clone());
                let store = Store::of(&branches);
                for answer in store.by_default().into_iter().chain([store.select(Winner::Complete)])
                {
                    assert_eq!(answer, Some((expected.to_owned(), false)), "{branches:#?}");
                }
            }
        }
    }
}

#[test]
fn the_final_backup_of_a_replaced_cluster_without_an_ancestry_is_not_taken_in_silence() {
    let old = Branch::new("old", 9, None);
    let rebuilt = Branch { revision: 8, ..rebuilt_from(std::slice::from_ref(&old)) };
    for answer in Store::of(&[old, rebuilt]).by_default() {
        assert_eq!(answer, Some(("old".to_owned(), true)));
    }
}

#[test]
fn a_time_means_a_declined_cluster_only_before_the_one_that_declined_it() {
    let store = Store::of(&[declining_production(), Branch::new("new", 5001, None)]);
    let Store { inventory, .. } = &store;
    let count = |moment| inventory.undeclined(&inventory.catalog, moment).backups.len();
    assert_eq!(
        [Moment::Time(at(100)), Moment::Time(at(99)), Moment::Revision(7)].map(count),
        [1, 2, 2]
    );
}
