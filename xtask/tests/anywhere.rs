//! The README's two commands on machines that cannot run the local Kubernetes.

#![cfg(test)]

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tempfile::TempDir;
use testbed::programs::Version;
use tests::localkube::workspace;

const AS_IS: &str = "env";
const SUCCESS: &str = "# All 4 keys are back";

/// Installs the script `nextest` as every tool.
const MICROMAMBA: &str = r#"
    while [ "$1" != --prefix ]; do shift; done
    mkdir -p "$2/bin"
    cp "${0%/*}/nextest" "$2/bin/${3%=*}""#;
/// Passes one test in each run. Each list has two, unless its filter excludes all.
const NEXTEST: &str = r#"
    case $* in
        *'not ((all()))'*) ;;
        'nextest list'*) printf 'kv a\nkv b\n' ;;
        'nextest run'*)
            mkdir -p target/nextest/default
            echo '<testsuites><testsuite><testcase name="a" classname="kv"/></testsuite></testsuites>' \
                >target/nextest/default/junit.xml
    esac"#;

/// A user's files: an empty cache, an empty folder for temporary files, and programs that come first on PATH.
struct Home {
    folder: TempDir,
    etcd: PathBuf,
}

impl Home {
    fn with(version: Version) -> Self {
        let folder = TempDir::with_prefix("it's home ").unwrap();
        let home = Self { folder, etcd: version.program("etcd") };
        for name in ["bin", "cache", "tmp", "xtask"] {
            fs::create_dir(home.path(name)).unwrap();
        }
        // xtask reads these in its checkout.
        for name in ["backup-sidecar", "docs", "tests"] {
            symlink(workspace().join(name), home.path(name)).unwrap();
        }
        // The binaries are compiled already, and other tests are running them.
        home.script("cargo", r#"touch "$0-ran""#);
        for missing in ["go", "micromamba", "apt-get", "dpkg-query"] {
            home.script(missing, "exit 127");
        }
        home
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn script(&self, name: &str, text: &str) {
        let file = self.path("bin").join(name);
        fs::write(&file, format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(file, PermissionsExt::from_mode(0o755)).unwrap();
    }

    fn xtask(&self, launcher: &str, arguments: &str) -> Command {
        let mut launcher = launcher.split(' ');
        let mut xtask = Command::new(launcher.next().unwrap());
        xtask.args(launcher).arg(env!("CARGO_BIN_EXE_xtask")).args(arguments.split(' '));
        let mut path = vec![self.path("bin"), self.etcd.parent().unwrap().to_owned()];
        path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap()));
        xtask.env("PATH", std::env::join_paths(path).unwrap());
        xtask.env("TMPDIR", self.path("tmp")).env("XDG_CACHE_HOME", self.path("cache"));
        // Reports go to this checkout, and not to that of the running tests.
        xtask.env("CARGO_MANIFEST_DIR", self.path("xtask"));
        // The demo must ignore the user's settings.
        xtask.env("ETCD_BACKUP_KEY_FILE", "/missing").env("ETCDCTL_CACERT", "/missing");
        xtask
    }

    /// Returns stderr and stdout.
    fn run(&self, launcher: &str, arguments: &str, code: i32) -> String {
        let output = self.xtask(launcher, arguments).output().unwrap();
        let text = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{arguments}: {text}");
        self.assert_nothing_is_left();
        text
    }

    fn start(&self, arguments: &str) -> Running {
        let mut xtask = self.xtask(AS_IS, arguments);
        let mut child = xtask.process_group(0).stdout(Stdio::piped()).spawn().unwrap();
        Running { output: BufReader::new(child.stdout.take().unwrap()), child }
    }

    /// The processes that work in the folder for temporary files.
    fn processes(&self) -> usize {
        let all = fs::read_dir("/proc").unwrap().flatten();
        let folders = all.filter_map(|process| fs::read_link(process.path().join("cwd")).ok());
        folders.filter(|folder| folder.starts_with(self.path("tmp"))).count()
    }

    fn assert_nothing_is_left(&self) {
        assert_eq!(self.processes(), 0);
        assert!(self.is_empty("tmp"));
    }

    fn is_empty(&self, folder: &str) -> bool {
        fs::read_dir(self.path(folder)).unwrap().next().is_none()
    }
}

struct Running {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Running {
    /// Returns the rest of the next line that begins so.
    fn wait_for(&mut self, start: &str) -> String {
        let mut lines = (&mut self.output).lines().map(Result::unwrap);
        lines.find_map(|line| Some(line.strip_prefix(start)?.to_owned())).expect(start)
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.child.try_wait().unwrap().is_none() {
            kill_process_group(self.pid(), Signal::KILL).unwrap();
        }
    }
}

fn both_commands_do_what_the_machine_allows(launcher: &str, why: &str) {
    let home = Home::with(Version::V3_6);
    for line in ["test --strict", "test --all", "test --keep", "test --stage=ipv6", "demo --tls"] {
        let refusal = home.run(launcher, line, 1);
        assert!(refusal.contains("local Kubernetes") && refusal.contains(why), "{refusal}");
        assert!(!home.path("bin/cargo-ran").exists(), "{line} has built something");
    }

    let demo = home.run(launcher, "demo", 0);
    assert!(demo.lines().next().unwrap().contains(why), "{demo}");
    assert!(demo.contains(SUCCESS), "{demo}");

    assert!(home.is_empty("cache"), "something was installed");

    // This cargo passes every check.
    home.script("cargo", "");
    home.script("node", "echo v8.0.0");
    home.script("micromamba", MICROMAMBA);
    home.script("nextest", NEXTEST);
    let test = home.run(launcher, "test", 0);
    let (_, left_out) = test.split_once("Not run on this machine:\n").expect(&test);
    assert!(left_out.contains("the check of workflows: Go "), "{test}");
    let last_lines = [
        "  2 tests that need etcd and other Go programs: Go 1.27 is not on PATH",
        &format!("  2 tests that need the local Kubernetes: {why}"),
        "1 passed, 0 failed, 4 skipped\n",
    ];
    assert!(test.ends_with(&last_lines.join("\n")), "{test}");
}

/// Only root can choose its rights.
mod as_root {
    use super::*;

    #[test]
    #[ignore = "needs etcd and root"]
    fn both_commands_work_for_another_user() {
        // The capability lets that user read a checkout in root's home.
        let launcher =
            "setpriv --reuid=54321 --inh-caps=+dac_override --ambient-caps=+dac_override";
        both_commands_do_what_the_machine_allows(launcher, "this user is not root");
    }

    #[test]
    #[ignore = "needs etcd and root"]
    fn both_commands_work_with_the_rights_of_a_container() {
        let launcher = "setpriv --bounding-set=-sys_admin,-net_admin";
        let why = "root may not mount here, as in a container without CAP_SYS_ADMIN";
        both_commands_do_what_the_machine_allows(launcher, why);
    }
}

#[test]
#[ignore = "needs etcd"]
fn a_kept_demo_serves_its_page_until_ctrl_c_and_leaves_nothing() {
    let home = Home::with(Version::V3_5);
    let mut demo = home.start("demo --no-kubernetes --keep");
    demo.wait_for(SUCCESS);
    let url = demo.wait_for("The history page is at http://");
    demo.wait_for("Press Ctrl-C");
    let (address, path) = url.split_once('/').unwrap();
    let mut page = TcpStream::connect(address).unwrap();
    write!(page, "GET /{path} HTTP/1.0\r\nHost: {address}\r\n\r\n").unwrap();
    let mut answer = String::new();
    page.read_to_string(&mut answer).unwrap();
    assert_eq!(answer.split(' ').nth(1), Some("200"), "{answer}");
    assert_eq!(home.processes(), 3);

    kill_process_group(demo.pid(), Signal::INT).unwrap();
    assert!(demo.child.wait().unwrap().success());
    home.assert_nothing_is_left();
}

#[test]
#[ignore = "needs etcd"]
fn a_signal_in_the_middle_leaves_nothing() {
    let home = Home::with(Version::V3_6);
    home.script("mkdir", "exec sleep 600");
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let mut demo = home.start("demo --no-kubernetes");
        demo.wait_for("$ mkdir");
        kill_process(demo.pid(), signal).unwrap();
        assert_eq!(demo.child.wait().unwrap().code(), Some(1));
        home.assert_nothing_is_left();
    }
}

#[test]
#[ignore = "needs etcd"]
fn a_port_that_is_taken_at_the_last_moment_is_replaced() {
    let home = Home::with(Version::V3_7);
    // At its first start, this etcd takes the clients' port for its peers.
    let script = r#"
        for url; do :; done
        [ "$1" = --name ] && mkdir started && set -- "$@" --listen-peer-urls "$url"
        exec "REAL" "$@""#;
    home.script("etcd", &script.replace("REAL", home.etcd.to_str().unwrap()));
    let demo = home.run(AS_IS, "demo --no-kubernetes", 0);
    assert!(demo.contains("address already in use") && demo.contains(SUCCESS), "{demo}");
}

#[test]
#[ignore = "needs etcd"]
fn a_restore_that_loses_a_key_fails_the_demo() {
    let home = Home::with(Version::V3_6);
    let script = r#"[ "$*" = 'get --prefix ' ] && set -- del /shop/name; exec "REALctl" "$@""#;
    home.script("etcdctl", &script.replace("REAL", home.etcd.to_str().unwrap()));
    let demo = home.run(AS_IS, "demo --no-kubernetes", 1);
    assert!(demo.contains("is gone") && !demo.contains(SUCCESS), "{demo}");
}

#[test]
#[ignore = "needs etcd"]
fn without_a_usable_etcd_or_go_the_demo_says_so_before_it_builds() {
    let home = Home::with(Version::V3_6);
    home.script("etcd", "echo etcd Version: 3.4.23");
    let refusal = home.run(AS_IS, "demo --no-kubernetes", 1);
    assert!(refusal.contains("3.4.23 on PATH is not supported"), "{refusal}");
    assert!(!home.path("bin/cargo-ran").exists());
}

#[test]
fn the_machine_is_checked_where_the_containers_will_be() {
    let folder = tests::localkube::layout::Paths::machine().run();
    assert_eq!(folder.to_str(), Some(xtask_start::machine::CONTAINERS));
}

#[test]
fn without_a_static_glibc_the_linker_uses_the_shared_one() {
    let folder = tempfile::tempdir().unwrap();
    let cc = folder.path().join("cc");
    // This compiler finds no library, and prints its arguments.
    symlink(tests::command::on_path("echo").unwrap(), cc).unwrap();
    let mut linker = Command::new(workspace().join(".cargo/static-if-possible"));
    linker.env("PATH", folder.path()).args(["main.o", "-Wl,-Bstatic", "-lc", "-static-pie"]);
    assert_eq!(linker.output().unwrap().stdout, b"main.o -lc -pie\n");
}
