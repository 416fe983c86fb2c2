//! Refuses an `INIT_IMAGE` or a `SIDECAR_IMAGE` whose tag names another release.
//!
//! Other names, such as a digest, say nothing. A sidecar then reports its release: see [`crate::apply::sidecar::release`].

use anyhow::{Result, ensure};
use api::names::release::CURRENT;
use semver::Version;

/// `variable` has set `image`, which is empty for the operator's own.
pub fn check(variable: &str, image: &str) -> Result<()> {
    let own = Version::parse(CURRENT)?;
    // A higher major version is more likely a date, or a numbering of the user.
    if let Some(tagged) = version_in_tag(image).filter(|tagged| tagged.major <= own.major) {
        ensure!(
            tagged == own,
            "{variable} is {image}, of release {tagged}, but this operator is of release {CURRENT}; set it to an \
             image of {CURRENT}, or remove it to use the operator's own image"
        );
    } else if !image.is_empty() {
        tracing::warn!(
            "the name {image} in {variable} shows no release; the image must be of release {CURRENT}"
        );
    }
    Ok(())
}

/// Without a suffix such as `-arm64`.
fn version_in_tag(image: &str) -> Option<Version> {
    let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
    let version = Version::parse(tag.trim_start_matches('v')).ok()?;
    Some(Version::new(version.major, version.minor, version.patch))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::process::args::Args;
    use crate::process::config::Config;

    fn started(flag: &str, image: &str) -> Result<Config> {
        let args = ["etcd-operator", "--lease-namespace=ops", "--pod-name=one", flag, image];
        Config::check(&Args::parse_from(args))
    }

    #[test]
    fn a_tag_of_another_release_stops_the_operator() {
        let own = Version::parse(CURRENT).unwrap();
        let newer = format!("op:{}.{}.0", own.major, own.minor + 1);
        for (flag, variable) in
            [("--init-image", "INIT_IMAGE"), ("--sidecar-image", "SIDECAR_IMAGE")]
        {
            for image in ["op:0.1.1", "r.test:5000/op:v0.1.1-arm64@sha256:ab", &newer] {
                let why = started(flag, image).unwrap_err().to_string();
                assert!(why.starts_with(&format!("{variable} is {image}, of release ")), "{why}");
            }
        }
    }

    #[test]
    fn any_other_name_is_accepted() {
        let own = [format!("op:{CURRENT}"), format!("r.test:5000/op:v{CURRENT}-arm64@sha256:ab")];
        let silent = ["", "op", "r.test:5000/op", "op:dev", "op@sha256:ab", "op:2026.11.24"];
        for image in own.iter().map(String::as_str).chain(silent) {
            assert_eq!(started("--sidecar-image", image).unwrap().backup.sidecar_image, image);
        }
    }
}
