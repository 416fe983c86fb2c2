//! `kubectl etcd ctl`, as a step of scenarios whose clusters differ in TLS and passwords.

use anyhow::{Result, ensure};
use serde_json::json;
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

# Each of these prints the password if etcdctl has it.
secret=$(kubectl get etcd kv -o jsonpath='{.spec.auth.rootSecret}')
password=$(kubectl get secret "${secret:-kv-root}" -o jsonpath='{.data.password}' --ignore-not-found | base64 -d)
for line in 'lock ctl/lock env' '--debug get ctl/key' 'get ctl/key'; do
  GODEBUG=http2debug=2 ctl $line 2>&1 | grep -cF -e "${password:-no password}" | sed 's/^[1-9].*/revealed/'
done
"#;

/// The plugin finds no etcdctl. The two values together exceed what the pod's etcdctl may receive.
const IN_POD: &str = r#"
plugin=$(command -v kubectl-etcd)
ctl() { PATH=/missing "$plugin" ctl kv -- "$@"; }
zeros() { head -c "$1" /dev/zero; }
ctl endpoint hashkv --cluster -w table
zeros 1200000 | ctl put ctl/a
zeros 1200000 | ctl put ctl/b
test "$(ctl get ctl/a | wc -c)" -gt 1200000
ctl get --prefix ctl/ 2>&1 | grep -a 'received message larger than max'
zeros 500000000 | ctl put ctl/c 2>&1 | grep 'trying to send message larger than max'
test "$(ctl del --prefix ctl/)" = 2
"#;

/// For the cluster `kv`, without authentication.
pub(crate) async fn the_pods_etcdctl_handles_only_small_data(sandbox: &Sandbox) -> Result<()> {
    Shell::new(sandbox).await?.run(IN_POD).await.map(drop)
}

/// For the cluster `kv`.
pub(crate) async fn passes_on_input_exit_code_and_a_snapshot(sandbox: &Sandbox) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let script = format!("export TMPDIR='{}'{SCRIPT}", folder.path().display());
    let output = Shell::new(sandbox).await?.run(&script).await?;
    let member = format!(".kv.{}.svc", sandbox.namespace());
    for expected in ["ctl/key\ntwo\nlines\n", member.as_str(), "exit code 128"] {
        ensure!(output.contains(expected), "{expected:?} is missing from:\n{output}");
    }
    ensure!(!output.contains("revealed"), "root's password was printed:\n{output}");
    let files: Vec<_> = folder.path().read_dir()?.collect::<Result<_, _>>()?;
    ensure!(files.len() == 1, "more than the snapshot is left: {files:?}");
    Ok(())
}

/// 60 MB fit the member's memory as one answer, and 80 MB may not.
const LARGE_READS: &str = r#"
plugin=$(command -v kubectl-etcd)
ctl() { kubectl etcd ctl kv -- --command-timeout=1m "$@"; }
fill() { for key in $(seq "$@"); do head -c 1000000 /dev/zero | ctl put "k$key"; done; }
field() { kubectl get "$1" -o jsonpath="{.status.$2}"; }
fill 60
test "$(ctl get k --prefix -w json | wc -c)" -gt 80000000
PATH=/missing "$plugin" ctl kv -- get k --prefix -w json 2>&1 | grep 'install it on your machine'
fill 61 80
until test "$(field etcd/kv 'memberStatuses[0].dbSizeInUseBytes')" -gt 70000000; do sleep 1; done
ctl get k --prefix 2>&1 | grep -a 'could exceed the memory limit'
test "$(field "pod/$(field etcd/kv 'memberStatuses[0].name')" 'containerStatuses[0].restartCount')" = 0
"#;

#[tokio::test]
#[ignore = "runs with --all"]
async fn a_large_read_kills_no_member() -> Result<()> {
    Sandbox::run("ctl", async |sandbox| {
        let resources = json!({"requests": {"cpu": "50m"}, "limits": {"memory": "400Mi"}});
        let spec = json!({"size": 1, "pod": {"resources": resources}});
        sandbox.cluster("kv", spec).await?.ready(1).await?;
        Shell::new(sandbox).await?.run(LARGE_READS).await.map(drop)
    })
    .await
}
