//! Backups contain all Secrets, so only their owner and the chosen users can read them.

use std::{
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{Path, PathBuf},
    process::Stdio,
};

use testbed::{cluster::Cluster, programs::Version};
use tokio::process::Command;

use crate::harness::{Archive, Run};

/// Two unused user IDs, and the group of both users.
const FIRST: u32 = 54_321;
const SECOND: u32 = 54_322;
const GROUP: u32 = 54_300;

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().mode() & 0o7777
}

fn set(path: &Path, mode: u32) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

/// All files and folders of an archive, each once.
fn all(archive: &Archive) -> Vec<PathBuf> {
    let root = archive.scratch("");
    let above = |file: &Path| file.ancestors().map(Path::to_owned).collect::<Vec<_>>();
    let mut all: Vec<_> =
        archive.files_with_unfinished().iter().flat_map(|file| above(file)).collect();
    all.retain(|path| path.starts_with(&root) && path != &root);
    all.sort();
    all.dedup();
    all
}

#[track_caller]
fn assert_closed(archive: &Archive, [file, folder]: [u32; 2]) {
    for path in all(archive) {
        let expected = if path.is_dir() { folder } else { file };
        assert_eq!(mode(&path), expected, "{:o} {}", mode(&path), path.display());
    }
}

/// Runs a command with this umask.
async fn under(umask: &str, command: &Command) {
    let command = command.as_std();
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("umask {umask}; exec \"$0\" \"$@\"")).arg(command.get_program());
    shell.args(command.get_args()).stdout(Stdio::piped()).stderr(Stdio::piped());
    shell.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let run = Run::of(shell.spawn().unwrap()).await;
    assert_eq!(run.code, Some(0), "{}", run.stderr);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn only_the_owner_reads_backups_and_what_is_fetched_whatever_the_umask() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    for umask in ["000", "022", "077"] {
        let archive = Archive::in_a_folder();
        under(umask, &archive.once(&cluster, &[])).await;
        assert_eq!(archive.files_with_unfinished().len(), 3);
        assert_closed(&archive, [0o600, 0o700]);

        let file = archive.scratch("kv.db");
        std::fs::write(&file, "open to all").unwrap();
        set(&file, 0o644);
        let fetch = ["fetch", "latest", "--force", "-o", file.to_str().unwrap()];
        under(umask, &archive.command(&fetch)).await;
        assert_eq!(mode(&file), 0o600);
        assert_closed(&archive, [0o600, 0o700]);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_archive_that_others_could_read_is_closed_with_the_next_backup() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    archive.take(&cluster, &["--uid", "before"]).await;
    for path in all(&archive) {
        set(&path, if path.is_dir() { 0o755 } else { 0o644 });
    }
    archive.take(&cluster, &["--uid", "after"]).await;
    assert_eq!(archive.files_with_unfinished().len(), 6);
    assert_closed(&archive, [0o600, 0o700]);
}

/// The program in a folder where every user can run it, and the arguments of a command.
struct Users<'a> {
    archive: &'a Archive,
    program: PathBuf,
    _folder: tempfile::TempDir,
}

impl<'a> Users<'a> {
    fn of(archive: &'a Archive) -> Self {
        let folder = tempfile::tempdir().unwrap();
        set(folder.path(), 0o755);
        let program = folder.path().join("sidecar");
        std::fs::copy(env!("CARGO_BIN_EXE_etcd-backup-sidecar"), &program).unwrap();
        Self { archive, program, _folder: folder }
    }

    async fn run(&self, user: u32, words: &[&str]) -> String {
        let mut command = Command::new(&self.program);
        // As in a container: the group is the fsGroup of the volumes.
        command.uid(user).gid(GROUP).args(words).env_clear().current_dir("/");
        command.env("ETCD_BACKUP_STORE", self.archive.url()).stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let run = Run::of(command.spawn().expect("run this test as root")).await;
        assert_eq!(run.code, Some(0), "{words:?} as {user}: {}", run.stderr);
        run.stdout
    }
}

/// A pod whose runAsUser was changed, on a volume that belongs to its fsGroup.
#[tokio::test]
#[ignore = "needs etcd"]
async fn on_a_volume_another_user_of_the_group_goes_on_with_the_archive() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let users = Users::of(&archive);
    let once = ["once", "--cluster", "kv", "--endpoints", &cluster.members[0].place.client_url];
    let root = archive.scratch("");
    chown(&root, None, Some(GROUP)).unwrap();
    set(&root, 0o2770);

    users.run(FIRST, &once).await;
    assert_closed(&archive, [0o660, 0o2770]);
    assert!(all(&archive).iter().all(|path| path.metadata().unwrap().gid() == GROUP));
    // An earlier version set this mode. The second user cannot change it.
    for file in archive.files_with_unfinished() {
        set(&file, 0o664);
    }
    users.run(SECOND, &["verify", "--all"]).await;
    cluster.client(0).await.put(b"plum", b"blue").await.unwrap();
    users.run(SECOND, &once).await;
    assert_eq!(archive.ids().await.len(), 2);
    users.run(SECOND, &["prune", "--keep-last", "1"]).await;
    assert_eq!(archive.ids().await.len(), 1);
    assert_closed(&archive, [0o660, 0o2770]);
}

/// A person runs the program first, and cron runs it later as another user.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_by_root_stops_none_of_the_folder_s_owner() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let users = Users::of(&archive);
    chown(archive.scratch(""), Some(FIRST), Some(GROUP)).unwrap();
    archive.take(&cluster, &[]).await;
    assert!(all(&archive).iter().all(|path| path.metadata().unwrap().uid() == FIRST));
    cluster.client(0).await.put(b"plum", b"blue").await.unwrap();
    let url = &cluster.members[0].place.client_url;
    users.run(FIRST, &["once", "--cluster", "kv", "--endpoints", url]).await;
    users.run(FIRST, &["prune", "--keep-last", "1"]).await;
    assert_eq!(archive.ids().await.len(), 1);
}

/// A folder in which every user may write, for example on a volume without fsGroup.
#[tokio::test]
#[ignore = "needs etcd"]
async fn no_backup_fails_for_files_that_are_another_users() {
    let cluster = Cluster::start(Version::V3_6, 1).await;
    let archive = Archive::in_a_folder();
    let users = Users::of(&archive);
    set(&archive.scratch(""), 0o777);
    let take = async |user, uid: &str| {
        let url = &cluster.members[0].place.client_url;
        let once = ["once", "--cluster", "kv", "--uid", uid, "--endpoints", url];
        users.run(user, &once).await;
    };
    take(FIRST, "first").await;
    for path in all(&archive) {
        set(&path, if path.is_dir() { 0o777 } else { 0o666 });
    }
    take(SECOND, "second").await;
    for path in all(&archive) {
        let is_own = path.metadata().unwrap().uid() == SECOND;
        let expected = if path.is_dir() { [0o777, 0o700] } else { [0o666, 0o600] };
        assert_eq!(mode(&path), expected[usize::from(is_own)], "{}", path.display());
    }
    users.run(SECOND, &["verify", "--all"]).await;
}
