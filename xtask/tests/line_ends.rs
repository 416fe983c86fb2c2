//! A checkout has the same bytes on every system, whatever its Git does with line ends by default.

#![cfg(test)]

use std::process::Command;

const SAMPLES: [&str; 2] = ["backup-sidecar/tests/golden/", "tests/fuzz/seeds/"];

#[test]
fn text_has_lf_and_samples_are_never_converted() {
    let mut git = Command::new("git");
    git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    // The checkout may belong to another user.
    let output = git.args(["-c", "safe.directory=*", "ls-files", "--eol"]).output().unwrap();
    let listing = String::from_utf8(output.stdout).unwrap();
    assert!(listing.contains("\tCargo.toml\n"), "{}", String::from_utf8_lossy(&output.stderr));
    for line in listing.lines() {
        let (state, path) = line.split_once('\t').unwrap();
        let is_sample = SAMPLES.iter().any(|folder| path.starts_with(folder));
        let expected = if is_sample { "attr/-text" } else { "attr/text=auto eol=lf" };
        assert!(state.trim_end().ends_with(expected), ".gitattributes lacks {expected}: {line}");
        let has_cr = state.starts_with("i/crlf") || state.starts_with("i/mixed");
        assert!(is_sample || !has_cr, "{path} has CR LF; run `git add --renormalize {path}`");
    }
}
