//! The etcd of a control-plane node.

use std::path::{Path, PathBuf};

use anyhow::Result;
use etcd::{Endpoint, MemberClient, Timeouts, Tls};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{DeleteParams, PostParams};
use serde_json::json;
use tempfile::TempDir;
use testbed::kubeadm::{Authority, PKI, flags};
use testbed::programs::Version;
use tests::localkube::layout::{ETCD_REPOSITORY, Node};
use tests::scenario::{Poll, Sandbox, TIMEOUT, in_url, is_ready, request, until};

const VERSION: &str = "v3.6.16";
pub(super) const DATA: &str = "/var/lib/etcd";

/// The etcd of one node. This machine runs all nodes, so each has a folder that stands for its `/`.
pub(super) struct Member<'a> {
    pub(super) sandbox: &'a Sandbox,
    pub(super) node: Node,
    root: TempDir,
}

impl<'a> Member<'a> {
    pub(super) fn new(sandbox: &'a Sandbox, authority: &Authority, node: Node) -> Result<Self> {
        let member = Self { sandbox, node, root: tempfile::tempdir()? };
        member.certify(authority);
        Ok(member)
    }

    /// Writes new certificates.
    pub(super) fn certify(&self, authority: &Authority) {
        authority.write(&self.path(PKI), &self.node.to_string(), self.node.address());
    }

    /// Where a path of the node is on this machine.
    pub(super) fn path(&self, on_node: &str) -> PathBuf {
        self.root.path().join(on_node.trim_start_matches('/'))
    }

    pub(super) fn url(&self, port: u16) -> String {
        format!("https://{}:{port}", in_url(&self.node.address().to_string()))
    }

    /// This member's entry in `--initial-cluster`.
    pub(super) fn peer(&self) -> String {
        format!("{}={}", self.node, self.url(2380))
    }

    fn pod(&self) -> String {
        format!("etcd-{}", self.node)
    }

    /// Runs the pod as the kubelet runs kubeadm's static pod.
    pub(super) async fn start(&self, more: &[&str]) -> Result<()> {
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
            "volumes": [volume("pki", &self.path(PKI)), volume("data", &self.path(DATA))],
        }});
        let pods: Api<Pod> = self.sandbox.api();
        request(pods.create(&PostParams::default(), &serde_json::from_value(pod)?)).await?;
        until("the node's etcd is ready", TIMEOUT, async || {
            let pod = request(pods.get(&self.pod())).await?;
            Ok(Poll::ready_if(is_ready(&pod), || format!("{:?}", pod.status)))
        })
        .await
    }

    pub(super) async fn stop(&self) -> Result<()> {
        let pods: Api<Pod> = self.sandbox.api();
        request(pods.delete(&self.pod(), &DeleteParams::default())).await?;
        until("the node's etcd has ended", TIMEOUT, async || {
            let is_gone = request(pods.get_opt(&self.pod())).await?.is_none();
            Ok(Poll::ready_if(is_gone, || "it is there".into()))
        })
        .await
    }

    /// The CA's certificate, and a client's certificate and key.
    pub(super) fn client_files(&self) -> [PathBuf; 3] {
        ["ca.crt", "healthcheck-client.crt", "healthcheck-client.key"]
            .map(|name| self.path(PKI).join(name))
    }

    pub(super) async fn client(&self) -> Result<MemberClient> {
        let [ca, certificate, key] = self.client_files();
        let tls = Tls::from_files(&ca, Some((&certificate, &key)))?;
        let endpoint = Endpoint { url: self.url(2379), server_name: None };
        let timeouts = Timeouts::default();
        until("the node's etcd answers", TIMEOUT, async || {
            let client = MemberClient::connect_tls(&endpoint, &tls, &timeouts).await?;
            client.member_list().await?;
            Ok(Poll::Ready(client))
        })
        .await
    }
}
