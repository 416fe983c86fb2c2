//! `serve --standalone`.

mod failures;
mod newcomers;
mod process;
mod proof;
mod restarts;
mod restores;
mod unknown;
