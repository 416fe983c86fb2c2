//! The members that were found corrupt. An annotation of the Cluster remembers them, also while the sidecar is down.

use api::names::annotations;
use api::resources::Cluster;
use api::sidecar_protocol::corruption::NamedMember;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

/// The backups of earlier ones have long been superseded.
const KEPT: usize = 8;

/// A member whose data differed from the majority's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CorruptMember {
    #[serde(flatten)]
    pub member: NamedMember,
    /// Whether a backup was stored after its removal.
    #[serde(default)]
    pub backed_up: bool,
}

/// Oldest first. The IDs end up in URLs, so an entry that was edited into something else does not count.
pub fn read(cluster: &Cluster) -> Vec<CorruptMember> {
    let text = cluster.annotations().get(annotations::CORRUPT_MEMBERS);
    let mut all: Vec<CorruptMember> =
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    all.retain(|one| one.member.id.bytes().all(|byte| byte.is_ascii_hexdigit()));
    all
}

/// The list with these members added. `None` if it has them all.
pub fn with(cluster: &Cluster, found: &[NamedMember]) -> Option<Vec<CorruptMember>> {
    let mut all = read(cluster);
    let known = all.len();
    for member in found {
        if all.iter().all(|one| one.member.id != member.id) {
            all.push(CorruptMember { member: member.clone(), backed_up: false });
        }
    }
    (all.len() > known).then(|| all.split_off(all.len().saturating_sub(KEPT)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_member_is_noted_once_and_the_list_stays_short() {
        let noted = r#"[{"id":"a","name":"kv-0001","backedUp":true},{"id":"&x","name":""}]"#;
        let cluster: Cluster = serde_json::from_value(json!({
            "metadata": {"name": "kv", "annotations": {annotations::CORRUPT_MEMBERS: noted}},
            "spec": {"size": 3},
        }))
        .unwrap();
        let member = |id| NamedMember::new(id, "kv");
        assert_eq!(with(&cluster, &[member(10)]), None);
        let two = with(&cluster, &[member(11)]).unwrap();
        assert_eq!(two.iter().map(|one| one.backed_up).collect::<Vec<_>>(), [true, false]);
        let many = with(&cluster, &(20..40).map(member).collect::<Vec<_>>()).unwrap();
        assert_eq!((many.len(), &many[KEPT - 1].member), (KEPT, &member(39)));
    }
}
