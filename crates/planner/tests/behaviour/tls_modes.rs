//! The record of the members' TLS modes. There are few inputs, so each rule is checked on all of them.

use std::collections::BTreeSet;

use planner::TlsMode::{self, Both, Plain, Secure};
use planner::{PresentModes, TlsModes};

const ALL: [TlsMode; 3] = [Plain, Both, Secure];
/// The modes that members may have together.
const MIXES: [&[TlsMode]; 6] = [&[], &[Plain], &[Plain, Both], &[Both], &[Both, Secure], &[Secure]];

/// The input of [`TlsModes::next`].
#[derive(Debug)]
struct Case {
    before: TlsModes,
    present: PresentModes,
    wanted: TlsMode,
    may_open: bool,
}

impl Case {
    fn next(&self) -> TlsModes {
        self.before.next(&self.present, self.wanted, self.may_open)
    }
}

fn record(least_secure: TlsMode, most_secure: TlsMode, new: TlsMode) -> TlsModes {
    TlsModes { least_secure, most_secure, new }
}

/// All records that keep plain and secure members apart.
fn safe_records() -> Vec<TlsModes> {
    let of =
        |mix: &'static [TlsMode]| mix.iter().map(|&new| record(mix[0], mix[mix.len() - 1], new));
    MIXES.into_iter().flat_map(of).collect()
}

fn covers(record: TlsModes, mode: TlsMode) -> bool {
    (record.least_secure..=record.most_secure).contains(&mode)
}

/// Each safe record with all members that it allows.
fn cases() -> Vec<Case> {
    let mut all = Vec::new();
    for before in safe_records() {
        for mix in MIXES.into_iter().filter(|mix| mix.iter().all(|&mode| covers(before, mode))) {
            for (is_complete, may_open) in
                [(false, false), (false, true), (true, false), (true, true)]
            {
                let present = PresentModes { modes: mix.iter().copied().collect(), is_complete };
                all.extend(ALL.map(|wanted| Case {
                    before,
                    present: present.clone(),
                    wanted,
                    may_open,
                }));
            }
        }
    }
    assert_eq!(all.len(), 264);
    all
}

#[test]
fn no_record_lets_plain_and_secure_members_meet() {
    for case in cases() {
        assert!(safe_records().contains(&case.next()), "{case:?}");
    }
}

#[test]
fn a_mode_stays_recorded_while_a_member_may_have_it() {
    for case in cases() {
        let is_unknown = !case.present.is_complete || case.present.modes.is_empty();
        for mode in ALL {
            let is_possible =
                case.present.modes.contains(&mode) || is_unknown && covers(case.before, mode);
            assert_eq!(
                covers(case.next(), mode),
                is_possible || mode == case.next().new,
                "{mode:?} in {case:?}"
            );
        }
    }
}

#[test]
fn the_record_changes_only_once_for_the_same_members() {
    for case in cases() {
        let again = Case { before: case.next(), ..case };
        assert_eq!(again.next(), again.before, "{again:?}");
    }
}

#[test]
fn only_a_cluster_that_has_become_secure_needs_an_approval() {
    for case in cases().into_iter().filter(|case| !case.may_open) {
        let are_all_secure = case.present.is_complete && case.present.modes == [Secure].into();
        let is_closed =
            case.before == TlsModes::all(Secure) || are_all_secure && case.before.new == Secure;
        let approved = case.before.next(&case.present, case.wanted, true);
        assert_eq!(
            case.next(),
            if is_closed { TlsModes::all(Secure) } else { approved },
            "{case:?}"
        );
    }
}

#[test]
fn a_leftover_pod_neither_opens_a_secure_cluster_nor_brings_back_its_mode() {
    for case in cases() {
        let is_closed = case.before == TlsModes::all(Secure) && !case.may_open;
        for leftover in ALL.into_iter().filter(|_| is_closed || !case.present.is_complete) {
            let mut present = case.present.clone();
            present.modes.insert(leftover);
            let next = case.before.next(&present, case.wanted, case.may_open);
            assert_eq!(next, case.next(), "{leftover:?} in {case:?}");
        }
    }
}

#[test]
fn the_wanted_mode_is_reached_in_at_most_two_rollouts() {
    for case in cases().into_iter().filter(|case| case.may_open) {
        let roll_out = |record: TlsModes| {
            let present = PresentModes { modes: [record.new].into(), is_complete: true };
            record.next(&present, case.wanted, false)
        };
        assert_eq!(roll_out(roll_out(case.next())), TlsModes::all(case.wanted), "{case:?}");
    }
}

#[test]
fn a_restart_changes_the_mode_only_if_the_peer_url_stays() {
    assert_eq!(ALL.map(|new| Plain.after_restart(new)), [Plain, Both, Plain]);
    assert_eq!(ALL.map(|new| Both.after_restart(new)), [Plain, Both, Both]);
    assert_eq!(ALL.map(|new| Secure.after_restart(new)), [Secure; 3]);
}

#[test]
fn the_first_record_follows_the_members_unless_one_is_two_modes_from_the_spec() {
    let first = |modes: &[TlsMode]| {
        let present: BTreeSet<TlsMode> = modes.iter().copied().collect();
        ALL.map(|wanted| TlsModes::first(&present, wanted))
    };
    let [plain, both, secure] = ALL.map(|mode| Some(TlsModes::all(mode)));
    assert_eq!(first(&[]), [plain, both, secure]);
    assert_eq!(first(&[Plain]), [plain, plain, None]);
    assert_eq!(first(&[Both]), [both; 3]);
    assert_eq!(first(&[Secure]), [None, secure, secure]);
    let partly_plain = |new| Some(record(Plain, Both, new));
    assert_eq!(first(&[Plain, Both]), [partly_plain(Plain), partly_plain(Both), None]);
    let partly_secure = |new| Some(record(Both, Secure, new));
    assert_eq!(first(&[Both, Secure]), [None, partly_secure(Both), partly_secure(Secure)]);
    assert_eq!(first(&[Plain, Secure]), [None; 3]);
    assert_eq!(first(&ALL), [None; 3]);
}
