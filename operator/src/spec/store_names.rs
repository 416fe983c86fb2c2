//! Finds a URL or an ARN where the spec needs the name of a bucket. Pure.
//!
//! Earlier releases accepted any text, so admission cannot refuse these. `backups/` and `backups/etcd` work, and pass.

use api::resources::spec::{AzureSource, CopyPolicy, GcsSource, S3Source};

/// Checks the stores below the field `parent`. The error names the field, and says what to write.
pub fn check(
    parent: &str,
    s3: Option<&S3Source>,
    gcs: Option<&GcsSource>,
    azure: Option<&AzureSource>,
) -> Result<(), String> {
    let fields = [
        ("s3.bucket", s3.and_then(|it| it.bucket.as_ref())),
        ("s3.s3Bucket", s3.and_then(|it| it.s3_bucket.as_ref())),
        ("gcs.bucket", gcs.map(|it| &it.bucket)),
        ("azure.container", azure.map(|it| &it.container)),
        ("azure.account", azure.map(|it| &it.account)),
    ];
    for (field, value) in fields {
        if let Some(value) = value {
            check_name(&format!("{parent}.{field}"), value)?;
        }
    }
    // The container follows the account in the store's URL.
    if azure.is_some_and(|it| it.account.ends_with('/')) {
        return Err(format!("{parent}.azure.account ends with a slash: give only the name"));
    }
    Ok(())
}

/// Checks `spec.backup.copy`. Backups to the first store go on despite this error.
pub fn check_copy(copy: &CopyPolicy) -> Result<(), String> {
    check("spec.backup.copy", copy.s3.as_ref(), copy.gcs.as_ref(), copy.azure.as_ref())
}

/// Checks one name. The error does not quote a URL, which may contain a password.
pub fn check_name(field: &str, value: &str) -> Result<(), String> {
    let (root, _) = value.split_once('/').unwrap_or((value, ""));
    let (found, rest) = match value.split_once("://") {
        Some(("http" | "https", _)) => ("a URL", "without the server's address"),
        Some(_) => ("a URL", "without a scheme such as s3://, and put any folder into prefix"),
        None if value.starts_with("arn:") => ("an ARN", "which is its last part"),
        None if value.starts_with('/') => ("a path", "without a slash before it"),
        None if root.contains(':') => ("an address", "without a host or port"),
        None => return Ok(()),
    };
    Err(format!("{field} is {found}: give only the name, {rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_cannot_work_are_refused() {
        for value in [
            "s3://backups/",
            "gs://backups/etcd",
            "https://me:plum@minio:9000/backups",
            "minio:9000/backups",
            "arn:aws:s3:::backups",
            "/backups",
        ] {
            let why = check_name("bucket", value).unwrap_err();
            assert!(why.contains("give only the name") && !why.contains("plum"), "{why}");
        }
        for value in ["backups", "backups/", "backups/etcd", "my.backups", "Old_Backups"] {
            assert_eq!(check_name("bucket", value), Ok(()), "{value}");
        }
    }
}
