//! The API with real TLS on loopback, a scheduler and a store in memory.

mod backups;
mod fixture;
mod health;
mod legacy;
mod limits;
mod orders;
mod survey;
mod tls;
mod unreadable;
