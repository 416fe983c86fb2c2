//! Tests that need their own environment variables, because the SDK reads credentials only from there.
//!
//! A process cannot change its own environment safely, so such a test runs itself again in a child.

use std::process::Command;

/// Set in the child.
const INSIDE: &str = "ARCHIVE_TEST_INSIDE";

/// In the child the value from [`run`]; otherwise `None`.
pub fn inside() -> Option<String> {
    std::env::var(INSIDE).ok()
}

/// Runs the test of this name again in a child, with `value` and these variables. Fails if the child fails.
pub fn run(test: &str, value: &str, variables: &[(&str, &str)]) {
    let mut child = Command::new(std::env::current_exe().unwrap());
    for (name, _) in std::env::vars_os() {
        if ["AWS_", "AZURE_", "GOOGLE_"].iter().any(|it| name.to_string_lossy().starts_with(it)) {
            child.env_remove(name);
        }
    }
    // The files in the home directory must have no effect.
    child.env_remove("HOME");
    child.args(["--exact", test, "--nocapture", "--include-ignored"]).env(INSIDE, value);
    let done = child.envs(variables.iter().copied()).output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout);
    assert!(
        done.status.success() && said.contains("1 passed"),
        "{said}{}",
        String::from_utf8_lossy(&done.stderr)
    );
}
