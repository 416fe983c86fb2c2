//! The users and roles in a database. The values are `User` and `Role` of etcd's `api/authpb/auth.proto`.

use prost::Message;

use super::{
    Database,
    walk::{Reason, Visit, Walk},
};
use crate::{
    error::{Error as E, Result},
    source::ReadAt,
};

const USERS: &[u8] = b"authUsers";
const ROLES: &[u8] = b"authRoles";

/// All users and roles, without passwords.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accounts {
    /// The name of each user, and its roles.
    pub users: Vec<(String, Vec<String>)>,
    /// The name of each role, and its permissions.
    pub roles: Vec<(String, Vec<Grant>)>,
}

/// What a role may do with a range of keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Grant {
    /// 0 is read, 1 is write, and 2 is both.
    #[prost(int32, tag = "1")]
    pub kind: i32,
    /// The first key.
    #[prost(bytes = "vec", tag = "2")]
    pub key: Vec<u8>,
    /// The key after the last one. Empty for a single key.
    #[prost(bytes = "vec", tag = "3")]
    pub range_end: Vec<u8>,
}

#[derive(Message)]
struct User {
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
}

#[derive(Message)]
struct Role {
    #[prost(message, repeated, tag = "2")]
    grants: Vec<Grant>,
}

impl<S: ReadAt> Database<S> {
    /// The users and roles in the database.
    pub fn accounts(&self) -> Result<Accounts> {
        Ok(Walk::new(self, AccountCollector::default()).run()?.accounts)
    }
}

#[derive(Default)]
struct AccountCollector {
    is_in_users: bool,
    accounts: Accounts,
}

impl Visit for AccountCollector {
    type Error = crate::error::Error;

    fn bucket(&mut self, name: &[u8]) -> Result<()> {
        self.is_in_users = name == USERS;
        Ok(())
    }

    fn is_wanted(&self, name: &[u8]) -> bool {
        name == USERS || name == ROLES
    }

    fn entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), Reason> {
        let name = String::from_utf8_lossy(key).into_owned();
        let unread = |bucket| E::Entry { bucket, key: format!("{} bytes", key.len()) };
        if self.is_in_users {
            let user = User::decode(value).map_err(|_| unread("authUsers"))?;
            self.accounts.users.push((name, user.roles));
        } else {
            let role = Role::decode(value).map_err(|_| unread("authRoles"))?;
            self.accounts.roles.push((name, role.grants));
        }
        Ok(())
    }
}
