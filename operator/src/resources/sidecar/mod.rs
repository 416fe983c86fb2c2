//! The objects of a cluster's backup sidecar and of its restore server. Pure.

pub mod config;
pub mod container;
pub mod deployment;
pub mod mode;
pub mod proxy;
pub mod service;
pub mod store;
#[cfg(test)]
pub(crate) mod tests;
pub mod volume;
pub mod volumes;

#[cfg(test)]
use crate::resources::sidecar::config::{config_map, restore_config_map};
#[cfg(test)]
use crate::resources::sidecar::deployment::{RestartTriggers, deployment};
#[cfg(test)]
use crate::resources::sidecar::mode::{SidecarMode, SourceVolume};
#[cfg(test)]
use crate::resources::sidecar::service::service;
#[cfg(test)]
use crate::resources::sidecar::volume::claim;

pub(crate) const CONFIG_KEY: &str = "config.json";
