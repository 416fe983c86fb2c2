//! Gives the restored directory the owner of the empty one that it replaces, so that etcd's user can open it.

use std::{
    fs, io,
    os::unix::fs::{MetadataExt, lchown},
    path::Path,
};

use rustix::process::geteuid;

use crate::output::print;

/// `data` will be renamed to `data_dir`. Returns a remark if the owner cannot be kept, which usually needs root.
pub(crate) fn keep(data: &Path, data_dir: &Path) -> Option<String> {
    let shown = data_dir.display();
    let replaced = fs::metadata(data_dir).ok();
    let Some(replaced) = replaced.filter(|it| it.uid() != geteuid().as_raw()) else {
        if geteuid().is_root() {
            print(format_args!(
                "the data directory belongs to root; if etcd runs as another user, run `chown -R USER {shown}`"
            ));
        }
        return None;
    };
    let user = replaced.uid();
    let error = change_tree(data, user, replaced.gid()).err()?;
    Some(format!(
        "{shown} belonged to user {user}, and that owner could not be kept ({error}); if etcd runs as that user, run \
         `chown -R {user} {shown}`"
    ))
}

/// A folder comes after its content, because this process may not be able to enter it afterwards.
fn change_tree(path: &Path, user: u32, group: u32) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        for entry in fs::read_dir(path)? {
            change_tree(&entry?.path(), user, group)?;
        }
    }
    lchown(path, Some(user), Some(group))
}
