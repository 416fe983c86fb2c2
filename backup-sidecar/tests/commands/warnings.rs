//! Successful commands say on standard error what users must know, and always in the same form.

use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, Run};

/// The backups of the golden archive. Its log ends at revision 10.
const FIRST: &str = "0000000000000004-20261226T182128Z";
const SECOND: &str = "0000000000000007-20261226T182139Z";

#[tokio::test]
async fn fetch_names_what_a_backup_alone_leaves_out_unless_a_moment_is_passed() {
    let archive = Archive::golden();
    let file = archive.scratch("kv.db");
    let first_line = async |choice: &[&str]| {
        let fetch = ["fetch", "--force", "-o", file.to_str().unwrap()];
        let run = archive.run(&[&fetch, choice].concat()).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        run.stderr.lines().next().unwrap().to_owned()
    };
    let said = first_line(&[FIRST]).await;
    assert!(said.starts_with("warning: ") && said.contains("add --at 10"), "{said}");
    for moment in [&["--at", FIRST][..], &[FIRST, "--at=5"]] {
        let said = first_line(moment).await;
        assert!(said.starts_with("using revision "), "{said}");
    }

    std::fs::remove_dir_all(archive.scratch("v1/shop/kv/0e1f-77/log")).unwrap();
    let said = first_line(&[FIRST]).await;
    assert!(said.starts_with("warning: ") && said.contains(SECOND), "{said}");
    let said = first_line(&[SECOND]).await;
    assert!(said.starts_with("using revision "), "{said}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn once_prints_log_lines_only_on_request() {
    let (full, empty) =
        tokio::join!(Cluster::start(Version::V3_6, 1), Cluster::start(Version::V3_6, 1));
    full.client(0).await.put(b"/fig", b"leaf").await.unwrap();
    for (more, is_log) in [(&["--uid=empty"][..], false), (&["--uid=empty", "--log=warn"], true)] {
        let archive = Archive::in_a_folder();
        archive.take(&full, &["--uid=full"]).await;
        let run = Run::of(archive.once(&empty, more).spawn().unwrap()).await;
        assert_eq!(run.stderr.starts_with("warning: `latest` now means"), !is_log, "{run:?}");
        assert_eq!(run.stderr.contains(" WARN "), is_log, "{run:?}");
    }
}

#[tokio::test]
async fn a_backup_with_an_invalid_lineage_is_listed_with_a_warning() {
    let archive = Archive::golden();
    let file = archive.file("manifest-0000000000000007");
    let manifest = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, manifest.replacen('{', r#"{"lineage": "plum","#, 1)).unwrap();

    let run = archive.run(&["list"]).await;

    assert_eq!(run.code, Some(0), "{run:?}");
    let is_listed = run.stdout.lines().any(|row| row.contains(SECOND) && row.ends_with("stored"));
    assert!(is_listed, "{run:?}");
    assert!(run.stderr.contains("warning: ignoring the invalid field lineage"), "{run:?}");
}
