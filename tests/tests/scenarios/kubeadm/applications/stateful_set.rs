//! The steps without a preset, for an etcd in a `StatefulSet` that was full during its backup.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::localkube::layout::{ETCD_REPOSITORY, PAUSE_IMAGE, STORAGE_CLASS};
use tests::localkube::{Node, images};
use tests::restore_steps::{commands, printed};
use tests::scenario::{Sandbox, in_url};

use crate::kubeadm::nodes::on_control_plane;
use crate::shell::Shell;

const WAIT: &str = "timeout 120 sh -c 'until etcdctl get plum; do sleep 1; done'";
/// One value is above the quota.
const RAISE_ALARM: &str = "seq 200000 | etcdctl put large || etcdctl alarm list | grep NOSPACE";

#[tokio::test]
#[ignore = "runs with --all"]
async fn the_data_reaches_the_claim_and_etcd_takes_writes_with_a_new_cluster_id() -> Result<()> {
    on_control_plane("set", Node::FIRST, restored_twice).await
}

async fn restored_twice(sandbox: &Sandbox) -> Result<()> {
    let endpoint = format!("http://{}:2379", in_url(&Node::FIRST.address().to_string()));
    sandbox.kubectl(&["create", "-f", "-"], &stateful_set(&endpoint).to_string()).await?;
    let folder = tempfile::tempdir()?;
    let store = folder.path().join("store").display().to_string();
    let login = format!(
        "cd {}; export PATH={}:$PATH ETCDCTL_ENDPOINTS='{endpoint}'",
        folder.path().display(),
        images::project_folder().join("files").display()
    );
    let shell = Shell::new(sandbox).await?;
    let run =
        async |lines: &[&str]| Box::pin(shell.run(&format!("{login}\n{}", lines.join("\n")))).await;
    let back_up = format!("mkdir {store}; etcd-backup-sidecar once --cluster prod --store {store}");
    run(&[WAIT, "etcdctl put plum ripe", RAISE_ALARM, &back_up, "etcdctl alarm disarm"]).await?;

    let steps = steps(&store).await?;
    let of = |numbers: &[u8]| -> Vec<&str> {
        commands(&steps)
            .into_iter()
            .filter(|(step, _)| numbers.contains(step))
            .map(|(_, line)| line)
            .collect()
    };
    for _ in 0..2 {
        run(&["etcdctl put plum rotten"]).await?;
        let old_id = run(&["etcdctl endpoint status -w fields | grep ClusterID"]).await?;
        sandbox.say(&run(&of(&[1, 2, 4])).await?);
        let plum = run(&[WAIT]).await?;
        ensure!(plum.contains("ripe"), "{plum}");
        let check = run(&of(&[5])).await?;
        ensure!(check.contains("ClusterID") && !check.contains(&old_id), "{check}");
        run(&["etcdctl put quince ripe"]).await?;
    }
    Ok(())
}

/// The nodes cannot pull busybox, so the pod that copies gets this machine's shell and tools.
async fn steps(store: &str) -> Result<String> {
    let (mut volumes, mut mounts) = (r#""volumes":["#.to_owned(), r#""volumeMounts":["#.to_owned());
    for name in ["usr", "lib", "lib64"] {
        let path = std::path::Path::new("/").join(name);
        if path.exists() {
            volumes += &(json!({"name": name, "hostPath": {"path": path}}).to_string() + ",");
            mounts +=
                &(json!({"name": name, "mountPath": path, "readOnly": true}).to_string() + ",");
        }
    }
    let replacements = [
        ("s3://backups", store),
        ("ALL_MEMBERS", "kv-0=http://127.0.0.1:2380"),
        ("MEMBER_NAME", "kv-0"),
        ("STATEFULSET", "kv"),
        ("CLAIM", "data-kv-0"),
        ("MOUNT_PATH", "/data"),
        ("DATA_DIR", "/data/etcd"),
        ("ETCD_UID", "1001"),
        ("REPLICAS", "1"),
        ("busybox", PAUSE_IMAGE),
        (r#""volumes":["#, &volumes),
        (r#""volumeMounts":["#, &mounts),
    ];
    let steps = printed("endpoints=http://kv:2379,encryption.enabled=false").await?;
    Ok(replacements.iter().fold(steps, |steps, (old, new)| steps.replace(old, new)))
}

fn stateful_set(endpoint: &str) -> Value {
    let pod = json!({
        "hostNetwork": true, "nodeSelector": {"node-role.kubernetes.io/control-plane": ""},
        "securityContext": {"runAsUser": 1001, "fsGroup": 1001},
        "containers": [{
            "name": "etcd", "image": format!("{ETCD_REPOSITORY}:v{}", api::names::image::DEFAULT_VERSION),
            "command": [
                "etcd", "--name=kv-0", "--data-dir=/data/etcd", "--quota-backend-bytes=1000000",
                "--listen-peer-urls=http://127.0.0.1:2380", "--initial-advertise-peer-urls=http://127.0.0.1:2380",
                "--listen-client-urls", endpoint, "--advertise-client-urls", endpoint,
            ],
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        }],
    });
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "kv"}, "spec": {
        "serviceName": "kv", "selector": {"matchLabels": {"app": "kv"}},
        "template": {"metadata": {"labels": {"app": "kv"}}, "spec": pod},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {
            "storageClassName": STORAGE_CLASS, "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
        }}],
    }})
}
