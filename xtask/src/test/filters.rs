//! Sets of tests, in nextest's filter language.

/// Tests that start no other program: units, properties, the model, the API's rules.
pub(super) const FAST: &str = "not (kind(test) and package(/^(archive|etcd|etcd-backup-sidecar|etcd-restore-init|snapshot|testbed|tests)$/)) and not test(/_on_real_etcd$/)";
/// The tests that run the programs of the first release.
pub(super) const WITH_FIRST_RELEASE: &str = "test(/(^|::)released::/)";
/// The tests with the emulator of Azure Blob Storage, which is slow to install and to run.
pub(super) const WITH_AZURITE: &str = "package(archive) and test(/^azurite::/)";
/// The scenarios, and the tests of what the API server admits.
pub(super) const ON_KUBERNETES: &str = "package(tests) and kind(test)";
/// The scenarios that also run on a Kubernetes with IPv6 alone: members, services, TLS, backups and restores.
pub(super) const WITH_IPV6: &str =
    "package(tests) and test(/^(lifecycle::a_cluster_of_three_is|tls::with_auto)/)";

/// The quick tests that run after any change, because some read sources and docs all over the repository.
pub(super) fn always() -> String {
    format!("({FAST} and not package(/^(planner|schedule|snapshot)$/))")
}
