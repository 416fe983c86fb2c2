//! Checks the flags about backups.

use anyhow::bail;
use jiff::SignedDuration;

use crate::process::args::Args;
use crate::spec::backup_defaults::{BackupDefaults, DefaultBucket, VolumeProvisioner};
use crate::spec::store_proxy::StoreProxy;

/// Checks the flags.
pub fn check(args: &Args) -> anyhow::Result<BackupDefaults> {
    let ca = args.store_proxy_ca.as_deref().unwrap_or_default();
    Ok(BackupDefaults {
        namespace: args.lease_namespace.clone(),
        sidecar_image: args.sidecar_image.clone(),
        bucket: bucket(args)?,
        volumes: volumes(&args.pv_provisioner),
        spread: spread(&args.backup_spread)?,
        proxy: StoreProxy::parse(&args.store_proxy, &args.store_proxy_exceptions, ca)
            .map_err(anyhow::Error::msg)?,
    })
}

fn spread(text: &str) -> anyhow::Result<Option<SignedDuration>> {
    if text.is_empty() {
        return Ok(None);
    }
    match text.parse::<SignedDuration>() {
        Ok(spread) if !spread.is_negative() => Ok(Some(spread).filter(|it| !it.is_zero())),
        _ => bail!(
            "--backup-spread {text} is not a duration in h, m or s, such as 30m; 0s turns it off"
        ),
    }
}

/// The 2017 operator needs all three flags or none, too.
fn bucket(args: &Args) -> anyhow::Result<Option<DefaultBucket>> {
    let flags = [&args.backup_s3_bucket, &args.backup_aws_secret, &args.backup_aws_config];
    if flags.iter().all(|flag| flag.is_empty()) {
        return Ok(None);
    }
    if flags.iter().any(|flag| flag.is_empty()) {
        bail!(
            "--backup-aws-secret, --backup-aws-config and --backup-s3-bucket belong together: pass all three or none"
        );
    }
    Ok(Some(DefaultBucket {
        name: args.backup_s3_bucket.clone(),
        secret: args.backup_aws_secret.clone(),
        config: args.backup_aws_config.clone(),
    }))
}

/// The 2017 operator created a storage class named `etcd-backup-` and the last part of the provisioner's name. This
/// operator has no right to create one, but it uses an existing class of that name.
fn volumes(provisioner: &str) -> VolumeProvisioner {
    match provisioner {
        "" => VolumeProvisioner::DefaultClass,
        "none" => VolumeProvisioner::Refused,
        name => {
            let last = name.rsplit('/').next().unwrap_or(name);
            VolumeProvisioner::Class(format!("etcd-backup-{last}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn checked(flags: &[&str]) -> anyhow::Result<BackupDefaults> {
        let base = ["etcd-operator", "--lease-namespace=ops", "--pod-name=one"];
        check(&Args::parse_from(base.iter().chain(flags)))
    }

    #[test]
    fn two_of_the_three_flags_are_refused() {
        let error = checked(&["--backup-aws-secret=aws", "--backup-s3-bucket=b"]).unwrap_err();
        assert!(error.to_string().contains("all three or none"), "{error}");
        let all =
            ["--backup-aws-secret=aws", "--backup-aws-config=c", "--backup-s3-bucket=backups"];
        assert_eq!(checked(&all).unwrap().bucket.unwrap().name, "backups");
        assert_eq!(checked(&[]).unwrap().bucket, None);
    }

    #[test]
    fn a_proxy_is_used_only_if_its_flag_names_a_valid_one() {
        assert_eq!(checked(&["--store-proxy-exceptions=.svc"]).unwrap().proxy, None);
        let flags = ["--store-proxy=http://gate:3128", "--store-proxy-exceptions=.svc"];
        assert_eq!(checked(&flags).unwrap().proxy.unwrap().exceptions, [".svc"]);
        assert!(checked(&["--store-proxy=gate:3128"]).is_err());
    }

    #[test]
    fn a_proxys_ca_is_a_certificate_without_its_key_and_needs_no_url() {
        let own = rcgen::generate_simple_self_signed(["gate".to_owned()]).unwrap();
        let ca = own.cert.pem();
        assert_eq!(checked(&["--store-proxy-ca", &ca]).unwrap().proxy.unwrap().ca, ca);
        for text in ["/etc/ca.crt", &(ca + &own.signing_key.serialize_pem())] {
            let error = checked(&["--store-proxy-ca", text]).unwrap_err().to_string();
            assert!(error.starts_with("invalid --store-proxy-ca;"), "{error}");
        }
    }

    #[test]
    fn a_spread_is_a_duration_or_nothing() {
        assert_eq!(spread("30m").unwrap(), Some(SignedDuration::from_mins(30)));
        assert_eq!([spread("").unwrap(), spread("0s").unwrap()], [None; 2]);
        assert!(spread("-1m").is_err() && spread("soon").is_err());
    }

    #[test]
    fn a_provisioner_stands_for_the_class_of_the_2017_operator() {
        let class = |flag| checked(&[flag]).unwrap().volumes;
        assert_eq!(
            class("--pv-provisioner=kubernetes.io/aws-ebs"),
            VolumeProvisioner::Class("etcd-backup-aws-ebs".into())
        );
        assert_eq!(class("--pv-provisioner=none"), VolumeProvisioner::Refused);
        assert_eq!(checked(&[]).unwrap().volumes, VolumeProvisioner::DefaultClass);
    }
}
