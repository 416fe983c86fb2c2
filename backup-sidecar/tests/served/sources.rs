//! A store and a sidecar that serves it give the same answer to every question.

use archive_reader::{Destination, Reader, Scope, SidecarSource, StoreSource, input};

use crate::{harness::Archive, sidecar::Site};

/// The plan or the reason why there is none, and the digest of the database.
async fn answer(reader: &Reader, at: &str, or_earlier: bool) -> String {
    let (folder, mut target) = (tempfile::tempdir().unwrap(), input::moment(at).unwrap());
    target.or_earlier = or_earlier;
    let answer = async {
        let mut plan = reader.plan(target).await?;
        let file = reader
            .write_database(&mut plan, &Destination::new(folder.path(), false, &|_, _| {}))
            .await?;
        let digest = archive::base::digest::Digest::of(&std::fs::read(file.path).unwrap());
        let inexact = plan.inexact.as_ref().map(|why| why.split(';').next());
        Ok::<_, archive_reader::Error>(format!("{plan} {inexact:?} {digest}"))
    };
    // Only a store names the archive.
    let unnamed = |error: String| {
        error.replace(&reader.source().name(), "").replace(" of shop/kv/0e1f-77", "")
    };
    answer.await.unwrap_or_else(|error| unnamed(error.to_string()))
}

#[tokio::test]
async fn both_sources_resolve_every_moment_alike() {
    let second = "manifest-0000000000000007";
    for damage in ["nothing", "run.json", "0000000000000008-", "20261226T182139Z/data", second] {
        let archive = Archive::golden();
        for file in archive.files().iter().filter(|file| file.to_str().unwrap().contains(damage)) {
            if damage == second {
                let newer = std::fs::read_to_string(file)
                    .unwrap()
                    .replace(r#""format": 1"#, r#""format": 2"#);
                std::fs::write(file, newer).unwrap();
            } else {
                std::fs::remove_file(file).unwrap();
            }
        }
        let site = Site::new(&archive, &[], 3600, 5);
        let sidecar = site.start(&archive, &["--read-only"]).await;
        let store = input::store(archive.url())
            .unwrap()
            .open(input::store_timeouts().unwrap())
            .await
            .unwrap();
        let stored = Reader::new(StoreSource::new(store, archive.url(), Scope::default()));
        let served = Reader::new(SidecarSource::new(site.client(), None));
        let times = ["18:21:20", "18:21:35", "18:21:42", "18:22:00", "19:00:00"]
            .map(|it| format!("2026-12-26T{it}Z"));
        let others = ["latest", "3", "6", "7", "9", "11", "0000000000000004-20261226T182128Z"];
        for at in times.iter().map(String::as_str).chain(others) {
            // The fallback matters only where something is missing.
            for or_earlier in
                [false, true].into_iter().take(if damage.ends_with('-') { 2 } else { 1 })
            {
                let expected = answer(&stored, at, or_earlier).await;
                assert_eq!(answer(&served, at, or_earlier).await, expected, "{damage}, {at}");
            }
        }
        if damage == second {
            assert!(answer(&served, "latest", true).await.contains("has format 2"));
            for path in ["/v1/backups/latest", "/v1/backup", "/v1/moments/latest"] {
                assert!(site.get(path).await.text().contains("UnknownFormat"), "{path}");
            }
        }
        sidecar.stop().await;
    }
}

#[tokio::test]
async fn a_sidecar_does_not_send_a_piece_that_is_past_its_limit() {
    let archive = Archive::golden();
    let is_piece =
        |file: &&std::path::PathBuf| file.to_str().unwrap().contains("0000000000000008-");
    for file in archive.files().iter().filter(is_piece) {
        std::fs::File::options().write(true).open(file).unwrap().set_len(1 << 30).unwrap();
    }
    let site = Site::new(&archive, &[], 3600, 5);
    let sidecar = site.start(&archive, &["--read-only"]).await;
    let refusal = answer(&Reader::new(SidecarSource::new(site.client(), None)), "9", false).await;
    assert!(refusal.contains("it has 1073741824 bytes, and the limit is"), "{refusal}");
    sidecar.stop().await;
}
