//! The steps of the demo, as a tutorial.

use anyhow::{Result, ensure};
use etcd::{KeyValue, MemberClient};

use super::servers::{self, BACKUPS, Backups, ETCD};
use super::shell::{Shell, say};

pub(super) async fn tell(shell: &mut Shell, keep: bool) -> Result<()> {
    say("\n# 1. Start etcd, and write some keys.")?;
    let etcd = servers::etcd(shell).await?;
    shell.run("etcdctl put /shop/name 'Fruit and more'").await?;
    shell.run("etcdctl put /shop/cart/1 figs").await?;

    let backups = Box::pin(start_backups(shell)).await?;
    Box::pin(undo_a_deletion(shell, &etcd, &backups)).await?;
    Box::pin(lose_and_restore(shell, &etcd, &backups)).await?;
    if keep {
        return Box::pin(stay_up(shell)).await;
    }
    say(
        "\n# Pass --keep to explore all this yourself. To protect your own etcd, see docs/command-line.md.",
    )
}

async fn start_backups(shell: &mut Shell) -> Result<Backups> {
    say(
        "\n# 2. Start backups with a change log. The store is a folder here, but it can be a bucket.",
    )?;
    shell.run("mkdir store").await?;
    shell.export("ETCD_BACKUP_STORE", "\"$PWD/store\"")?;
    shell.export("ETCD_BACKUP_CLUSTER", "demo")?;
    shell.run("echo 'changeLog: {maxLoss: 2s}' >policy.yaml").await?;
    let backups = Backups::start(shell).await?;
    shell.run("etcd-backup-sidecar list").await?;

    say("\n# These writes come after the backup, so only the change log has them.")?;
    shell.run("etcdctl put /shop/cart/2 plums").await?;
    shell.run("etcdctl put /shop/cart/1 'figs and pears'").await?;
    Ok(backups)
}

async fn undo_a_deletion(shell: &mut Shell, etcd: &MemberClient, backups: &Backups) -> Result<()> {
    let before = all_keys(etcd).await?;
    let revision = before.iter().map(|key| key.mod_revision).max().unwrap_or_default();
    say("\n# 3. Delete a prefix by mistake. About two seconds later, the change log shows it.")?;
    shell.run("etcdctl del --prefix /shop/cart/").await?;
    backups.catch_up(shell, etcd).await?;
    shell.run("etcd-backup-sidecar history --prefix /shop/cart/").await?;

    say(
        "\n# 4. Put the keys back from the revision before the deletion. Without --yes, you get a preview.",
    )?;
    let flags = format!("--prefix /shop/cart/ --at {revision} --yes");
    shell.run(&format!("etcd-backup-sidecar put-back {flags}")).await?;
    shell.run("etcdctl get --prefix /shop/cart/").await?;
    let after = all_keys(etcd).await?;
    ensure!(values(&before) == values(&after), "put-back left {after:?} instead of {before:?}");
    Ok(())
}

async fn lose_and_restore(shell: &mut Shell, etcd: &MemberClient, backups: &Backups) -> Result<()> {
    say("\n# 5. Write once more. About two seconds later, lose everything except the store.")?;
    shell.run("etcdctl put /shop/order/1 paid").await?;
    let before = all_keys(etcd).await?;
    backups.catch_up(shell, etcd).await?;
    shell.kill(BACKUPS).await?;
    shell.kill(ETCD).await?;
    shell.run("rm -r data").await?;

    say(
        "\n# 6. Restore the data directory from the backup and the change log, and start etcd on it.",
    )?;
    let flags = "--from ./store --cluster demo --name demo --data-dir data";
    shell.run(&format!("etcd-restore-init run {flags}")).await?;
    let restored = servers::etcd(shell).await?;

    say("\n# 7. Compare every key.")?;
    shell.run("etcdctl get --prefix ''").await?;
    compare(&before, &all_keys(&restored).await?)?;
    let count = before.len();
    say(&format!("\n# All {count} keys are back, with the same values, revisions and versions."))
}

async fn stay_up(shell: &mut Shell) -> Result<()> {
    say("\n# 8. Resume the backups, and serve the history page.")?;
    Backups::start(shell).await?;
    let address = servers::history_page(shell).await?;
    let setup = shell.setup().join("\n  ");
    say(&format!("\nTo try commands of your own, paste this into another terminal:\n  {setup}"))?;
    say(&format!("\nThe history page is at {address}"))?;
    say("Press Ctrl-C to stop everything and delete the folder.")
}

async fn all_keys(etcd: &MemberClient) -> Result<Vec<KeyValue>> {
    Ok(Box::pin(etcd.get_prefix(b"")).await?)
}

fn compare(before: &[KeyValue], after: &[KeyValue]) -> Result<()> {
    for was in before {
        let name = String::from_utf8_lossy(&was.key);
        ensure!(after.contains(was), "{name} is gone or has changed");
    }
    ensure!(before.len() == after.len(), "the restore has added keys");
    Ok(())
}

/// Keys that were put back have new revisions, so only these are compared.
fn values(keys: &[KeyValue]) -> Vec<(&[u8], &[u8])> {
    keys.iter().map(|key| (key.key.as_slice(), key.value.as_slice())).collect()
}
