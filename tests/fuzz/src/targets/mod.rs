//! The fuzz targets. Each takes any bytes, and panics if a parser breaks one of its promises.

#[cfg(any(test, feature = "all-targets"))]
mod at_rest;
#[cfg(any(test, feature = "all-targets"))]
mod gzip;
#[cfg(any(test, feature = "all-targets"))]
mod inflate;
#[cfg(any(test, feature = "all-targets"))]
mod log;
#[cfg(any(test, feature = "all-targets"))]
mod manifest;
#[cfg(any(test, feature = "all-targets"))]
mod object;
mod snapshot;
#[cfg(any(test, feature = "all-targets"))]
mod text;
#[cfg(any(test, feature = "all-targets"))]
mod unpack;

pub(crate) type Target = fn(&[u8]);

/// Each name is also a folder in `seeds`.
pub(crate) const ALL: &[(&str, Target)] = &[
    #[cfg(any(test, feature = "all-targets"))]
    ("at-rest", at_rest::value),
    #[cfg(any(test, feature = "all-targets"))]
    ("at-rest-config", at_rest::configuration),
    #[cfg(any(test, feature = "all-targets"))]
    ("gzip", gzip::run),
    #[cfg(any(test, feature = "all-targets"))]
    ("inflate", inflate::run),
    #[cfg(any(test, feature = "all-targets"))]
    ("log", log::run),
    #[cfg(any(test, feature = "all-targets"))]
    ("manifest", manifest::run),
    #[cfg(any(test, feature = "all-targets"))]
    ("object", object::run),
    ("snapshot", snapshot::run),
    #[cfg(any(test, feature = "all-targets"))]
    ("text", text::run),
    #[cfg(any(test, feature = "all-targets"))]
    ("unpack", unpack::run),
];
