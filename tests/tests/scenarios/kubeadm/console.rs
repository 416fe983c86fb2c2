//! A root shell on a control-plane node, for the printed steps of a restore.

use std::fs;

use anyhow::{Context, Result, ensure};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};
use tests::command::{command, on_path, run};
use tests::localkube::images;
use tests::scenario::TIMEOUT;

use super::member::Member;

/// Gives the shell the node's folders and host name, and the project's binaries. The programs of k3s and RKE2 are
/// imitated: they only check that the file to restore exists.
const LOGIN: &str = r#"
mount --bind "$BINARIES" /usr/local/bin
for folder in etc var/lib root; do mount --bind "$NODE_ROOT/$folder" "/$folder"; done
echo "$NODE" > /proc/sys/kernel/hostname
cd /root
systemctl() { :; }
k3s() {
  for flag; do
    case $flag in --cluster-reset-restore-path=*) test -s "${flag#*=}" ;; esac
  done
}
rke2() { k3s "$@"; }
"#;

/// The commands among printed steps.
pub(super) fn commands(steps: &str) -> Result<Vec<&str>> {
    let lines: Vec<_> = steps.lines().filter_map(|line| line.strip_prefix("     ")).collect();
    ensure!(!lines.is_empty(), "no commands in {steps}");
    Ok(lines)
}

/// It has only what the steps ask for: the binaries, the store's credentials and the key.
pub(super) struct Console<'a>(&'a Member<'a>);

impl<'a> Console<'a> {
    pub(super) fn open(member: &'a Member<'a>, key: &str) -> Result<Self> {
        for folder in ["/etc", "/var/lib", "/root/bin"] {
            fs::create_dir_all(member.path(folder))?;
        }
        fs::write(member.path("/root/key.txt"), key)?;
        let etcdutl = on_path("etcdutl").context("etcdutl is not on PATH")?;
        fs::copy(etcdutl, member.path("/root/bin/etcdutl"))?;
        Ok(Self(member))
    }

    /// Runs a command unchanged, in namespaces of its own.
    pub(super) async fn run(&self, line: &str) -> Result<()> {
        let Self(member) = self;
        let mut shell = command("unshare");
        shell.args(["--mount", "--uts", "sh", "-ec", &format!("{LOGIN}exec 2>&1\n{line}")]);
        shell.env_clear().env("PATH", "/root/bin:/usr/local/bin:/usr/bin:/bin");
        shell.env("BINARIES", images::project_folder().join("files"));
        shell.env("NODE_ROOT", member.path("/")).env("NODE", member.node.to_string());
        shell.env("AWS_ACCESS_KEY_ID", ACCESS_KEY).env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
        shell.env("AWS_EC2_METADATA_DISABLED", "true");
        let output = run(&mut shell, TIMEOUT).await?;
        member.sandbox.say(&format!("# {line}\n{output}"));
        Ok(())
    }
}
