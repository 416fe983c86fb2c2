//! kubectl's names lead to the right keys, and to no others.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use kube_objects::{NameError, Names, Namespaces};
use serde_json::json;

fn names(namespaces: Namespaces) -> Names {
    let mut names = Names::new("/registry", namespaces).unwrap();
    for (group, plural, kind, scope) in [
        ("example.com", "widgets", "Widget", "Namespaced"),
        ("example.com", "shops", "Shop", "Cluster"),
        ("example.org", "shops", "Shop", "Cluster"),
        ("example.org", "services", "Service", "Namespaced"),
    ] {
        let short = plural.get(..2);
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1beta1", "kind": "CustomResourceDefinition",
            "spec": {"group": group, "scope": scope,
                "names": {"plural": plural, "kind": kind, "shortNames": [short]}},
        });
        names.add_definition(definition.to_string().as_bytes());
    }
    names
}

fn in_shops() -> Names {
    names(Namespaces::One("shops".to_owned()))
}

#[test]
fn every_spelling_of_kubectl_is_understood() {
    let names = in_shops();
    for (argument, start) in [
        ("secrets", "secrets/shops/"),
        ("Secret/db", "secrets/shops/db"),
        ("secrets.v1./db", "secrets/shops/db"),
        ("deploy.apps/web", "deployments/shops/web"),
        ("deployments.v1.apps", "deployments/shops/"),
        ("svc/web", "services/specs/shops/web"),
        ("netpol", "networkpolicies/shops/"),
        ("node/N1", "minions/N1"),
        ("crd", "apiextensions.k8s.io/customresourcedefinitions/"),
        ("wi/a", "example.com/widgets/shops/a"),
        ("widget.v1.example.com", "example.com/widgets/shops/"),
        ("shop.example.org/a", "example.org/shops/a"),
        ("services", "services/specs/shops/"),
        ("services.example.org", "example.org/services/shops/"),
    ] {
        let keys = names.resolve(argument).unwrap();
        assert_eq!(str::from_utf8(keys.start()).unwrap(), format!("/registry/{start}"));
        assert_eq!(keys.is_single(), argument.contains('/'), "{argument}");
    }
}

#[test]
fn a_namespace_has_its_objects_of_any_type_and_nothing_that_only_shares_its_name() {
    let whole = in_shops().whole_namespace().unwrap();
    for (key, is_in) in [
        ("namespaces/shops", true),
        ("secrets/shops/db", true),
        ("services/specs/shops/web", true),
        ("futurekinds/shops/a", true),
        ("gone.example.com/things/shops/a", true),
        ("namespaces/shops-2", false),
        ("secrets/shops-2/db", false),
        ("secrets/other/shops", false),
        ("clusterroles/shops", false),
        ("example.com/shops/a", false),
        ("example.com/shops/other/a", false),
    ] {
        let key = format!("/registry/{key}");
        assert_eq!(whole.iter().any(|keys| keys.contains(key.as_bytes())), is_in, "{key}");
    }
}

#[test]
fn a_name_is_not_a_prefix() {
    for names in [in_shops(), names(Namespaces::All)] {
        let keys = names.resolve("secret/db").unwrap();
        assert!(keys.contains(b"/registry/secrets/shops/db"));
        assert!(!keys.contains(b"/registry/secrets/shops/db-replica"));
        assert!(!keys.contains(b"/registry/secrets/db/other"));
    }
}

#[test]
fn the_prefix_is_normalized_as_by_the_api_server() {
    for (prefix, key) in [("k8s/a/", "/k8s/a/minions/n1"), ("/", "/minions/n1")] {
        let names = Names::new(prefix, Namespaces::Unspecified).unwrap();
        assert_eq!(names.resolve("no/n1").unwrap().start(), key.as_bytes());
    }
}

#[test]
fn a_doubtful_name_is_refused() {
    let names = names(Namespaces::Unspecified);
    for (argument, words) in [
        ("/registry/secrets", "invalid object name"),
        ("secret/", "invalid object name"),
        ("secret/shop/db", "invalid object name"),
        ("secrts", "unknown resource type"),
        ("nodes.apps", "unknown resource type"),
        ("tokenreviews", "unknown resource type"),
        ("secret/db", "secrets are namespaced"),
        ("shops", "one of shops.example.com, shops.example.org"),
    ] {
        let said = names.resolve(argument).unwrap_err().to_string();
        assert!(said.contains(words), "{argument}: {said}");
    }
    let several = Names::new("/registry", Namespaces::One("a,b".to_owned()));
    assert!(matches!(several, Err(NameError::InvalidNamespace(_))));
}

#[test]
fn without_its_definition_only_the_full_name_of_a_type_has_keys() {
    let keys = in_shops().assume("things.gone.example.com/a").unwrap();
    assert_eq!(keys.start(), b"/registry/gone.example.com/things/shops/a");
    assert_eq!(in_shops().assume("things.apps"), None);
}
