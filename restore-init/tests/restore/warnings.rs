//! `run` warns of what may break clients, and `--strict` refuses doubtful data.

use std::path::PathBuf;

use testbed::programs::Version;

use crate::{
    backup::Stored,
    logged::Logged,
    network,
    original::{Original, Target, contents},
    program::Program,
    sidecar::Sidecar,
};

const V: Version = Version::V3_6;

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_key_that_changed_hands_is_named_and_can_be_left_out() {
    let logged = Logged::edited(V, &[], |records| {
        let last = records.last_mut().unwrap();
        (last.key, last.lease) = (b"/leased".to_vec(), 7);
    })
    .await;
    let backup = &logged.backup;
    let before = format!("--at={}", backup.manifest.revision);
    let run = async |target: &Target, more: &[&str]| {
        Program::new(backup, target, V)
            .args([&before, "--strict"])
            .args(more)
            .run()
            .await
            .restored()
            .message
    };
    let message = run(&Target::new(), &[]).await;
    assert!(message.contains("back: /leased; ") && message.ends_with("--skip-leased"), "{message}");

    let (sidecar, target) = (Sidecar::start(backup, []).await, Target::new());
    let of_operator = network::exact(&sidecar, &target).args([&before, "--backup", &backup.id()]);
    let remarks = of_operator.run().await.restored().remarks.concat();
    assert!(remarks.contains("back: /leased") && !remarks.contains("--skip"), "{remarks}");

    let target = Target::new();
    let message = run(&target, &["--skip-leased"]).await;
    assert!(message.ends_with("1 key with a lease was left out"), "{message}");
    let without_strict = Program::new(backup, &target, V).args([&before, "--skip-leased"]);
    assert!(without_strict.run().await.restored().already_restored);
    let _restored = target.start(V, &[]).await;
    let (keys, leases) = contents(V, &target.place, &[]);
    assert_eq!((keys.as_array().unwrap().len(), leases.len()), (104, 0));

    // A flaw in the later log is no reason to fail, or to be silent.
    logged.lose_first_piece();
    let message = run(&Target::new(), &[]).await;
    assert!(message.contains("were not checked): /leased"), "{message}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_token_that_etcd_was_started_with_gets_a_warning() {
    let original = Original::start(V).await;
    let (snapshot, id) =
        (original.snapshot(), original.client().await.status().await.unwrap().cluster_id);
    let backup =
        Stored::of_bytes(&snapshot, "3.6.0", |it| it.cluster.etcd_cluster_id.0 = id.0).await;
    let file = backup.folder.path().join("saved.db");
    std::fs::write(&file, snapshot).unwrap();
    for (token, is_same) in [("etcd-cluster", true), ("new", false)] {
        let [one, other] =
            [(); 2].map(|()| Target { place: original.place().clone(), ..Target::new() });
        for program in
            [Program::new(&backup, &one, V), Program::from(file.to_str().unwrap(), &other, V)]
        {
            let ended = program.args(["--strict", "--initial-cluster-token", token]).run().await;
            assert_eq!(
                ended.stderr.contains("a cluster ID that it had before"),
                is_same,
                "{ended:?}"
            );
            ended.restored();
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn strict_refuses_an_unrelated_etcd_before_it_writes_anything() {
    let original = Original::start(V).await;
    let (backup, target) = (Stored::of(&original).await, Target::new());
    let earlier = backup.manifest.id;
    backup
        .add_edited(&original, |manifest| {
            let first = archive::formats::lineage::Lineage::first(earlier);
            manifest.lineage = Some(first.next(&manifest.cluster.uid, earlier, manifest.id)).into();
        })
        .await;

    // A run that got as far as its working folder would abort there.
    let strict = Program::new(&backup, &target, V).args(["--strict"]).dying_at("workspace");
    let refused = strict.run().await.failed(3, "Doubtful");

    assert!(refused.message.contains(&format!("--backup {earlier}")), "{refused:?}");
    assert_eq!(target.files(), Vec::<PathBuf>::new());
    Program::new(&backup, &target, V).run().await.restored();

    // The flag does not count when a finished run is repeated.
    let repeated = Program::new(&backup, &target, V).args(["--strict"]).run().await;
    assert!(repeated.restored().already_restored);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_with_an_invalid_lineage_is_restored_with_one_warning() {
    let (snapshot, target) = (Original::start(V).await.snapshot(), Target::new());
    let backup = Stored::of_bytes(&snapshot, "3.6.0", |manifest| {
        manifest.lineage = serde_json::from_value("plum".into()).unwrap();
    })
    .await;

    let ended = Program::new(&backup, &target, V).run().await;

    let warning = "warning: ignoring the invalid field lineage";
    assert_eq!(ended.stderr.matches(warning).count(), 1, "{ended:?}");
    assert_eq!(ended.restored().revision, Some(backup.manifest.revision));
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn one_of_several_members_gets_a_warning_without_the_initial_cluster() {
    let snapshot = Original::start(V).await.snapshot();
    for (members, flag, is_due) in
        [(3, None, true), (3, Some("--initial-cluster=a=http://a:1"), false), (1, None, false)]
    {
        let backup = Stored::of_bytes(&snapshot, "3.6.0", |it| {
            it.members = vec![it.members[0].clone(); members];
        })
        .await;
        let target = Target::new();
        let program = Program::for_anybody(&backup.url(), &target, V).args(flag);
        let ended = program
            .args(["--namespace=orchard", "--cluster=quince", "--name=a", "--strict"])
            .run()
            .await;
        assert_eq!(ended.stderr.contains("without --initial-cluster"), is_due, "{ended:?}");
        ended.restored();
    }
}
