//! Lists etcd's users and roles. Only root may, and etcd returns no passwords.

use etcd_client::Permission;

use crate::client::MemberClient;
use crate::error::Error;

/// What a role may do with a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// As in `authpb.Permission`: 0 is read, 1 is write, and 2 is both.
    pub kind: i32,
    /// The first key.
    pub key: Vec<u8>,
    /// The key after the last one. Empty for a single key.
    pub range_end: Vec<u8>,
}

impl MemberClient {
    /// The names of all users.
    pub async fn user_names(&self) -> Result<Vec<String>, Error> {
        let mut client = self.with_leader.auth_client();
        let found = self.call("user list", self.timeouts.change, client.user_list()).await?;
        Ok(found.users().to_vec())
    }

    /// The names of all roles.
    pub async fn role_names(&self) -> Result<Vec<String>, Error> {
        let mut client = self.with_leader.auth_client();
        let found = self.call("role list", self.timeouts.change, client.role_list()).await?;
        Ok(found.roles().to_vec())
    }

    /// The permissions of a role.
    pub async fn grants(&self, role: &str) -> Result<Vec<Grant>, Error> {
        let mut client = self.with_leader.auth_client();
        let found = self.call("role get", self.timeouts.change, client.role_get(role)).await?;
        let grant = |one: &Permission| Grant {
            kind: one.get_type(),
            key: one.key().to_vec(),
            range_end: one.range_end().to_vec(),
        };
        Ok(found.permissions().iter().map(grant).collect())
    }
}
