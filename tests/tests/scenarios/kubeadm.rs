//! The etcd of control-plane nodes, with kubeadm's flags and certificates. The example `CronJob` backs it up,
//! and the commands of `docs/kubeadm.md` restore it so that another control-plane node can join.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use etcd::{Endpoint, MemberClient, Timeouts, Tls};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Node as KubeNode, Pod};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::kubeadm::{Authority, PKI, flags};
use testbed::programs::Version;
use tests::command::{command, run};
use tests::localkube::images;
use tests::localkube::layout::{ETCD_REPOSITORY, Node};
use tests::scenario::{Poll, Sandbox, TIMEOUT, is_ready, request, until};

const EXAMPLE: &str = include_str!("../../../deploy/examples/kubeadm-backups.yaml");
const MANUAL: &str = include_str!("../../../docs/kubeadm.md");
const LABEL: &str = "node-role.kubernetes.io/control-plane";
const LIMIT: Duration = Duration::from_mins(1);
const VERSION: &str = "v3.6.16";
const DATA: &str = "/var/lib/etcd";

#[tokio::test]
async fn the_etcd_of_kubeadm_is_backed_up_by_the_example_cron_job_restored_and_joined_by_a_node()
-> Result<()> {
    Sandbox::run_without_operator("kubeadm", async |sandbox| {
        label(sandbox, json!("")).await?;
        let outcome = Box::pin(backed_up_and_restored(sandbox)).await;
        label(sandbox, Value::Null).await?;
        outcome
    })
    .await
}

async fn backed_up_and_restored(sandbox: &Sandbox) -> Result<()> {
    let [first, second] = ["n1", "n2"].map(str::parse::<Node>);
    let (authority, folder) = (Authority::new(), tempfile::tempdir()?);
    let [first, second] =
        [first?, second?].map(|node| Member::new(sandbox, &folder, &authority, node));
    first.start(&[]).await?;
    let client = first.client().await?;
    client.put(b"/registry/plum", b"ripe").await?;

    first.back_up().await?;
    sandbox.say("backed up");
    client.put(b"/registry/plum", b"rotten").await?;
    first.stop().await?;
    fs::rename(first.data(), first.folder.join("etcd.old"))?;
    first.restore().await?;
    first.start(&[]).await?;

    let client = first.client().await?;
    let plum = client.get(b"/registry/plum").await?.context("the key is gone")?;
    ensure!(plum.value == b"ripe", "{plum:?}");
    let list = client.member_list().await?;
    let urls: Vec<_> = list.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
    ensure!(urls == [first.url(2380)], "other members cannot reach it at {urls:?}");
    sandbox.say("restored");

    let joiner = client.add_learner(&second.url(2380)).await?;
    let [one, other] = [&first, &second].map(|it| format!("{}={}", it.node, it.url(2380)));
    let cluster = format!("--initial-cluster={one},{other}");
    second.start(&[&cluster, "--initial-cluster-state=existing"]).await?;
    until("the second node's member has a vote", TIMEOUT, async || {
        client.promote(joiner.id).await?;
        Ok(Poll::Ready(()))
    })
    .await
}

/// The etcd of one node. Its folder is on this machine, which runs all nodes.
struct Member<'a> {
    sandbox: &'a Sandbox,
    node: Node,
    folder: PathBuf,
}

impl<'a> Member<'a> {
    fn new(sandbox: &'a Sandbox, folder: &TempDir, authority: &Authority, node: Node) -> Self {
        let folder = folder.path().join(node.to_string());
        authority.write(&folder.join("pki"), &node.to_string(), node.address());
        Self { sandbox, node, folder }
    }

    fn data(&self) -> PathBuf {
        self.folder.join("etcd")
    }

    fn url(&self, port: u16) -> String {
        format!("https://{}:{port}", self.node.address())
    }

    fn pod(&self) -> String {
        format!("etcd-{}", self.node)
    }

    /// Runs the pod as the kubelet runs kubeadm's static pod.
    async fn start(&self, more: &[&str]) -> Result<()> {
        let node = self.node.to_string();
        let mut args = flags(Version::V3_6, &node, self.node.address(), DATA);
        // etcd uses the last of several equal flags.
        args.extend(more.iter().map(ToString::to_string));
        let mount = |name: &str, path: &str| json!({"name": name, "mountPath": path});
        let volume = |name: &str, path: &Path| json!({"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}});
        let pod = json!({"metadata": {"name": self.pod()}, "spec": {
            "nodeName": node, "hostNetwork": true, "terminationGracePeriodSeconds": 5,
            "containers": [{
                "name": "etcd", "image": format!("{ETCD_REPOSITORY}:{VERSION}"),
                "command": ["etcd"], "args": args,
                "volumeMounts": [mount("pki", PKI), mount("data", DATA)],
                "startupProbe": {"failureThreshold": 60, "periodSeconds": 1, "httpGet": {
                    "host": "127.0.0.1", "port": 2381, "path": "/livez"
                }},
            }],
            "volumes": [volume("pki", &self.folder.join("pki")), volume("data", &self.data())],
        }});
        let pods: Api<Pod> = self.sandbox.api();
        request(pods.create(&PostParams::default(), &serde_json::from_value(pod)?)).await?;
        until("the node's etcd is ready", TIMEOUT, async || {
            let pod = request(pods.get(&self.pod())).await?;
            Ok(Poll::ready_if(is_ready(&pod), || format!("{:?}", pod.status)))
        })
        .await
    }

    async fn stop(&self) -> Result<()> {
        let pods: Api<Pod> = self.sandbox.api();
        request(pods.delete(&self.pod(), &DeleteParams::default())).await?;
        until("the node's etcd has ended", TIMEOUT, async || {
            let is_gone = request(pods.get_opt(&self.pod())).await?.is_none();
            Ok(Poll::ready_if(is_gone, || "it is there".into()))
        })
        .await
    }

    async fn client(&self) -> Result<MemberClient> {
        let file = |name: &str| self.folder.join("pki").join(name);
        let own = [file("healthcheck-client.crt"), file("healthcheck-client.key")];
        let tls = Tls::from_files(&file("ca.crt"), Some((&own[0], &own[1])))?;
        let endpoint = Endpoint { url: self.url(2379), server_name: None };
        let timeouts = Timeouts::default();
        until("the node's etcd answers", TIMEOUT, async || {
            let client = MemberClient::connect_tls(&endpoint, &tls, &timeouts).await?;
            client.member_list().await?;
            Ok(Poll::Ready(client))
        })
        .await
    }

    /// Runs the example `CronJob` at once, with other paths on the node and the local image.
    async fn back_up(&self) -> Result<()> {
        let folder = |name: &str| self.folder.join(name).display().to_string();
        let example = EXAMPLE
            .replace("namespace: kube-system", &format!("namespace: {}", self.sandbox.namespace()))
            .replace("image: etcd-operator", "image: localhost/etcd-operator:dev")
            .replace(&format!(" path: {PKI}"), &format!(" path: {}", folder("pki")))
            .replace(" path: /var/backups/etcd", &format!(" path: {}", folder("backups")));
        ensure!(!example.contains(" path: /etc") && !example.contains(" path: /var"), "{example}");
        self.sandbox.kubectl(&["create", "-f", "-"], &example).await?;
        self.sandbox.kubectl(&["create", "job", "--from=cronjob/etcd-backup", "now"], "").await?;
        let jobs: Api<Job> = self.sandbox.api();
        until("the job is complete", TIMEOUT, async || {
            let status = request(jobs.get("now")).await?.status.unwrap_or_default();
            Ok(Poll::ready_if(status.succeeded == Some(1), || format!("{status:?}")))
        })
        .await
    }

    /// Runs the command of the manual with this machine's paths. On a real node the member's name is the host name;
    /// here `--name` has to set it.
    async fn restore(&self) -> Result<()> {
        let program = images::project_folder().join("files/etcd-restore-init");
        ensure!(program.is_file(), "{} is missing: run `cargo xtask images`", program.display());
        let line = MANUAL.split("etcd-restore-init ").nth(1).and_then(|it| it.split("```").next());
        let words = line.context("the manual has no restore")?.split_whitespace();
        let mut restore = command(program);
        for word in words.filter(|word| *word != "\\") {
            match word {
                DATA => restore.arg(self.data()),
                "file:///var/backups/etcd" => {
                    restore.arg(format!("file://{}", self.folder.join("backups").display()))
                }
                _ if word.contains('/') => bail!("the manual has a new path: {word}"),
                _ => restore.arg(word),
            };
        }
        restore.args(["--name", &self.node.to_string()]);
        run(&mut restore, LIMIT).await?;
        Ok(())
    }
}

/// Sets or removes the label of control-plane nodes on the first node.
async fn label(sandbox: &Sandbox, value: Value) -> Result<()> {
    let nodes: Api<KubeNode> = Api::all(sandbox.client.clone());
    let labels = Patch::Merge(json!({"metadata": {"labels": {LABEL: value}}}));
    request(nodes.patch(&Node::FIRST.to_string(), &PatchParams::default(), &labels)).await?;
    Ok(())
}
