//! Secrets in the form that other tools use.

use super::*;
use crate::certificates::x509::tests::new_ca;
use crate::clock;

fn data(keys: &[&str]) -> Data {
    // This value is valid both as a file without settings and as a single line.
    keys.iter().map(|key| ((*key).to_owned(), ByteString(b"[x]".to_vec()))).collect()
}

/// Which file or variable comes from which key.
fn keys_for(keys: &[&str], form: CredentialsFormat) -> Result<Vec<(&'static str, String)>, String> {
    let found = credentials("keys", &data(keys), form)?;
    Ok(found.files.into_iter().chain(found.region.map(|key| (REGION, key))).collect())
}

#[test]
fn credentials_are_found_under_the_names_that_other_tools_give_them() {
    for (keys, id) in [
        // Object bucket claims, Longhorn.
        (["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], "AWS_ACCESS_KEY_ID"),
        (["accessKeyId", "secretAccessKey"], "accessKeyId"),
        // CloudNativePG's examples.
        (["ACCESS_KEY_ID", "ACCESS_SECRET_KEY"], "ACCESS_KEY_ID"),
        // MinIO.
        (["accessKey", "secretKey"], "accessKey"),
        (["access-key", "secret-key"], "access-key"),
    ] {
        let [first, second] = keys;
        let expected = [(ID, id.to_owned()), (SECRET, second.to_owned()), (TOKEN, TOKEN.into())];
        assert_eq!(keys_for(&[first, second], CredentialsFormat::Aws).unwrap(), expected);
    }
}

#[test]
fn token_and_region_are_optional_and_files_come_before_single_keys() {
    let all = ["AWS_ACCESS_KEY_ID", "AWS_REGION", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
    let names: Vec<&str> =
        keys_for(&all, CredentialsFormat::Aws).unwrap().iter().map(|(name, _)| *name).collect();
    assert_eq!(names, [ID, SECRET, "AWS_SESSION_TOKEN", "AWS_REGION"]);
    let files =
        keys_for(&["config", "credentials", "accessKey", "secretKey"], CredentialsFormat::Aws)
            .unwrap();
    assert_eq!(files, [(CREDENTIALS, CREDENTIALS.to_owned()), (CONFIG, CONFIG.to_owned())]);
    assert_eq!(
        keys_for(&["cloud"], CredentialsFormat::Aws).unwrap(),
        [(CREDENTIALS, VELERO.to_owned())]
    );
}

#[test]
fn a_secret_without_credentials_is_refused_with_the_keys_that_are_there() {
    for (keys, form, words) in [
        (
            &["password", "user"][..],
            CredentialsFormat::Aws,
            ["AWS_SECRET_ACCESS_KEY", "it has password, user"],
        ),
        (
            &["AWS_ACCESS_KEY_ID"],
            CredentialsFormat::Aws,
            ["AWS_SECRET_ACCESS_KEY", "it has AWS_ACCESS_KEY_ID"],
        ),
        (&[], CredentialsFormat::Aws, ["credentials", "it is empty"]),
        (&["a", "b"], CredentialsFormat::Google, ["credentials.json", "it has a, b"]),
        (&["accountName"], CredentialsFormat::Azure, ["accountKey", "it has accountName"]),
    ] {
        let refused = keys_for(keys, form).unwrap_err();
        assert!(words.iter().all(|word| refused.contains(word)), "{refused}");
    }
    let empty = BTreeMap::from([("credentials".to_owned(), ByteString(Vec::new()))]);
    assert!(credentials("keys", &empty, CredentialsFormat::Aws).is_err());
}

#[test]
fn an_unreadable_value_is_refused_with_its_key() {
    let of = |key: &str, value: &[u8]| {
        let mut data = data(&["accessKey", "secretKey"]);
        data.insert(key.to_owned(), ByteString(value.to_vec()));
        credentials("keys", &data, CredentialsFormat::Aws).map(drop)
    };
    assert_eq!(of("accessKey", b"AKIA\n"), Ok(()), "a line end is removed");
    assert!(of("accessKey", b"AK\nIA").unwrap_err().contains("the key accessKey"));
    let refused = of("credentials", b"[default]\nnothing of use\n").unwrap_err();
    assert!(refused.contains("the key credentials, line 2"), "{refused}");
    let refused = of("config", b"[default]\nnothing of use\n").unwrap_err();
    assert!(refused.contains("the key config, line 2"), "{refused}");
    for utf16 in [&b"\xff\xfeA\0K\0"[..], b"A\0K\0"] {
        assert!(of("secretKey", utf16).unwrap_err().contains("the key secretKey is not UTF-8"));
    }
}

#[test]
fn keys_of_google_and_azure_are_found() {
    assert_eq!(
        keys_for(&["gcsCredentials"], CredentialsFormat::Google).unwrap(),
        [(GOOGLE, "gcsCredentials".into())]
    );
    for key in ["accountKey", "azurestorageaccountkey", "AZURE_STORAGE_KEY"] {
        assert_eq!(keys_for(&[key], CredentialsFormat::Azure).unwrap(), [(AZURE, key.to_owned())]);
    }
}

#[test]
fn an_authority_is_ca_crt_or_the_only_key_and_has_to_be_a_certificate() {
    let made = new_ca("a company", clock::now());
    let pem = || ByteString(made.certificate.clone().into_bytes());
    let of = |keys: &[(&str, ByteString)]| {
        ca(&keys.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect())
    };
    let other = || ByteString(b"-".to_vec());
    assert_eq!(of(&[("ca.crt", pem()), ("tls.crt", other())]).unwrap(), "ca.crt");
    assert_eq!(of(&[("service-ca.crt", pem())]).unwrap(), "service-ca.crt");
    assert!(of(&[("a", pem()), ("b", pem())]).unwrap_err().ends_with("it has a, b"));
    let refused = of(&[("ca.crt", other())]).unwrap_err();
    assert!(refused.starts_with("ca.crt contains no PEM certificate"), "{refused}");
}
