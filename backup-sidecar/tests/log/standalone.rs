//! `serve --standalone`.

mod failures;
mod newcomers;
mod policy;
mod process;
mod proof;
mod restarts;
mod restores;
mod unknown;
