//! A value that an API server has encrypted at rest, and the configuration with its keys.

use std::sync::LazyLock;

use encryption::{AtRest, DecryptError, KeyLabel};

const KEY: &[u8] = b"/registry/secrets/shop/db";
/// What the seeds of the authenticated providers contain.
const PLAIN: &[u8] = include_bytes!("../../seeds/object/secret");
/// The start of the seeds' secrets.
const SECRET: &str = "cXVpbmNl";

static KEYS: LazyLock<AtRest> = LazyLock::new(|| {
    let mut keys = AtRest::default();
    keys.add("one", include_bytes!("../../seeds/at-rest-config/every-provider")).unwrap();
    keys.add("two", include_bytes!("../../seeds/at-rest-config/rotated-json")).unwrap();
    keys
});

pub(super) fn value(input: &[u8]) {
    let (label, result) = (KeyLabel::of(input), KEYS.decrypt(KEY, input));
    assert_eq!(label.is_some(), input.starts_with(b"k8s:enc:"));
    match (label, result) {
        (None, result) => assert_eq!(result.unwrap(), input),
        (Some(label), Ok(plain)) => assert!(label.provider == "aescbc" || plain == PLAIN),
        (Some(_), Err(error)) => assert!(!error.to_string().contains(char::is_control)),
    }
}

pub(super) fn configuration(input: &[u8]) {
    let mut keys = AtRest::default();
    if let Err(error) = keys.add("the file", input) {
        assert!(!error.to_string().contains(SECRET) && keys.is_empty(), "{error}");
        return;
    }
    for value in [
        &include_bytes!("../../seeds/at-rest/aescbc-16")[..],
        include_bytes!("../../seeds/at-rest/aesgcm-24"),
        include_bytes!("../../seeds/at-rest/secretbox"),
    ] {
        match keys.decrypt(KEY, value) {
            Ok(plain) => assert_eq!(plain, PLAIN),
            Err(error) => {
                assert!(matches!(error, DecryptError::UnknownKey(_) | DecryptError::WrongKey(_)));
            }
        }
    }
}
