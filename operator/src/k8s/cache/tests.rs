use std::collections::BTreeMap;

use api::names::labels;
use kube::Resource;
use kube::runtime::reflector;
use serde_json::json;

use super::*;
use crate::k8s::watches::GuardedBackup;

/// Every fifth is malformed. The label and the spec may name different clusters.
fn backup(random: &mut fastrand::Rng, version: u32) -> GuardedBackup {
    let mut cluster = || ["kv", "kv-1", "orders"][random.usize(..3)];
    let (labelled, named) = (cluster(), cluster());
    let spec = if random.u8(..5) == 0 {
        json!(7)
    } else {
        json!({"clusterName": named, "keep": random.bool()})
    };
    let namespace = ["shop", "shop-2", "sho"][random.usize(..3)];
    serde_json::from_value(json!({
        "apiVersion": "etcd.coreos.com/v1beta1", "kind": "Backup", "spec": spec,
        "metadata": {"namespace": namespace, "name": format!("b-{}", random.u8(..40)),
                     "resourceVersion": version.to_string(), "labels": {labels::CLUSTER: labelled}},
        "status": {"phase": "Stored", "message": "\"quoted\" \u{2028}", "revision": random.i64(0..)},
    }))
    .unwrap()
}

fn shown(objects: Vec<Arc<GuardedBackup>>) -> Vec<String> {
    let mut all: Vec<_> = objects.into_iter().map(|it| format!("{it:?}")).collect();
    all.sort();
    all
}

#[test]
fn it_gives_what_the_store_of_kube_gives_after_any_events_and_lists() {
    for seed in 0..4 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (cache, (store, mut writer)) = (Cache::default(), reflector::store());
        let (mut there, mut is_watched) = (BTreeMap::new(), true);
        for version in 0..400 {
            let object = backup(&mut random, version);
            let key = (object.namespace(), object.name_any());
            let mut events = if random.u8(..4) == 0 {
                there.remove(&key).map(Event::Delete).into_iter().collect()
            } else {
                there.insert(key, object.clone());
                vec![Event::Apply(object.clone())]
            };
            if !is_watched {
                events.clear();
            }
            if random.u8(..20) == 0 {
                // Either the watch breaks, or a list ends the break after one that was given up.
                if !is_watched {
                    for length in [there.len() / 2, there.len()] {
                        events.push(Event::Init);
                        events.extend(there.values().take(length).cloned().map(Event::InitApply));
                    }
                    events.push(Event::InitDone);
                }
                is_watched = !is_watched;
            }
            for event in events {
                writer.apply_watcher_event(&event);
                cache.apply(event);
            }
            let key = ObjectRef::from_obj(&object);
            assert_eq!(format!("{:?}", cache.get(&key)), format!("{:?}", store.get(&key)));
            if version % 10 == 0 {
                let name = ClusterName { namespace: "shop".into(), name: "kv".into() };
                let is_of = |it: &GuardedBackup| {
                    let is_named =
                        it.labels()[labels::CLUSTER] == "kv" || it.named_cluster() == Some("kv");
                    is_named && it.namespace().unwrap() == "shop"
                };
                assert_eq!(shown(cache.of_cluster(&name)), shown(store.state_filter(is_of)));
                assert_eq!(shown(cache.anywhere(|_| true)), shown(store.state()));
            }
        }
        assert!(store.len() > PARSED, "some must be parsed again");
    }
}

#[test]
fn a_new_list_reports_only_what_has_changed_or_is_gone() {
    let (cache, mut random) = (Cache::default(), fastrand::Rng::with_seed(7));
    let [same, gone, old] = [1, 2, 3].map(|version| backup(&mut random, version));
    let mut new = old.clone();
    new.meta_mut().resource_version = Some("4".into());
    let list = |objects: &[&GuardedBackup]| -> Vec<String> {
        let listed = objects.iter().map(|it| Event::InitApply((*it).clone()));
        let events = [Event::Init].into_iter().chain(listed).chain([Event::InitDone]);
        events.flat_map(|event| cache.apply(event)).filter_map(|it| it.resource_version()).collect()
    };
    assert_eq!(list(&[&same, &gone, &old]), ["1", "2", "3"]);
    assert_eq!(list(&[&same, &new]), ["4", "2"]);
}
