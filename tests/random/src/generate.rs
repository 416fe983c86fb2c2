//! Turns a seed into a plan. The generator knows nothing about what the product does with it.

use fastrand::Rng;

use crate::plan::{
    Alarm, AtRest, Between, Bump, Condition, Config, Feature, FileChange, Form, Grouping, Harm,
    Keys, Leased, Moment, Operation, Part, Plan, Racer, Reader, Reason, Request, Revert, Scope,
    Share, Source, Stop, Style, Then, Undo, Victim, Which,
};

const LENGTH: usize = 30;

const BACKUP_POINTS: [&str; 4] = ["after-attempt", "before-data", "after-data", "after-manifest"];
const LOG_POINTS: [&str; 3] = ["after-piece", "after-data", "mid-merge"];
const COPY_POINTS: [&str; 5] = [
    "copy-after-data",
    "copy-after-manifest",
    "copy-before-read-back",
    "copy-after-piece",
    "mid-repair",
];
const RESTORE_POINTS: [&str; 5] = ["workspace", "restoring", "restored", "marked", "renamed"];

/// How often an operation is chosen, and how it is made.
type Kind = (u32, fn(&mut Generator) -> Operation);

const ALWAYS: [Kind; 6] = [
    (8, Generator::write),
    (1, Generator::revert),
    (4, Generator::back_up),
    (3, Generator::read),
    (3, Generator::restore),
    (1, Generator::usage),
];

/// Each seed enables about a third of these groups, so that rare operations meet often.
const GROUPS: [&[Kind]; 20] = [
    &[(3, |_| Operation::Compact), (1, |_| Operation::AddUser), (1, |_| Operation::Upgrade)],
    &[(2, |it| Operation::Replace { same_id: it.one_in(3) }), (3, |_| Operation::Resume)],
    &[(5, Generator::save_snapshot), (4, Generator::restore), (1, |_| Operation::Import)],
    &[(4, Generator::restore_again)],
    &[(3, |it| Operation::SetUid { uid: it.pick(&[None, Some(1), Some(2)]) })],
    &[(4, |_| Operation::AddKey)],
    &[(5, Generator::prune), (1, |it| Operation::Keep { backup: it.back() }), (2, Generator::wait)],
    &[(3, Generator::verify), (3, |it| Operation::Audit { store: it.store() })],
    &[(3, Generator::restore_members)],
    &[(4, Generator::wait)],
    &[(6, |it| Operation::SetClock { seconds: it.pick(&[0, 0, -600, 600, -180_000, 180_000]) })],
    &[(6, Generator::damage), (3, Generator::verify)],
    &[(4, Generator::set_store)],
    &[(2, |it| Operation::Empty { store: it.store() })],
    &[(4, Generator::read_file), (2, Generator::restore)],
    &[(4, Generator::undo), (1, Generator::create_objects), (1, Generator::delete_object)],
    &[(4, Generator::get_secret), (1, Generator::create_objects), (2, Generator::usage)],
    &[(4, Generator::fetch_bumped), (2, Generator::roll_back)],
    &[(4, Generator::undo_end_of_lease)],
    &[(2, Generator::seed_again)],
];

const WITH_LOG: [Kind; 3] = [
    (3, Generator::follow),
    (1, Generator::race),
    (2, |it| Operation::StopFollowing { kill: it.one_in(3) }),
];

const WITH_COPY: [Kind; 3] =
    [(4, Generator::copy), (2, Generator::copy_partly), (1, |_| Operation::SwapStores)];

const WITH_STANDALONE: [Kind; 5] = [
    (5, Generator::roll_back),
    (2, Generator::follow),
    (1, Generator::fetch_bumped),
    (1, |it| Operation::Replace { same_id: it.one_in(2) }),
    (1, |_| Operation::Resume),
];

const WITH_ATTACHMENTS: [Kind; 2] = [(2, Generator::change_file), (4, Generator::fetch_files)];

pub fn plan(seed: u64) -> Plan {
    generate(seed, false)
}

pub fn standalone_plan(seed: u64) -> Plan {
    generate(seed, true)
}

fn generate(seed: u64, is_standalone: bool) -> Plan {
    let mut rng = Rng::with_seed(seed);
    let mut config = config(&mut rng, is_standalone);
    let is_served = config.has(Feature::Serve) || config.has(Feature::Standalone);
    let has_log = is_served || rng.u8(..4) > 0;
    let mut kinds = ALWAYS.to_vec();
    kinds.extend(GROUPS.iter().filter(|_| rng.u8(..3) == 0).flat_map(|group| group.iter()));
    kinds.extend(WITH_LOG.iter().filter(|_| has_log));
    kinds.extend(WITH_COPY.iter().filter(|_| config.has(Feature::Copy)));
    kinds.extend(WITH_STANDALONE.iter().filter(|_| config.has(Feature::Standalone)));
    kinds.extend(WITH_ATTACHMENTS.iter().filter(|_| config.has(Feature::Attachments)));
    let weighted = kinds.iter().flat_map(|&(weight, make)| (0..weight).map(move |_| make));
    let makers: Vec<_> = weighted.collect();

    let mut generator = Generator { rng, config: config.clone(), operations: Vec::new() };
    let first = if has_log { generator.follow() } else { generator.back_up() };
    generator.operations = vec![generator.write(), first];
    let ending = ending(&config);
    while generator.operations.len() + ending.len() < LENGTH {
        let make = generator.pick(&makers);
        let operation = make(&mut generator);
        generator.operations.push(operation);
    }
    // An operation may have added others that it needs.
    generator.operations.truncate(LENGTH - ending.len());
    let undeletes = |it: &Operation| matches!(it, Operation::Undo { how: Undo::Deleted, .. });
    config
        .features
        .extend(generator.operations.iter().any(undeletes).then_some(Feature::ApiServer));
    Plan { config, operations: [generator.operations, ending].concat() }
}

fn config(rng: &mut Rng, is_standalone: bool) -> Config {
    use Feature::{
        Attachments, Copy, Encryption, NoLog, Passwords, Serve, Standalone, StoreClock, Tls,
    };
    let mut features: std::collections::BTreeSet<_> =
        [Tls, Passwords, Encryption, Copy, StoreClock].into_iter().filter(|_| rng.bool()).collect();
    if rng.u8(..4) == 0 || is_standalone {
        features.insert(Standalone);
        features.extend((rng.u8(..3) == 0).then_some(NoLog));
    } else if !features.contains(&Tls) && rng.bool() {
        // The operator's `serve` reads etcd's certificates only from a fixed path in /etc.
        features.insert(Serve);
    }
    if features.contains(&Encryption) && rng.bool() {
        features.insert(Attachments);
    }
    Config { minor: rng.u8(5..=7), features }
}

/// Looks at what the run has left, ends all faults, and checks that a backup and a restore work again.
fn ending(config: &Config) -> Vec<Operation> {
    let store = if config.has(Feature::Copy) { Which::Second } else { Which::First };
    let mut ending = vec![
        Operation::Verify { store, keys: Keys::All, rebuild: false },
        Operation::Heal,
        Operation::Audit { store: Which::First },
        Operation::Write { count: 1, salt: 0 },
        Operation::BackUp { keys: Keys::All, reason: Reason::OnDemand, alarm: None, kill_at: None },
        Operation::Restore {
            source: Source::Store(Request::default()),
            used_directory: false,
            then: Then::Inspect,
            kill_at: None,
        },
    ];
    if config.has(Feature::Standalone) {
        ending.insert(2, Operation::Follow { keys: Keys::All, kill_at: None });
    }
    ending
}

struct Generator {
    rng: Rng,
    config: Config,
    operations: Vec<Operation>,
}

impl Generator {
    fn one_in(&mut self, number: u8) -> bool {
        self.rng.u8(..number) == 0
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.rng.usize(..items.len())]
    }

    /// Recent things are chosen more often.
    fn back(&mut self) -> u8 {
        self.rng.u8(..10).min(self.rng.u8(..10))
    }

    fn store(&mut self) -> Which {
        if self.config.has(Feature::Copy) && self.one_in(3) { Which::Second } else { Which::First }
    }

    fn keys(&mut self) -> Keys {
        let can_differ =
            self.config.has(Feature::Encryption) || self.operations.contains(&Operation::AddKey);
        if !can_differ || !self.one_in(3) {
            return Keys::All;
        }
        self.pick(&[Keys::Newest, Keys::Oldest, Keys::Wrong, Keys::Missing, Keys::Declined])
    }

    fn alarm(&mut self, one_in: u8) -> Option<Alarm> {
        self.one_in(one_in).then(|| self.pick(&[Alarm::NoSpace, Alarm::Corrupt, Alarm::Freeze]))
    }

    fn kill_at(&mut self, points: &[&str]) -> Option<String> {
        self.one_in(8).then(|| self.pick(points).to_owned())
    }

    fn moment(&mut self) -> Moment {
        let back = self.back();
        let moments = [
            Moment::Revision(back),
            Moment::Time(back),
            Moment::Backup(back),
            Moment::OldestBackup,
        ];
        if self.rng.bool() { Moment::Latest } else { self.pick(&moments) }
    }

    fn request(&mut self) -> Request {
        let back = self.back();
        let scopes = [Scope::Uid(back), Scope::UidVariable(back), Scope::Backup(back)];
        Request {
            store: self.store(),
            at: self.moment(),
            scope: if self.one_in(3) { self.pick(&scopes) } else { Scope::Name },
            keys: self.keys(),
            allow_inexact: self.one_in(5),
            skip_leased: false,
            style: if self.one_in(4) {
                self.pick(&[Style::Saved, Style::Lenient, Style::WithLeased])
            } else {
                Style::Short
            },
        }
    }

    fn write(&mut self) -> Operation {
        Operation::Write { count: self.rng.u8(1..=3), salt: self.rng.u16(..) }
    }

    fn back_up(&mut self) -> Operation {
        Operation::BackUp {
            keys: self.keys(),
            reason: self.pick(&[Reason::OnDemand, Reason::Final, Reason::Scheduled]),
            alarm: self.alarm(5),
            kill_at: self.kill_at(&BACKUP_POINTS),
        }
    }

    fn follow(&mut self) -> Operation {
        let mut points = LOG_POINTS.to_vec();
        if self.config.has(Feature::Standalone) {
            points.extend(BACKUP_POINTS.iter().chain(&COPY_POINTS));
        }
        Operation::Follow { keys: self.keys(), kill_at: self.kill_at(&points) }
    }

    /// Mostly to a lower revision than that of the newest backup.
    fn roll_back(&mut self) -> Operation {
        if !self.has("SaveSnapshot") || self.one_in(3) {
            self.operations.push(Operation::SaveSnapshot { alarm: None });
        }
        self.prepare(Self::write);
        if !self.one_in(3) {
            self.prepare(Self::back_up);
        }
        let writes = self.pick(&[0, 0, 0, 1, 6]);
        Operation::RollBack { index: self.back(), same_id: !self.one_in(3), writes }
    }

    /// A seeded etcd is emptied and seeded again. It may pass the earlier revision and compact it, or be restored.
    fn seed_again(&mut self) -> Operation {
        for count in [1, self.pick(&[0, 6])] {
            let write = Operation::Write { count, salt: self.rng.u16(..) };
            self.operations.extend([Operation::Replace { same_id: true }, Operation::Seed, write]);
            self.operations.extend(self.rng.bool().then_some(Operation::Compact));
            let backup = self.back_up();
            self.operations.push(backup);
        }
        if self.rng.bool() {
            return self.prune();
        }
        self.operations.push(Operation::FetchBumped {
            request: Request::default(),
            bump: Bump::Auto,
            takes_over: true,
            same_id: self.rng.bool(),
        });
        self.back_up()
    }

    fn fetch_bumped(&mut self) -> Operation {
        let bump = self.pick(&[Bump::Auto, Bump::Auto, Bump::By(1_000_000_000), Bump::By(2)]);
        let takes_over = self.rng.bool();
        let bump = if !takes_over && self.one_in(4) { Bump::Keep } else { bump };
        Operation::FetchBumped {
            request: self.request(),
            bump,
            takes_over,
            same_id: self.rng.bool(),
        }
    }

    /// Mostly goes back to a moment at which the earlier holder was alive.
    fn undo_end_of_lease(&mut self) -> Operation {
        let of = self.pick(&[Leased::Leader, Leased::Lock, Leased::Event]);
        self.operations.push(Operation::EndLease { of, has_successor: true });
        if !self.has("Follow") || self.one_in(3) {
            self.prepare(Self::back_up);
        }
        let has_successor = !self.one_in(3);
        self.operations.push(Operation::EndLease { of, has_successor });
        let alive = Moment::Revision(1 + u8::from(has_successor));
        let at = self.pick(&[alive, alive, Moment::Backup(0), Moment::Latest]);
        let request = Request { at, skip_leased: self.one_in(3), ..self.request() };
        match self.rng.u8(..3) {
            0 => Operation::Read { command: Reader::PutBack, request },
            1 => Operation::FetchBumped {
                request,
                bump: Bump::Auto,
                takes_over: false,
                same_id: false,
            },
            _ => Operation::Restore {
                source: Source::Store(request),
                used_directory: false,
                then: Then::Inspect,
                kill_at: None,
            },
        }
    }

    fn change_file(&mut self) -> Operation {
        use FileChange::{Lose, Renew, ToggleOptional};
        let change = self.pick(&[Renew, Renew, ToggleOptional, ToggleOptional, Lose]);
        Operation::ChangeFile { change }
    }

    fn fetch_files(&mut self) -> Operation {
        let with_data = self.rng.bool();
        Operation::FetchFiles { request: self.request(), with_data, occupied: self.one_in(6) }
    }

    fn read(&mut self) -> Operation {
        use Reader::{Drill, Fetch, History, Keys, PutBack};
        let command = self.pick(&[Keys, Keys, History, Fetch, Fetch, Drill, PutBack]);
        Operation::Read { command, request: self.request() }
    }

    fn has(&self, name: &str) -> bool {
        self.operations.iter().any(|it| it.name() == name)
    }

    /// Adds an operation that the next one needs.
    fn prepare(&mut self, make: fn(&mut Self) -> Operation) {
        let operation = make(self);
        self.operations.push(operation);
    }

    fn grouping(&mut self) -> Grouping {
        self.pick(&[Grouping::Prefix, Grouping::Resource, Grouping::Namespace])
    }

    fn usage(&mut self) -> Operation {
        Operation::Usage { request: self.request(), by: self.grouping() }
    }

    fn at_rest(&mut self) -> AtRest {
        use AtRest::{All, Missing, Rotated, Wrong};
        self.pick(&[All, All, Rotated, Rotated, Wrong, Missing])
    }

    /// Thirty families do not fit into one transaction.
    fn create_objects(&mut self) -> Operation {
        Operation::CreateObjects { families: self.pick(&[2, 4, 30]), salt: self.rng.u16(..) }
    }

    fn delete_object(&mut self) -> Operation {
        use Victim::{Crd, Namespace, OwnerFirst, OwnerLast};
        let victim = self.pick(&[Namespace, Namespace, Crd, OwnerFirst, OwnerLast]);
        Operation::DeleteObject { victim, index: self.back() }
    }

    /// Adds objects, and a backup of them unless a change log may store them.
    fn prepare_objects(&mut self) {
        self.prepare(Self::create_objects);
        if !self.has("Follow") || self.one_in(3) {
            self.prepare(Self::back_up);
        }
    }

    fn undo(&mut self) -> Operation {
        use Undo::{At, Deleted, Preview, Settle};
        if !self.has("CreateObjects") || self.one_in(3) {
            self.prepare_objects();
        }
        if !self.has("DeleteObject") || !self.one_in(3) {
            self.prepare(Self::delete_object);
        }
        let how = self.pick(&[At, Settle, Settle, Deleted, Deleted, Preview]);
        let kill = self.one_in(4);
        Operation::Undo { how, request: self.request(), at_rest: self.at_rest(), kill }
    }

    fn revert(&mut self) -> Operation {
        let (only_shop, only_deletions) = (self.rng.bool(), self.rng.bool());
        let how = Revert { only_shop, only_deletions, overwrite: self.one_in(4) };
        Operation::Revert { how, salt: self.rng.u16(..), kill: self.one_in(6) }
    }

    fn get_secret(&mut self) -> Operation {
        if !self.has("CreateObjects") {
            self.prepare_objects();
        }
        let index = self.rng.u8(..);
        Operation::GetSecret { request: self.request(), index, at_rest: self.at_rest() }
    }

    fn form(&mut self) -> Form {
        use Form::{Age, Flipped, Gzip, Tar, TarGzip, Truncated, WithoutChecksum, Zip, Zlib, Zstd};
        let packed = self.pick(&[Gzip, Tar, TarGzip, Zstd, Zlib, Zip, Age]);
        let lost = Form::LostMetaPage(self.rng.u8(..2));
        let harmed = self.pick(&[WithoutChecksum, lost, lost, Truncated, Flipped]);
        self.pick(&[Form::Plain, packed, packed, harmed, harmed])
    }

    fn read_file(&mut self) -> Operation {
        if !self.has("SaveSnapshot") || self.one_in(3) {
            self.prepare(Self::save_snapshot);
        }
        let pipe = self.rng.bool();
        Operation::ReadFile { index: self.back(), form: self.form(), pipe, by: self.grouping() }
    }

    fn source(&mut self) -> Source {
        if self.has("SaveSnapshot") && !self.one_in(3) {
            Source::File { index: self.back(), form: self.form(), pipe: self.rng.bool() }
        } else if self.config.has(Feature::Serve) && self.one_in(3) {
            Source::Sidecar(self.moment())
        } else {
            Source::Store(self.request())
        }
    }

    fn restore(&mut self) -> Operation {
        let used_directory = self.one_in(6);
        let then = if used_directory || self.rng.bool() {
            Then::Inspect
        } else {
            Then::Continue { same_id: self.one_in(3), keep_revisions: self.one_in(4) }
        };
        let source = self.source();
        Operation::Restore { source, used_directory, then, kill_at: self.kill_at(&RESTORE_POINTS) }
    }

    /// Repeats the command of the last restore.
    fn restore_again(&mut self) -> Operation {
        let earlier = self.operations.iter().rev().find_map(|it| match it {
            Operation::Restore { source, then, .. } => Some((*source, *then)),
            _ => None,
        });
        let Some((mut source, then)) = earlier else { return self.restore() };
        // The command stays the same whichever snapshot is in the file.
        if let Source::File { index, .. } = &mut source {
            *index = self.back();
        }
        let used_directory = then == Then::Inspect && !self.one_in(4);
        Operation::Restore { source, used_directory, then, kill_at: None }
    }

    fn save_snapshot(&mut self) -> Operation {
        Operation::SaveSnapshot { alarm: self.alarm(2) }
    }

    fn wait(&mut self) -> Operation {
        Operation::Wait { seconds: self.pick(&[660, 4000, 11_000, 90_000, 260_000]) }
    }

    fn restore_members(&mut self) -> Operation {
        use Between::{AddUser, GrantLease, Nothing, Write};
        let between = self.pick(&[Nothing, Write, AddUser, GrantLease]);
        Operation::RestoreMembers { request: self.request(), between }
    }

    /// Each write waits for the follower, and so gets a piece of its own.
    fn race(&mut self) -> Operation {
        self.operations.push(Operation::Follow { keys: Keys::All, kill_at: None });
        self.prepare(Self::write);
        self.prepare(Self::write);
        Operation::Race {
            racer: self.pick(&[Racer::Copy, Racer::Verify, Racer::Fetch, Racer::Run]),
            at: self.pick(&[Moment::Latest, Moment::Latest, Moment::Revision(1), Moment::Time(1)]),
            stop: self.pick(&[Stop::Listing, Stop::Manifest, Stop::Data, Stop::Piece, Stop::Piece]),
            prunes: self.rng.bool(),
        }
    }

    fn prune(&mut self) -> Operation {
        Operation::Prune { store: self.store(), keys: self.keys(), last: self.pick(&[1, 1, 2]) }
    }

    fn verify(&mut self) -> Operation {
        Operation::Verify { store: self.store(), keys: self.keys(), rebuild: self.one_in(3) }
    }

    fn copy(&mut self) -> Operation {
        Operation::Copy {
            keys: self.keys(),
            last: self.pick(&[None, None, None, Some(1), Some(2)]),
            expire_log: self.one_in(4),
            kill_at: self.kill_at(&COPY_POINTS),
        }
    }

    fn copy_partly(&mut self) -> Operation {
        let first = Share::First(self.rng.u8(20..=100));
        let random = Share::Random(self.rng.u16(..));
        Operation::CopyPartly { share: self.pick(&[Share::Backups, Share::Log, first, random]) }
    }

    fn damage(&mut self) -> Operation {
        use Part::{Attachments, Data, Manifest, Note, Piece, Run};
        let mut parts = vec![Data, Data, Manifest, Piece, Piece, Run, Note];
        if self.config.has(Feature::Attachments) {
            parts.extend([Attachments; 2]);
        }
        Operation::Damage {
            store: self.store(),
            part: self.pick(&parts),
            index: self.back(),
            harm: self.pick(&[Harm::Flip, Harm::Truncate, Harm::Delete, Harm::Forbid]),
        }
    }

    fn set_store(&mut self) -> Operation {
        let condition = self.pick(&[Condition::Writable, Condition::ReadOnly, Condition::Full]);
        Operation::SetStore { store: self.store(), condition }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_seed_always_gives_the_same_plan() {
        for seed in 0..50 {
            assert_eq!(plan(seed), plan(seed));
            assert_ne!(plan(seed), plan(seed + 1));
            assert_eq!(plan(seed).operations.len(), LENGTH);
        }
    }

    #[test]
    fn every_seed_can_be_standalone() {
        assert!((0..50).all(|seed| standalone_plan(seed).config.has(Feature::Standalone)));
    }

    #[test]
    fn a_plan_survives_its_file() {
        for plan in (0..50).map(plan) {
            assert_eq!(serde_json::from_str::<Plan>(&plan.to_json().unwrap()).unwrap(), plan);
        }
    }

    #[test]
    fn seeds_cover_every_possible_pair_of_features() {
        use Feature::{NoLog, Serve, Standalone, Tls};
        let impossible = [(Tls, Serve), (Serve, Standalone), (Serve, NoLog)];
        let configs: Vec<_> = (0..500).map(|seed| plan(seed).config).collect();
        let features: BTreeSet<_> = configs.iter().flat_map(|it| it.features.clone()).collect();
        assert_eq!(features.len(), 10);
        for &one in &features {
            for &other in features.range(one..) {
                let is_covered = configs.iter().any(|it| it.has(one) && it.has(other));
                assert_eq!(is_covered, !impossible.contains(&(one, other)));
            }
        }
    }
}
