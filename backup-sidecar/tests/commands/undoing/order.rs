//! Owners are written with their dependents, or before them.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Object, Shop, apps, core, definition, namespace, says, widget};
use crate::harness::Run;

/// Dependents first, as after a change of the owner's status.
fn family(name: &str, size: usize) -> Vec<Object> {
    let owner = widget(name);
    let maps = (2..size).map(|it| core("ConfigMap", &format!("{name}-{it}")).owned_by(&owner));
    maps.chain([core("Secret", name).owned_by(&owner), owner.clone()]).collect()
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_family_is_split_only_if_etcd_requires_it() {
    for (flag, most) in [("--max-txn-ops=128", 128), ("--max-txn-ops=40", 7)] {
        let shop = Shop::new(&[flag]).await;
        let sizes = [120, 130].into_iter().chain([7; 16]).enumerate();
        let families: Vec<_> = sizes.map(|(it, size)| family(&format!("w{it}"), size)).collect();
        let first = [core("ServiceAccount", "default"), namespace(), definition()];
        shop.put(families.iter().flatten().chain(&first)).await;
        shop.back_up().await;
        shop.cluster.etcdctl("del --prefix /registry");

        says(&shop.run("--prefix /registry --at latest --yes").await, 0, &["are still there"]);

        let start = shop.written(&first[0]).await.unwrap();
        assert_eq!(shop.written(&namespace()).await, Some(start));
        assert!(shop.written(&definition()).await.unwrap() <= start);
        for family in &families {
            let mut revisions = Vec::new();
            for object in family.iter().rev() {
                revisions.push(shop.written(object).await.unwrap());
            }
            let owner = revisions[0];
            assert!(start <= owner && revisions.iter().all(|it| *it >= owner), "{revisions:?}");
            assert_eq!(revisions[1], owner, "the Secret is closest to its owner");
            assert!(
                family.len() > most || revisions.iter().all(|it| *it == owner),
                "{revisions:?}"
            );
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_small_selection_is_one_transaction_even_with_a_cycle() {
    let shop = Shop::new(&[]).await;
    let (one, other) = (apps("Deployment", "one"), apps("Deployment", "other"));
    let all = [one.clone().owned_by(&other), other.owned_by(&one), namespace()];
    shop.put(&all).await;
    shop.client.put(b"/fig", b"sweet").await.unwrap();
    shop.back_up().await;
    shop.cluster.etcdctl("del --prefix /");
    let before = shop.client.put(b"/plum", b"new").await.unwrap();

    let run = shop.run("--prefix / --at latest --yes").await;

    says(&run, 0, &["4 keys were written and 1 deleted", "all 3 objects are still there"]);
    assert_eq!(shop.client.put(b"/plum", b"next").await.unwrap(), before + 2);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_same_command_finishes_after_an_interruption() {
    let shop = Shop::new(&[]).await;
    let mut all = family("red", 150);
    all.push(namespace());
    shop.put(all.iter().chain([&definition()])).await;
    for is_previewed in [false, true] {
        let began = shop.put([&namespace(), &namespace().marked()]).await;
        shop.delete(&all).await;
        shop.back_up().await;
        if is_previewed {
            says(&shop.run("--deleted namespace/shop").await, 0, &[]);
        }
        let line = "--deleted namespace/shop --yes";
        let killed = shop.command(line).env(fault::VARIABLE, "mid-put-back").spawn().unwrap();
        assert_eq!(Run::of(killed).await.code, None);
        let changed = namespace().with("status", json!({"phase": "Active"}));
        assert!(shop.written(&namespace()).await.is_some());
        shop.put([&changed]).await;
        shop.back_up().await;

        says(&shop.run(line).await, 0, &[&format!("began at revision {began}"), "still there"]);

        for object in &all[..150] {
            assert!(shop.written(object).await.is_some(), "{}", object.key);
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn objects_that_kubernetes_recreates_in_every_namespace_are_a_conflict_only_for_a_reset() {
    let shop = Shop::new(&[]).await;
    let all = [core("ServiceAccount", "default"), core("Secret", "db")];
    shop.put(all.iter().chain([&namespace()])).await;
    shop.back_up().await;
    shop.delete(&all).await;
    for (flag, code, text) in [
        ("--no-delete", 0, "has already recreated /registry/serviceaccounts/shop/default"),
        ("--settle", 1, "changed in the meantime: /registry/serviceaccounts/shop/default"),
    ] {
        shop.client.delete(all[0].key.as_bytes()).await.unwrap();
        let line = format!("-n shop --at latest {flag}");
        says(
            &shop.run(&line).await,
            0,
            &["on purpose:\n  /registry/serviceaccounts/shop/default\n"],
        );
        shop.put([&all[0].recreated()]).await;
        says(&shop.run(&format!("{line} --yes")).await, code, &[text]);
    }

    says(&shop.run("-n shop --at latest").await, 0, &["1 key to write"]);
    says(&shop.run("-n shop --at latest --yes").await, 0, &["1 key was written"]);
    assert!(shop.written(&all[0]).await.is_some());
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn unrelated_objects_of_one_type_never_share_a_revision() {
    let shop = Shop::new(&[]).await;
    let empty = shop.put([&namespace(), &definition()]).await;
    let maps: Vec<_> = (0..140).map(|it| core("ConfigMap", &format!("m{it}"))).collect();
    let families = [family("red", 3), family("blue", 3)].concat();
    let full = shop.put(maps.iter().chain(&families)).await;
    shop.back_up().await;

    says(&shop.run(&format!("cm -n shop --at {empty} --yes")).await, 0, &["142 deleted"]);
    assert_eq!(shop.client.status().await.unwrap().revision, full + 142);

    for flags in ["", " --etcd-prefix /other"] {
        shop.cluster.etcdctl("del --prefix /registry");
        says(&shop.run(&format!("--prefix /registry --at latest --yes{flags}")).await, 0, &[]);
        let written = shop.client.get_prefix(b"/registry/configmaps/").await.unwrap();
        let revisions: BTreeSet<_> = written.iter().map(|it| it.mod_revision).collect();
        assert_eq!(revisions.len(), 142);
        assert!(shop.written(&namespace()).await <= revisions.first().copied());
    }
}
