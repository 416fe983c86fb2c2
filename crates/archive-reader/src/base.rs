//! Small parts that the other layers share. None of them reads an archive.

pub(crate) mod cluster_name;
pub(crate) mod error;
pub(crate) mod external_sort;
pub(crate) mod key;
pub(crate) mod revision_jump;
pub(crate) mod scratch_folder;
pub(crate) mod time;
