//! Runs the program and reads its output.

#[path = "harness/hold.rs"]
pub mod hold;
#[path = "harness/seconds.rs"]
mod seconds;

use std::{
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::Duration,
};

use archive::formats::manifest::Manifest;
use serde_json::Value;
use tempfile::TempDir;
pub use testbed::noise;
use testbed::{cluster::Cluster, s3, within};
use tokio::process::{Child, Command};

use self::hold::{FaultPoints, Held};

/// A store for backups, with its flags for the program.
pub struct Archive {
    url: String,
    pub environment: Vec<(String, String)>,
    folder: TempDir,
    temporary: TempDir,
}

const KEY_FILE: &str = "ETCD_BACKUP_KEY_FILE";

/// Set in the child of a test: the URL of the store.
const INSIDE: &str = "SIDECAR_TEST_STORE";

/// The store's URL in a test that [`Archive::inside`] has started.
pub fn inside() -> Option<String> {
    std::env::var(INSIDE).ok()
}

/// The exit code and output of a run.
#[derive(Debug)]
pub struct Run {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Archive {
    pub fn in_a_folder() -> Self {
        let folder = tempfile::tempdir().unwrap();
        seconds::register(folder.path());
        let url = format!("file://{}", folder.path().display());
        Self { url, environment: Vec::new(), folder, temporary: tempfile::tempdir().unwrap() }
    }

    /// A copy of `tests/golden/archive`.
    #[allow(dead_code, reason = "only some tests read it")]
    pub fn golden() -> Self {
        let archive = Self::in_a_folder();
        let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/archive/v1");
        output("cp", &["-r", stored, archive.folder.path().to_str().unwrap()]);
        archive
    }

    pub async fn on(server: &s3::Server, bucket: &str) -> Self {
        server.create_bucket(bucket).await;
        let environment =
            server.environment().map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self {
            url: format!("s3://{bucket}/backups?endpoint={}", server.endpoint()),
            environment: environment.into(),
            folder: tempfile::tempdir().unwrap(),
            temporary: tempfile::tempdir().unwrap(),
        }
    }

    /// Passes this key file to all later commands.
    #[allow(dead_code, reason = "only some tests encrypt")]
    pub fn use_keys(&mut self, file: Option<&Path>) {
        self.environment.retain(|(name, _)| name != KEY_FILE);
        self.environment.extend(file.map(|file| (KEY_FILE.into(), file.display().to_string())));
    }

    /// The store's URL, for `--store`.
    #[allow(dead_code, reason = "some tests leave it to the environment")]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The path of a scratch file next to the archive's files.
    pub fn scratch(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The complete files of an archive in a folder.
    pub fn files(&self) -> Vec<PathBuf> {
        self.files_with_unfinished().into_iter().filter(|file| !is_unfinished(file)).collect()
    }

    /// Also lists the files that are still being written. Use it to assert that nothing was written or left behind.
    pub fn files_with_unfinished(&self) -> Vec<PathBuf> {
        files_below(&self.folder.path().join("v1"))
    }

    /// Whether a complete file has a name with this prefix.
    pub fn has_record(&self, prefix: &str) -> bool {
        self.files().iter().any(|file| name_of(file).starts_with(prefix))
    }

    /// Makes all files of an archive in a folder older.
    pub fn age(&self, hours: u64) {
        for file in self.files_with_unfinished() {
            // A stopped process may leave its probe of the clock, which the next one reads within the same second.
            if name_of(&file).starts_with("removing-") {
                std::fs::remove_file(file).unwrap();
                continue;
            }
            let then = file.metadata().unwrap().modified().unwrap() - Duration::from_hours(hours);
            std::fs::File::open(file).unwrap().set_modified(then).unwrap();
        }
    }

    /// The only file whose name begins with `name`.
    pub fn file(&self, name: &str) -> PathBuf {
        let is_meant = |path: &PathBuf| name_of(path).starts_with(name);
        let mut found = self.files().into_iter().filter(is_meant);
        let (Some(file), None) = (found.next(), found.next()) else { panic!("not one {name}") };
        file
    }

    pub fn command(&self, words: &[&str]) -> Command {
        self.command_of(Path::new(env!("CARGO_BIN_EXE_etcd-backup-sidecar")), words)
    }

    /// A command for any program, with the store and its credentials in the environment. If the command takes a backup,
    /// its second differs from those of the test's backups in other stores.
    pub fn command_of(&self, program: &Path, words: &[&str]) -> Command {
        seconds::wait_for_free_name(words, &self.url, self.folder.path());
        let mut command = Command::new(program);
        command
            .args(words)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("ETCD_BACKUP_STORE", &self.url)
            // Previews of `put-back` are remembered there.
            .env("TMPDIR", self.temporary.path())
            .envs(self.environment.clone())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Runs a test again in a child that opens the store: the SDK reads credentials from the environment, which a
    /// process cannot change safely.
    pub async fn inside(&self, test: &str, more: &[(&str, &str)]) {
        let child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", test, "--nocapture", "--include-ignored"])
            .env(INSIDE, &self.url)
            .envs(self.environment.clone())
            .envs(more.iter().copied())
            .kill_on_drop(true)
            .output();
        let Output { status, stdout, stderr } = child.await.unwrap();
        let said =
            [stdout, stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
        assert!(status.success() && said.contains("1 passed"), "{said}");
    }

    pub async fn run(&self, words: &[&str]) -> Run {
        Run::of(self.command(words).spawn().unwrap()).await
    }

    /// Runs the program on a terminal that gets `typed` as input, and returns what the terminal shows.
    #[allow(dead_code, reason = "only some tests need it")]
    pub async fn on_a_terminal(&self, arguments: &str, typed: &str) -> String {
        let line = format!("{} {arguments}", env!("CARGO_BIN_EXE_etcd-backup-sidecar"));
        let mut script = self.command_of(Path::new("script"), &["-qec", &line, "/dev/null"]);
        let mut child = script.env("TERM", "xterm").stdin(Stdio::piped()).spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        tokio::io::AsyncWriteExt::write_all(&mut input, typed.as_bytes()).await.unwrap();
        let run = Run::of(child).await;
        assert_eq!(run.code, Some(0), "{run:?}");
        run.stdout
    }

    /// Runs a command that must succeed, and returns its JSON.
    pub async fn json(&self, words: &[&str]) -> Value {
        let run = self.run(&[words, &["--json"]].concat()).await;
        assert_eq!(run.code, Some(0), "{words:?}: {}", run.stderr);
        serde_json::from_str(&run.stdout).unwrap()
    }

    pub fn once(&self, cluster: &Cluster, more: &[&str]) -> Command {
        self.once_as("kv", cluster, more)
    }

    fn once_as(&self, name: &str, cluster: &Cluster, more: &[&str]) -> Command {
        let endpoints: Vec<_> =
            cluster.members.iter().map(|member| member.place.client_url.as_str()).collect();
        let endpoints = endpoints.join(",");
        self.command(&[&["once", "--cluster", name, "--endpoints", &endpoints], more].concat())
    }

    /// Starts a backup from this member, and holds it after the first bytes of its upload.
    pub async fn hold_in_mid_upload(&self, cluster: &Cluster, member: usize) -> (Child, Held) {
        let points = FaultPoints::listen().await;
        let mut once = self.once(cluster, &["--member", &cluster.members[member].place.client_url]);
        let child = once.env(fault::VARIABLE, points.address()).spawn().unwrap();
        (child, points.hold_at("mid-upload").await)
    }

    /// Takes a backup, which must succeed.
    pub async fn take(&self, cluster: &Cluster, more: &[&str]) -> Manifest {
        self.take_as("kv", cluster, more).await
    }

    /// Like [`Self::take`], with another cluster name.
    pub async fn take_as(&self, name: &str, cluster: &Cluster, more: &[&str]) -> Manifest {
        let mut once = self.once_as(name, cluster, &[more, &["--json"]].concat());
        let run = Run::of(once.spawn().unwrap()).await;
        assert_eq!(run.code, Some(0), "{}", run.stderr);
        serde_json::from_str(&run.stdout).unwrap_or_else(|error| panic!("{error}: {}", run.stdout))
    }

    /// The IDs of the backups that are listed.
    pub async fn ids(&self) -> Vec<String> {
        let list = self.json(&["list"]).await;
        let id = |one: &Value| one["id"].as_str().unwrap().to_owned();
        list.as_array().unwrap().iter().map(id).collect()
    }
}

impl Run {
    pub async fn of(child: Child) -> Self {
        let output = within("the program exits", child.wait_with_output()).await;
        let Output { status, stdout, stderr } = output.unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        Self { code: status.code(), stdout: text(stdout), stderr: text(stderr) }
    }

    /// Asserts that the run failed with this exit code, and returns the error message.
    #[track_caller]
    pub fn fails(&self, code: i32) -> &str {
        assert_eq!(self.code, Some(code), "{self:?}");
        // Before it, a command may say which data it reads.
        let notes = ["using revision ", "reading revisions ", "making only ", "warning: "];
        let is_progress = |line: &&str| notes.iter().any(|note| line.starts_with(note));
        let said = self.stderr.lines().skip_while(is_progress).collect::<Vec<_>>().join("\n");
        let start = self.stderr.find(&said).unwrap();
        let said = self.stderr[start..].trim();
        let sentence = said.strip_prefix("error: ").unwrap_or(said);
        assert!(!sentence.contains('\n'), "more than a sentence: {sentence}");
        sentence
    }
}

fn name_of(file: &Path) -> &str {
    file.file_name().unwrap().to_str().unwrap()
}

/// The store writes a file under such a name, and then renames it.
fn is_unfinished(file: &Path) -> bool {
    [".unfinished-", "#"].iter().any(|mark| name_of(file).contains(mark))
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Vec::new() };
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths
        .flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] })
        .collect();
    files.sort();
    files
}

/// Writes this number of MiB of random bytes into the database.
pub async fn fill(cluster: &Cluster, megabytes: usize) {
    let client = cluster.client(0).await;
    let value = noise(1 << 20);
    for number in 0..megabytes {
        client.put(format!("/plum/{number}").as_bytes(), &value).await.unwrap();
    }
}

/// Appends a key from `age-keygen` to a key file, and returns its public key.
#[allow(dead_code, reason = "only some tests encrypt")]
pub fn add_key(file: &Path) -> String {
    let new = String::from_utf8(output(testbed::programs::age("age-keygen"), &[])).unwrap();
    std::fs::write(file, std::fs::read_to_string(file).unwrap_or_default() + &new).unwrap();
    new.lines().find_map(|line| line.strip_prefix("# public key: ")).unwrap().to_owned()
}

/// Changes one bit of a file. A second call undoes that.
#[allow(dead_code, reason = "only some tests damage files")]
pub fn flip(file: &Path, at: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[at] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

/// Runs a program that must succeed, and returns its output.
pub fn output(program: impl AsRef<std::ffi::OsStr>, words: &[&str]) -> Vec<u8> {
    let output = std::process::Command::new(program).args(words).output().unwrap();
    assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}
