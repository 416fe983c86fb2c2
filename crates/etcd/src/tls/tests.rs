use std::fs;
use std::path::PathBuf;

use rcgen::{CertificateParams, KeyPair};

use super::*;

struct Pair {
    certificate: String,
    key: String,
}

fn pair() -> Pair {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec!["quince-0.orchard".to_owned()]).unwrap();
    let certificate = params.self_signed(&key).unwrap();
    Pair { certificate: certificate.pem(), key: key.serialize_pem() }
}

#[test]
fn a_pair_with_its_authority_is_taken() {
    let own = pair();
    let tls = Tls::from_pem(
        pair().certificate.as_bytes(),
        Some((own.certificate.as_bytes(), own.key.as_bytes())),
    )
    .unwrap();
    assert_eq!(format!("{tls:?}"), "Tls { identity: true, .. }");
}

#[test]
fn a_key_of_another_certificate_is_refused() {
    let (own, other) = (pair(), pair());
    let mixed = Some((own.certificate.as_bytes(), other.key.as_bytes()));
    let error = Tls::from_pem(own.certificate.as_bytes(), mixed).unwrap_err();
    assert_eq!(error.reason(), "CertificateMismatch");
}

#[test]
fn one_bad_authority_among_good_ones_is_refused() {
    let bad = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let bundle = pair().certificate + bad;
    let error = Tls::from_pem(bundle.as_bytes(), None).unwrap_err();
    assert_eq!(error.reason(), "CertificateDamaged");
}

#[test]
fn an_oversized_file_is_not_read_to_its_end() {
    let error = Tls::from_files(Path::new("/dev/zero"), None).unwrap_err();
    assert!(error.to_string().contains("more than 16 MiB"), "{error}");
}

#[test]
fn files_without_what_is_wanted_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| -> PathBuf {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        path
    };
    let own = pair();
    let (ca, key) = (write("ca.crt", &own.certificate), write("own.key", &own.key));

    let missing = Tls::from_files(&folder.path().join("none.crt"), None).unwrap_err();
    let swapped = Tls::from_files(&key, None).unwrap_err();
    let keyless = Tls::from_files(&ca, Some((&ca, &ca))).unwrap_err();

    assert_eq!(missing.reason(), "CertificateUnreadable");
    assert!(missing.to_string().contains("none.crt cannot be read"), "{missing}");
    assert!(swapped.to_string().contains("own.key contains no PEM certificate"), "{swapped}");
    assert!(
        keyless.to_string().contains("ca.crt contains no unencrypted PEM private key"),
        "{keyless}"
    );
}

#[test]
fn a_certificate_that_windows_has_saved_is_read() {
    let text = format!("\u{FEFF}{}", pair().certificate);
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    for bytes in [text.as_bytes(), &utf16] {
        fs::write(&file, bytes).unwrap();
        Tls::from_files(file.path(), None).unwrap();
    }
}

#[test]
fn a_certificate_of_version_1_needs_its_own_key() {
    use testbed::{V1_CA, V1_CERTIFICATE, V1_KEY};
    let with = |key: &str| {
        Tls::from_pem(V1_CA.as_bytes(), Some((V1_CERTIFICATE.as_bytes(), key.as_bytes())))
    };
    with(V1_KEY).unwrap();
    assert_eq!(with(&pair().key).unwrap_err().reason(), "CertificateMismatch");
}
