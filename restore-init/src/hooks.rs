//! The small commands that other containers of a member's pod run.

pub(crate) mod etcd_version;
pub(crate) mod install;
pub(crate) mod pre_stop;
pub(crate) mod without_proxy;
