//! What cannot last is named before it is written, and what does not last is named afterwards.

use serde_json::{Value, json};

use super::{Object, SEEDS, Shop, apps, core, definition, namespace, says, widget};

#[tokio::test]
#[ignore = "needs etcd"]
async fn objects_without_their_owner_are_skipped_unless_settle_is_off() {
    let shop = Shop::new(&[]).await;
    let (gone, replaced) = (apps("StatefulSet", "gone"), widget("replaced"));
    let child = core("ConfigMap", "child").owned_by(&gone);
    let all = [
        core("Secret", "grandchild").owned_by(&child),
        core("Secret", "old").owned_by(&replaced),
        core("Secret", "late").marked(),
        core("Secret", "plain"),
        child,
    ];
    shop.put(all.iter().chain([&namespace(), &definition(), &gone, &replaced])).await;
    shop.back_up().await;
    shop.delete(all.iter().chain([&gone])).await;
    shop.put([&replaced.recreated()]).await;
    let reasons = [
        "shop/child: its owner StatefulSet/gone does not exist; include the owner, or use `get --for-apply`",
        "shop/grandchild: its owner ConfigMap/child does not exist",
        "shop/old: its owner Widget/replaced has a new UID",
        "shop/late: it has a deletionTimestamp",
    ];

    let line = "secrets cm widgets -n shop --at latest";
    says(&shop.run(line).await, 0, &reasons);
    let run = shop.run(&format!("{line} --yes")).await;
    says(
        &run,
        1,
        &[
            "shop/replaced: it has been recreated",
            "5 objects cannot be put back",
            "pass --settle=false",
        ],
    );
    assert!(shop.written(&all[3]).await.is_some() && shop.written(&all[4]).await.is_none());
    assert!(shop.written(&replaced.recreated()).await.is_some());

    let run = shop.run("secrets cm -n shop --at latest --settle=false --yes").await;
    says(&run, 0, &reasons);
    says(&run, 0, &["4 keys were written"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn objects_need_their_namespace_and_their_definition() {
    let shop = Shop::new(&[]).await;
    let (red, stuck) = (widget("red"), core("Pod", "stuck"));
    shop.put([&namespace(), &definition(), &red, &stuck]).await;
    shop.back_up().await;
    shop.delete([&red, &definition()]).await;
    let line = "widget/red -n shop --at latest --yes";
    says(&shop.run(line).await, 1, &["its CRD widgets.example.com does not exist"]);

    shop.put([&definition(), &namespace().marked()]).await;
    says(&shop.run(line).await, 1, &["its namespace shop is being deleted"]);
    let left = "is still being deleted, and has 1 object left (/registry/pods/shop/stuck)";
    for line in ["--deleted -n shop --yes", "-n shop --at latest --yes"] {
        says(&shop.run(line).await, 1, &[left]);
    }
    assert!(shop.written(&namespace().marked()).await.is_some());

    shop.delete([&namespace()]).await;
    says(&shop.run(line).await, 1, &["its namespace shop does not exist"]);
    assert_eq!(shop.written(&red).await, None);
    let released = shop.run("widget/red -n shop --at latest --settle=false --yes").await;
    says(&released, 0, &["its namespace shop does not exist", "1 key was written"]);
    let nothing = shop.run("-n other --at latest --yes").await;
    assert!(nothing.stdout.starts_with("nothing matches the selection"), "{nothing:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn volumes_addresses_and_jobs_are_checked() {
    let shop = Shop::new(&[]).await;
    let claim =
        |name: &str| core("PersistentVolumeClaim", name).with("spec", json!({"volumeName": name}));
    let volume = |name: &str, uid: &str| {
        let volume = Object::new("v1", "PersistentVolume", &format!("persistentvolumes/{name}"));
        volume.with("spec", json!({"claimRef": {"uid": uid}}))
    };
    let service = |name: &str, ip: &str, port: u16| {
        core("Service", name).with("spec", json!({"clusterIP": ip, "ports": [{"nodePort": port}]}))
    };
    let job = |name: &str| Object::new("batch/v1", "Job", &format!("jobs/shop/{name}"));
    let finished = json!({"conditions": [{"type": "Complete", "status": "True"}]});
    let all = [
        claim("gone"),
        claim("taken"),
        claim("fine"),
        service("ip", "10.0.0.1", 30001),
        service("port", "10.0.0.2", 30002),
        service("free", "10.0.0.3", 30003),
        job("running"),
        job("fine").with("status", finished),
        volume("gone", "persistentvolumeclaims/shop/gone"),
    ];
    let retained = volume("fine", "persistentvolumeclaims/shop/fine");
    shop.put(all.iter().chain([&namespace(), &retained])).await;
    shop.back_up().await;
    shop.delete(&all).await;
    shop.put([&volume("taken", "other"), &service("new", "10.0.0.1", 30002)]).await;

    let run = shop.run("-n shop --at latest --no-delete --yes").await;

    let texts = [
        "shop/gone: its volume gone was deleted; its files are not in etcd",
        "shop/taken: its volume taken is now bound to another claim",
        "shop/ip: its IP 10.0.0.1 now belongs to /registry/services/specs/shop/new; use `get --for-apply`",
        "shop/port: its node port 30002 now belongs to",
        "shop/free: the API server can give its node port 30003 to another Service",
        "shop/running: the Job had not finished",
        "6 keys were written",
        "2 objects cannot be put back",
    ];
    says(&run, 1, &texts);
    assert!(!run.stderr.contains("shop/fine"), "{run:?}");
    assert_eq!(shop.written(&all[8]).await, None, "a volume is never added");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn collected_dependents_are_written_again_and_other_losses_are_reported() {
    let shop = Shop::new(&[]).await;
    let owner = apps("Deployment", "db");
    let child = apps("StatefulSet", "db").owned_by(&owner);
    let grandchild = core("Secret", "db").owned_by(&child);
    let [synced, replaced, marked] = ["synced", "replaced", "marked"].map(|it| core("Secret", it));
    let pod = core("Pod", "db").owned_by(&child);
    let all = [&owner, &child, &grandchild, &synced, &replaced, &marked, &pod];
    shop.put(all.into_iter().chain([&namespace()])).await;
    shop.back_up().await;
    let line = "-n shop --at latest --yes";

    shop.delete(all).await;
    let collect = async || {
        shop.delete([&child, &grandchild]).await;
        shop.put([&pod.recreated()]).await;
    };
    let run = shop.run_with(line, "before-settle", collect).await;
    says(&run, 0, &["wrote 2 objects a second time", "gone, as expected: /registry/pods/shop/db"]);
    assert!(shop.written(&child).await.unwrap() < shop.written(&grandchild).await.unwrap());

    shop.delete(all).await;
    let sync = async || {
        shop.delete([&synced]).await;
        shop.put([&replaced.recreated(), &marked.marked()]).await;
    };
    let run = shop.run_with(&format!("{line} --json"), "before-settle", sync).await;
    says(&run, 1, &["3 objects did not last", "pause its sync"]);
    let lost = |it: &Object, reason| json!({"key": it.key, "reason": reason, "expected": false});
    let expected = json!([
        lost(&marked, "it is being deleted again"),
        lost(&replaced, "it was replaced by a new object"),
        lost(&synced, "it was deleted again"),
    ]);
    assert_eq!(serde_json::from_str::<Value>(&run.stdout).unwrap()["lost"], expected);
    assert_eq!(shop.written(&synced).await, None);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn dependents_that_the_collector_has_not_reached_yet_are_checked_too() {
    let shop = Shop::new(&[]).await;
    let owner = apps("Deployment", "db");
    let child = apps("StatefulSet", "db").owned_by(&owner);
    let grandchild = core("ConfigMap", "db").owned_by(&child);
    shop.put([&namespace(), &owner, &child, &grandchild]).await;
    shop.delete([&owner]).await;
    shop.back_up().await;

    let collect = async || shop.delete([&grandchild]).await;
    let run = shop.run_with("--deleted deploy/db -n shop --yes", "before-settle", collect).await;

    says(
        &run,
        0,
        &["1 key was written", "wrote 1 object a second time", "all 3 objects are still"],
    );
    assert!(shop.written(&grandchild).await.is_some());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn encrypted_objects_are_written_as_stored_and_get_a_second_try() {
    let shop = Shop::new(&[]).await;
    let seed = |name: &str| std::fs::read(format!("{SEEDS}/{name}")).unwrap();
    let config = shop.archive.scratch("config");
    std::fs::write(&config, seed("at-rest-config/every-provider")).unwrap();
    let config = format!("--encryption-config={}", config.display());
    // The value of aesgcm is valid only under the key of `db`.
    let value = seed("at-rest/aesgcm-16");
    let all = ["db", "moved", "kms"].map(|name| core("Secret", name));
    for (object, value) in all.iter().zip([&value, &value, &seed("at-rest/kms")]) {
        shop.client.put(object.key.as_bytes(), value).await.unwrap();
    }
    shop.put([&namespace()]).await;
    shop.back_up().await;
    shop.delete(&all).await;

    let wrong = shop.run(&format!("secret/moved -n shop --at latest {config} --yes")).await;
    says(
        &wrong,
        1,
        &[r#"shop/moved: the aesgcm key "key16" of the encryption configuration does not"#],
    );
    let known = shop.run(&format!("secret/db secret/kms -n shop --at latest {config}")).await;
    says(
        &known,
        0,
        &["1 object with unknown owners will be written last", "KMS providers are not"],
    );
    assert!(!known.stderr.contains("pass --encryption-config"), "{known:?}");

    let line = "secret/db -n shop --at latest --yes";
    let run = shop.run_with(line, "before-settle", async || shop.delete(&all[..1]).await).await;
    let unused = r#"none of the present secrets is encrypted with the aesgcm key "key16""#;
    says(&run, 0, &["pass --encryption-config", unused, "wrote 1 object a second time"]);
    assert_eq!(shop.client.get(all[0].key.as_bytes()).await.unwrap().unwrap().value, value);
    let used = shop.run("secret/moved -n shop --at latest").await;
    assert!(!used.stderr.contains(unused), "{used:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn no_advice_costs_a_volume() {
    let shop = Shop::new(&[]).await;
    let claim = core("PersistentVolumeClaim", "db").with("spec", json!({"volumeName": "disk"}));
    let volume = |policy: &str| {
        let spec = json!({"persistentVolumeReclaimPolicy": policy});
        Object::new("v1", "PersistentVolume", "persistentvolumes/disk").with("spec", spec)
    };
    shop.put([&namespace(), &claim, &volume("Delete")]).await;
    shop.back_up().await;
    shop.put([&claim.marked(), &namespace().marked()]).await;
    for line in ["--deleted pvc/db -n shop", "--deleted -n shop", "pvc -n shop --at latest --yes"] {
        says(&shop.run(line).await, 1, &["first run `kubectl patch pv disk -p"]);
    }
    shop.put([&volume("Retain")]).await;
    says(&shop.run("--deleted pvc/db -n shop").await, 1, &["still being deleted; wait until"]);

    shop.put([&claim.recreated(), &namespace().recreated()]).await;
    let run = shop.run("-n shop --at latest --no-delete").await;
    assert_eq!(run.stdout.matches("keep the new one").count(), 2, "{run:?}");
}
