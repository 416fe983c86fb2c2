//! Runs the fuzz targets on their seeds, which include past findings. The test is in this package because it already
//! depends on the crates that the targets need, so nothing is compiled twice.

#[allow(unexpected_cfgs, reason = "the features are those of tests/fuzz")]
#[path = "../../../../tests/fuzz/src/targets/mod.rs"]
mod targets;

use std::fs;
use std::path::{Path, PathBuf};

fn sorted(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect();
    paths.sort();
    paths
}

#[test]
fn every_fuzz_target_passes_its_seeds() {
    let seeds = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/seeds");
    let folders: Vec<_> = targets::ALL.iter().map(|(name, _)| seeds.join(name)).collect();
    assert_eq!(sorted(&seeds), folders, "each target needs one folder of seeds");
    for (name, target) in targets::ALL {
        for seed in sorted(&seeds.join(name)) {
            println!("{}", seed.display());
            target(&fs::read(seed).unwrap());
        }
    }
}
