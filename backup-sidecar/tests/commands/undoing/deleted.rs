//! `--deleted` finds the moment and the dependents.

use serde_json::json;

use super::{Object, Shop, apps, core, definition, namespace, says, widget};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_namespace_returns_as_it_was_before_its_last_deletion_began() {
    let shop = Shop::new(&[]).await;
    let earlier = namespace().recreated();
    shop.put([&earlier, &earlier.marked()]).await;
    shop.delete([&earlier]).await;
    let web = apps("Deployment", "web");
    let pod = core("Pod", "web").owned_by(&web);
    let path = "rolebindings/shop/admin";
    let binding = Object::new("rbac.authorization.k8s.io/v1", "RoleBinding", path);
    let role = Object::new("rbac.authorization.k8s.io/v1", "ClusterRole", "clusterroles/shop");
    let kept = [web, core("Pod", "bare"), binding, role.owned_by(&namespace()), namespace()];
    let claim = core("PersistentVolumeClaim", "scratch").owned_by(&pod);
    let skipped = [pod, claim, core("Event", "e"), core("Secret", "late").marked()];
    let elsewhere = Object::new("v1", "Secret", "secrets/other/db");
    shop.put(kept.iter().chain(&skipped).chain([&elsewhere])).await;
    let began = shop.put([&namespace().marked()]).await;
    shop.delete(skipped.iter().chain([&elsewhere])).await;
    shop.put([&namespace().marked()]).await;
    shop.delete(&kept).await;
    shop.back_up().await;

    let preview = shop.run("--deleted namespace/shop").await;

    says(&preview, 0, &[&format!("the deletion of namespace/shop began at revision {began}")]);
    let texts = [
        "KIND         OBJECTS\nClusterRole  1\nDeployment   1\nNamespace    1\nPod          1\nRoleBinding  1\n",
        "skipped: 1 pod with a controller, 1 Event, 1 object already being deleted, 1 dependent of those\n",
        "on purpose:\n  /registry/rolebindings/shop/admin\n",
    ];
    says(&preview, 0, &texts);
    let token = preview.stdout.split_whitespace().last().unwrap();
    let run = shop.run(&format!("--deleted -n shop --yes --preview {token}")).await;
    says(&run, 0, &["all 5 objects are still there"]);
    for object in &kept {
        assert!(shop.written(object).await.is_some(), "{}", object.key);
    }
    assert_eq!(shop.client.get_prefix(b"/").await.unwrap().len(), kept.len());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn dependents_return_unless_their_owner_has_been_recreated() {
    let shop = Shop::new(&[]).await;
    let [red, blue] = ["red", "blue"].map(widget);
    let set = apps("StatefulSet", "red").owned_by(&red);
    let password = core("Secret", "red").owned_by(&set);
    let orphan = core("Secret", "blue").owned_by(&blue);
    let web = apps("Deployment", "web");
    let all = [&web, &definition(), &red, &blue, &set, &password, &orphan];
    shop.put(all.into_iter().chain([&namespace()])).await;
    shop.client.put(b"/registry/secrets/shop/opaque", b"k8s:enc:kms:v2:vault:x").await.unwrap();
    shop.delete(all).await;
    shop.back_up().await;
    shop.put([&blue.recreated()]).await;

    let run = shop.run("--deleted crd/widgets.example.com deploy/web -n shop --yes").await;

    let texts = [
        "widgets/shop/blue: it has been recreated, and is left alone",
        "secrets/shop/blue: its owner Widget/blue has a new UID",
        "all 5 objects are still there",
        "1 object cannot be put back",
    ];
    says(&run, 1, &texts);
    assert!(shop.written(&password).await.is_some() && shop.written(&orphan).await.is_none());
    assert!(shop.written(&blue.recreated()).await.is_some());

    shop.client.delete(b"/registry/secrets/shop/opaque").await.unwrap();
    let line = "--deleted deploy/web -n shop";
    let doubt = "their owners cannot be read: /registry/secrets/shop/opaque";
    says(&shop.run(line).await, 1, &[doubt, "name them too"]);
    shop.back_up().await;
    says(&shop.run(&format!("{line} secret/opaque")).await, 0, &["1 key to write"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn earlier_backups_are_searched_and_a_file_needs_the_history() {
    let shop = Shop::new(&[]).await;
    let secret = core("Secret", "db");
    let save = |name: &str| {
        let file = shop.archive.scratch(name).display().to_string();
        shop.cluster.etcdctl(&format!("snapshot save {file}"));
        format!("--deleted secret/db -n shop --file {file}")
    };
    let compact = async || {
        let revision = shop.client.put(b"/fig", b"x").await.unwrap();
        shop.cluster.etcdctl(&format!("compact {revision} --physical"));
        shop.client.put(b"/fig", b"y").await.unwrap();
    };
    let line = "--deleted secret/db -n shop";
    shop.put([&namespace(), &secret]).await;
    let good = shop.back_up().await;
    let before = save("before.db");
    says(&shop.run(line).await, 1, &["found no deletion of secret/db"]);
    let began = format!("began at revision {}", shop.put([&secret.marked()]).await);
    let whole = save("whole.db");
    compact().await;
    let late = save("late.db");
    shop.delete([&secret]).await;
    let nearest = format!("The nearest state that has the object is revision {good} ");
    says(&shop.run(line).await, 1, &[&nearest]);
    shop.back_up().await;
    compact().await;
    shop.back_up().await;

    says(&shop.run(&before).await, 1, &[&nearest, &format!("add --at {good}")]);
    says(&shop.run(&late).await, 1, &["the state before the deletion of secret/db is not stored"]);
    says(&shop.run(&save("after.db")).await, 1, &["found no deletion", "etcd had compacted"]);
    says(&shop.run(line).await, 0, &[&began]);
    says(&shop.run(&format!("{whole} --yes")).await, 0, &[&began, "the object is still there"]);
    assert!(shop.written(&secret).await.is_some());

    for line in ["--deleted", "--deleted secrets -n shop", "--deleted ns/shop --prefix /"] {
        says(&shop.run(line).await, 2, &["--deleted"]);
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_older_deletion_is_never_taken_for_the_last_one() {
    let shop = Shop::new(&[]).await;
    let old = core("Secret", "db");
    let new = old.recreated();
    let line = "--deleted secret/db -n shop";
    shop.put([&namespace(), &old]).await;
    shop.delete([&old]).await;
    shop.back_up().await;
    shop.put([&new]).await;
    shop.delete([&new]).await;
    let refused = shop.run(&format!("{line} --yes")).await;
    says(&refused, 1, &["the last deletion of secret/db came after", "try again"]);

    let revision = shop.client.put(b"/fig", b"x").await.unwrap();
    shop.cluster.etcdctl(&format!("compact {revision} --physical"));
    says(
        &shop.run(line).await,
        1,
        &["are not stored, and cannot be read from etcd", "add --at 3."],
    );
    shop.back_up().await;
    let doubt = "if secret/db was deleted again then";
    says(&shop.run(&format!("{line} --yes")).await, 1, &[doubt, "add --at 3."]);
    says(&shop.run(&format!("{line} --strict=false")).await, 0, &[doubt]);
    says(&shop.run(&format!("{line} --at 3 --yes")).await, 0, &["1 key was written"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_original_returns_after_its_replacement_was_deleted() {
    let shop = Shop::new(&[]).await;
    let web = apps("Deployment", "web");
    let password = core("Secret", "web").owned_by(&web);
    let line = "--deleted deploy/web -n shop";
    let good = shop.put([&namespace(), &web, &password]).await;
    shop.delete([&web, &password]).await;
    shop.put([&web.recreated()]).await;
    shop.back_up().await;
    says(&shop.run(line).await, 1, &[&format!("delete it and run this again with --at {good}")]);

    shop.delete([&web]).await;
    shop.back_up().await;
    says(&shop.run(line).await, 0, &[&format!("undo that deletion instead, add --at {good}")]);
    says(&shop.run(&format!("{line} --at {good}")).await, 0, &["2 keys to write"]);
    says(&shop.run(&format!("{line} --at {good} --yes")).await, 0, &["all 2 objects"]);
    assert!(shop.written(&web).await.is_some() && shop.written(&password).await.is_some());
    says(&shop.run(&format!("{line} --at {good}")).await, 0, &["no object is missing"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn changes_between_the_deletions_of_several_objects_are_named() {
    let shop = Shop::new(&[]).await;
    let [first, changed, late] = ["first", "changed", "late"].map(|name| core("Secret", name));
    shop.put([&namespace(), &first, &changed]).await;
    shop.delete([&first]).await;
    shop.put([&changed, &late]).await;
    shop.delete([&changed, &late]).await;
    shop.back_up().await;

    let run = shop.run("--deleted secret/first secret/changed -n shop").await;
    says(&run, 1, &["secret/changed was changed after the first", "add --at 4."]);
    let run = shop.run("--deleted secret/first secret/late -n shop").await;
    says(&run, 1, &["secret/late was created after the first"]);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn an_unreadable_namespace_does_not_return_in_the_middle_of_its_deletion() {
    let shop = Shop::new(&[]).await;
    let encrypt = async |object: &Object| {
        shop.client.put(object.key.as_bytes(), b"k8s:enc:kms:v2:vault:x").await.unwrap()
    };
    let (first, second) = (core("ConfigMap", "a"), core("ConfigMap", "b"));
    encrypt(&namespace()).await;
    encrypt(&first).await;
    let good = encrypt(&second).await;
    encrypt(&namespace()).await;
    shop.delete([&first, &second, &namespace()]).await;
    shop.back_up().await;

    let doubt = "cannot tell when the deletion of namespace/shop began";
    let preview = shop.run("--deleted -n shop --strict=false --json").await;
    says(&preview, 0, &[doubt, "PartlyUndone"]);
    assert!(!preview.stderr.contains("just before"), "{preview:?}");
    says(&shop.run("--deleted -n shop").await, 1, &[doubt]);
    says(
        &shop.run("--deleted -n shop --strict=false --yes").await,
        1,
        &["was already being deleted"],
    );
    assert_eq!(shop.client.get_prefix(b"/").await.unwrap(), []);

    says(&shop.run(&format!("--deleted -n shop --at {good} --yes")).await, 0, &["all 3 objects"]);
    let all = shop.client.get_prefix(b"/").await.unwrap();
    assert!(all.iter().all(|it| it.mod_revision >= all[2].mod_revision), "the Namespace is first");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn what_went_with_the_deletion_but_is_not_selected_is_named() {
    let shop = Shop::new(&[]).await;
    let (secret, claim) = (core("Secret", "db"), core("PersistentVolumeClaim", "db"));
    let service = core("Service", "db").with("spec", json!({}));
    let endpoints = Object::new("v1", "Endpoints", "services/endpoints/shop/db");
    let routine = [core("Event", "e"), core("Pod", "db").owned_by(&service)];
    let good =
        shop.put(routine.iter().chain([&namespace(), &secret, &claim, &service, &endpoints])).await;
    shop.delete([&secret].into_iter().chain(&routine)).await;
    shop.put([&claim.marked(), &namespace().marked()]).await;
    shop.delete([&claim, &service, &endpoints, &namespace()]).await;
    shop.back_up().await;

    let named =
        format!("stay away: {}, {}. To include them, add --at {good};", claim.key, secret.key);
    says(&shop.run("--deleted -n shop --yes").await, 1, &[&named]);
    says(
        &shop.run("--deleted -n shop --strict=false --yes").await,
        0,
        &[&named, "3 keys were written"],
    );
    says(
        &shop.run(&format!("--deleted -n shop --yes --at {good}")).await,
        0,
        &["2 keys were written"],
    );
    says(&shop.run("--deleted -n shop").await, 0, &["no object is missing"]);

    shop.delete([&service, &endpoints]).await;
    shop.back_up().await;
    says(&shop.run("--deleted svc/db -n shop").await, 1, &[&endpoints.key]);
    says(&shop.run("--deleted svc/db endpoints/db -n shop").await, 0, &["2 keys to write"]);
}
