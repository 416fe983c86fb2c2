use super::*;

fn translated(detail: &str) -> Error {
    let endpoint = Endpoint::new("b", Some("https://minio:9000".to_owned()), "us-east-1");
    no_answer(&endpoint, detail, None)
}

#[test]
fn what_never_reached_the_store_is_distinguished() {
    for (detail, reason, words) in [
        ("dispatch failure: other: no credentials", "Credentials", "no usable credentials"),
        ("dispatch failure: io error", "Unavailable", "(s3://b at https://minio:9000: dispatch"),
        ("invalid peer certificate: UnknownIssuer", "Untrusted", "AWS_CA_BUNDLE"),
        (
            "received corrupt message of type InvalidContentType",
            "WrongAddress",
            "use http://minio:9000",
        ),
    ] {
        let error = translated(detail);
        assert_eq!(error.reason(), reason, "{error}");
        assert!(error.to_string().contains(words), "{error}");
    }
}
