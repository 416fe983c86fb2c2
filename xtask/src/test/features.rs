//! The table of features and their scenarios, `tests/features.yaml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

/// Features that depend on the same code.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Area {
    #[serde(rename = "area")]
    pub(super) name: String,
    /// Files and folders. A folder includes the file of its module.
    code: Vec<PathBuf>,
    /// The scenario of each feature.
    pub(super) features: BTreeMap<String, String>,
    /// The test of each feature that needs no Kubernetes, as `FILE::NAME`.
    #[serde(default)]
    #[cfg_attr(not(test), expect(dead_code, reason = "these tests are selected by their package"))]
    without_kubernetes: BTreeMap<String, String>,
}

impl Area {
    pub(super) fn depends_on(&self, file: &Path) -> bool {
        self.code.iter().any(|code| file.starts_with(code) || file == code.with_extension("rs"))
    }
}

pub(super) fn read(root: &Path) -> Result<Vec<Area>> {
    let path = root.join("tests/features.yaml");
    let what = || format!("reading {}", path.display());
    serde_saphyr::from_str(&std::fs::read_to_string(&path).with_context(what)?).with_context(what)
}

#[cfg(test)]
mod tests {
    use ::tests::localkube::workspace;

    use super::*;
    use crate::test::sources::{Sources, tests_in};

    #[test]
    fn every_feature_has_a_scenario_that_is_not_ignored() {
        let running = Sources::read(&workspace()).unwrap().scenarios();
        let areas = read(&workspace()).unwrap();
        let features: Vec<_> = areas.iter().flat_map(|area| &area.features).collect();
        assert!(features.len() > 50, "only {} features were read", features.len());
        let untested: Vec<_> =
            features.iter().filter(|(_, name)| !running.contains(*name)).collect();
        assert!(untested.is_empty(), "missing or ignored; see tests/features.yaml: {untested:#?}");
    }

    #[test]
    fn every_feature_without_kubernetes_has_a_test_that_is_not_ignored() {
        let areas = read(&workspace()).unwrap();
        for (feature, test) in areas.iter().flat_map(|area| &area.without_kubernetes) {
            let (file, name) = test.split_once("::").unwrap();
            let text = std::fs::read_to_string(workspace().join(file)).unwrap();
            assert!(tests_in(&text).any(|it| it == name), "{feature}; see tests/features.yaml");
        }
    }

    #[test]
    fn the_code_of_every_area_exists() {
        let areas = read(&workspace()).unwrap();
        let code = areas.iter().flat_map(|area| &area.code);
        let missing: Vec<_> = code.filter(|path| !workspace().join(path).exists()).collect();
        assert!(missing.is_empty(), "correct these paths in tests/features.yaml: {missing:#?}");
    }
}
