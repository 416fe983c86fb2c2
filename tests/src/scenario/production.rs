//! `deploy/examples/production.yaml`, filled in as the checklist says.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY};

use super::bucket::Bucket;
use super::sandbox::Sandbox;

const EXAMPLE: &str = include_str!("../../../deploy/examples/production.yaml");
/// The Secret that the example names for the bucket.
const CREDENTIALS: &str = "far-credentials";

/// The example's spec. `escrow` is the output of `age-keygen`.
pub fn spec(bucket: &mut Bucket, escrow: &str) -> Result<Value> {
    let public = escrow.lines().find_map(|line| line.strip_prefix("# public key: "));
    let objects: Vec<Value> = serde_saphyr::from_multiple(EXAMPLE)?;
    let spec = objects.iter().find_map(|object| object.get("spec")).cloned();
    let mut spec = spec.context("production.yaml has no Cluster")?;
    let filled_in = json!({
        // All scenarios share a few small nodes.
        "pod": {"resources": null},
        // The harness turns off the defaults that a spec omits.
        "TLS": {"auto": {}},
        "backup": {
            "changeLog": {},
            "encryption": {"escrow": [public.context("age-keygen printed no public key")?]},
            "s3": {"endpoint": bucket.server().endpoint(), "region": "us-east-1", "forcePathStyle": true, "site": "Outside"},
        },
    });
    merge(&mut spec, &filled_in);
    Ok(spec)
}

/// Makes a volume the first store of the example's spec, and its bucket the copy.
pub fn use_volume_with_copy(spec: &mut Value) {
    let copy =
        json!({"s3": spec.pointer("/backup/s3"), "retention": spec.pointer("/backup/retention")});
    let backup = json!({
        "storageType": null, "s3": null, "retention": null,
        "pv": {"volumeSizeInMB": 16384}, "maxBackups": 10, "copy": copy,
    });
    merge(spec, &json!({"backup": backup}));
}

/// Creates the example's Secret.
pub async fn create_credentials(sandbox: &Sandbox) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": CREDENTIALS},
        "stringData": {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY},
    });
    sandbox.kubectl(&["apply", "-f", "-"], &secret.to_string()).await.map(drop)
}

/// Changes a spec as a merge patch does.
pub fn merge(target: &mut Value, patch: &Value) {
    let (Some(fields), Some(changes)) = (target.as_object_mut(), patch.as_object()) else {
        target.clone_from(patch);
        return;
    };
    for (name, change) in changes {
        if change.is_null() {
            fields.remove(name);
        } else {
            merge(fields.entry(name).or_insert(Value::Null), change);
        }
    }
}
