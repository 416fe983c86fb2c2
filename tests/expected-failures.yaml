# The tests of the previous release that fail with today's binaries, as `BINARY NAME: why`.
# `cargo xtask test --stage scripts` runs them, and treats any other failure as a break of the promise to scripts.

# Only the text of a message differs.
new-wording:
  etcd-backup-sidecar::commands exporting::the_copy_and_the_escrow_key_give_the_cluster_and_its_secrets:
    The printed commands name the resource clusters.etcd, and a stored key that may be forged is no longer named.
  etcd-backup-sidecar::commands exporting::passwords_are_from_the_restored_backup_and_keys_from_the_newest:
    A stored key that may be forged is no longer named.
  etcd-backup-sidecar::commands exporting::a_wrong_key_or_an_altered_attachment_is_refused:
    A stored key that may be forged is no longer named.

# The previous release's result was wrong. The upgrade notes say what users must do.
corrected-result: {}
