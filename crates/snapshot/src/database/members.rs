//! The members that a database lists, read without its keys.

use super::{
    Database,
    walk::{Reason, Visit},
};
use crate::{
    contents::Member,
    error::{Error, Result},
    facts::Facts,
    source::ReadAt,
};

/// The members, in the order of their IDs.
pub fn members<S: ReadAt>(database: &Database<S>) -> Result<Vec<Member>> {
    Ok(database.walk(MembersBucket::default())?.0.into_members())
}

#[derive(Default)]
struct MembersBucket(Facts);

impl Visit for MembersBucket {
    type Error = Error;

    fn bucket(&mut self, _name: &[u8]) -> Result<()> {
        Ok(())
    }

    fn is_wanted(&self, name: &[u8]) -> bool {
        name == b"members"
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Reason> {
        Ok(self.0.take("members", key, value)?)
    }
}
