//! Warns that results cannot be stored.

use std::sync::Once;

use crate::terminal::output;

/// Warns only once, because a store that refuses one result usually refuses all.
pub(super) fn warn_of_unrecorded(error: &archive::Error) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        let why = archive_reader::why_unwritten(error);
        output::warn(format!("cannot store the results, so `list` will not show them: {why}"));
    });
}
