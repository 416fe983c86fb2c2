//! `users`: prints the users and roles of a backup or of the running etcd, for the preview of `kubectl etcd restore`.

use api::sidecar_protocol::users::UsersAndRoles;
use archive_reader::{Target, input, show_key};
use etcd::Window;

use crate::flags::args::{EtcdArgs, ScopeArgs, SourceArgs};
use crate::members::EtcdConnection;
use crate::members::choice::{self, Purpose};
use crate::reading::moment::{ChoiceArgs, blocking};
use crate::reading::opened::Opened;
use crate::terminal::output;

#[derive(Debug, clap::Args)]
pub(crate) struct UsersArgs {
    /// The moment whose restore would bring these users. Without it and without --file, the running etcd is read
    #[arg(long, value_name = "MOMENT", value_parser = input::moment)]
    pub at: Option<Target>,

    #[command(flatten)]
    pub choice: ChoiceArgs,
    #[command(flatten)]
    pub etcd: EtcdArgs,
    #[command(flatten)]
    pub store: SourceArgs,
    #[command(flatten)]
    pub scope: ScopeArgs,
}

pub(super) async fn run(args: UsersArgs) -> anyhow::Result<()> {
    let found = if args.at.is_some() || args.choice.backup.is_some() || args.store.file.is_some() {
        Box::pin(stored(&args)).await?
    } else {
        Box::pin(live(args.etcd)).await?
    };
    output::json(&found)
}

async fn stored(args: &UsersArgs) -> anyhow::Result<UsersAndRoles> {
    let opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
    let mut plan = opened.plan(args.choice.lenient(args.at.unwrap_or_default())?).await?;
    let mut found =
        UsersAndRoles { auth_enabled: plan.manifest.auth_enabled, ..UsersAndRoles::default() };
    let buckets = &plan.manifest.counts.buckets;
    if ["authUsers", "authRoles"].iter().all(|name| buckets.get(*name) == Some(&0)) {
        return Ok(found);
    }
    let keyspace = opened.keyspace(&mut plan).await?;
    let accounts = blocking(move || Ok(keyspace.accounts()?)).await?;
    for (name, roles) in accounts.users {
        found.users.insert(name, roles.into_iter().collect());
    }
    for (name, mut grants) in accounts.roles {
        if name == etcd::ROOT {
            grants.clear();
        }
        let grants = grants.iter().map(|it| permission(it.kind, &it.key, &it.range_end));
        found.roles.insert(name, grants.collect());
    }
    Ok(found)
}

async fn live(args: EtcdArgs) -> anyhow::Result<UsersAndRoles> {
    let members = EtcdConnection::try_from(args)?.find(None, Window::Small).await?;
    let client = &choice::choose(&members, Purpose::Regular, None)?.client;
    let mut found = UsersAndRoles {
        auth_enabled: client.auth_state().await?.is_enabled,
        ..UsersAndRoles::default()
    };
    for name in client.user_names().await? {
        if let Some(roles) = client.roles(&name).await? {
            found.users.insert(name, roles.into_iter().collect());
        }
    }
    for name in client.role_names().await? {
        // root may do everything, whatever is stored for it.
        let grants = if name == etcd::ROOT { Vec::new() } else { client.grants(&name).await? };
        let grants = grants.iter().map(|it| permission(it.kind, &it.key, &it.range_end));
        found.roles.insert(name, grants.collect());
    }
    Ok(found)
}

fn permission(kind: i32, key: &[u8], range_end: &[u8]) -> String {
    let verb = match kind {
        0 => "read",
        1 => "write",
        _ => "read and write",
    };
    let first = show_key(key);
    match (key, range_end) {
        (_, []) => format!("{verb} {first}"),
        ([] | [0], [0]) => format!("{verb} all keys"),
        (_, [0]) => format!("{verb} all keys from {first}"),
        _ => format!("{verb} [{first}, {})", show_key(range_end)),
    }
}
