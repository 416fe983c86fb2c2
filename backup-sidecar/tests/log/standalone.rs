//! `serve --standalone`.

mod failures;
mod newcomers;
mod process;
mod proof;
mod restores;
mod unknown;
