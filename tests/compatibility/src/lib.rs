//! Compares the public interface of a checkout with the lists of what releases had.
//! See docs/development.md#compatibility.
//!
//! - `lists/` has one line for each CRD path, type, default and rule, and for each flag, variable, route, metric and
//!   public item with its signature. The lines are read from `deploy/crds` and the source. No line may disappear, and
//!   no exhaustive released type may grow.
//! - `tests/programs/` has one program per release that uses the crates. Checksums keep these programs and the lists of
//!   releases from being edited.
//!
//! The lists do not cover exit codes, computed object names, `Send` and `Sync`, the crate `tests`, or the methods of
//! types that a crate returns but does not export.
//!
//! # When an exhaustive released type must grow
//!
//! Move the type, and the exhaustive types that contain it, unchanged into `compat`, and keep their released paths. Put
//! non-exhaustive copies in their place, with `Default` or a constructor, and export them under a new path. Use only the
//! copies in the binaries and the CRDs. Test that the released types still read today's JSON, and say in
//! docs/compatibility.md that writing a whole object through them drops newer fields.

mod calls;
mod crds;
mod exports;
mod flags;
mod folder;
mod growth;
mod items;
mod lists;
mod metrics;
mod source;
mod surface;
mod text;

pub use lists::Lists;
pub use metrics::metrics_table;
