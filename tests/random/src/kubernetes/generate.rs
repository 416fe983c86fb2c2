//! Turns a seed into a plan. The generator knows nothing about what the product does with it.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::plan::{
    Breakage, Config, Feature, Moment, Obstacle, Operation, Plan, Policy, Resource, Secret, Share,
    Start, Store, Twist,
};

/// Not counting writes and the ending.
const LENGTH: usize = 6;
/// A seed enables this many groups, so that rare operations meet often.
const ENABLED: usize = 3;

/// How often an operation is chosen, and how it is made.
type Kind = (usize, fn(&mut Rng) -> Operation);

const ALWAYS: [Kind; 3] = [(1, |_| Operation::BackUp), (1, lose), (1, |_| Operation::Repair)];

/// What `production.yaml` has already decided.
const BASIC_OPTIONS: [Feature; 10] = [
    Feature::ThreeMembers,
    Feature::Volumes,
    Feature::KeptVolumes,
    Feature::Bucket,
    Feature::ChangeLog,
    Feature::Copy,
    Feature::Encryption,
    Feature::SavedSecrets,
    Feature::Tls,
    Feature::Drills,
];

const FURTHER_OPTIONS: [Feature; 5] = [
    Feature::Passwords,
    Feature::DeletionProtection,
    Feature::NoVersion,
    Feature::NamedPassword,
    Feature::NamedKey,
];

const APPROVAL: [Kind; 1] = [(1, |_| Operation::ApprovePlainClients)];

/// The ending of a seed takes one of these in turn, so any six consecutive seeds have every breakage. The first and the
/// fourth need volumes, which the seeds that start from `production.yaml` have.
const BREAKAGES: [&[Breakage]; 6] = [
    &[Breakage::LostDisk, Breakage::CutOff],
    &[Breakage::DeadNode],
    &[Breakage::DamagedData],
    &[Breakage::FullNode, Breakage::Frozen],
    &[Breakage::BadImage, Breakage::StrayFile],
    &[Breakage::Finalizer],
];

const GROUPS: [&[Kind]; 17] = [
    &[(2, |_| Operation::Scale), (2, |_| Operation::Restart), (1, |_| Operation::Upgrade)],
    &[
        (4, restore),
        (1, |_| Operation::BackUp),
        (4, |rng| Operation::ChangeUsers { removes: rng.bool() }),
    ],
    &[(6, recreate)],
    &[(3, |_| Operation::Hibernate), (1, |_| Operation::Pause), (2, |_| Operation::Resume)],
    &[(4, change), (1, |_| Operation::RotateKey), (1, |_| Operation::Drill)],
    &[(2, |_| Operation::BackUp), (3, |rng| Operation::Reimport { back: rng.u8(..3) })],
    &[(3, lose), (1, |_| Operation::KillSidecar), (1, check)],
    &[
        (3, |rng| Operation::Empty { store: store(rng) }),
        (2, |rng| Operation::Remove { store: store(rng) }),
        (1, |_| Operation::Hang),
    ],
    &[
        (2, |rng| Operation::BreakCredentials { store: store(rng), delete: rng.bool() }),
        (3, delete_secret),
        (2, |_| Operation::OverwriteKey),
    ],
    &[(3, quota), (2, restore), (1, |_| Operation::Restart)],
    &[(3, lose_namespace), (1, |_| Operation::RotateKey)],
    &[(3, rebuild_from_git)],
    &[(4, |_| Operation::RehearseInNamespace), (3, |_| Operation::RehearseAsIs)],
    &[(5, break_member), (2, |_| Operation::LoseService)],
    &[(6, |_| Operation::PromoteCopy), (1, lose)],
    &[
        (4, |_| Operation::AddVolumes),
        (4, |_| Operation::ChangeClass),
        (3, |_| Operation::RevertEdit),
    ],
    &[
        (6, |_| Operation::AllowPlainClients),
        (3, |_| Operation::RefusePlainClients),
        (3, |_| Operation::TurnTlsOff),
        (3, |_| Operation::RevertEdit),
    ],
];

/// What changes the backups, the spec or the Secrets that a rebuild needs.
const AROUND_REBUILD: [Kind; 10] = [
    (2, |_| Operation::PromoteCopy),
    (3, |_| Operation::RotateKey),
    (3, restore),
    (2, lose),
    (1, recreate),
    (1, |_| Operation::BackUp),
    (1, |_| Operation::Scale),
    (1, |_| Operation::Upgrade),
    (1, |_| Operation::Hibernate),
    (1, |_| Operation::Change { policy: Policy::ToggleLog }),
];

/// What changes the data or the spec around a rehearsal. The status needs no time to notice these.
const AROUND_REHEARSAL: [Kind; 4] = [
    (3, restore),
    (1, |_| Operation::BackUp),
    (1, |_| Operation::Upgrade),
    (1, |_| Operation::Hibernate),
];

pub fn plan(seed: u64) -> Plan {
    let mut rng = Rng::with_seed(seed);
    let config = config(seed, &mut rng);
    let mut groups = GROUPS;
    rng.shuffle(&mut groups);
    let kinds = groups[..ENABLED].iter().copied().flatten().chain(&ALWAYS);
    let kinds: Vec<_> = kinds.copied().collect();

    let mut operations = vec![Operation::Write { count: 3 }];
    for _ in 0..LENGTH {
        add(&mut operations, &kinds, &config, &mut rng);
    }
    operations.extend(ending(seed, &config, &operations, &mut rng));
    operations.extend(final_rebuild(&config, &operations, &mut rng));
    Plan { config, operations }
}

/// A short plan that loses the namespace once or twice.
pub fn rebuild_plan(seed: u64) -> Plan {
    let mut rng = Rng::with_seed(seed);
    let config = rebuildable_config(seed, &mut rng);
    let mut operations = vec![Operation::Write { count: 3 }];
    for _ in 0..2 {
        add(&mut operations, &AROUND_REBUILD, &config, &mut rng);
    }
    // A running operator would notice the new key only after the loss.
    if operations.contains(&Operation::RotateKey) {
        operations.extend([Operation::KillOperator, Operation::Write { count: 1 }]);
    }
    operations.extend([lose_namespace(&mut rng), Operation::Write { count: 2 }]);
    // Either ending shows that the rebuilt cluster is protected.
    if rng.u8(..3) == 0 {
        let from = store(&mut rng);
        operations.push(Operation::LoseNamespace { from, twist: Twist::Nothing });
    } else {
        operations.push(Operation::Check { with_store: false });
    }
    Plan { config, operations }
}

/// A short plan that rehearses in both ways, and then loses the namespace. Every second seed gets `ifNoBackup`.
pub fn rehearsal_plan(seed: u64) -> Plan {
    let mut rng = Rng::with_seed(seed);
    let config = rebuildable_config(seed, &mut rng);
    let same_name =
        if seed.is_multiple_of(2) { Operation::Rehearse } else { Operation::RehearseAsIs };
    let mut parts =
        [Vec::new(), vec![Operation::RehearseInNamespace], vec![same_name, Operation::Decline]];
    add(&mut parts[0], &AROUND_REHEARSAL, &config, &mut rng);
    rng.shuffle(&mut parts);
    let mut operations = vec![Operation::Write { count: 3 }];
    operations.extend(parts.concat());
    // The printed command reads the copy if there is one.
    operations.push(Operation::LoseNamespace { from: Store::Copy, twist: Twist::Nothing });
    Plan { config, operations }
}

/// A configuration that the rebuild command can bring back.
fn rebuildable_config(seed: u64, rng: &mut Rng) -> Config {
    let mut config = config(seed, rng);
    if !config.features.contains(&Feature::Production) {
        let store = pick(rng, &[Feature::Bucket, Feature::Bucket, Feature::Copy]);
        config.features.extend([Feature::Encryption, store]);
    }
    if is_locked_out(&config) || rng.bool() {
        config.features.insert(Feature::SavedSecrets);
    }
    config
}

/// Adds one operation, and perhaps an interruption and a write.
fn add(operations: &mut Vec<Operation>, kinds: &[Kind], config: &Config, rng: &mut Rng) {
    let makers: Vec<_> = kinds.iter().flat_map(|&(weight, make)| vec![make; weight]).collect();
    let operation = loop {
        let operation = pick(rng, &makers)(rng);
        if applies(operation, config, operations) {
            break operation;
        }
    };
    let interruption = interruption(rng).filter(|_| operation.starts_work());
    if operation.changes_modes() && interruption.is_some() && rng.bool() {
        operations.push(Operation::Midway);
    }
    operations.extend(interruption);
    operations.push(operation);
    // Only the ending leaves the data of a rehearsal undeclined, since that would skip other operations.
    operations.extend((operation == Operation::RehearseAsIs).then_some(Operation::Decline));
    // A write takes the place of the operation that would overlap.
    let is_held = matches!(interruption, Some(Operation::Hold { .. }));
    if rng.u8(..4) < if is_held { 1 } else { 3 } {
        operations.push(Operation::Write { count: rng.u8(1..4) });
    }
    // Few seeds would get as far as turning TLS off if the approval took one of their operations.
    let was_secure =
        [Feature::Tls, Feature::Production].iter().any(|it| config.features.contains(it))
            || operations.contains(&Operation::RefusePlainClients);
    if operation == Operation::AllowPlainClients && was_secure && rng.u8(..4) > 0 {
        add(operations, &APPROVAL, config, rng);
    }
}

fn config(seed: u64, rng: &mut Rng) -> Config {
    let is_production = seed.is_multiple_of(3);
    let choices = BASIC_OPTIONS.into_iter().filter(|_| !is_production).chain(FURTHER_OPTIONS);
    let mut features: BTreeSet<_> = choices.filter(|_| rng.bool()).collect();
    features.extend(is_production.then_some(Feature::Production));
    features.extend((is_production && !seed.is_multiple_of(9)).then_some(Feature::Bucket));
    // The image of the default version needs the least CPU time.
    Config { minor: pick(rng, &[5, 6, 6, 6, 6, 7]), features }
}

/// Without TLS, the operator of a rebuilt cluster needs root's password.
fn is_locked_out(config: &Config) -> bool {
    let is_on = |feature| config.features.contains(&feature);
    let ways_in = [Feature::Production, Feature::Tls, Feature::SavedSecrets];
    is_on(Feature::Passwords) && !ways_in.into_iter().any(is_on)
}

/// Whether an operation can have something to work on. Seeds are too slow to spend them on skipped operations.
fn applies(operation: Operation, config: &Config, before: &[Operation]) -> bool {
    let is_on = |feature| config.features.contains(&feature);
    let has = |feature, changes: &[Policy]| {
        let is_changed =
            changes.iter().any(|&policy| before.contains(&Operation::Change { policy }));
        is_on(feature) || is_on(Feature::Production) || is_changed
    };
    let has_bucket = is_on(Feature::Bucket) || before.contains(&Operation::PromoteCopy);
    let has_copy = has_copy(config, before);
    let has_key = has(Feature::Encryption, &[Policy::Encrypt]);
    let since_repair = || before.iter().rev().take_while(|it| **it != Operation::Repair);
    let has_faults =
        since_repair().any(|it| may_remain(*it) || matches!(it, Operation::Quota { .. }));
    let mut since_resume = since_repair().take_while(|it| **it != Operation::Resume);
    let is_stop = |it: &Operation| matches!(it, Operation::Pause | Operation::Hibernate);
    let has_volumes = has(Feature::Volumes, &[]) || before.contains(&Operation::AddVolumes);
    let has_had_tls = has(Feature::Tls, &[]) || before.contains(&Operation::AllowPlainClients);
    let last_edit = before
        .iter()
        .copied()
        .rfind(|it| it.changes_modes() && *it != Operation::ApprovePlainClients);
    let is_repeated = last_edit == Some(operation);
    match operation {
        Operation::PromoteCopy => has_copy && !has_faults,
        Operation::ChangeUsers { .. } => is_on(Feature::Passwords) && !has_faults,
        Operation::AddVolumes => !has_volumes,
        Operation::ChangeClass => has_volumes,
        Operation::AllowPlainClients => !is_repeated,
        Operation::RefusePlainClients => {
            !is_repeated && (!has_had_tls || before.contains(&Operation::AllowPlainClients))
        }
        Operation::TurnTlsOff => !is_repeated && has_had_tls,
        Operation::RevertEdit => !is_repeated && last_edit.is_some(),
        Operation::RebuildFromGit { obstacle, .. } => {
            (has_key || obstacle != Obstacle::LateSecrets)
                && (has_had_tls || obstacle != Obstacle::UncommittedTls)
                && (has_bucket || has_copy || before.contains(&Operation::Commit))
                && !has_faults
        }
        Operation::Reimport { .. } => before.contains(&Operation::BackUp),
        Operation::Drill => has(Feature::Drills, &[Policy::ToggleDrills]),
        Operation::Upgrade => config.minor < 7 && !before.contains(&operation),
        Operation::Change { policy: Policy::Encrypt } => !has_key,
        Operation::RotateKey
        | Operation::OverwriteKey
        | Operation::DeleteSecret { secret: Secret::BackupKey } => has_key,
        Operation::DeleteSecret { .. } => has_had_tls,
        Operation::Pause | Operation::Hibernate => since_resume.all(|it| *it != operation),
        Operation::Resume => since_resume.any(is_stop),
        Operation::Break { how } => {
            has_three_members(config, before)
                && (has_volumes || !how.needs_volume())
                && !has_faults
                && !since_resume.any(is_stop)
        }
        Operation::LoseService => !has_faults && !since_resume.any(is_stop),
        Operation::Repair => has_faults,
        Operation::RehearseAsIs => {
            (has_bucket || has_copy) && !has_faults && !is_locked_out(config)
        }
        Operation::LoseNamespace { .. } | Operation::RehearseInNamespace => {
            has_key && (has_bucket || has_copy) && !has_faults && !is_locked_out(config)
        }
        Operation::Empty { store: Store::Copy }
        | Operation::Remove { store: Store::Copy }
        | Operation::BreakCredentials { store: Store::Copy, .. } => has_copy,
        Operation::BreakCredentials { .. } => has_bucket,
        Operation::Hang => has_bucket || has_copy,
        _ => true,
    }
}

/// Whether the spec has a copy after these operations, if none of them is skipped.
fn has_copy(config: &Config, operations: &[Operation]) -> bool {
    let is_on = |feature| config.features.contains(&feature);
    let at_first = is_on(Feature::Copy) || is_on(Feature::Production) && !is_on(Feature::Bucket);
    operations.iter().fold(at_first, |had_copy, operation| match operation {
        Operation::Change { policy: Policy::ToggleCopy } => !had_copy,
        Operation::Change { policy: Policy::CopyToNewBucket } => true,
        Operation::PromoteCopy => false,
        _ => had_copy,
    })
}

fn has_three_members(config: &Config, operations: &[Operation]) -> bool {
    let sized = [Feature::ThreeMembers, Feature::Production];
    let at_first = sized.iter().any(|it| config.features.contains(it));
    let changes = operations.iter().filter(|it| **it == Operation::Scale).count();
    at_first == changes.is_multiple_of(2)
}

/// Whether a fault may threaten the data until it is repaired.
fn may_remain(operation: Operation) -> bool {
    matches!(
        operation,
        Operation::Remove { .. }
            | Operation::Hang
            | Operation::BreakCredentials { .. }
            | Operation::OverwriteKey
            | Operation::DeleteSecret { secret: Secret::BackupKey }
            | Operation::Change { policy: Policy::CopyToNewBucket }
    )
}

/// Checks the central rule with the faults that remain, and then without any. Breaks members in between.
fn ending(seed: u64, config: &Config, operations: &[Operation], rng: &mut Rng) -> Vec<Operation> {
    let mut recent = operations.iter().rev().take_while(|it| **it != Operation::Repair);
    let first = recent.any(|it| may_remain(*it)).then(|| check(rng));
    // These come last, because a restore of the past would need the old password, the deleted object, or a revision
    // that was written only once.
    let deletion = Operation::DeleteObject { of_log: rng.bool() };
    let mut changes = vec![None, Some(deletion), Some(Operation::ChangePassword)];
    if config.features.contains(&Feature::Volumes)
        && !config.features.contains(&Feature::ThreeMembers)
    {
        changes.extend(
            [true, false].map(|chooses_present| Some(Operation::RevertVolume { chooses_present })),
        );
    }
    let change = pick(rng, &changes);
    // The first check gives the status the time to report the faults, which no restart may then hide.
    let before = first.map(|it| [it, Operation::KillSidecar, Operation::KillOperator]);
    let mut ending: Vec<_> = before.into_iter().flatten().collect();
    ending.extend([Operation::Repair, Operation::Commit]);
    ending.extend(breakages(seed, config, operations));
    ending.extend(change);
    ending.push(check(rng));
    ending
}

/// A single member gets two more for as long as that takes.
fn breakages(seed: u64, config: &Config, before: &[Operation]) -> Vec<Operation> {
    let turn = (0..).zip(BREAKAGES).filter(|(index, _)| *index == seed % 6);
    let breaks = turn.flat_map(|(_, all)| all).map(|&how| Operation::Break { how });
    let scale = (!has_three_members(config, before)).then_some(Operation::Scale);
    scale.into_iter().chain(breaks).chain(scale).collect()
}

fn final_rebuild(config: &Config, before: &[Operation], rng: &mut Rng) -> Vec<Operation> {
    let mut operations = match rng.u8(..9) {
        0 => vec![Operation::Rehearse, Operation::BackUp],
        1 => vec![Operation::Rehearse, Operation::Decline],
        2 => vec![Operation::Rehearse],
        3 | 4 => vec![Operation::RehearseInNamespace],
        _ => Vec::new(),
    };
    let candidates = std::iter::repeat_with(|| rebuild_from_git(rng));
    operations.extend(candidates.filter(|&it| applies(it, config, before)).take(1));
    operations
}

fn interruption(rng: &mut Rng) -> Option<Operation> {
    let after = pick(rng, &[0, 1, 1, 2, 3, 4, 5, 7, 9, 12, 16]);
    match rng.u8(..9) {
        0..3 => Some(Operation::Hold { after }),
        3 => Some(Operation::Kill { after }),
        _ => None,
    }
}

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.usize(..items.len())]
}

fn store(rng: &mut Rng) -> Store {
    pick(rng, &[Store::First, Store::First, Store::Copy])
}

fn moment(rng: &mut Rng) -> Moment {
    if rng.bool() { Moment::Revision(rng.u8(..5)) } else { Moment::Backup(rng.u8(..2)) }
}

fn restore(rng: &mut Rng) -> Operation {
    Operation::Restore { to: moment(rng) }
}

fn recreate(rng: &mut Rng) -> Operation {
    let past = Start::Past(moment(rng));
    Operation::Recreate { from: pick(rng, &[Start::Same, Start::Latest, past]) }
}

fn change(rng: &mut Rng) -> Operation {
    use Policy::{CopyToNewBucket, Encrypt, KeepOne, ToggleCopy, ToggleDrills, ToggleLog};
    let all = [ToggleLog, ToggleDrills, ToggleCopy, CopyToNewBucket, Encrypt, KeepOne];
    Operation::Change { policy: pick(rng, &all) }
}

fn lose(rng: &mut Rng) -> Operation {
    let members = pick(rng, &[Share::One, Share::Majority, Share::All]);
    Operation::Lose { members, with_volumes: rng.u8(..3) > 0 }
}

fn break_member(rng: &mut Rng) -> Operation {
    Operation::Break { how: pick(rng, &BREAKAGES.concat()) }
}

fn lose_namespace(rng: &mut Rng) -> Operation {
    let twist = pick(rng, &[Twist::Nothing, Twist::Hibernated, Twist::GitFirst]);
    Operation::LoseNamespace { from: store(rng), twist }
}

fn rebuild_from_git(rng: &mut Rng) -> Operation {
    use Obstacle::{LateSecrets, Nothing, UncommittedTls, WrongCredentials};
    let obstacle = pick(rng, &[Nothing, Nothing, WrongCredentials, LateSecrets, UncommittedTls]);
    Operation::RebuildFromGit { obstacle, confirms: rng.u8(..3) > 0 }
}

fn delete_secret(rng: &mut Rng) -> Operation {
    use Secret::{BackupKey, OperatorCertificate, ServerCertificate};
    let secret = pick(rng, &[BackupKey, BackupKey, ServerCertificate, OperatorCertificate]);
    Operation::DeleteSecret { secret }
}

fn quota(rng: &mut Rng) -> Operation {
    Operation::Quota { on: pick(rng, &[Resource::Pods, Resource::Claims]), zero: rng.bool() }
}

fn check(rng: &mut Rng) -> Operation {
    Operation::Check { with_store: rng.bool() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_three_options_are_drawn_in_every_combination() {
        let seeds = (0..300_u64).filter(|seed| !seed.is_multiple_of(3));
        let drawn: Vec<_> = seeds.map(|seed| plan(seed).config.features).collect();
        let options = [&BASIC_OPTIONS[..], &FURTHER_OPTIONS].concat();
        for first in &options {
            for second in options.iter().filter(|&it| it > first) {
                for third in options.iter().filter(|&it| it > second) {
                    let three = [first, second, third];
                    let combinations: BTreeSet<_> =
                        drawn.iter().map(|on| three.map(|it| on.contains(it))).collect();
                    assert_eq!(combinations.len(), 8, "{three:?}");
                }
            }
        }
    }

    #[test]
    fn every_plan_ends_with_the_central_rule_and_a_rebuild_and_can_be_read_back() {
        for plan in (0..200).map(plan) {
            let ending = plan.operations.rsplit(|it| *it == Operation::Repair).next().unwrap();
            assert!(matches!(ending, [Operation::Commit, .., Operation::RebuildFromGit { .. }]));
            assert!(ending.iter().any(|it| matches!(it, Operation::Check { .. })));
            assert_eq!(serde_json::from_str::<Plan>(&plan.to_json().unwrap()).unwrap(), plan);
        }
    }

    #[test]
    fn the_seeds_and_the_fixed_plans_both_have_every_edit_and_the_rebuild_from_git() {
        let files = [
            include_str!("../../kubernetes/volumes-and-git.json"),
            include_str!("../../kubernetes/tls-on-and-off.json"),
            include_str!("../../kubernetes/copy-becomes-first-store.json"),
            include_str!("../../kubernetes/rehearsal.json"),
            include_str!("../../kubernetes/declined-rehearsal.json"),
            include_str!("../../kubernetes/rehearsal-without-git.json"),
            include_str!("../../kubernetes/broken-members.json"),
            include_str!("../../kubernetes/full-database.json"),
            include_str!("../../kubernetes/tenants.json"),
        ];
        let fixed: Vec<Plan> = files.iter().map(|it| serde_json::from_str(it).unwrap()).collect();
        for plans in [fixed, (0..200).map(plan).collect()] {
            let names: BTreeSet<_> =
                plans.into_iter().flat_map(|it| it.operations).map(Operation::name).collect();
            for name in [
                "AddVolumes",
                "ChangeClass",
                "AllowPlainClients",
                "ApprovePlainClients",
                "RefusePlainClients",
                "TurnTlsOff",
                "RevertEdit",
                "Midway",
                "RebuildFromGit",
                "PromoteCopy",
                "Commit",
                "Rehearse",
                "RehearseAsIs",
                "RehearseInNamespace",
                "Decline",
                "LoseService",
            ] {
                assert!(names.contains(name), "{name}");
            }
        }
    }

    #[test]
    fn any_six_consecutive_seeds_and_the_fixed_plan_break_members_in_every_way() {
        let breakages = |plan: Plan| {
            let mut names = BTreeSet::new();
            for (index, &operation) in plan.operations.iter().enumerate() {
                if matches!(operation, Operation::Break { .. }) {
                    assert!(applies(operation, &plan.config, &plan.operations[..index]));
                    names.insert(operation.name());
                }
            }
            assert!(!names.is_empty());
            names
        };
        let fixed = include_str!("../../kubernetes/broken-members.json");
        let all = breakages(serde_json::from_str(fixed).unwrap());
        assert_eq!(all.len(), BREAKAGES.concat().len());
        for first in 0..100 {
            let found: BTreeSet<_> = (first..first + 6).map(plan).flat_map(breakages).collect();
            assert_eq!(found, all, "from seed {first}");
        }
    }

    #[test]
    fn every_seed_can_lose_its_namespace() {
        for crate::plan::Plan { config, operations } in (0..200).map(rebuild_plan) {
            let is_loss = |it: &Operation| matches!(it, Operation::LoseNamespace { .. });
            let first = operations.iter().position(is_loss).unwrap();
            assert!(applies(operations[first], &config, &operations[..first]));
        }
    }

    #[test]
    fn any_two_short_seeds_rehearse_in_every_way_before_a_loss() {
        for first in 0..100 {
            let mut names = BTreeSet::new();
            for crate::plan::Plan { config, operations } in (first..first + 2).map(rehearsal_plan) {
                let (loss, before) = operations.split_last().unwrap();
                assert!(matches!(loss, Operation::LoseNamespace { .. }));
                assert!(applies(*loss, &config, before), "{config:?}");
                assert!(before.contains(&Operation::RehearseInNamespace));
                assert!(before.contains(&Operation::Decline));
                names.extend(before.iter().copied().map(Operation::name));
            }
            assert!(names.contains("Rehearse") && names.contains("RehearseAsIs"), "{first}");
        }
    }

    #[test]
    fn every_third_seed_starts_from_the_example_for_production() {
        let is_production = |seed: &u64| plan(*seed).config.features.contains(&Feature::Production);
        assert_eq!((7..28).filter(is_production).count(), 7);
        let on_a_volume = |seed: &u64| has_copy(&plan(*seed).config, &[]);
        assert!((7..28).filter(is_production).filter(on_a_volume).eq([9, 18, 27]));
    }
}
