use super::*;

fn endpoint() -> Endpoint {
    Endpoint::new("b", Some("http://minio:9000".to_owned()), "us-east-1")
}

fn to_error(said: &Response<'_>, call: Call) -> Error {
    said.to_error("the bucket b", &endpoint(), call, "x")
}

fn reason(status: u16, code: &str, message: &str) -> &'static str {
    to_error(&Response { status, code, message, ..Response::default() }, Call::READ).reason()
}

#[test]
fn codes_decide_before_the_status() {
    for (status, code, expected) in [
        (404, "NoSuchKey", "NotFound"),
        (404, "NoSuchBucket", "NoBucket"),
        (403, "InvalidAccessKeyId", "Credentials"),
        (403, "SignatureDoesNotMatch", "Credentials"),
        (400, "ExpiredToken", "Credentials"),
        (400, "AuthorizationHeaderMalformed", "Credentials"),
        (403, "AccessDenied", "Denied"),
        (503, "SlowDown", "Throttled"),
        (503, "XMinioServerNotInitialized", "Throttled"),
        (500, "InternalError", "Unavailable"),
        (412, "PreconditionFailed", "AlreadyExists"),
        (409, "ConditionalRequestConflict", "Unavailable"),
        (501, "NotImplemented", "Unsupported"),
        (507, "XMinioStorageFull", "Full"),
        (418, "Teapot", "Other"),
    ] {
        assert_eq!(reason(status, code, ""), expected, "{status} {code}");
    }
}

#[test]
fn an_archived_object_or_a_disabled_kms_key_is_not_blamed_on_permissions() {
    for (status, code, advice) in [
        (403, "InvalidObjectState", "restore it in the store"),
        (400, "KMS.DisabledException", "enable that key"),
        (400, "KMS.KMSInvalidStateException", "enable that key"),
    ] {
        let said = Response { status, code, ..Response::default() };
        let error = to_error(&said, Call::READ);
        assert!(error.is_inaccessible() && error.is_unread(), "{error}");
        assert!(error.to_string().contains(advice), "{error}");
        assert!(!said.may_lack_feature(), "{code}");
        assert!(!to_error(&said, Call::WRITE).is_unread(), "a write has no object to read: {code}");
    }
}

#[test]
fn answers_without_a_code_are_read_by_their_status() {
    for (status, expected) in [
        (401, "Credentials"),
        (403, "Denied"),
        (404, "NotFound"),
        (429, "Throttled"),
        (502, "Unavailable"),
        (503, "Throttled"),
    ] {
        assert_eq!(reason(status, "", ""), expected, "{status}");
    }
}

#[test]
fn a_lock_is_distinguished_from_a_missing_permission() {
    let lock = "Access Denied because object protected by object lock.";
    let worm = "Object is WORM protected and cannot be overwritten";
    let arn = "not authorized to perform: s3:DeleteObjectVersion on resource: arn:aws:s3:::worm-retention/x";
    for (call, status, code, message, expected) in [
        (Call::DELETE_VERSION, 403, "AccessDenied", lock, "Locked"),
        (Call::DELETE_VERSION, 400, "InvalidRequest", worm, "Locked"),
        (Call::DELETE_VERSION, 403, "AccessDenied", "Access Denied", "Denied"),
        (Call::DELETE_VERSION, 403, "AccessDenied", arn, "Denied"),
        (
            Call::WRITE,
            403,
            "AccessDenied",
            "not authorized to perform: s3:PutObjectRetention",
            "Denied",
        ),
        (
            Call::WRITE,
            400,
            "InvalidRequest",
            "Bucket is missing Object Lock Configuration",
            "Other",
        ),
    ] {
        let said = Response { status, code, message, ..Response::default() };
        assert_eq!(to_error(&said, call).reason(), expected, "{message}");
    }
}

#[test]
fn a_full_store_is_distinguished_from_one_that_fails() {
    assert_eq!(reason(500, "InternalError", "no space left on device"), "Full");
    assert_eq!(reason(500, "InternalError", "oops"), "Unavailable");
}

#[test]
fn the_missing_right_is_named_unless_the_store_does_it() {
    let denied = |message| {
        let said = Response { status: 403, code: "AccessDenied", message, ..Response::default() };
        to_error(&said, Call::LIST).to_string()
    };
    let plain = denied("Access Denied");
    assert!(
        plain.contains(
            "listing x (AccessDenied: Access Denied, from s3://b at http://minio:9000; \
             this requires s3:ListBucket)"
        ),
        "{plain}"
    );
    let amazons = denied("not authorized to perform: s3:ListBucket on resource: b");
    assert_eq!(amazons.matches("s3:List").count(), 1, "{amazons}");
}

#[test]
fn another_region_is_named_however_the_store_reports_it() {
    for (status, code) in [
        (301, "PermanentRedirect"),
        (307, "TemporaryRedirect"),
        (301, ""),
        (400, ""),
        (400, "AuthorizationHeaderMalformed"),
    ] {
        let said = Response { status, code, region: Some("eu-west-1"), ..Response::default() };
        let error = to_error(&said, Call::HEAD);
        let words = "the bucket b is in the region eu-west-1, not in us-east-1";
        assert!(error.to_string().starts_with(words), "{status} {code}: {error}");
        assert_eq!(error.reason(), "WrongAddress");
        let own = Response { region: Some("us-east-1"), ..said };
        assert!(!to_error(&own, Call::HEAD).to_string().contains("is in the region"));
    }
}

#[test]
fn what_is_no_store_is_reported_with_its_address() {
    let check = |said: Response<'_>, hint: &str| {
        let error = to_error(&said, Call::LIST);
        let sentence = error.to_string();
        assert_eq!(error.reason(), "WrongAddress", "{sentence}");
        assert!(sentence.contains("http://minio:9000 ") && sentence.contains(hint), "{sentence}");
    };
    check(Response { status: 200, is_page: true, ..Response::default() }, "console");
    check(Response { status: 404, ..Response::default() }, "address of the S3 API");
    check(
        Response { status: 404, code: "NoSuchKey", ..Response::default() },
        "address of the S3 API",
    );
    check(Response { status: 302, ..Response::default() }, "check the endpoint");
    let location = Some("https://minio/login");
    check(
        Response { status: 302, location, ..Response::default() },
        "redirects to https://minio/login",
    );
}

#[test]
fn a_bucket_in_the_endpoint_is_reported() {
    let check = |endpoint: &str, code| {
        let endpoint = Endpoint::new("plums", Some(endpoint.to_owned()), "us-east-1");
        let said = Response { status: 404, code, ..Response::default() };
        said.to_error("the bucket plums", &endpoint, Call::LIST, "v1").to_string()
    };
    for endpoint in ["http://minio:9000/plums", "http://minio:9000/plums/", "https://plums.minio"] {
        for code in ["NoSuchBucket", "NoSuchKey"] {
            let sentence = check(endpoint, code);
            assert!(
                sentence.contains("remove it from the endpoint"),
                "{endpoint} {code}: {sentence}"
            );
        }
    }
    assert!(check("http://plums:9000", "NoSuchBucket").contains("create it"));
}

#[test]
fn only_what_may_be_about_a_header_is_tried_without_it() {
    let may_lack_feature =
        |status, code| Response { status, code, ..Response::default() }.may_lack_feature();
    for (status, code) in [
        (400, "InvalidArgument"),
        (400, "InvalidRequest"),
        (403, "SignatureDoesNotMatch"),
        (403, "AccessDenied"),
        (405, ""),
        (500, "InternalError"),
        (501, "NotImplemented"),
    ] {
        assert!(may_lack_feature(status, code), "{status} {code}");
    }
    for (status, code) in [
        (200, ""),
        (301, ""),
        (400, "BadDigest"),
        (404, "NoSuchUpload"),
        (412, "PreconditionFailed"),
        (503, "SlowDown"),
    ] {
        assert!(!may_lack_feature(status, code), "{status} {code}");
    }
}

#[test]
fn a_revoked_key_is_reported_with_the_bucket_and_the_answer() {
    let said = Response { status: 403, code: "InvalidAccessKeyId", ..Response::default() };
    assert_eq!(
        to_error(&said, Call::WRITE).to_string(),
        "s3://b at http://minio:9000 does not accept the credentials (InvalidAccessKeyId); they are wrong, expired or \
         revoked"
    );
}

#[test]
fn a_wrong_clock_is_not_blamed_on_the_keys() {
    let said = Response { status: 403, code: "RequestTimeTooSkewed", ..Response::default() };
    let error = to_error(&said, Call::WRITE);
    assert_eq!(error.reason(), "Credentials");
    assert!(error.to_string().ends_with(crate::error::CLOCK_ADVICE), "{error}");
}
