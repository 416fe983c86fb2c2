//! Turns a seed into a plan: routine work, a fault in four seeds of five, more routine work, and a disaster.
//!
//! Few seeds have a second fault, because a status that reports one fault promises nothing about the other.

use fastrand::Rng;

use super::plan::{
    Address, Config, Ending, Feature, Harm, KeyChange, Operation, Plan, Remains, Restart, Signal,
    Tool,
};
use crate::plan::{Part, Which};

const SIGNALS: [Signal; 3] = [Signal::Kill, Signal::Term, Signal::Hup];

pub fn plan(seed: u64) -> Plan {
    use Feature::{Attachments, ChangeLog, Copy, Encryption, Passwords, ThreeMembers, V2};
    let rng = &mut Rng::with_seed(seed);
    let rare = [Copy, Encryption, Attachments, Passwords, ThreeMembers];
    let features = rare.into_iter().filter(|_| rng.u8(..3) == 0).collect();
    let mut config = Config { minor: rng.u8(5..=7), features };
    config.features.extend((rng.u8(..4) > 0).then_some(ChangeLog));

    let mut operations = vec![write(rng)];
    for _ in 0..3 {
        operations.push(routine(rng));
    }
    let before_faults = operations.len();
    for _ in 0..pick(rng, &[0, 1, 1, 1, 2]) {
        let fault = fault(rng);
        config.features.extend(needs(fault));
        operations.extend([fault, write(rng)]);
    }
    for _ in 0..2 {
        operations.push(routine(rng));
    }
    if config.features.contains(&V2) {
        config.minor = 5;
    }
    operations.push(disaster(rng, &config));
    config.features.extend((rng.u8(..4) == 0).then_some(Feature::SlowStore));
    // A flag that has settled one problem must not hide the fault after it.
    if rng.u8(..3) == 0 {
        let decisions =
            [Operation::StartAfresh { by_once: rng.bool() }, Operation::KeepKeysElsewhere];
        operations.insert(before_faults, pick(rng, &decisions));
    }
    if rng.u8(..3) == 0 {
        let incidents = [
            Operation::RefuseWrites { signal: pick(rng, &SIGNALS) },
            Operation::LoseCopy { signal: pick(rng, &SIGNALS) },
            Operation::PauseEtcd { milliseconds: pick(rng, &[700, 3000]) },
        ];
        operations.insert(before_faults, pick(rng, &incidents));
    }
    if rng.bool() {
        let signal = pick(rng, &SIGNALS);
        // A process that keeps running gets a minute to notice the changes.
        let outages =
            [(65, Restart::Never), (15, Restart::During(signal)), (15, Restart::After(signal))];
        let (seconds, restart) = pick(rng, &outages);
        operations.insert(before_faults, Operation::ChangeDuringOutage { seconds, restart });
    }
    Plan { config, operations }
}

/// The same for a service that begins with an earlier release. The restart upgrades it before any fault, which that
/// release might miss.
pub fn upgrade_plan(seed: u64) -> Plan {
    let mut plan = plan(seed);
    plan.operations.insert(1, Operation::Restart { signal: Signal::Term });
    plan
}

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.usize(..items.len())]
}

fn write(rng: &mut Rng) -> Operation {
    Operation::Write { count: rng.u8(1..4) }
}

fn routine(rng: &mut Rng) -> Operation {
    let back = pick(rng, &[0, 0, 1, 2, 4]);
    let all = [
        write(rng),
        Operation::Idle { seconds: pick(rng, &[15, 65]) },
        Operation::Compact,
        Operation::RestartLeader,
        Operation::Restart { signal: pick(rng, &SIGNALS) },
        Operation::BackUp,
        Operation::Restore { back, same_id: rng.bool() },
        Operation::FetchRevision { back },
        Operation::FetchTime { back },
        Operation::PutBack { back },
        Operation::Race,
        pick(rng, &[Operation::RenewFile, Operation::RotateAtRest { is_attached: true }]),
    ];
    pick(rng, &all)
}

fn fault(rng: &mut Rng) -> Operation {
    use Address::{CopyInsideFirst, CopyLinksToFirst, CopyUnset, NewFolder};
    use Part::{Attachments, Data, Manifest, Piece, Run};
    let store = pick(rng, &[Which::First, Which::First, Which::Second]);
    if rng.u8(..3) == 0 {
        return Operation::Damage {
            store,
            part: pick(rng, &[Data, Data, Manifest, Piece, Piece, Run, Attachments]),
            back: pick(rng, &[0, 0, 1]),
            harm: pick(rng, &[Harm::Delete, Harm::Delete, Harm::Truncate, Harm::FlipAndVerify]),
        };
    }
    let change = pick(rng, &[KeyChange::Append, KeyChange::Overwrite, KeyChange::Delete]);
    let to = pick(rng, &[NewFolder(store), CopyLinksToFirst, CopyInsideFirst, CopyUnset]);
    let all = [
        Operation::RotateAtRest { is_attached: false },
        Operation::ChangeKeyFile { change },
        Operation::ChangePassword,
        Operation::Empty { store },
        Operation::Readdress { to },
        Operation::LoseDisks { all: true },
        Operation::LoseDisks { all: false },
        Operation::ReplayFirstWrites,
        Operation::RevertDisks,
        Operation::RevertMachine,
        Operation::Rehearse,
        Operation::WriteV2,
    ];
    pick(rng, &all)
}

/// The features without which a fault would be skipped. Seeds are too slow for that.
fn needs(fault: Operation) -> Vec<Feature> {
    let of_store = |store| (store == Which::Second).then_some(Feature::Copy);
    match fault {
        Operation::Damage { store, part, .. } => {
            let of_part = match part {
                Part::Piece | Part::Run => Some(Feature::ChangeLog),
                Part::Attachments => Some(Feature::Attachments),
                _ => None,
            };
            of_part.into_iter().chain(of_store(store)).collect()
        }
        Operation::Empty { store } | Operation::Readdress { to: Address::NewFolder(store) } => {
            of_store(store).into_iter().collect()
        }
        Operation::Readdress { .. } | Operation::RevertMachine => vec![Feature::Copy],
        Operation::RotateAtRest { .. } => vec![Feature::Attachments],
        Operation::ChangeKeyFile { .. } => vec![Feature::Encryption],
        Operation::ChangePassword => vec![Feature::Passwords],
        Operation::LoseDisks { all: false } => vec![Feature::ThreeMembers],
        Operation::WriteV2 => vec![Feature::V2],
        _ => Vec::new(),
    }
}

fn disaster(rng: &mut Rng, config: &Config) -> Operation {
    let uses_copy = config.features.contains(&Feature::Copy) && rng.bool();
    let store = Remains::Store(if uses_copy { Which::Second } else { Which::First });
    let signal = Ending::Signal(pick(rng, &SIGNALS));
    Operation::Disaster {
        is_busy: rng.bool(),
        ending: pick(rng, &[Ending::Signal(Signal::Kill), Ending::InBackup, signal, signal]),
        left: if rng.u8(..12) == 0 { Remains::Database } else { store },
        tool: pick(rng, &[Tool::Fetch, Tool::Run]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_plan_ends_with_the_central_rule_and_can_be_read_back() {
        for plan in (0..200).map(plan) {
            assert!(matches!(plan.operations[..], [.., Operation::Disaster { .. }]));
            assert_eq!(serde_json::from_str::<Plan>(&plan.to_json().unwrap()).unwrap(), plan);
        }
    }
}
