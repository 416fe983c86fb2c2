//! Switches etcd's authentication on and off, and sets the users that this needs.
//!
//! Every call can be repeated: a call succeeds if its change has already been made.

use etcd_client::Permission;

use crate::client::MemberClient;
use crate::error::{Error, note_unknown_outcome};
use crate::user::{NOT_ENABLED, User};

/// The user and the role that may do everything.
pub const ROOT: &str = "root";

/// The beginning of etcd's answer to a wrong name or password.
const REFUSED: &str = "authentication failed";

/// etcd's answer to a name and a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Login {
    /// The name and the password are correct.
    Accepted,
    /// The name or the password is wrong, or the user has no password.
    Refused,
    /// Authentication is off, so etcd does not check the name and the password.
    Off,
}

/// The kind of token that a member issues for a password.
#[derive(Clone, PartialEq, Eq)]
pub enum Token {
    /// A random text that every member remembers.
    Simple,
    /// A JSON Web Token: header, claims and signature, separated by dots. It grants the user's access, so never log it.
    Jwt(String),
}

impl MemberClient {
    /// Logs in, and returns the token that this member issues. The call does not change the user of the connection.
    pub async fn token(&self, user: &User) -> Result<Token, Error> {
        let mut client = self.with_leader.auth_client();
        let asking = client.authenticate(user.name.clone(), user.password.clone());
        let answer = self.call("authenticate", self.timeouts.change, asking).await?;
        // A simple token has one dot, before the index of its login.
        let is_jwt = answer.token().matches('.').count() == 2;
        Ok(if is_jwt { Token::Jwt(answer.token().to_owned()) } else { Token::Simple })
    }

    /// The roles of a user; `None` if there is no such user.
    pub async fn roles(&self, user: &str) -> Result<Option<Vec<String>>, Error> {
        let mut client = self.with_leader.auth_client();
        match self.call("user get", self.timeouts.change, client.user_get(user)).await {
            Ok(found) => Ok(Some(found.roles().to_vec())),
            Err(Error::AuthRequired(text)) if text == "user name not found" => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether a user exists and may read or write at least one key.
    pub async fn has_permissions(&self, user: &str) -> Result<bool, Error> {
        let mut client = self.with_leader.auth_client();
        for role in self.roles(user).await?.unwrap_or_default() {
            if role == ROOT {
                return Ok(true);
            }
            let found = self.call("role get", self.timeouts.change, client.role_get(role)).await?;
            if !found.permissions().is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether etcd accepts this user with this password. The call does not change the user of the connection.
    pub async fn try_login(&self, user: &User) -> Result<Login, Error> {
        let mut client = self.with_leader.auth_client();
        let asking = client.authenticate(user.name.clone(), user.password.clone());
        match self.call("authenticate", self.timeouts.change, asking).await {
            Ok(_) => Ok(Login::Accepted),
            Err(Error::AuthRequired(text)) if text.starts_with(REFUSED) => Ok(Login::Refused),
            Err(error) if is(&error, NOT_ENABLED) => Ok(Login::Off),
            Err(error) => Err(error),
        }
    }

    /// Adds a user with this password. A user that exists gets the password, and keeps its roles.
    pub async fn set_user(&self, user: &User) -> Result<(), Error> {
        let User { name, password } = user;
        let mut client = self.with_leader.auth_client();
        let adding = client.user_add(name.clone(), password.clone(), None);
        match self.call("user add", self.timeouts.change, adding).await {
            Err(error) if is(&error, "user name already exists") => {}
            added => return added.map(drop).map_err(note_unknown_outcome),
        }
        let changing = client.user_change_password(name.clone(), password.clone());
        self.change("user passwd", changing).await
    }

    /// Gives a role to a user.
    ///
    /// Add root and grant its role before changing any other user, or etcd 3.5 may later refuse root's calls. Its lookup
    /// of a user reads one entry past the end of the buffer of uncommitted changes (`bucketBuffer.Range` in
    /// `server/mvcc/backend/tx_buffer.go`; 3.6 checks the bound), and can find root there without its role. That lasts
    /// from a change of another user until the next commit, 100 ms by default. If root comes first, the grant
    /// overwrites that entry.
    pub async fn grant_role(&self, user: &str, role: &str) -> Result<(), Error> {
        let mut client = self.with_leader.auth_client();
        let granting = client.user_grant_role(user, role);
        self.change("user grant-role", granting).await
    }

    /// Takes a role away from a user who has it.
    pub async fn revoke_role(&self, user: &str, role: &str) -> Result<(), Error> {
        let mut client = self.with_leader.auth_client();
        let revoking = client.user_revoke_role(user, role);
        match self.call("user revoke-role", self.timeouts.change, revoking).await {
            Err(error) if !is(&error, "role is not granted to the user") => {
                Err(note_unknown_outcome(error))
            }
            _ => Ok(()),
        }
    }

    /// Lets a user without a role read and write all keys, through a role with the user's name. A user that already has
    /// a role is not changed. If the role with the user's name already has permissions, the role keeps exactly those.
    pub async fn grant_keys(&self, user: &str) -> Result<(), Error> {
        let mut client = self.with_leader.auth_client();
        let limit = self.timeouts.change;
        let found = self.call("user get", limit, client.user_get(user)).await?;
        if !found.roles().is_empty() {
            return Ok(());
        }
        match self.call("role add", limit, client.role_add(user)).await {
            Err(error) if !is(&error, "role name already exists") => {
                return Err(note_unknown_outcome(error));
            }
            _ => {}
        }
        if self.call("role get", limit, client.role_get(user)).await?.permissions().is_empty() {
            let all = Permission::read_write("").with_all_keys();
            let granting = client.role_grant_permission(user, all);
            self.call("role grant-permission", limit, granting)
                .await
                .map_err(note_unknown_outcome)?;
        }
        self.grant_role(user, user).await
    }

    /// Switches authentication on. The user root must have the role root.
    pub async fn enable_authentication(&self) -> Result<(), Error> {
        let mut client = self.with_leader.auth_client();
        let enabling = client.auth_enable();
        self.change("auth enable", enabling).await
    }

    /// Switches authentication off. Users and roles stay.
    pub async fn disable_authentication(&self) -> Result<(), Error> {
        let mut client = self.with_leader.auth_client();
        let disabling = client.auth_disable();
        self.change("auth disable", disabling).await
    }
}

fn is(error: &Error, text: &str) -> bool {
    matches!(error, Error::Other { message, .. } if message == text)
}
