//! Objects that the API server probably cannot read are named before they are written.

use serde_json::json;

use super::{Object, SEEDS, Shop, core, definition, namespace, says, widget};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_dropped_key_is_named_once_for_all_types() {
    let shop = Shop::new(&[]).await;
    let encrypt = async |object: &Object, key: &str| {
        let value = format!("k8s:enc:aescbc:v1:{key}:x");
        shop.client.put(object.key.as_bytes(), value.as_bytes()).await.unwrap();
    };
    let all = [core("Secret", "db"), core("ConfigMap", "db")];
    shop.put([&namespace()]).await;
    for object in &all {
        encrypt(object, "dropped").await;
    }
    shop.back_up().await;
    shop.delete(&all).await;
    let strict = "-n shop --at latest --no-delete";
    says(&shop.run(strict).await, 0, &["none of the present configmaps, secrets is"]);

    let texts = [
        "listing all configmaps, secrets may fail",
        "etcdctl del KEY",
        &all[0].key,
        "--strict=false",
    ];
    let config = format!("--encryption-config={SEEDS}/at-rest-config/every-provider");
    says(&shop.run(&format!("{strict} {config} --yes")).await, 1, &texts);
    encrypt(&core("Secret", "other"), "new").await;
    says(&shop.run(strict).await, 1, &texts);
    let run = shop.run(&format!("{strict} --strict=false --json")).await;
    says(&run, 0, &["UnreadableObject"]);
    assert_eq!(run.stderr.matches("listing").count(), 1, "{run:?}");

    encrypt(&core("Secret", "other"), "dropped").await;
    let run = shop.run(strict).await;
    says(&run, 0, &["2 keys to write"]);
    assert!(!run.stderr.contains("listing"), "{run:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_version_that_cannot_be_converted_is_named() {
    let shop = Shop::new(&[]).await;
    let crd = |versions: &[&str]| {
        let mut crd = definition();
        let described =
            versions.iter().map(|it| json!({"name": it, "storage": *it == versions[0]}));
        crd.json["spec"]["versions"] = described.collect();
        crd
    };
    let claim = |version: &str| {
        Object::new(
            &format!("resource.k8s.io/{version}"),
            "ResourceClaim",
            &format!("resourceclaims/shop/{version}"),
        )
    };
    let deleted = [widget("red"), claim("v1alpha2"), claim("v1beta1")];
    shop.put(deleted.iter().chain([&namespace(), &crd(&["v1"])])).await;
    shop.back_up().await;
    shop.delete(&deleted).await;
    shop.put([&widget("blue").with("apiVersion", "example.com/v2".into()), &claim("v1")]).await;
    let mut hooked = crd(&["v2", "v1"]);
    let service = json!({"namespace": "shop", "name": "hook"});
    hooked.json["spec"]["conversion"] = json!({"webhook": {"clientConfig": {"service": service}}});

    for (present, names, code, text) in [
        (crd(&["v2", "v1"]), "widget/red resourceclaim/v1beta1", 0, "2 keys to write"),
        (hooked, "widget/red", 1, "the Service shop/hook"),
        (crd(&["v2"]), "widget/red", 1, "no longer has the stored version v1"),
        (crd(&["v2"]), "crds", 1, "the earlier CRD lacks the version v2"),
        (crd(&["v2"]), "crds widgets", 0, "2 keys to write and 1 to delete"),
        (crd(&["v2"]), "resourceclaim/v1alpha2", 1, "listing all resourceclaims may fail"),
    ] {
        shop.put([&present]).await;
        says(&shop.run(&format!("{names} -n shop --at latest")).await, code, &[text]);
    }
}
