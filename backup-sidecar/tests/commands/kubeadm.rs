//! The etcd of a control-plane node that kubeadm set up, with its flags and certificates, and the program's defaults.

use std::{
    net::{IpAddr, Ipv4Addr},
    path::Path,
    process::Stdio,
};

use serde_json::Value;
use testbed::{
    kubeadm::{Authority, PKI, flags},
    programs::Version,
    until,
};
use tokio::process::{Child, Command};

use crate::harness::{Archive, Run};

const NODE: &str = "cp-1";
const EXAMPLE: &str = include_str!("../../../deploy/examples/kubeadm-backups.yaml");

/// Starts the node's etcd. The test needs `testbed::alone`.
fn etcd(version: Version) -> Child {
    let address = IpAddr::from(Ipv4Addr::new(127, 0, 0, 2));
    Authority::new().write(Path::new(PKI), NODE, address);
    let mut etcd = Command::new(version.program("etcd"));
    etcd.args(flags(version, NODE, address, "/mnt/etcd"));
    etcd.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    etcd.spawn().unwrap()
}

async fn serves(archive: &Archive) {
    let once = ["once", "--cluster", "first"];
    until("etcd serves", async || (archive.run(&once).await.code == Some(0)).then_some(())).await;
}

testbed::on_each_version!(nothing_but_a_name_is_needed_on_a_control_plane_node);

async fn nothing_but_a_name_is_needed_on_a_control_plane_node(version: Version) {
    let minor = version.minor().replace('.', "_");
    let test = "kubeadm::nothing_but_a_name_is_needed_on_a_control_plane_node::on_etcd_";
    if !testbed::alone(&format!("{test}{minor}")).await {
        return;
    }
    let (_etcd, archive) = (etcd(version), Archive::in_a_folder());
    serves(&archive).await;
    let run = archive.run(&["once", "--cluster", "kubernetes"]).await;
    assert_eq!((run.code, run.stderr.as_str()), (Some(0), ""), "cron would send a mail");
    let shown = archive.json(&["show", run.stdout.trim(), "--cluster", "kubernetes"]).await;
    assert_eq!(shown["manifest"]["members"][0]["name"], NODE);
    assert_eq!(shown["manifest"]["members"][0]["peerUrls"][0], "https://127.0.0.2:2380");
}

/// Runs the command of the manifest's container with the manifest's volumes.
#[tokio::test]
#[ignore = "needs unshare"]
async fn the_command_lines_of_the_ready_cron_job_back_up_and_prune() {
    let test = "kubeadm::the_command_lines_of_the_ready_cron_job_back_up_and_prune";
    if !testbed::alone(test).await {
        return;
    }
    let (_etcd, archive) = (etcd(Version::V3_6), Archive::in_a_folder());
    serves(&archive).await;
    let job: Value = serde_saphyr::from_str(EXAMPLE).unwrap();
    let pod = &job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    let mounts = pod["containers"][0]["volumeMounts"].as_array().unwrap();
    let mounts: Vec<_> = mounts.iter().map(|mount| mount["mountPath"].as_str().unwrap()).collect();
    assert_eq!(mounts, [PKI, "/mnt/backups"]);
    std::fs::create_dir_all("/mnt/backups").unwrap();

    let containers = ["initContainers", "containers"].map(|kind| pod[kind].as_array().unwrap());
    for container in containers.into_iter().flatten() {
        let args = container["args"].as_array().unwrap();
        let args: Vec<_> = args.iter().map(|word| word.as_str().unwrap()).collect();
        let mut command = archive.command(&args);
        for variable in container["env"].as_array().unwrap() {
            command.env(variable["name"].as_str().unwrap(), variable["value"].as_str().unwrap());
        }
        let run = Run::of(command.spawn().unwrap()).await;
        assert_eq!((run.code, run.stderr.as_str()), (Some(0), ""), "{args:?}");
    }

    let listed = archive.json(&["list", "--store", "file:///mnt/backups"]).await;
    assert_eq!(listed.as_array().unwrap().len(), 1, "{listed}");
}

#[tokio::test]
#[ignore = "needs unshare"]
async fn a_missing_certificate_is_distinguished_from_a_member_that_is_dead() {
    if !testbed::alone("kubeadm::a_missing_certificate_is_distinguished_from_a_member_that_is_dead")
        .await
    {
        return;
    }
    let (mut etcd, archive) = (etcd(Version::V3_6), Archive::in_a_folder());
    serves(&archive).await;
    let ca = archive.scratch("ca.crt");
    std::fs::copy(Path::new(PKI).join("ca.crt"), &ca).unwrap();
    let others = archive.scratch("others");
    Authority::new().write(&others, NODE, Ipv4Addr::LOCALHOST.into());
    let [ca, others] = [&ca, &others].map(|path| path.to_str().unwrap());
    let file = |name: &str| format!("{others}/{name}");
    let [other_ca, chain, key] =
        ["ca.crt", "healthcheck-client.crt", "healthcheck-client.key"].map(file);
    let said = async |more: &[&str]| {
        let run = archive.run(&[&["once", "--cluster", "kv"], more].concat()).await;
        run.fails(1).to_owned()
    };
    let here = "https://127.0.0.1:2379";
    for (given, words) in [
        (&["--cacert", ca][..], "requires a client certificate"),
        (
            &["--cacert", ca, "--cert", &chain, "--key", &key],
            "check the CA, the client certificate",
        ),
        (&["--endpoints", here, "--cacert", &other_ca], "check the CA"),
        (&["--endpoints", "http://127.0.0.1:2379"], "the member uses TLS on that port"),
    ] {
        let sentence = said(given).await;
        assert!(sentence.contains(words), "{given:?}: {sentence}");
        assert!(!sentence.contains("check that the member is running"), "{given:?}: {sentence}");
    }
    etcd.kill().await.unwrap();
    let sentence = said(&["--endpoints", here]).await;
    assert!(sentence.contains("check that the member is running"), "{sentence}");
}
