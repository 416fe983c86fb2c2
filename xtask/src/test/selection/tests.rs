//! The selection for files of this repository.

use ::tests::localkube::workspace;

use super::*;
use crate::test::changed::repository;

const RESIZE: &str = "test(=resize::";
const BACKUPS: &str = "test(=backups::basics::";

async fn select(files: &[&str]) -> Selection {
    let files = files.iter().map(PathBuf::from).collect();
    repository(&workspace()).await.unwrap().select(&files)
}

fn packages(selection: &Selection) -> Vec<&str> {
    let effects = selection.0.keys();
    effects
        .filter_map(|it| if let Effect::Package(name) = it { Some(&**name) } else { None })
        .collect()
}

#[tokio::test]
async fn an_unknown_path_selects_everything() {
    let all = Selection::everything();
    for file in ["Cargo.lock", "deploy/install.yaml", "tests/programs/helm/go.mod", "new/file.rs"] {
        let selection = select(&["backup-sidecar/src/main.rs", file]).await;
        assert_eq!(selection.without_kubernetes(), all.without_kubernetes(), "{file}");
        assert_eq!(selection.on_kubernetes(), all.on_kubernetes(), "{file}");
        assert!(selection.to_string().ends_with(&format!("everything, because of {file}")));
    }
    let patch = select(&["crates/tonic-prost-build/src/lib.rs"]).await;
    assert!(patch.0.contains_key(&Effect::Everything), "{patch}");
}

#[tokio::test]
async fn a_binary_selects_its_own_tests_and_the_scenarios_of_its_areas() {
    let selection = select(&["backup-sidecar/src/backup/pipeline.rs"]).await;
    assert_eq!(packages(&selection), ["etcd-backup-sidecar", "random-tester", "xtask"]);
    assert!(selection.without_kubernetes().contains("package(=etcd-backup-sidecar)"));
    let scenarios = selection.on_kubernetes().unwrap();
    assert!(scenarios.contains(BACKUPS) && !scenarios.contains(RESIZE), "{scenarios}");
}

#[tokio::test]
async fn a_file_of_the_operator_selects_its_areas_or_else_all_scenarios() {
    // The table names the folder of this module.
    let listed = select(&["operator/src/status/backups.rs"]).await.on_kubernetes().unwrap();
    assert!(listed.contains(BACKUPS) && !listed.contains(RESIZE), "{listed}");
    for shared in ["operator/src/controllers/cluster.rs", "crates/planner/src/lib.rs"] {
        assert_eq!(select(&[shared]).await.on_kubernetes().unwrap(), filters::ON_KUBERNETES);
    }
}

#[tokio::test]
async fn a_library_selects_all_that_link_it_also_through_others() {
    let selection = select(&["crates/snapshot/src/lib.rs"]).await;
    let selected = packages(&selection);
    for name in ["snapshot", "archive", "etcd-backup-sidecar", "etcd-restore-init"] {
        assert!(selected.contains(&name), "{selected:?}");
    }
    assert!(!selected.contains(&"etcd") && !selected.contains(&"planner"), "{selected:?}");
    // `snapshot` needs `etcd` only for its tests.
    assert!(packages(&select(&["crates/etcd/src/lib.rs"]).await).contains(&"snapshot"));
}

#[tokio::test]
async fn a_file_of_tests_selects_only_the_tests_that_use_it() {
    let selection = select(&["crates/snapshot/tests/database/support/restored.rs"]).await;
    assert_eq!(packages(&selection), ["etcd-backup-sidecar", "snapshot"]);
    assert_eq!(selection.on_kubernetes(), None);
    let scenarios = select(&["tests/tests/scenarios/resize.rs"]).await.on_kubernetes().unwrap();
    assert!(scenarios.contains(RESIZE) && !scenarios.contains(BACKUPS), "{scenarios}");
}

#[tokio::test]
async fn a_page_selects_only_the_tests_that_include_it() {
    assert!(select(&["docs/development.md", ".github/workflows/test.yaml"]).await.0.is_empty());
    let scenarios = select(&["README.md"]).await.on_kubernetes().unwrap();
    assert!(scenarios.contains("test(=readme::") && !scenarios.contains(RESIZE), "{scenarios}");
}

#[tokio::test]
async fn a_scenario_that_the_table_does_not_name_runs_after_a_change_in_any_area() {
    let mut repository = repository(&workspace()).await.unwrap();
    repository.areas.retain(|area| area.name != "clusters");
    let selection = repository.select(&["backup-sidecar/src/backup/pipeline.rs".into()].into());
    assert!(selection.on_kubernetes().unwrap().contains(RESIZE), "{selection}");
}
