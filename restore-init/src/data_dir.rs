//! Turns a database file into a data directory, which appears complete or not at all.

pub(crate) mod alarms;
pub(crate) mod child_process;
pub(crate) mod etcdutl;
pub(crate) mod fsync;
pub(crate) mod marker;
pub(crate) mod member;
pub(crate) mod workspace;
