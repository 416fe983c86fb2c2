//! Lists and changes etcd's users and roles. Only root may, and etcd returns no passwords.

use etcd_client::{Permission, PermissionType, RoleRevokePermissionOptions};

use crate::client::MemberClient;
use crate::error::{Error, note_unknown_outcome};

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

impl Grant {
    /// Allows reading, and perhaps writing, the keys with this prefix.
    pub fn prefix(prefix: &str, may_write: bool) -> Self {
        let kind = if may_write { PermissionType::Readwrite } else { PermissionType::Read };
        let mut range_end = prefix.as_bytes().to_vec();
        // UTF-8 never has the byte 0xff.
        if let Some(last) = range_end.last_mut() {
            *last += 1;
        }
        Self { kind: kind as i32, key: prefix.into(), range_end }
    }

    /// Whether both are for the same keys.
    pub fn has_range_of(&self, other: &Self) -> bool {
        self.key == other.key && self.range_end == other.range_end
    }

    /// Whether it allows reading a key that is not in the range of `prefix`.
    pub fn reads_beyond(&self, prefix: &Self) -> bool {
        let ends_later = match self.range_end.as_slice() {
            [] => self.key >= prefix.range_end,
            // All keys from the first one on.
            [0] => true,
            end => *end > *prefix.range_end,
        };
        self.kind != PermissionType::Write as i32 && (self.key < prefix.key || ends_later)
    }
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

    /// Adds a role without permissions.
    pub async fn add_role(&self, role: &str) -> Result<(), Error> {
        self.change("role add", self.with_leader.auth_client().role_add(role)).await
    }

    /// Deletes a role, and takes it away from its users.
    pub async fn delete_role(&self, role: &str) -> Result<(), Error> {
        self.change("role delete", self.with_leader.auth_client().role_delete(role)).await
    }

    /// Deletes a user. Its open watches continue.
    pub async fn delete_user(&self, user: &str) -> Result<(), Error> {
        self.change("user delete", self.with_leader.auth_client().user_delete(user)).await
    }

    /// Gives a permission to a role. It replaces the one for the same keys.
    pub async fn grant(&self, role: &str, grant: &Grant) -> Result<(), Error> {
        let kind = PermissionType::try_from(grant.kind).unwrap_or(PermissionType::Read);
        let permission =
            Permission::new(kind, grant.key.clone()).with_range_end(grant.range_end.clone());
        let mut client = self.with_leader.auth_client();
        self.change("role grant-permission", client.role_grant_permission(role, permission)).await
    }

    /// Takes all permissions for exactly these keys away from a role.
    pub async fn revoke(&self, role: &str, grant: &Grant) -> Result<(), Error> {
        let range = RoleRevokePermissionOptions::new().with_range_end(grant.range_end.clone());
        let mut client = self.with_leader.auth_client();
        let revoking = client.role_revoke_permission(role, grant.key.clone(), Some(range));
        self.change("role revoke-permission", revoking).await
    }

    pub(crate) async fn change<T>(
        &self,
        what: &'static str,
        call: impl Future<Output = Result<T, etcd_client::Error>>,
    ) -> Result<(), Error> {
        self.call(what, self.timeouts.change, call).await.map(drop).map_err(note_unknown_outcome)
    }
}
