//! `export --rehearse-in`, and what becomes of a folder that is copied under another name instead.

use std::fs;

use serde_json::json;

use super::{GOLDEN, Site, assert_refused, entry, export, key_ids, names, objects, restore, spec};
use crate::{
    harness::{Archive, output},
    logged::stop,
};

const REHEARSE: &str = "--rehearse-in=shop-rehearsal";

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_rehearsal_beside_a_running_cluster_refers_to_it_only_for_its_backups() {
    let site = Site::new().await;
    let (archive, id) = (&site.log.archive, site.key_id());
    let mut saved = spec();
    saved["service"] = json!({"type": "LoadBalancer", "names": ["kv-client.shop.svc"]});
    saved["storage"] = json!({"keep": true});
    saved["restore"] = json!({"backupClusterName": "kv", "ifNoBackup": "Wait"});
    site.write("spec", &saved.to_string());
    site.write("endpoints", "https://kv-client.shop.svc:2379");
    let mut variables = site.variables("u-1");
    let connection = ["endpoints", "password"]
        .map(|name| format!(",secrets/connection/{name}={}", archive.scratch(name).display()));
    variables[4].1.push_str(&connection.concat());
    let child = site.log.command().envs(variables).spawn().unwrap();
    let last = site.log.client.put(b"/fig", b"a").await.unwrap();
    let rehearsed = async |revision: i64| {
        let run = site.export(&id, &[REHEARSE]).await;
        let is_current =
            run.code == Some(0) && restore(&objects(&run))["target"]["revision"] == revision;
        is_current.then_some(run)
    };
    testbed::until("the log has its backup", async || rehearsed(last).await).await;
    let last = site.log.client.put(b"/fig", b"b").await.unwrap();
    let run = testbed::until("the log has the put", async || rehearsed(last).await).await;
    assert_refused(&site.export(&id, &[]).await, 1, "may still be running");
    stop(child).await;

    let all = objects(&run);
    let expected =
        ["shop-rehearsal", "kv-client-ca", "kv-root", "kv-connection", "kv-backup-key", "kv"];
    assert_eq!(names(&all), expected);
    assert_eq!(
        all[0]["metadata"]["labels"],
        json!({"etcd.coreos.com/rehearsal": "shop-rehearsal"})
    );
    assert!(all[1..].iter().all(|it| it["metadata"]["namespace"] == "shop-rehearsal"));
    assert_eq!(key_ids(&all), [id.as_str()]);
    assert_eq!(entry(&all, "kv-client-ca", "tls.key"), "first CA");
    assert_eq!(entry(&all, "kv-connection", "password"), "first");
    assert_eq!(all[3]["data"].as_object().unwrap().len(), 1, "{}", all[3]);
    assert!(all.iter().all(|it| it["metadata"]["resourceVersion"] == "1"));
    assert!(
        all[1..].iter().all(|it| it["metadata"]["labels"]["etcd.coreos.com/rehearsal"] == "kv")
    );
    assert_eq!(all[5]["metadata"].get("annotations"), None);
    let wanted = json!({
        "size": 3, "version": all[5]["spec"]["version"], "fromTheFuture": saved["fromTheFuture"],
        "TLS": saved["TLS"], "pod": saved["pod"], "storage": {"whenDeleted": "Delete"},
        "restore": {
            "location": {"namespace": "shop", "clusterName": "kv", "uid": "u-1", "pv": {"claimName": "kv-pvc"}},
            "target": {"revision": last}, "keySecret": "kv-backup-key",
            "keepRevisions": false,
        },
    });
    assert_eq!(all[5]["spec"], wanted);

    assert!(!run.stderr.contains("-n shop ") && !run.stderr.contains("is stopped"), "{run:?}");
    for line in run.stderr.lines().rev().take(4) {
        let (_, command) = line.split_once(": ").unwrap();
        assert!(super::MANUAL.contains(command), "{command}");
    }

    let stored = archive.files_with_unfinished();
    let checked = site.export(&id, &["--check", REHEARSE]).await;
    let result = checked.stderr.lines().last().unwrap();
    assert!(objects(&checked).is_empty() && result.starts_with("check passed"), "{checked:?}");
    assert!(result.contains("namespace/shop-rehearsal"), "{result}");
    assert_eq!(archive.files_with_unfinished(), stored);
}

#[tokio::test]
async fn a_rehearsal_needs_a_namespace_of_its_own_and_a_cluster() {
    let archive = Archive::in_a_folder();
    output("cp", &["-r", &format!("{GOLDEN}/v1"), archive.scratch(".").to_str().unwrap()]);
    let key = format!("--escrow-key={GOLDEN}/escrow.txt");
    let run = async |more: &[&str]| {
        export(&archive, &[&[key.as_str(), "--key-id=66bb6ebfa706aca5"][..], more].concat()).await
    };
    let too_long = "a".repeat(64);
    for (namespace, problem) in [
        ("shop", "production's namespace"),
        ("default", "Kubernetes itself"),
        ("kube-system", "Kubernetes itself"),
        ("etcd-operator", "the operator's namespace"),
        ("Shop", "valid namespace"),
        ("shop.test", "valid namespace"),
        ("shop-", "valid namespace"),
        ("a_b", "valid namespace"),
        (too_long.as_str(), "valid namespace"),
    ] {
        assert_refused(&run(&["--rehearse-in", namespace, "--check"]).await, 2, problem);
    }
    for without_cluster in ["--secrets-only", "--key-only"] {
        let refused = run(&[REHEARSE, without_cluster]).await;
        assert_eq!((refused.code, refused.stdout.as_str()), (Some(2), ""), "{refused:?}");
    }
    assert_refused(&run(&[REHEARSE]).await, 1, "take a new backup");
    let outside = archive.run(&["export", "--namespace=_", "--cluster=kv", REHEARSE]).await;
    assert_refused(&outside, 2, "outside Kubernetes");
}

#[tokio::test]
#[ignore = "needs etcd and age"]
async fn a_copied_folder_is_neither_used_nor_called_damaged() {
    let site = Site::new().await;
    let (archive, id) = (&site.log.archive, site.key_id());
    let child = site.log.command().envs(site.variables("u-1")).spawn().unwrap();
    let has_log = async || site.export(&id, &[]).await.stderr.contains("running").then_some(());
    site.log.client.put(b"/fig", b"a").await.unwrap();
    testbed::until("the cluster has a change log", has_log).await;
    stop(child).await;

    let key = format!("--key-file={}", site.key_file.display());
    let original = archive.scratch("v1/shop/kv");
    for (namespace, cluster) in [("test", "kv"), ("shop", "copy")] {
        fs::create_dir_all(archive.scratch(&format!("v1/{namespace}"))).unwrap();
        let copy = archive.scratch(&format!("v1/{namespace}/{cluster}"));
        output("cp", &["-r", original.to_str().unwrap(), copy.to_str().unwrap()]);
        let scope = ["--namespace", namespace, "--cluster", cluster, &key];
        let commands: [(&[&str], bool); 4] = [
            (&["list"], true),
            (&["verify", "latest"], false),
            (&["get", "/fig"], false),
            (&["export", "--allow-running-source"], false),
        ];
        for (words, succeeds) in commands {
            let run = archive.run(&[words, &scope[..]].concat()).await;
            let said = format!("{}{}", run.stdout, run.stderr).to_lowercase();
            assert_eq!(run.code == Some(0), succeeds, "{run:?}");
            assert!(
                said.contains("restore it from v1/shop/kv") && !said.contains("damaged"),
                "{run:?}"
            );
        }
    }
}
