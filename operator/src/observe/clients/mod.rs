//! How clients reach etcd, and who may log in.

pub mod client_access;
pub mod client_service;
pub mod declared_users;
pub mod foreign_services;
pub mod known_user;
pub mod last_authentication;
