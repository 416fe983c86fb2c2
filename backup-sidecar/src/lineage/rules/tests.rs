//! Runs each rule in all circumstances, with every finding for each check that it requests.

use std::fmt::Debug;

use archive::formats::manifest::Reason;

use super::Finding::{self, Agrees, Differs, LowerRaftIndex, LowerRevision, Unknown};
use super::after_snapshot::{self, AfterSnapshot};
use super::before_backup::{self, BeforeBackup};
use super::log_start::{self, LogStart, Start};
use super::unchanged::{self, Occasion, Unchanged};
use super::{Evidence, Rule};
use crate::lineage::operator::Operator;

const ALONE: Operator = Operator { runs_process: false, owns_archive: false };

/// Every operator, with every combination of `N` flags.
fn circumstances<const N: usize>() -> impl Iterator<Item = (Operator, [bool; N])> {
    (0..4_usize << N).map(|bits| {
        let bit = |index: usize| (bits >> index) & 1 == 1;
        (Operator { runs_process: bit(N), owns_archive: bit(N + 1) }, std::array::from_fn(bit))
    })
}

/// All ways to a verdict. Fails if a check is requested twice, so this also shows that the rule ends.
fn outcomes<R: Rule<Check: Debug> + Debug>(rule: &R) -> Vec<(Evidence<R::Check>, R::Verdict)> {
    let (mut open, mut ended) = (vec![Evidence::default()], Vec::new());
    while let Some(evidence) = open.pop() {
        match rule.judge(&evidence) {
            Ok(verdict) => ended.push((evidence, verdict)),
            Err(check) => {
                assert!(evidence.of(check).is_err(), "{check:?} again: {rule:?} {evidence:?}");
                for finding in [Agrees, Differs, LowerRevision, LowerRaftIndex, Unknown] {
                    let mut next = evidence.clone();
                    next.add(check, finding);
                    open.push(next);
                }
            }
        }
    }
    ended
}

/// The checks that are requested and the verdict, if all checks agree except the `others`.
fn run<R: Rule>(rule: &R, others: &[(R::Check, Finding)]) -> (Vec<R::Check>, R::Verdict) {
    let (others, mut evidence) = (Evidence(others.to_vec()), Evidence::default());
    loop {
        match rule.judge(&evidence) {
            Ok(verdict) => return (evidence.0.iter().map(|(check, _)| *check).collect(), verdict),
            Err(check) => evidence.add(check, others.of(check).unwrap_or(Agrees)),
        }
    }
}

fn jobs() -> impl Iterator<Item = BeforeBackup> {
    circumstances().flat_map(|(operator, [has_derived_uid, names_member, is_for_log])| {
        [Reason::Scheduled, Reason::OnDemand, Reason::BeforeRecovery].map(|reason| BeforeBackup {
            operator,
            reason,
            has_derived_uid,
            names_member,
            is_for_log,
        })
    })
}

#[test]
fn a_backup_is_skipped_or_refused_only_on_evidence() {
    use before_backup::Verdict::{Continues, MaybeOtherCluster, NeedsNewUid};
    for job in jobs() {
        for (evidence, verdict) in outcomes(&job) {
            let last = evidence.0.last().map(|(_, finding)| *finding);
            let all_agree = last.is_some() && evidence.0.iter().all(|it| it.1 == Agrees);
            assert_eq!(verdict == Continues, all_agree, "{job:?} {evidence:?}");
            let is_behind = last.is_some_and(Finding::is_behind);
            let is_refusable = job.has_derived_uid && job.reason != Reason::BeforeRecovery;
            assert_eq!(verdict == MaybeOtherCluster, is_behind && is_refusable, "{job:?}");
            if verdict == NeedsNewUid {
                assert!(last == Some(LowerRevision) && !job.operator.runs_process, "{job:?}");
            }
        }
    }
}

#[test]
fn a_command_never_writes_a_backup_beside_an_unchecked_log() {
    for job in jobs().filter(|job| !job.operator.runs_process && !job.is_for_log) {
        for (evidence, verdict) in outcomes(&job) {
            // No source reports this.
            if evidence.differs(before_backup::Check::NewestBackup) == Ok(true) {
                continue;
            }
            let is_checked =
                matches!(evidence.of(before_backup::Check::LogEnd), Ok(Agrees | Differs));
            assert_eq!(job.needs_log_check(verdict), !is_checked, "{job:?} {evidence:?}");
        }
    }
}

#[test]
fn etcd_is_unchanged_only_if_its_position_and_its_keys_agree() {
    use unchanged::Check::{AllKeys, FirstKeys, Objects, RaftIndex, Records, Revision, Users};
    for (operator, [has_derived_uid]) in circumstances() {
        for occasion in [Occasion::Scheduled, Occasion::BesideNewLog, Occasion::LogStart] {
            let rule = Unchanged { occasion, operator, has_derived_uid };
            assert!(run(&rule, &[]).1, "{rule:?}");
            for (evidence, is_unchanged) in outcomes(&rule) {
                let agrees = |check| evidence.agrees(check) == Ok(true);
                let has_stayed =
                    occasion != Occasion::Scheduled && agrees(Revision) && agrees(Users);
                let needs_only_keys =
                    agrees(Records) && agrees(Objects) && (agrees(RaftIndex) || has_stayed);
                let has_keys = agrees(AllKeys)
                    || !has_derived_uid && agrees(FirstKeys)
                    || occasion == Occasion::LogStart && operator.owns_archive;
                assert_eq!(is_unchanged, needs_only_keys && has_keys, "{rule:?} {evidence:?}");
                // The hash blocks writes, so it is requested only if it decides.
                assert!(needs_only_keys || evidence.of(AllKeys).is_err(), "{rule:?} {evidence:?}");
            }
        }
    }
}

#[test]
fn a_backup_gets_a_hash_only_if_a_later_check_asks_for_it() {
    for job in jobs() {
        let occasion = if job.is_for_log { Occasion::LogStart } else { Occasion::Scheduled };
        let later =
            Unchanged { occasion, operator: job.operator, has_derived_uid: job.has_derived_uid };
        for (logs_in, raft_index) in [(false, Agrees), (true, Differs)] {
            let (checks, _) = run(&later, &[(unchanged::Check::RaftIndex, raft_index)]);
            let is_asked_for = checks.contains(&unchanged::Check::AllKeys);
            let is_encrypted = false;
            assert!(is_asked_for || !job.can_use_hash(is_encrypted, logs_in), "{job:?}");
        }
    }
}

#[test]
fn a_snapshot_never_continues_after_a_contradiction_and_never_breaks_without_one() {
    use after_snapshot::{Check, Verdict};
    for (operator, [may_lack_quorum, can_read_linearizably]) in circumstances() {
        let rule = AfterSnapshot { operator, may_lack_quorum, can_read_linearizably };
        for (evidence, verdict) in outcomes(&rule) {
            let is_lower = evidence.of(Check::Snapshot) == Ok(LowerRevision);
            let contradicts = |&(check, finding): &(Check, Finding)| match check {
                Check::Snapshot => false,
                Check::Present => finding.is_behind() || finding == Unknown && is_lower,
                _ => finding == Differs,
            };
            let first = evidence.0.iter().position(contradicts);
            let last = (verdict == Verdict::OtherHistory).then(|| evidence.0.len() - 1);
            assert_eq!(first, last, "{rule:?} {evidence:?}");
            if verdict == Verdict::Continues && is_lower && !operator.manages_etcd() {
                assert!(evidence.of(Check::Present).is_ok(), "{rule:?} {evidence:?}");
            }
        }
    }
}

#[test]
fn a_snapshot_gets_the_cheap_checks_first_and_a_managed_one_only_those() {
    use after_snapshot::Check::{
        ClusterId, Database, Fingerprints, FirstKeys, LogRuns, LoggedKeys, Present, Snapshot,
        Voters,
    };
    let alone =
        AfterSnapshot { operator: ALONE, may_lack_quorum: false, can_read_linearizably: true };
    let usual = [ClusterId, Voters, Snapshot, FirstKeys, LogRuns, Fingerprints, LoggedKeys];
    assert_eq!(run(&alone, &[]).0, usual);
    assert!(run(&alone, &[(Fingerprints, Unknown)]).0.ends_with(&[Database, LoggedKeys]));
    let overtaken = [ClusterId, Voters, Snapshot, Present, FirstKeys, LogRuns, LoggedKeys];
    assert_eq!(run(&alone, &[(Snapshot, LowerRevision)]).0, overtaken);
    let managed = AfterSnapshot { operator: Operator { owns_archive: true, ..ALONE }, ..alone };
    assert_eq!(run(&managed, &[]).0, [ClusterId, Snapshot, LogRuns]);
    let survivor = AfterSnapshot { may_lack_quorum: true, can_read_linearizably: false, ..alone };
    assert_eq!(run(&survivor, &[(Snapshot, LowerRevision)]).1, after_snapshot::Verdict::MayLag);
}

#[test]
fn the_log_continues_only_if_etcd_resends_its_end_and_no_key_differs() {
    use log_start::Check::{BackupKeys, IdleRun, LoggedKeys, Position, Resent};
    for (operator, []) in circumstances() {
        let rule = LogStart { operator };
        for (evidence, (start, keys)) in outcomes(&rule) {
            let agrees = |check| evidence.agrees(check) == Ok(true);
            let of_keys = [BackupKeys, LoggedKeys].map(|check| evidence.of(check).ok());
            let continues = agrees(Position) && agrees(Resent) && !of_keys.contains(&Some(Differs));
            assert_eq!(start == Start::Continue, continues, "{rule:?} {evidence:?}");
            assert_eq!(start == Start::ContinueIdleRun, agrees(IdleRun), "{rule:?} {evidence:?}");
            assert_eq!(keys == Unknown, of_keys.contains(&Some(Unknown)), "{rule:?} {evidence:?}");
        }
        let expected: &[_] = if operator.runs_process {
            &[Position, Resent]
        } else {
            &[BackupKeys, Position, Resent, LoggedKeys]
        };
        assert_eq!(run(&rule, &[]).0, expected);
    }
}
