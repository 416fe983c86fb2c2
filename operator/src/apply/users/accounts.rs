//! Compares etcd's users and roles with the declared ones, and corrects them.
//!
//! Each declared user has one role, `declared:<username>`. That role is created first and deleted last, so it marks the
//! user as the operator's in etcd and in every backup.

use std::collections::BTreeSet;

use api::names::objects::DECLARED_ROLE as MARK;
use api::resources::spec::DeclaredUser;
use etcd::{Error, Grant, Login, MemberClient, ROOT, User};
use futures::{StreamExt, TryStreamExt, stream};

use crate::certificates::logins::Usernames;

/// etcd hashes a password on one CPU, and has other clients to serve.
const PARALLEL: usize = 4;

/// A user as it should be.
pub struct Account {
    pub user: User,
    role: String,
    grants: Vec<Grant>,
}

impl Account {
    pub fn new(user: User, declared: &DeclaredUser) -> Self {
        let prefixes: BTreeSet<_> = declared.read_write.iter().chain(&declared.read).collect();
        let grants =
            prefixes.into_iter().map(|it| Grant::prefix(it, declared.read_write.contains(it)));
        Self { role: format!("{MARK}{}", user.name()), grants: grants.collect(), user }
    }

    /// The cluster's own client has no mark, because it stays without its entry.
    pub fn of_own_client(user: User, declared: &DeclaredUser) -> Self {
        Self { role: user.name().to_owned(), ..Self::new(user, declared) }
    }
}

/// The names in etcd.
pub struct Names {
    users: BTreeSet<String>,
    roles: BTreeSet<String>,
}

impl Names {
    pub async fn read(member: &MemberClient) -> Result<Self, Error> {
        let (users, roles) = (member.user_names().await?, member.role_names().await?);
        Ok(Self { users: users.into_iter().collect(), roles: roles.into_iter().collect() })
    }

    pub fn has_user(&self, name: &str) -> bool {
        self.users.contains(name)
    }

    /// No role can mark root or the cluster's `own` client.
    pub fn usernames(&self, own: &str) -> Usernames {
        let marked = self.roles.iter().filter_map(|role| role.strip_prefix(MARK));
        let marked: BTreeSet<_> =
            marked.filter(|name| ![ROOT, own].contains(name)).map(str::to_owned).collect();
        Usernames { by_hand: &self.users - &marked, marked }
    }
}

/// How one user differs from its account.
struct Repair<'a> {
    account: &'a Account,
    needs_password: bool,
    roles: Vec<String>,
    missing: Vec<&'a Grant>,
    extra: Vec<Grant>,
    /// Whether it can read a key that it should not.
    reads_too_much: bool,
}

impl<'a> Repair<'a> {
    async fn find(
        member: &MemberClient,
        names: &Names,
        account: &'a Account,
        accepted: &[User],
    ) -> Result<Self, Error> {
        let Account { user, role, grants: wanted } = account;
        let exists = names.has_user(user.name());
        let roles =
            if exists { member.roles(user.name()).await?.unwrap_or_default() } else { Vec::new() };
        let grants =
            if names.roles.contains(role) { member.grants(role).await? } else { Vec::new() };
        let is_beyond = |grant: &Grant| wanted.iter().all(|prefix| grant.reads_beyond(prefix));
        let mut reads_too_much = grants.iter().any(is_beyond);
        for other in roles.iter().filter(|other| *other != role) {
            reads_too_much = reads_too_much
                || other == ROOT
                || member.grants(other).await?.iter().any(is_beyond);
        }
        // etcd can hold several permissions for one range, and a grant replaces only the first.
        let is_extra = |grant: &&Grant| {
            [wanted, &grants]
                .iter()
                .any(|all| all.iter().filter(|it| it.has_range_of(grant)).count() != 1)
        };
        let mut extra: Vec<_> = grants.iter().filter(is_extra).cloned().collect();
        extra.sort_by(|one, other| (&one.key, &one.range_end).cmp(&(&other.key, &other.range_end)));
        extra.dedup_by(|one, other| one.has_range_of(other));
        let is_missing = |grant: &&Grant| {
            !grants.contains(grant) || extra.iter().any(|it| it.has_range_of(grant))
        };
        let missing = wanted.iter().filter(is_missing).collect();
        let needs_password =
            !exists || !accepted.contains(user) && member.try_login(user).await? == Login::Refused;
        Ok(Self { account, needs_password, roles, missing, extra, reads_too_much })
    }

    fn is_needed(&self) -> bool {
        let has_its_role = self.roles == [self.account.role.as_str()];
        self.needs_password || !has_its_role || !self.missing.is_empty() || !self.extra.is_empty()
    }

    async fn apply(&self, member: &MemberClient, names: &Names) -> Result<(), Error> {
        let (Account { user, role, .. }, name) = (self.account, self.account.user.name());
        if !names.roles.contains(role) {
            member.add_role(role).await?;
        }
        for grant in &self.extra {
            member.revoke(role, grant).await?;
        }
        for grant in &self.missing {
            member.grant(role, grant).await?;
        }
        let mut roles = self.roles.as_slice();
        if self.needs_password {
            member.set_user(user).await?;
            // A user that was added without a password cannot get one.
            if names.has_user(name) && member.try_login(user).await? == Login::Refused {
                member.delete_user(name).await?;
                member.set_user(user).await?;
                roles = &[];
            }
        }
        if !roles.contains(role) {
            member.grant_role(name, role).await?;
        }
        for other in roles.iter().filter(|other| *other != role) {
            member.revoke_role(name, other).await?;
        }
        Ok(())
    }
}

/// All that has to change in etcd.
pub struct Changes<'a> {
    names: &'a Names,
    /// Marked users without an account.
    unwanted: Vec<String>,
    repairs: Vec<Repair<'a>>,
}

impl<'a> Changes<'a> {
    /// Only reads, because etcd repeats a login for as long as users change. `accepted` passwords are not checked.
    pub async fn find(
        member: &MemberClient,
        (names, mut marked): (&'a Names, BTreeSet<String>),
        accounts: &'a [Account],
        accepted: &[User],
    ) -> Result<Self, Error> {
        marked.retain(|name| accounts.iter().all(|it| it.user.name() != name));
        let finding: Vec<_> =
            accounts.iter().map(|it| Repair::find(member, names, it, accepted)).collect();
        let mut repairs: Vec<_> =
            stream::iter(finding).buffer_unordered(PARALLEL).try_collect().await?;
        repairs.retain(Repair::is_needed);
        Ok(Self { names, unwanted: marked.into_iter().collect(), repairs })
    }

    pub fn is_empty(&self) -> bool {
        self.unwanted.is_empty() && self.repairs.is_empty()
    }

    /// Whether a declared user loses the right to read a key. etcd checks that only when a watch begins.
    pub fn ends_reading(&self) -> bool {
        let is_narrowed = |it: &Repair<'_>| it.reads_too_much && it.account.role.starts_with(MARK);
        !self.unwanted.is_empty() || self.repairs.iter().any(is_narrowed)
    }

    pub async fn apply(&self, member: &MemberClient) -> Result<(), Error> {
        for name in &self.unwanted {
            if self.names.has_user(name) {
                member.delete_user(name).await?;
            }
            if let Some(role) = self.names.roles.get(&format!("{MARK}{name}")) {
                member.delete_role(role).await?;
            }
        }
        let applying: Vec<_> = self.repairs.iter().map(|it| it.apply(member, self.names)).collect();
        stream::iter(applying).buffer_unordered(PARALLEL).try_collect().await
    }
}

/// Gives a user this password, if it exists and has another. Returns whether it did.
pub async fn update_password(member: &MemberClient, user: &User) -> Result<bool, Error> {
    let is_other = member.try_login(user).await? == Login::Refused
        && member.roles(user.name()).await?.is_some();
    if is_other {
        member.set_user(user).await?;
    }
    Ok(is_other)
}

#[cfg(test)]
mod tests;
