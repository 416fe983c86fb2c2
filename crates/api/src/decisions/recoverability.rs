//! Decides whether a recovery would work now.
//!
//! `judge` is the entry point, and `case` is its input: the sidecar's status, and the `facts` that only the caller
//! knows. It applies the `rules` about the stored data and the `limits` on its age. Each broken one is a `gap`.

#[doc(hidden)]
pub(crate) mod case;
pub(crate) mod facts;
pub(crate) mod gap;
#[doc(hidden)]
pub(crate) mod judge;
#[doc(hidden)]
pub(crate) mod limits;
pub(crate) mod rules;
mod sidecar_limits;
mod standalone_limits;
pub(crate) mod timing;
