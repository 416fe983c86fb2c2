//! `kubectl etcd ctl`, as a step of scenarios whose clusters differ in TLS and passwords.

use anyhow::{Result, ensure};
use tests::scenario::Sandbox;

use crate::shell::Shell;

/// The variables are those of another etcd. Only root may list the users. etcdctl exits with 128 for a usage error.
const SCRIPT: &str = r#"
export ETCDCTL_USER=nobody:wrong ETCDCTL_CACERT=/missing
ctl() { kubectl etcd ctl kv -- "$@"; }
printf 'two\nlines' | ctl put ctl/key
ctl get ctl/key
yes | ctl user list
ctl endpoint status --cluster
ctl get || echo "exit code $?"
ctl --command-timeout 1m snapshot save "$TMPDIR/kv.db"
grep -q ctl/key "$TMPDIR/kv.db"
ctl del ctl/key
"#;

/// For the cluster `kv`.
pub(crate) async fn passes_on_input_exit_code_and_a_snapshot(sandbox: &Sandbox) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let script = format!("export TMPDIR='{}'{SCRIPT}", folder.path().display());
    let output = Shell::new(sandbox).await?.run(&script).await?;
    let member = format!(".kv.{}.svc", sandbox.namespace());
    for expected in ["ctl/key\ntwo\nlines\n", member.as_str(), "exit code 128"] {
        ensure!(output.contains(expected), "{expected:?} is missing from:\n{output}");
    }
    let files: Vec<_> = folder.path().read_dir()?.collect::<Result<_, _>>()?;
    ensure!(files.len() == 1, "more than the snapshot is left: {files:?}");
    Ok(())
}
