//! Tests that compare the code with the manifests in `deploy`, the names in `docs` and what releases have stored.
//!
//! They are not in the folder `tests`, since Cargo would build the whole program again for them.

mod commands;
mod deployment;
mod documents;
mod first_release;
mod monitoring;
mod network;
mod release_23fa460c;
mod rights;
mod stored_hashes;

use clap::Parser;

use crate::init_logging;
use crate::process::args;

#[test]
fn the_operator_starts_with_a_misspelt_log_level() {
    let args = ["etcd-operator", "--pod-name=a", "--lease-namespace=a", "--log-level=verbose"];
    init_logging(&args::Args::try_parse_from(args).unwrap()).unwrap();
}

/// Applies a JSON merge patch without nulls.
pub fn merge(value: &mut serde_json::Value, patch: &serde_json::Value) {
    match patch.as_object() {
        Some(fields) if value.is_object() => {
            fields.iter().for_each(|(name, patch)| merge(&mut value[name], patch));
        }
        _ => *value = patch.clone(),
    }
}
