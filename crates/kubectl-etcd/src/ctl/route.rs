//! Chooses where etcdctl runs, and with which credentials. Pure.

use super::command::Command;

/// What a member's client port serves. During a change of TLS, that differs from the spec and between members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Port {
    pub serves_plain: bool,
    pub serves_tls: bool,
    /// With `TLS.auto`, the pod has a client certificate. It names no user.
    pub has_client_pair: bool,
}

/// Whether etcd's authentication is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    NotNeeded,
    Needed,
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub port: Port,
    pub login: Login,
    /// Whether the spec gives the operator a client certificate.
    pub has_certificate: bool,
    pub lacks_quorum: bool,
    pub is_before_3_6: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Pod,
    Local {
        /// With the operator's certificate.
        uses_tls: bool,
        /// Applies unless that certificate is root's.
        password: Password,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Password {
    Unused,
    /// If root's Secret exists.
    IfStored,
    Required,
}

pub(super) fn choose(command: &Command<'_>, facts: Facts) -> Route {
    let Facts { port, login, has_certificate, lacks_quorum, is_before_3_6 } = facts;
    let is_open = login == Login::NotNeeded;
    let is_too_old = is_before_3_6 && command.needs_3_6();
    let reaches_all = port.has_client_pair || !(port.serves_tls && command.visits_all_members());
    if is_open && reaches_all && !is_too_old && !command.must_run_locally() {
        return Route::Pod;
    }
    let certificate_helps = has_certificate && (!is_open || command.visits_all_members());
    // A login waits for a quorum even if authentication is off, so a password is never sent needlessly.
    let password = match login {
        _ if command.has_own_login() => Password::Unused,
        Login::Needed => Password::Required,
        Login::Unknown if !lacks_quorum => Password::IfStored,
        Login::Unknown | Login::NotNeeded => Password::Unused,
    };
    Route::Local {
        uses_tls: port.serves_tls && (!port.serves_plain || certificate_helps),
        password,
    }
}

#[cfg(test)]
mod tests {
    use super::Login::{Needed, NotNeeded, Unknown};
    use super::Password::{IfStored, Required, Unused};
    use super::*;

    const PLAIN: Port = Port { serves_plain: true, serves_tls: false, has_client_pair: false };
    const AUTO: Port = Port { serves_plain: false, serves_tls: true, has_client_pair: true };
    const STATIC: Port = Port { has_client_pair: false, ..AUTO };
    const PLAIN_AND_AUTO: Port = Port { serves_plain: true, ..AUTO };
    const PLAIN_AND_STATIC: Port = Port { serves_plain: true, ..STATIC };

    fn facts(port: Port, login: Login) -> Facts {
        let has_certificate = port.serves_tls;
        Facts { port, login, has_certificate, lacks_quorum: false, is_before_3_6: false }
    }

    #[test]
    fn each_kind_of_cluster_has_its_route() {
        let plain = |password| Route::Local { uses_tls: false, password };
        let tls = |password| Route::Local { uses_tls: true, password };
        let (save, list) = ("snapshot save a.db", "member list --consistency=s");
        for (line, facts, expected) in [
            ("get a", facts(PLAIN, NotNeeded), Route::Pod),
            ("get a", facts(AUTO, NotNeeded), Route::Pod),
            ("get a", facts(PLAIN_AND_AUTO, NotNeeded), Route::Pod),
            ("get a", facts(PLAIN_AND_STATIC, NotNeeded), Route::Pod),
            ("get a", facts(PLAIN, Needed), plain(Required)),
            ("get a", facts(AUTO, Needed), tls(Required)),
            ("get a", facts(PLAIN_AND_AUTO, Needed), tls(Required)),
            ("get a", facts(STATIC, Unknown), tls(IfStored)),
            ("get a", Facts { lacks_quorum: true, ..facts(STATIC, Unknown) }, tls(Unused)),
            // TLS is being turned on, and then off.
            ("get a", Facts { has_certificate: true, ..facts(PLAIN, Needed) }, plain(Required)),
            (
                "get a",
                Facts { has_certificate: false, ..facts(PLAIN_AND_AUTO, Needed) },
                plain(Required),
            ),
            ("--user=app get a", facts(PLAIN, Needed), plain(Unused)),
            ("defrag --cluster", facts(PLAIN, NotNeeded), Route::Pod),
            ("defrag --cluster", facts(AUTO, NotNeeded), Route::Pod),
            ("defrag --cluster", facts(PLAIN_AND_STATIC, NotNeeded), tls(Unused)),
            (save, facts(PLAIN, NotNeeded), plain(Unused)),
            (save, facts(AUTO, NotNeeded), tls(Unused)),
            (save, facts(PLAIN_AND_STATIC, NotNeeded), plain(Unused)),
            (list, facts(PLAIN, NotNeeded), Route::Pod),
            (list, Facts { is_before_3_6: true, ..facts(PLAIN, NotNeeded) }, plain(Unused)),
        ] {
            let args: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(choose(&Command::parse(&args), facts), expected, "{line}: {facts:?}");
        }
    }
}
