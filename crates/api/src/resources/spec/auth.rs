//! Authentication: whether it is on, the etcd user of the operator, and the users of applications.

use serde::{Deserialize, Serialize};

#[cfg(feature = "crd")]
use crate::resources::rules;

/// Authentication in etcd, and its users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct AuthPolicy {
    /// True: the operator turns authentication on. Clients then need the certificate, or the user and password, in the
    /// Secret CLUSTER-connection. A change from true to false turns it off. If unset, the operator does not change it.
    ///
    /// In a new or restored cluster, authentication is on before any Service leads to a member. In a running or joined
    /// one, it is turned on once all members are healthy.
    ///
    /// The clients' user is CLUSTER-client. After a restore under another name, it gets the roles of OLDNAME-client.
    /// If the source had authentication but no such user, it gets no role. If the data already has a user of the new
    /// name, that user loses the roles that the old one lacks, provided that this field is set within an hour of the
    /// restore.
    ///
    /// If authentication was already on, as after a migration, the operator takes a backup so that a recovery has the
    /// clients' user. The condition AuthReady waits for that backup, unless backups are suspended or failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,

    /// Secret of type kubernetes.io/basic-auth with the name and password of etcd's user root. Not needed with
    /// TLS.auto, whose certificates log in as root. With enabled, the operator creates a missing Secret, unless both
    /// this field and restore.ifNoBackup are set. The default name is CLUSTER-root.
    ///
    /// An existing password is used, and the Secret outlives the cluster. Without TLS.auto, keep this field until
    /// authentication is off. A restored etcd has the passwords of its backup, so the operator orders a backup once
    /// etcd accepts a new password in the Secret that it logs in with. While backups are suspended, take one
    /// yourself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 253), extend("x-kubernetes-validations" = rules::SECRET_NAME))
    )]
    pub root_secret: Option<String>,

    /// The users of applications, at most 250. Each gets the Secret CLUSTER-user-NAME, with the keys of
    /// CLUSTER-connection. Needs enabled: true.
    ///
    /// The operator corrects their permissions and passwords, also after a restore. If you remove an entry, it deletes
    /// the user and its Secret. An entry named CLUSTER-client sets the permissions of the user in CLUSTER-connection,
    /// which stay if you remove that entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(extend(
            "maxItems" = 250,
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["name"],
            "x-kubernetes-validations" = rules::USERS
        ))
    )]
    pub users: Vec<DeclaredUser>,
}

/// A user of etcd, and the keys that it may use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub struct DeclaredUser {
    /// Its name. In etcd it gets a suffix when it is rotated, or removed and added again.
    #[cfg_attr(
        feature = "crd",
        schemars(length(max = 55), extend("x-kubernetes-validations" = rules::USER_NAME))
    )]
    pub name: String,

    /// The prefixes of the keys that it may read and write. All users together may have 1000 prefixes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(
            length(max = 32),
            inner(length(max = 200)),
            extend("x-kubernetes-validations" = rules::PREFIXES)
        )
    )]
    pub read_write: Vec<String>,

    /// The prefixes of the keys that it may only read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(
        feature = "crd",
        schemars(
            length(max = 32),
            inner(length(max = 200)),
            extend("x-kubernetes-validations" = rules::PREFIXES)
        )
    )]
    pub read: Vec<String>,
}
