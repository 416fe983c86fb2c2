//! The released binaries are static, and must not load the NSS modules of the machine that they run on.
//!
//! Each binary runs in its own mount and network namespaces, with the `nsswitch.conf` of several distributions and
//! with modules that crash when they are loaded.

use std::process::Stdio;
use std::{env, fs};

use anyhow::{Context, Result, bail};
use futures::future::try_join_all;
use serde_json::json;
use tempfile::TempDir;
use tests::command::{command, run_with_input};
use tests::scenario::TIMEOUT;
use tokio::io::{AsyncBufReadExt, BufReader};

/// Each distribution with its sources of hosts and of users.
const DISTRIBUTIONS: [(&str, &str, &str); 3] = [
    ("Ubuntu", "files mdns4_minimal [NOTFOUND=return] dns", "files systemd sss"),
    ("Fedora", "files myhostname resolve [!UNAVAIL=return] dns", "files systemd"),
    ("RHEL", "files dns myhostname", "sss files systemd"),
];
const MODULES: [&str; 5] = ["mdns4_minimal", "myhostname", "resolve", "sss", "systemd"];
const MODULE_SOURCE: &str =
    "__attribute__((constructor)) static void crash(void) { __builtin_trap(); }";

/// Puts the files of a machine in place, and runs its arguments without any other variable, not even `HOME`.
const ENTER: &str = r#"
    exec 2>&1
    ulimit -c 0
    ip link set lo up
    for file in hosts passwd resolv.conf nsswitch.conf; do mount --bind "$file" "/etc/$file"; done
    exec env -i LD_LIBRARY_PATH="$PWD" "$@"
"#;

/// glibc's message when it has asked DNS, where no server answers. It has another one if it only reads `/etc/hosts`.
const ASKED_DNS: &str = "Temporary failure in name resolution";
/// The host was found in `/etc/hosts`, and nothing listens there.
const FOUND: &str = "Connection refused";

#[tokio::test]
async fn the_plugin_loads_no_nss_module() -> Result<()> {
    prints("KUBECONFIG=unlisted.json", "kubectl-etcd status kv", ASKED_DNS).await?;
    prints("KUBECONFIG=listed.json", "kubectl-etcd status kv", FOUND).await?;
    // Without KUBECONFIG and HOME it must not crash on a lookup of the user's home directory.
    prints("", "kubectl-etcd status kv", "no usable kubeconfig").await
}

#[tokio::test]
async fn the_operator_loads_no_nss_module() -> Result<()> {
    let line = "etcd-operator --lease-namespace=a --pod-name=a --init-image=a --sidecar-image=a";
    prints("KUBECONFIG=unlisted.json", line, "waiting for the CRDs").await?;
    prints("", line, "neither a service account nor a kubeconfig").await
}

#[tokio::test]
async fn the_sidecar_loads_no_nss_module() -> Result<()> {
    let line =
        "etcd-backup-sidecar once --endpoints=http://unlisted.test:2379 --store=. --cluster=kv";
    prints("", line, ASKED_DNS).await
}

#[tokio::test]
async fn restore_init_loads_no_nss_module() -> Result<()> {
    let variables =
        "AWS_ACCESS_KEY_ID=plum AWS_SECRET_ACCESS_KEY=fig AWS_EC2_METADATA_DISABLED=true";
    let line = "etcd-restore-init run --cluster=kv --data-dir=data \
                --from=s3://backups?endpoint=http://unlisted.test:8333&region=here";
    prints(variables, line, ASKED_DNS).await
}

/// Checks that a command line prints `expected` on every distribution.
async fn prints(variables: &str, line: &str, expected: &str) -> Result<()> {
    let runs = DISTRIBUTIONS.map(async |(distribution, hosts, users)| {
        let machine = machine(hosts, users).await?;
        let running = run_until(&machine, variables, line, expected);
        let outcome = tokio::time::timeout(TIMEOUT, running).await.context(testbed::DEADLINE);
        outcome.flatten().with_context(|| format!("`{variables} {line}` on {distribution}"))
    });
    try_join_all(runs).await.map(drop)
}

/// Kills the binary once it has printed `expected`, because the operator would keep retrying.
async fn run_until(machine: &TempDir, variables: &str, line: &str, expected: &str) -> Result<()> {
    // All binaries are built into the plugin's folder.
    let folder = env::split_paths(&tests::plugin::path()?).next().context("PATH is empty")?;
    let (binary, args) = line.split_once(' ').context("no arguments")?;
    let mut unshare = command("unshare");
    unshare.args(["--mount", "--net", "sh", "-ec", ENTER, "sh"]).current_dir(machine.path());
    unshare.args(variables.split_whitespace()).arg(folder.join(binary)).args(args.split(' '));
    let mut child = unshare.stdout(Stdio::piped()).spawn().context("starting unshare")?;
    let mut reader = BufReader::new(child.stdout.take().context("no output")?);
    let mut output = String::new();
    while !output.contains(expected) {
        if reader.read_line(&mut output).await? == 0 {
            bail!("it ended with {} and did not print {expected:?}: {output}", child.wait().await?);
        }
    }
    Ok(())
}

/// A folder with the files for `/etc`, the modules, and a kubeconfig for each of two hosts. It has no users, so that
/// looking one up goes past `files`.
async fn machine(hosts: &str, users: &str) -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text);
    write("nsswitch.conf", &format!("hosts: {hosts}\npasswd: {users}\ngroup: {users}\n"))?;
    write("hosts", "127.0.0.1 listed.test\n")?;
    write("resolv.conf", "nameserver 127.0.0.1\n")?;
    write("passwd", "")?;
    for host in ["listed", "unlisted"] {
        let kubeconfig = json!({
            "clusters": [{"name": "a", "cluster": {"server": format!("http://{host}.test:6443")}}],
            "contexts": [{"name": "a", "context": {"cluster": "a"}}],
            "current-context": "a",
        });
        write(&format!("{host}.json"), &kubeconfig.to_string())?;
    }
    let mut cc = command("cc");
    cc.current_dir(folder.path()).args(["-shared", "-nostdlib", "-fPIC", "-xc", "-", "-ocrash.so"]);
    run_with_input(&mut cc, MODULE_SOURCE, TIMEOUT).await?;
    for module in MODULES {
        std::os::unix::fs::symlink(
            "crash.so",
            folder.path().join(format!("libnss_{module}.so.2")),
        )?;
    }
    Ok(folder)
}
