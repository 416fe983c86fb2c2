//! A second real S3 server: `MinIO`, which has versioning, default retention and policies, and its own error codes.

use std::fmt::Write;

use aws_lc_rs::digest::{SHA256, digest};

pub use crate::store_process::Reply;
use crate::{
    s3::{ACCESS_KEY, SECRET_KEY},
    store_process::{StoreProcess, installed, now, sign},
    waiting::until,
};

/// The release, as conda-forge names it.
pub const VERSION: &str = "2025.01.20.14.49.07";
/// The same release, as its Git tag.
pub const TAG: &str = "RELEASE.2025-01-20T14-49-07Z";
const REGION: &str = "us-east-1";

/// What a bucket does with deleted objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bucket {
    Plain,
    Versioned,
    /// Object lock is enabled, and writers choose what to lock.
    Locking,
    /// Every object is locked for a day.
    DefaultRetention,
}

/// A running server; dropping it kills the process.
pub struct Server(StoreProcess);

impl Server {
    /// Starts a server with one bucket, and waits until it answers.
    pub async fn with_bucket(name: &str, kind: Bucket) -> Self {
        let program = installed("minio/minio", "cargo xtask test");
        let server = Self(StoreProcess::start(&program, |minio, address, folder| {
            minio.args(["server", "--quiet", "--address", &address.to_string()]);
            minio.arg(folder.join("data"));
            minio.env("MINIO_ROOT_USER", ACCESS_KEY).env("MINIO_ROOT_PASSWORD", SECRET_KEY);
            minio.envs(
                ["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|it| (it, "off")),
            );
        }));
        let is_up = |reply: &Reply| reply.status == 200;
        until("MinIO answers", async || server.signed("s3", "GET /", &[], b"").filter(is_up)).await;
        server.create_bucket(name, kind);
        server
    }

    pub fn create_bucket(&self, name: &str, kind: Bucket) {
        let has_locks = matches!(kind, Bucket::Locking | Bucket::DefaultRetention);
        let lock = format!("x-amz-bucket-object-lock-enabled:{has_locks}");
        succeeded(self.signed("s3", &format!("PUT /{name}"), &[lock], b""));
        let (setting, xml) = match kind {
            Bucket::Plain | Bucket::Locking => return,
            Bucket::Versioned => (
                "versioning",
                "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
            ),
            Bucket::DefaultRetention => (
                "object-lock",
                "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                 <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>",
            ),
        };
        self.request(&format!("PUT /{name}?{setting}="), xml.as_bytes());
    }

    /// `http://ADDRESS:PORT`.
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.0.address)
    }

    /// The environment variables with credentials that have all permissions.
    pub fn environment(&self) -> [(&'static str, &'static str); 4] {
        [
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
            ("AWS_REGION", REGION),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]
    }

    /// The variables that replace those of [`Self::environment`] for credentials without one permission.
    pub fn credentials_without(&self, permission: &str) -> [(&'static str, String); 3] {
        let rule = |effect, action| {
            format!(
                r#"{{"Effect":"{effect}","Action":["{action}"],"Resource":["arn:aws:s3:::*"]}}"#
            )
        };
        let rules = [rule("Allow", "s3:*"), rule("Deny", permission)].join(",");
        let policy = format!(r#"{{"Version":"2012-10-17","Statement":[{rules}]}}"#);
        let form =
            format!("Action=AssumeRole&Version=2011-06-15&Policy={}", hex("%", policy.as_bytes()));
        let kind = "content-type:application/x-www-form-urlencoded".to_owned();
        let reply = succeeded(self.signed("sts", "POST /", &[kind], form.as_bytes()));
        [
            ("AWS_ACCESS_KEY_ID", "AccessKeyId"),
            ("AWS_SECRET_ACCESS_KEY", "SecretAccessKey"),
            ("AWS_SESSION_TOKEN", "SessionToken"),
        ]
        .map(|(variable, element)| (variable, elements(&reply.body, element).remove(0)))
    }

    /// Makes a request that must succeed, such as `GET /bucket?versions=`. The query must be sorted and encoded.
    pub fn request(&self, request: &str, body: &[u8]) -> Reply {
        succeeded(self.signed("s3", request, &[], body))
    }

    /// The first thousand visible keys of a bucket.
    pub fn keys(&self, bucket: &str) -> Vec<String> {
        elements(&self.request(&format!("GET /{bucket}?list-type=2"), b"").body, "Key")
    }

    /// Signs with Signature Version 4. `more` are headers in lower case, without a space after the colon.
    fn signed(&self, service: &str, request: &str, more: &[String], body: &[u8]) -> Option<Reply> {
        let hash = |bytes: &[u8]| hex("", digest(&SHA256, bytes).as_ref());
        let (time, payload) = (now().strftime("%Y%m%dT%H%M%SZ").to_string(), hash(body));
        let host = format!("host:{}", self.0.address);
        let own =
            [host.clone(), format!("x-amz-content-sha256:{payload}"), format!("x-amz-date:{time}")];
        let mut headers = [&own, more].concat();
        headers.sort();
        let names: Vec<_> = headers.iter().map(|it| it.split_once(':').unwrap().0).collect();
        let (names, lines) = (names.join(";"), headers.join("\n"));
        let (method, target) = request.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let canonical = format!("{method}\n{path}\n{query}\n{lines}\n\n{names}\n{payload}");
        let scope = format!("{}/{REGION}/{service}/aws4_request", &time[..8]);
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", hash(canonical.as_bytes()));
        let secret = format!("AWS4{SECRET_KEY}").into_bytes();
        let key = scope.split('/').fold(secret, |key, part| sign(&key, part));
        headers.retain(|header| *header != host);
        headers.push(format!(
            "authorization:AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, SignedHeaders={names}, Signature={}",
            hex("", &sign(&key, &text))
        ));
        self.0.ask(request, &headers, body)
    }
}

#[track_caller]
fn succeeded(reply: Option<Reply>) -> Reply {
    let reply = reply.expect("MinIO answers");
    assert!((200..300).contains(&reply.status), "{reply:?}");
    reply
}

/// The contents of the XML elements with this name.
fn elements(xml: &str, name: &str) -> Vec<String> {
    let content = |rest: &str| rest.split_once('<').unwrap().0.to_owned();
    xml.split(&format!("<{name}>")).skip(1).map(content).collect()
}

fn hex(before_each: &str, bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{before_each}{byte:02x}").unwrap();
        text
    })
}
