//! Users select log events by their targets, as in `--log archive::stores::s3=debug`.

use std::fs;
use std::path::{Path, PathBuf};

const RELEASED_TARGETS: [&str; 3] =
    ["archive::clock", "archive::deleting::prune", "archive::stores::s3::deletion"];

fn source_files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| source_files(&entry.unwrap().path())).collect()
}

/// Without a `target`, an event gets the path of its module, which begins with a private layer.
#[test]
fn every_log_event_names_its_target_and_released_targets_stay() {
    let mut targets = Vec::new();
    for file in source_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        let code = fs::read_to_string(&file).unwrap();
        for level in ["error", "warn", "info", "debug", "trace"] {
            for arguments in code.split(&format!("{level}!(")).skip(1) {
                let Some(rest) = arguments.trim_start().strip_prefix("target: \"") else {
                    panic!("a log event in {} has no target", file.display());
                };
                targets.push(rest.split_once('"').unwrap().0.to_owned());
            }
        }
    }
    for released in RELEASED_TARGETS {
        assert!(targets.iter().any(|target| target == released), "{released}: {targets:?}");
    }
}
