//! Members that are restored separately, and in different ways, are equal.

use std::{fs, path::Path, process::Command};

use snapshot::build::{Builder, bump_revision};
use snapshot::{Database, Status};
use testbed::{cluster::Cluster, on_each_version, programs::Version};

use crate::{
    backup::Stored,
    logged::Logged,
    original::{Original, Target},
    program::{Program, path_with},
};

on_each_version!(every_writer_starts_at_the_announced_revision);

const CLUSTER: [&str; 2] =
    ["--initial-cluster=a=http://a:1,b=http://b:1", "--initial-cluster-token=new"];

/// The hash covers every row of every bucket.
fn rows(data_dir: &Path) -> Status {
    let bytes = fs::read(data_dir.join("member/snap/db")).unwrap();
    let status = Database::open(&bytes, bytes.len().try_into().unwrap()).unwrap().status();
    Status { size: 0, ..status.unwrap() }
}

fn succeeds(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Revision 6, whose last four revisions have left no row. etcd 3.4 compacts deletions in this way.
fn compacted_beyond_its_last_row() -> Vec<u8> {
    let revision = |main: u64| [&main.to_be_bytes()[..], b"_", &[0; 8]].concat();
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut builder = Builder::new(file.reopen().unwrap(), 4096).unwrap();
    builder.bucket(b"key").unwrap();
    builder.row(&revision(2), b"\x0a\x01k\x10\x02\x18\x02\x20\x01").unwrap();
    builder.bucket(b"members").unwrap();
    builder.bucket(b"members_removed").unwrap();
    builder.bucket(b"meta").unwrap();
    builder.row(b"finishedCompactRev", &revision(6)).unwrap();
    builder.row(b"scheduledCompactRev", &revision(6)).unwrap();
    builder.finish().unwrap();
    fs::read(file).unwrap()
}

async fn every_writer_starts_at_the_announced_revision(version: Version) {
    let empty = Original::of(version, Cluster::start(version, 1).await).snapshot();
    let etcdutl = version.program("etcdutl");
    for (raw, last) in [(empty, 1), (compacted_beyond_its_last_row(), 6)] {
        let backup = Stored::of_bytes(&raw, &format!("{}.0", version.minor()), |_| {}).await;
        let [direct, through, plain] = [Target::new(), Target::new(), Target::new()];
        let program = |target: &Target| {
            let program = Program::for_anybody(&backup.url(), target, version).args(CLUSTER);
            program.args(["--namespace=orchard", "--cluster=quince", "--name=a"])
        };
        let [printed, _] = program(&direct).output_texts().await;
        program(&through).through(Some(&etcdutl)).run().await.restored();

        let advice = printed.lines().find(|line| line.starts_with("etcdutl by itself")).unwrap();
        let file = plain.folder.path().join("snapshot.db");
        fs::write(&file, &raw).unwrap();
        let mut command = Command::new(&etcdutl);
        command.args(["snapshot", "restore"]).arg(file).args(CLUSTER);
        command.args(["--name=b", "--initial-advertise-peer-urls=http://b:1"]);
        command.args(advice.split(' ').filter(|word| word.starts_with("--")));
        succeeds(command.arg("--data-dir").arg(plain.data_dir()));

        for target in [direct, through, plain] {
            assert_eq!(rows(&target.data_dir()).revision, last + 1_000_000_000, "{printed}");
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_between_two_members_changes_nothing() {
    let version = Version::V3_6;
    let Logged { original, backup, last, .. } = Logged::start(version).await;
    let target = Target::new();
    let program = Program::for_anybody(&backup.url(), &target, version).args(CLUSTER);
    let flags = ["--namespace=orchard", "--cluster=quince", "--name=a", "--bump-revision=77"];
    let [printed, _] = program.args(flags).output_texts().await;
    let first = rows(&target.data_dir());
    fs::remove_dir_all(target.data_dir()).unwrap();

    // A lease without keys makes no revision.
    original.cluster.grant_lease(900);
    backup.add_later(&original).await;

    let commands: Vec<_> =
        printed.lines().filter(|it| it.starts_with("  etcd-restore-init run ")).collect();
    assert!(matches!(commands[..], [command] if command.contains("--name=b ")), "{printed}");
    let folder = Path::new(env!("CARGO_BIN_EXE_etcd-restore-init")).parent().unwrap();
    let path = format!("{}:{}", folder.display(), path_with(version));
    succeeds(Command::new("sh").args(["-c", commands[0]]).env("PATH", path));
    assert_eq!(rows(&target.data_dir()), first);

    for moment in [last.to_string(), "latest".to_owned()] {
        let other = Target::new();
        let program =
            Program::for_anybody(&backup.url(), &other, version).args(CLUSTER).args(flags);
        program.args(["--at", &moment]).run().await.restored();
        assert_eq!(rows(&other.data_dir()), first, "{moment}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_same_command_gives_equal_members_or_ones_that_cannot_join() {
    const JUMP: u64 = 1_000_000_000;
    let version = Version::V3_6;
    let original = Original::start(version).await;
    let backup = Stored::of(&original).await;
    let (at, revision) = (format!("--backup={}", backup.id()), backup.manifest.revision);
    let run = async |more: &[&str]| {
        let target = Target::new();
        let program = Program::for_anybody(&backup.url(), &target, version).args(CLUSTER);
        let flags = ["--namespace=orchard", "--cluster=quince", "--name=a"];
        program.args(flags).args(more).run().await.restored();
        let status = rows(&target.data_dir());
        // The log begins with the IDs of the member and the cluster.
        let wal =
            fs::read(target.data_dir().join("member/wal/0000000000000000-0000000000000000.wal"))
                .unwrap();
        (status.revision, wal[..64].to_vec())
    };
    let (first, first_ids) = run(&[]).await;
    assert_eq!(first, revision + JUMP);

    original.cluster.etcdctl("put /plum ripe");
    backup.add_later(&original).await;
    assert_eq!(run(&[&at]).await, (first, first_ids.clone()));
    for flags in [&[][..], &["--bump-revision=1000000000"]] {
        let (later, later_ids) = run(flags).await;
        assert!(later == first + 1 && later_ids != first_ids && later_ids == run(&[]).await.1);
    }

    // The restored cluster has started without one member, and has been backed up.
    let raised = backup.folder.path().join("raised.db");
    fs::write(&raised, original.snapshot()).unwrap();
    let file = fs::File::options().read(true).write(true).open(&raised).unwrap();
    bump_revision(&file, first + 5).unwrap();
    backup.add_bytes(&fs::read(raised).unwrap()).await;
    let (again, again_ids) = run(&[&at]).await;
    assert!(again == revision + 2 * JUMP && again_ids != first_ids);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn copies_of_one_snapshot_file_give_the_same_token() {
    let snapshot = Original::start(Version::V3_6).await.snapshot();
    let mut tokens = Vec::new();
    for name in ["a", "b"] {
        let (target, folder) = (Target::new(), tempfile::tempdir().unwrap());
        let file = folder.path().join(name);
        fs::write(&file, &snapshot).unwrap();
        let program = Program::for_anybody(file.to_str().unwrap(), &target, Version::V3_6);
        let said = program.args(CLUSTER).args(["--name", name]).run().await.stderr;
        let token = said.split(' ').find(|it| it.starts_with("--initial-cluster-token=new-"));
        tokens.push(token.expect(&said).to_owned());
    }
    assert_eq!(tokens[0], tokens[1]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn members_with_one_token_share_a_revision_above_that_of_an_earlier_token() {
    let backup = Stored::of(&Original::start(Version::V3_6).await).await;
    let mut jumps = Vec::new();
    for (token, name) in [("one", "a"), ("one", "b"), ("two", "b"), ("three", "a"), ("two", "a")] {
        let target = Target::new();
        let program = Program::for_anybody(&backup.url(), &target, Version::V3_6);
        let flags = ["--namespace=orchard", "--cluster=quince", CLUSTER[0], "--name", name];
        program.args(flags).args(["--initial-cluster-token", token]).run().await.restored();
        jumps.push(rows(&target.data_dir()).revision / 1_000_000_000);
    }
    assert_eq!(jumps, [1, 1, 2, 3, 2]);
}
