//! Which of the ignored tests outside Kubernetes need more than the programs that any user can install.
//!
//! CI gives root only to the tests of [`with_root`]. So a test that needs root fails there until it is listed here.

use xtask_start::machine::{Machine, Need};

const BROWSER: &[&str] = &[
    "binary(commands) and test(/^ui::/) and not test(/^ui::a_port_that_is_in_use/)",
    "binary(scenarios) and test(/^page::/)",
];

/// They call `testbed::alone`.
const OWN_NETWORK: &str =
    "(binary(commands) and test(/^kubeadm::/)) or test(/^families::with_its_defaults/)";

const RANDOM_TESTER: &str = "package(random-tester) and kind(test)";

const USER_NAMESPACES: &[&str] = &[OWN_NETWORK, RANDOM_TESTER];

const OTHER_USERS: &[&str] = &[
    "binary(commands) and test(/^unreadable::/)",
    "test(/^access::(on_a_volume_another_user|a_backup_by_root|no_backup_fails_for_files)/)",
    "binary(restore) and test(/^(owner::|selection::an_unreadable_folder)/)",
    "package(xtask) and test(/^as_root::/)",
];

const MOUNTS: &[&str] = &[
    "binary(/^(conformance|faults)$/) and test(/^(disk|hung)::/)",
    "binary(restore) and test(/^(space::|logged::a_log_that_does_not_fit)/)",
    "test(/^lost::only_the_backup_of_a_recovery_goes_to_the_copy/)",
    "test(/^lost::the_default_log_gives_way/)",
    "test(/^verifying::a_read_only_store/)",
];

/// nextest's filter for the tests with this need.
fn tests_with(need: Need) -> String {
    let filters = match need {
        Need::Go => &["all()"],
        Need::Node | Need::Kubernetes => &["none()"],
        Need::Browser => BROWSER,
        Need::Gcc => &["test(the_static_analyzer_finds_nothing)", RANDOM_TESTER],
        Need::UserNamespaces => USER_NAMESPACES,
        Need::Iproute => &[OWN_NETWORK],
        Need::OtherUsers => OTHER_USERS,
        Need::Mounts => MOUNTS,
    };
    format!("(({}))", filters.join(") or ("))
}

pub(super) fn with_root() -> String {
    format!("({} or {})", tests_with(Need::OtherUsers), tests_with(Need::Mounts))
}

/// A set of tests, divided by what a machine allows. Each test is in exactly one of the filters.
pub(super) struct Division<'a> {
    pub(super) allowed: String,
    pub(super) blocked: Vec<Blocked<'a>>,
}

pub(super) struct Blocked<'a> {
    pub(super) filter: String,
    pub(super) need: Need,
    pub(super) why: &'a str,
}

pub(super) fn divide<'a>(filter: &str, machine: &'a Machine) -> Division<'a> {
    let mut allowed = format!("({filter})");
    let mut blocked = Vec::new();
    for (&need, why) in &machine.obstacles {
        let needing = tests_with(need);
        blocked.push(Blocked { filter: format!("{allowed} and {needing}"), need, why });
        allowed = format!("{allowed} and not {needing}");
    }
    Division { allowed, blocked }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_with_two_missing_needs_is_counted_once() {
        assert_eq!(divide("a or b", &Machine::default()).allowed, "(a or b)");
        let obstacles = [Need::Go, Need::Gcc].map(|need| (need, String::new()));
        let machine = Machine { obstacles: obstacles.into() };
        let (go, gcc) = (tests_with(Need::Go), tests_with(Need::Gcc));
        let Division { allowed, blocked } = divide("a", &machine);
        assert_eq!(allowed, format!("(a) and not {go} and not {gcc}"));
        assert_eq!(blocked[0].filter, format!("(a) and {go}"));
        assert_eq!(blocked[1].filter, format!("(a) and not {go} and {gcc}"));
    }
}
