//! `run` warns of what may break clients, and refuses doubtful data.

use std::path::PathBuf;

use testbed::{cluster::Cluster, programs::Version};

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
        Program::new(backup, target, V).args([&before]).args(more).run().await.restored().message
    };
    let target = Target::new();
    let refused =
        Program::new(backup, &target, V).args([&before]).run().await.failed(3, "Doubtful");
    assert!(
        refused.message.ends_with("--skip-leased=false") && target.files().is_empty(),
        "{refused:?}"
    );
    let message = run(&Target::new(), &["--skip-leased=false"]).await;
    assert!(message.ends_with("holder: /leased"), "{message}");

    let (sidecar, target) = (Sidecar::start(backup, []).await, Target::new());
    let of_operator = network::exact(&sidecar, &target).args([
        &before,
        "--backup",
        &backup.id(),
        "--strict=false",
    ]);
    let remarks = of_operator.run().await.restored().remarks.concat();
    assert!(remarks.contains("holder: /leased") && !remarks.contains("--skip"), "{remarks}");

    let target = Target::new();
    let message = run(&target, &["--skip-leased"]).await;
    assert!(message.ends_with("1 key with a lease was left out"), "{message}");
    let saved = Program::new(backup, &target, V).args([&before, "--strict", "--skip-leased"]);
    assert!(saved.run().await.restored().already_restored);
    let _restored = target.start(V, &[]).await;
    let (keys, leases) = contents(V, &target.place, &[]);
    assert_eq!((keys.as_array().unwrap().len(), leases.len()), (104, 0));

    // A flaw in the later log is no reason to fail, or to be silent.
    logged.lose_first_piece();
    let message = run(&Target::new(), &[]).await;
    assert!(message.contains("were not checked)") && message.contains(": /leased;"), "{message}");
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
            let ended = program.args(["--initial-cluster-token", token]).run().await;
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
async fn an_unrelated_etcd_is_refused_before_anything_is_written() {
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
    let strict = Program::new(&backup, &target, V).dying_at("workspace");
    let refused = strict.run().await.failed(3, "Doubtful");

    assert!(refused.message.contains(&format!("--backup {earlier}")), "{refused:?}");
    assert_eq!(target.files(), Vec::<PathBuf>::new());
    Program::new(&backup, &target, V).args(["--strict=false"]).run().await.restored();

    // The flag does not count when a finished run is repeated.
    let repeated = Program::new(&backup, &target, V).run().await;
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
async fn one_of_several_members_does_not_become_a_cluster_unasked() {
    const SEVERAL: (&str, &str) = ("ETCD_INITIAL_CLUSTER", "a=http://a:1,b=http://b:1");
    let single = Original::start(V).await.snapshot();
    let of_cluster =
        Stored::of_bytes(&single, "3.6.0", |it| it.members = vec![it.members[0].clone(); 3]).await;
    let of_three = Original::of(V, Cluster::start(V, 3).await).snapshot();
    let [one, three] = [("one", single), ("three", of_three)].map(|(name, bytes)| {
        let file = of_cluster.folder.path().join(name);
        std::fs::write(&file, bytes).unwrap();
        file.display().to_string()
    });
    let names = ["--namespace=orchard", "--cluster=quince"];
    // `None` is a refusal, and otherwise it says whether there is a warning.
    for (from, flags, variable, expected) in [
        (&three, &[][..], None, None),
        (&three, &["--name=b"], None, None),
        (&one, &[], Some(SEVERAL), None),
        (&of_cluster.url(), &names, Some(SEVERAL), None),
        (&of_cluster.url(), &names, None, Some(true)),
        (&three, &["--strict=false"], None, Some(true)),
        (&one, &[], Some(("ETCD_INITIAL_CLUSTER", "a=http://a:1")), Some(false)),
    ] {
        let target = Target::new();
        let program =
            || Program::for_anybody(from, &target, V).envs(variable.as_slice()).args(flags);
        let mut ended = program().run().await;
        if expected.is_none() {
            let message = ended.failed(3, "Doubtful").message;
            let advice = shlex::split(message.rsplit_once("pass ").unwrap().1).unwrap();
            ended = program().args(advice).run().await;
        }
        let has_warned = ended.stderr.contains("without --initial-cluster");
        assert_eq!(has_warned, expected == Some(true), "{from} {flags:?} {variable:?}: {ended:?}");
        ended.restored();
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_variable_that_names_other_data_is_a_doubt_until_its_flag_is_passed() {
    let backup = Stored::of(&Original::start(V).await).await;
    let target = Target::new();
    let program = || Program::new(&backup, &target, V).env("ETCD_BACKUP_UID", "other");
    let refused = program().run().await.failed(3, "Doubtful");
    assert!(refused.message.ends_with("add --uid 0e1f-77"), "{refused:?}");
    program().args(["--uid", "0e1f-77"]).run().await.restored();
}
