//! Sets of tests, in nextest's filter language.

/// The scenarios, and the tests of what the API server admits.
pub(super) const ON_KUBERNETES: &str = "package(tests) and kind(test)";
pub(super) const OUTSIDE_KUBERNETES: &str = "not (package(tests) and kind(test))";
/// The scenarios that also run on a Kubernetes with IPv6 alone: members, services, TLS, backups and restores.
pub(super) const WITH_IPV6: &str =
    "package(tests) and test(/^(lifecycle::a_cluster_of_three_is|tls::with_auto)/)";
/// The scenarios in which real applications judge a restore, apart from CI's quick ones.
pub(super) const APPLICATIONS: &str =
    "package(tests) and kind(test) and test(/(^|::)applications::/)";
/// etcd's own robustness test.
pub(super) const ROBUSTNESS: &str =
    "package(tests) and kind(test) and test(/^nodes::robustness::/)";
/// The planner's model.
pub(super) const MODEL: &str = "binary_id(planner::model)";

/// The tests with the emulator of Azure Blob Storage, which is slow to install and to run.
pub(super) const WITH_AZURITE: &str = "package(archive) and test(/^azurite::/)";
/// Tests outside Kubernetes that take minutes.
const LONG: &str = "test(/^drills::a_hundred_drills/) or (package(random-tester) and test(/^(new_seeds|service::)/))";
/// The tests in a module `with_all`. They repeat a test of CI with another etcd version or with more cases.
const REPETITIONS: &str = "test(/(^|::)with_all::/)";

/// The ignored tests outside Kubernetes that CI leaves out. It runs all others, so none can be forgotten.
pub(super) fn only_with_all() -> String {
    format!("({WITH_AZURITE}) or ({LONG}) or ({REPETITIONS})")
}

/// The tests outside Kubernetes that have no part of their own in `--all`.
pub(super) fn without_own_part() -> String {
    format!("{OUTSIDE_KUBERNETES} and not ({WITH_AZURITE})")
}

/// The quick tests that run after any change, because some read sources and docs all over the repository.
pub(super) const ALWAYS: &str = "(not kind(test) or package(/^(api|kube-objects|kubectl-etcd|layers)$/)) and not package(/^(planner|schedule|snapshot)$/)";
