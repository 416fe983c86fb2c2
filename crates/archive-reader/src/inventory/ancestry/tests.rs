//! Explores what can happen under one name, and keeps the truth beside it: each write is one bit.

mod callers;

use std::collections::HashSet;

use api::sidecar_protocol::provenance::{Data, Others, Provenance, Start};

use super::branch::Branch;
use super::judge::{BranchChoice, Judge};
use super::record::{AncestryWriter, is_recorded};

const STEPS: usize = 8;
const PRODUCTION: usize = 0;
const ELSEWHERE: usize = 1;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Running {
    uid: String,
    revision: u64,
    provenance: Provenance,
    writes: u16,
    /// By this cluster's user, or by that of an ancestor.
    given_up: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stored {
    branch: Branch,
    writes: u16,
    given_up: u16,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    sites: [Option<Running>; 2],
    /// Newest backup first.
    store: Vec<Stored>,
    write_count: u8,
    has_log: bool,
    records_ancestry: bool,
    /// Whether anything but plain losses has happened since the user's last choice.
    may_wait: bool,
}

impl World {
    fn backed_up(has_log: bool, records_ancestry: bool) -> Self {
        let world = Self { has_log, records_ancestry, ..Self::default() };
        let world = world.start(PRODUCTION, None, Others::Declined);
        world.write(PRODUCTION).back_up(PRODUCTION)
    }

    fn branches(&self) -> Vec<Branch> {
        self.store.iter().map(|stored| stored.branch.clone()).collect()
    }

    fn stored_writes(&self) -> u16 {
        self.store.iter().fold(0, |all, stored| all | stored.writes)
    }

    /// `None` if a rebuild waits.
    fn choice(&self) -> Option<&Stored> {
        match Judge::new(self.branches()).choice() {
            BranchChoice::Complete(branch) => self.store.iter().find(|it| it.branch == *branch),
            BranchChoice::Conflict(_) => None,
            BranchChoice::Unrecorded => self.store.first().filter(|newest| {
                self.store.iter().all(|it| it.branch.revision <= newest.branch.revision)
            }),
        }
    }

    fn write(&self, site: usize) -> Self {
        let mut next = self.clone();
        let cluster = next.sites[site].as_mut().unwrap();
        cluster.revision += 1;
        cluster.writes |= 1 << self.write_count;
        next.write_count += 1;
        let stored = next.store.iter_mut().find(|it| it.branch.uid == cluster.uid);
        if let Some(stored) = stored.filter(|_| self.has_log) {
            (stored.branch.revision, stored.writes) = (cluster.revision, cluster.writes);
        }
        next
    }

    fn back_up(&self, site: usize) -> Self {
        let Running { uid, revision, provenance, writes, given_up } =
            self.sites[site].clone().unwrap();
        let stored = self.branches();
        let previous = stored.iter().find(|it| it.uid == uid).and_then(|it| it.ancestry.clone());
        let writer =
            AncestryWriter { uid: &uid, revision, provenance: &provenance, stored: &stored };
        let ancestry = writer.record(previous);
        assert!(is_recorded(&provenance, &ancestry));
        let mut next = self.clone();
        next.store.retain(|it| it.branch.uid != uid);
        let branch = Branch::new(&uid, revision, self.records_ancestry.then_some(ancestry));
        next.store.insert(0, Stored { branch, writes, given_up });
        next
    }

    fn lose(&self, site: usize) -> Self {
        let mut next = self.clone();
        next.sites[site] = None;
        next
    }

    /// A cluster takes its first backup at once.
    fn start(&self, site: usize, source: Option<&Stored>, others: Others) -> Self {
        let highest = self.store.iter().map(|it| it.branch.revision).max().unwrap_or_default();
        let revision = source.map_or(1, |_| highest + 1000);
        let start = source.map_or(Start::Empty, |it| Start::Restored {
            source: data(&it.branch.uid, it.branch.revision),
            first_revision: revision,
            is_rollback: false,
        });
        let (writes, mut given_up) = source.map_or((0, 0), |it| (it.writes, it.given_up));
        let mut next = self.clone();
        if others == Others::Declined {
            given_up |= self.stored_writes() & !writes;
            next.may_wait = false;
        } else {
            next.may_wait |= source.is_none();
        }
        let provenance = Provenance { start, others, ..Provenance::default() };
        let uid = self.store.len().to_string();
        next.sites[site] = Some(Running { uid, revision, provenance, writes, given_up });
        next.may_wait |= next.sites.iter().all(Option::is_some);
        next.back_up(site)
    }

    /// The clusters of which the running production cluster is warned.
    fn rivals(&self) -> Vec<Data> {
        let Some(running) = &self.sites[PRODUCTION] else { return Vec::new() };
        let branches = self.branches();
        let own = branches.iter().find(|it| it.uid == running.uid).unwrap();
        judge(&branches).rivals(own).iter().map(|it| data(&it.uid, it.revision)).collect()
    }

    /// Sets the annotation `decline-data` as the warning says, which causes a backup.
    fn decline(&self, rivals: Vec<Data>) -> Self {
        let mut next = self.clone();
        let cluster = next.sites[PRODUCTION].as_mut().unwrap();
        for stored in &self.store {
            if rivals.iter().any(|it| it.uid == stored.branch.uid) {
                cluster.given_up |= stored.writes & !cluster.writes;
            }
        }
        cluster.provenance.declined = rivals;
        next.back_up(PRODUCTION)
    }

    fn successors(&self) -> Vec<Self> {
        let mut all = Vec::new();
        let rivals = self.rivals();
        if self.records_ancestry && !rivals.is_empty() {
            let declined = self.decline(rivals);
            assert_eq!(declined.rivals(), [], "{declined:#?}");
            all.push(declined);
        }
        for site in [PRODUCTION, ELSEWHERE] {
            if self.sites[site].is_some() {
                let deleted = self.back_up(site).lose(site);
                all.extend([self.write(site), self.back_up(site), self.lose(site), deleted]);
                continue;
            }
            match self.choice() {
                Some(source) => all.push(self.start(site, Some(source), Others::Undecided)),
                None => all.extend(
                    self.store.iter().map(|it| self.start(site, Some(it), Others::Declined)),
                ),
            }
            if site == PRODUCTION {
                all.extend(
                    [Others::Undecided, Others::Declined].map(|it| self.start(site, None, it)),
                );
            }
        }
        all
    }

    fn fault(&self) -> Option<&'static str> {
        if let Some(running) = self.sites[PRODUCTION].as_ref().filter(|_| self.records_ancestry)
            && self.rivals().is_empty()
            && self.choice().is_none_or(|chosen| chosen.branch.uid != running.uid)
        {
            return Some("production is not warned that it would not return");
        }
        let Some(chosen) = self.choice() else {
            return (!self.may_wait).then_some("waits after plain losses");
        };
        // Another cluster's user counts too, if the rebuild has all of that cluster's writes and has not declined it.
        let is_continued =
            |it: &&Stored| it.writes & !chosen.writes == 0 && !chosen.branch.declines(&it.branch);
        let continued = self.store.iter().filter(is_continued);
        let given_up = continued.fold(chosen.given_up, |all, it| all | it.given_up);
        let lost = self.stored_writes() & !chosen.writes & !given_up;
        (lost != 0).then_some("loses a stored write")
    }
}

fn judge(branches: &[Branch]) -> Judge {
    Judge::new(branches.to_vec())
}

fn data(uid: &str, revision: u64) -> Data {
    Data { uid: uid.to_owned(), revision }
}

fn explore(records_ancestry: bool, steps: usize) -> HashSet<World> {
    let mut frontier = [false, true].map(|log| World::backed_up(log, records_ancestry)).to_vec();
    let mut seen = HashSet::new();
    for _ in 0..steps {
        let next = frontier.iter().flat_map(World::successors);
        frontier = next.filter(|world| seen.insert(world.clone())).collect();
    }
    seen
}

#[test]
fn a_rebuild_has_every_stored_write_that_was_not_given_up_or_it_waits() {
    let states = explore(true, STEPS);
    let faulty = states.iter().filter(|it| it.fault().is_some());
    let smallest = faulty.min_by_key(|it| (it.store.len(), it.write_count));
    assert_eq!(smallest.and_then(World::fault), None, "{smallest:#?}");
    assert!(states.iter().any(|world| world.choice().is_none()));
}

#[test]
fn the_exploration_finds_that_the_higher_revision_loses_writes() {
    assert!(explore(false, 3).iter().any(|it| it.fault() == Some("loses a stored write")));
}

fn begin(uid: &str, revision: u64, start: Start, others: Others, stored: &[Branch]) -> Branch {
    let provenance = &Provenance { start, others, ..Provenance::default() };
    let ancestry = Some(AncestryWriter { uid, revision, provenance, stored }.record(None));
    Branch::new(uid, revision, ancestry)
}

fn original(uid: &str, revision: u64) -> Branch {
    begin(uid, revision, Start::Empty, Others::Undecided, &[])
}

fn rollback() -> Start {
    Start::Restored { source: data("old", 5), first_revision: 1000, is_rollback: true }
}

#[test]
fn a_move_and_a_rollback_outlast_the_final_backup_of_the_old_cluster() {
    for (start, stored) in [(Start::Moved { revision: 9 }, 7), (rollback(), 9)] {
        let new = begin("new", 1000, start, Others::Undecided, &[original("old", stored)]);
        assert_eq!(
            judge(&[original("old", 9), new.clone()]).choice(),
            BranchChoice::Complete(&new)
        );
        assert!(matches!(judge(&[original("old", 10), new]).choice(), BranchChoice::Conflict(_)));
    }
}

#[test]
fn a_rollback_that_stays_in_git_does_not_decline_what_was_written_after_it() {
    let mut stored = vec![original("old", 9), original("other", 3)];
    let first = begin("first", 1005, rollback(), Others::DeclinedBySpec, &stored);
    assert!(stored.iter().all(|it| first.supersedes(it)));
    stored.push(first.clone());
    assert!(begin("again", 2000, rollback(), Others::DeclinedBySpec, &stored).lacks(&first));
}

#[test]
fn a_choice_of_a_running_cluster_covers_only_what_was_stored_then() {
    for provenance in &[
        Provenance { ignores_later_data: true, ..Provenance::default() },
        Provenance { declined: vec![data("other", 7)], ..Provenance::default() },
        Provenance { restored_in_place: vec![data("other", 6)], ..Provenance::default() },
    ] {
        let mut own = original("own", 3);
        assert!(!is_recorded(provenance, own.ancestry.as_ref().unwrap()));
        for revision in [7, 8] {
            let stored = &[original("other", revision)];
            let writer = AncestryWriter { uid: "own", revision: 3, provenance, stored };
            own.ancestry = Some(writer.record(own.ancestry.take()));
            assert_eq!(own.lacks(&stored[0]), revision == 8, "{provenance:?}");
        }
    }
}

#[test]
fn an_archive_of_an_earlier_release_counts_only_if_a_record_names_it() {
    let old = Branch { ancestry: None, ..original("old", 9) };
    assert!(!original("new", 3).lacks(&old));
    assert_eq!(judge(&[old.clone(), original("new", 3)]).choice(), BranchChoice::Unrecorded);
    let start =
        Start::Restored { source: data("old", 5), first_revision: 1000, is_rollback: false };
    assert!(begin("new", 1000, start, Others::Undecided, &[]).lacks(&old));
}

fn rebuilt_from(stored: &[Branch]) -> Branch {
    let source = data(&stored[0].uid, stored[0].revision);
    let start = Start::Restored { source, first_revision: 5000, is_rollback: false };
    begin("new", 5000, start, Others::Undecided, stored)
}

#[test]
fn an_idle_rehearsal_does_not_undo_a_change_of_users() {
    let rehearsal = rebuilt_from(&[original("old", 9)]);
    let production = Branch { auth_revision: 4, ..original("old", 9) };
    assert_eq!(
        judge(&[rehearsal, production.clone()]).choice(),
        BranchChoice::Complete(&production)
    );
}

#[test]
fn a_rebuild_under_an_earlier_release_does_not_break_the_chain() {
    let stored = [Branch::new("downgraded", 1009, None), original("old", 9)];
    assert!(!rebuilt_from(&stored).lacks(&stored[1]));
}

#[test]
fn production_is_warned_of_an_idle_rehearsal_and_of_one_by_an_earlier_release() {
    let production = original("old", 9);
    let idle = rebuilt_from(std::slice::from_ref(&production));
    let unrecorded = Branch::new("new", 5000, None);
    for (branches, is_warned) in [
        ([idle.clone(), production.clone()], true),
        ([production.clone(), idle], false),
        ([unrecorded.clone(), production.clone()], true),
        ([production.clone(), unrecorded], true),
        ([production.clone(), Branch::new("older", 8, None)], false),
    ] {
        assert_eq!(!judge(&branches).rivals(&production).is_empty(), is_warned, "{branches:?}");
    }
}

#[test]
fn the_final_backup_of_a_declined_rehearsal_does_not_bring_it_back() {
    let rehearsal = Branch { revision: 5001, ..rebuilt_from(&[original("old", 9)]) };
    let mut production = original("old", 9);
    production.ancestry.as_mut().unwrap().declined.raise("new", 5001);
    for rehearsal in [rehearsal, Branch::new("new", 5001, None)] {
        assert_eq!(
            judge(&[rehearsal, production.clone()]).choice(),
            BranchChoice::Complete(&production)
        );
    }
}

#[test]
fn the_choice_of_an_ancestor_is_inherited_through_a_downgrade_and_a_restore_in_place() {
    let old = original("old", 9);
    let rolled_back = begin("back", 1005, rollback(), Others::Undecided, &[original("old", 9)]);
    let stored = [Branch::new("downgraded", 2005, None), rolled_back.clone(), old.clone()];
    assert!(judge(&stored).rivals(&rebuilt_from(&stored)).is_empty());

    let rebuilt = rebuilt_from(&stored[1..]);
    let stored = &[rebuilt, rolled_back, old.clone()];
    let provenance =
        &Provenance { restored_in_place: vec![data("new", 5000)], ..Provenance::default() };
    let writer = AncestryWriter { uid: "old", revision: 6000, provenance, stored };
    let restored = Branch::new("old", 6000, Some(writer.record(old.ancestry)));
    assert!(stored.iter().all(|it| !restored.lacks(it)));
}

#[test]
fn the_choices_of_a_declined_cluster_do_not_count() {
    let declining = |uid: &str, other: &str| {
        let mut branch = original(uid, 9);
        branch.ancestry.as_mut().unwrap().declined.raise(other, 9);
        branch
    };
    let chain = judge(&[original("a", 9), declining("b", "a"), declining("c", "b")]);
    assert_eq!(["a", "b", "c"].map(|uid| chain.is_declined(uid, 9)), [false, true, false]);
    let mutual = judge(&[declining("a", "b"), declining("b", "a")]);
    assert_eq!(["a", "b"].map(|uid| mutual.is_declined(uid, 9)), [false, true]);
}
