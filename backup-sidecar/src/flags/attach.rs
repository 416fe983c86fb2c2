//! The flags that attach files to backups.

use encryption::Keys;

use crate::backup::attachments::{Attachment, Attachments};
use crate::error::Usage;

#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct AttachArgs {
    /// Store this file with each backup under this name, encrypted; `fetch --files-to` writes it back. Needs --key-file.
    /// Can be repeated, up to 1 MiB in all
    #[arg(long, value_name = "NAME=FILE", value_delimiter = ',', env = "ETCD_BACKUP_ATTACH")]
    pub attach: Vec<String>,

    /// Like --attach, for a file that need not exist
    #[arg(
        long,
        value_name = "NAME=FILE",
        value_delimiter = ',',
        env = "ETCD_BACKUP_ATTACH_IF_PRESENT"
    )]
    pub attach_if_present: Vec<String>,
}

impl AttachArgs {
    /// Reads no file.
    pub(crate) fn checked(&self, keys: &Keys) -> Result<Attachments, Usage> {
        let required = self.attach.iter().map(|text| ("--attach", text, false));
        let optional =
            self.attach_if_present.iter().map(|text| ("--attach-if-present", text, true));
        let mut all: Vec<Attachment> = Vec::new();
        for (flag, text, is_optional) in required.chain(optional) {
            let bad = |problem: &str| Usage(format!("{flag}: {problem}"));
            if keys.is_empty() {
                return Err(bad("attachments are always encrypted; pass --key-file"));
            }
            let parts = text.trim().split_once('=').filter(|(_, path)| !path.is_empty());
            let (name, path) = parts.ok_or_else(|| bad("use the form NAME=FILE"))?;
            let name = name.parse().map_err(|error: archive::Error| bad(&error.to_string()))?;
            if let Some(other) = all.iter().find(|other| other.name.conflicts_with(&name)) {
                let other = &other.name;
                return Err(bad(&format!("the names {other} and {name} conflict; change one")));
            }
            all.push(Attachment::new(name, credentials::at_home(path), is_optional));
        }
        Ok(Attachments::new(all))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_refused_with_what_to_write() {
        let keys = Keys::parse("the key file", Keys::generate().as_bytes()).unwrap();
        let args = |text: &str| AttachArgs {
            attach: vec!["etcd/ca.key=/pki/a=b".to_owned()],
            attach_if_present: vec![text.to_owned()],
        };
        assert!(!args("token=token").checked(&keys).unwrap().is_empty());
        assert!(AttachArgs::default().checked(&Keys::default()).unwrap().is_empty());
        for (text, keys, advice) in [
            ("token=token", &Keys::default(), "--attach: attachments are always encrypted"),
            ("/pki/ca.key", &keys, "--attach-if-present: use the form NAME=FILE"),
            ("token=", &keys, "use the form NAME=FILE"),
            ("../token=token", &keys, "use a relative path"),
            ("etcd/ca.key=other", &keys, "etcd/ca.key and etcd/ca.key conflict"),
            ("etcd=other", &keys, "etcd/ca.key and etcd conflict"),
        ] {
            let error = args(text).checked(keys).unwrap_err().to_string();
            assert!(error.contains(advice), "{error}");
        }
    }
}
