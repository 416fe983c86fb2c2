//! What a real API server does not write: later fields, old fields and damage. The scenario `api_server::decoding`
//! compares every kind with a real one.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use kube_objects::{Error, decode, display};
use serde_json::json;

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
    bytes
}

fn integer(field: u64, value: i64) -> Vec<u8> {
    [varint(field << 3), varint(value.cast_unsigned())].concat()
}

fn bytes(field: u64, value: impl AsRef<[u8]>) -> Vec<u8> {
    let value = value.as_ref();
    [varint(field << 3 | 2), varint(value.len().try_into().unwrap()), value.to_vec()].concat()
}

fn stored(kind: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    let type_meta = [bytes(1, "v1"), bytes(2, kind)].concat();
    [b"k8s\0".to_vec(), bytes(1, type_meta), bytes(2, fields.concat())].concat()
}

#[test]
fn unknown_fields_are_named_with_their_place_and_content() {
    let container = [bytes(1, "web"), bytes(99, "new")].concat();
    let pod = stored("Pod", &[bytes(2, bytes(2, container)), integer(50, -1)]);
    assert_eq!(decode(&pod).unwrap().json["spec"]["containers"][0]["name"], "web");
    let comments = "# unknown field 50 in .: -1\n\
                    # unknown field 99 in .spec.containers[0]: \"bmV3\"\n\
                    apiVersion: v1\n";
    assert!(display(&pod).starts_with(comments), "{}", display(&pod));
}

#[test]
fn the_cluster_name_of_old_versions_is_unknown_only_if_it_is_set() {
    let unknown = |name| decode(&stored("Secret", &[bytes(1, bytes(15, name))])).unwrap().unknown;
    assert_eq!((unknown("").len(), unknown("east").len()), (0, 1));
}

#[test]
fn a_zero_behind_a_pointer_is_kept_and_a_plain_one_is_omitted() {
    let (grace_period, host_network) = (integer(4, 0), integer(11, 0));
    let pod = stored("Pod", &[bytes(2, [grace_period, host_network].concat())]);
    let spec = json!({"containers": null, "terminationGracePeriodSeconds": 0});
    assert_eq!(decode(&pod).unwrap().json["spec"], spec);
}

#[test]
fn times_reach_the_end_of_the_year_9999() {
    let at = |seconds| decode(&stored("Secret", &[bytes(1, bytes(8, integer(1, seconds)))]));
    let metadata = &at(253_402_300_799).unwrap().json["metadata"];
    assert_eq!(metadata["creationTimestamp"], "9999-12-31T23:59:59Z");
    assert!(matches!(at(i64::MAX), Err(Error::Malformed(_))));
}

#[test]
fn a_fraction_keeps_its_last_digit() {
    let widget = br#"{"apiVersion":"example.com/v1","kind":"Widget","share":51.248178375505404}"#;
    assert!(display(widget).ends_with("share: 51.248178375505404\n"), "{}", display(widget));
}

#[test]
fn what_cannot_be_decoded_is_named() {
    let secret = stored("Secret", &[bytes(3, "Opaque")]);
    for (value, words) in [
        (
            &b"k8s:enc:aescbc:v1:key1:\xff\x00"[..],
            r#"at rest by the API server (provider "aescbc")"#,
        ),
        (&stored("Gadget\n", &[]), r#"of kind "v1 Gadget\n""#),
        (&stored("PodSpec", &[]), "does not know"),
        (&[secret.clone(), bytes(3, "gzip")].concat(), r#"the encoding "gzip""#),
        (b"\xd9\xd9\xf7\xa0", "CBOR"),
        (&secret[..secret.len() - 1], "truncated"),
        (&stored("Secret", &[integer(3, 1)]), "a number in place of bytes"),
        (&stored("Secret", &[bytes(3, "a"), bytes(3, "b")]), ".type occurs twice"),
        (br#"{"apiVersion":"example.com/v1","kind":"Wid"#, "invalid JSON"),
        (br#"{"leader":"a"}"#, "not a Kubernetes object"),
        (b"", "not a Kubernetes object"),
    ] {
        let text = display(value);
        assert!(text.starts_with("# ") && text.lines().count() == 1, "{text}");
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_small_value_cannot_ask_for_gigabytes() {
    let pod = stored("Pod", &[bytes(2, bytes(2, "").repeat(700_000))]);
    assert!(decode(&pod).unwrap_err().to_string().contains("more than 100000 parts"));
}
