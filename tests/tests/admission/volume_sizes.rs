//! Checks the volume sizes that users copy from the examples, the manual and the CRD's messages.

use std::fs;

use anyhow::ensure;

use crate::deploy;

/// Vultr's smallest volume has 10 GB, and Google's smallest Hyperdisk 4 GB.
const SMALLEST: u128 = 10 << 30;

/// The sizes in a line of YAML or JSON, as quantities.
fn sizes(line: &str) -> Vec<String> {
    let line = line.replace(['"', ' '], "").replace("ephemeral-storage", "");
    let mut found = Vec::new();
    for (key, unit) in [("storage:", ""), ("volumeSizeInMB:", "Mi")] {
        for rest in line.split(key).skip(1) {
            let value: String = rest.chars().take_while(char::is_ascii_alphanumeric).collect();
            if value.starts_with(|it: char| it.is_ascii_digit()) {
                found.push(format!("{value}{unit}"));
            }
        }
    }
    found
}

/// The manifests of 2017 in `examples/seed` stay as they were. So does the chart's `persistence.size`, because another
/// default would resize existing volumes.
#[test]
fn every_volume_that_we_show_is_large_enough_for_hyperdisk_and_vultr() -> anyhow::Result<()> {
    let mut files = vec![deploy("../README.md"), deploy("charts/etcd/values.yaml")];
    for folder in ["examples", "crds", "../docs"] {
        for entry in fs::read_dir(deploy(folder))? {
            files.push(entry?.path());
        }
    }
    files.retain(|file| file.extension().is_some_and(|it| it == "md" || it == "yaml"));
    let mut checked = 0;
    for file in files {
        for size in fs::read_to_string(&file)?.lines().flat_map(sizes) {
            let is_enough = api::resources::quantity::bytes(&size) >= Some(SMALLEST);
            ensure!(is_enough, "{} shows a volume of {size}; use 10Gi or more", file.display());
            checked += 1;
        }
    }
    ensure!(checked >= 5, "only {checked} sizes were found");
    Ok(())
}
