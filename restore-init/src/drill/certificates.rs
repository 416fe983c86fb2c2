//! A CA for one drill. Only this process and its etcd have a certificate of it, so no other client gets in.

use std::path::{Path, PathBuf};

use etcd::Tls;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair,
};

/// The files for etcd, and the same for its client.
pub(super) struct Certificates {
    pub(super) ca: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pub(super) client: Tls,
}

/// The one certificate names the user root, so it also opens a backup with authentication.
pub(super) fn create(folder: &Path) -> anyhow::Result<Certificates> {
    let mut issuer = CertificateParams::default();
    issuer.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    issuer.distinguished_name.push(DnType::CommonName, "restore drill");
    let issuer = CertifiedIssuer::self_signed(issuer, KeyPair::generate()?)?;
    let (mut own, own_key) =
        (CertificateParams::new(["127.0.0.1".to_owned()])?, KeyPair::generate()?);
    own.distinguished_name.push(DnType::CommonName, etcd::ROOT);
    own.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let own = own.signed_by(&own_key, &issuer)?;
    let [ca, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| folder.join(name));
    for (file, pem) in
        [(&ca, issuer.pem()), (&certificate, own.pem()), (&key, own_key.serialize_pem())]
    {
        std::fs::write(file, pem)?;
    }
    let client = Tls::from_files(&ca, Some((&certificate, &key)))?;
    Ok(Certificates { ca, certificate, key, client })
}
