//! The release of this build. The CRDs, the operator, the sidecar and restore-init must be of one release.

/// The version that all binaries and CRDs of this build have.
pub const CURRENT: &str = env!("CARGO_PKG_VERSION");

/// Names a reported release for a message. Releases up to 0.1.2 report none.
pub fn name(reported: Option<&str>) -> &str {
    reported.unwrap_or("0.1.2 or earlier")
}

/// The title of a CRD's schema, such as `Cluster 1.2.3`.
///
/// An annotation could be read only with a right on CRDs. The schema is in Kubernetes' `OpenAPI` document, which every
/// client may read.
pub fn schema_title(kind: &str) -> String {
    format!("{kind} {CURRENT}")
}

/// The release in a [`schema_title`] of this kind.
pub fn in_schema_title<'a>(title: &'a str, kind: &str) -> Option<&'a str> {
    title.strip_prefix(kind)?.strip_prefix(' ')
}
