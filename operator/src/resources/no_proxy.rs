//! Keeps etcd from reaching its peers through a proxy that a webhook has added to the pod.
//!
//! A webhook can override any variable of ours, so etcd starts through a command that removes them all. Other pods do
//! without it, because it must be executed from the data volume. Our own binary never uses a proxy in a member's pod.

use k8s_openapi::api::core::v1::{Container, Pod};

use crate::k8s::containers::ETCD_CONTAINER;
use crate::resources::pre_stop;

const COMMAND: &str = "without-proxy";

pub fn is_needed(pod: &Pod) -> bool {
    let has_proxy = |etcd: &Container| {
        etcd.env.iter().flatten().any(|it| it.name.to_lowercase().ends_with("_proxy"))
            || etcd.env_from.as_ref().is_some_and(|sources| !sources.is_empty())
    };
    let mut all = pod.spec.iter().flat_map(|spec| &spec.containers);
    all.any(|it| {
        it.name == ETCD_CONTAINER
            && has_proxy(it)
            && !it.command.iter().flatten().any(|word| word == COMMAND)
    })
}

/// The pod with an etcd that sees none.
pub fn add_to(mut pod: Pod) -> Pod {
    let all = pod.spec.iter_mut().flat_map(|spec| &mut spec.containers);
    for command in all.filter(|it| it.name == ETCD_CONTAINER).flat_map(|it| &mut it.command) {
        command.splice(..0, pre_stop::program([COMMAND.into(), "--".into()]));
    }
    pod
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn every_way_to_give_etcd_a_proxy_is_noticed_until_the_command_removes_it() {
        for (name, env, env_from, expected) in [
            ("etcd", json!([{"name": "HTTP_PROXY"}]), json!(null), true),
            (
                "etcd",
                json!([{"name": "ETCD_MAX_LEARNERS"}, {"name": "https_proxy"}]),
                json!([]),
                true,
            ),
            ("etcd", json!(null), json!([{"configMapRef": {"name": "proxy"}}]), true),
            ("etcd", json!([{"name": "ETCD_MAX_LEARNERS"}]), json!([]), false),
            ("drill", json!([{"name": "HTTP_PROXY"}]), json!(null), false),
        ] {
            let it = json!({"name": name, "command": ["etcd"], "env": env, "envFrom": env_from});
            let pod: Pod = from_value(json!({"spec": {"containers": [it]}})).unwrap();
            assert_eq!(is_needed(&pod), expected, "{it}");
            assert!(!is_needed(&add_to(pod)), "{it}");
        }
    }
}
