# The tests of the previous release that fail with today's binaries, as `BINARY NAME: why`.
# `cargo xtask test --stage scripts` runs them, and treats any other failure as a break of the promise to scripts.

# Only the text of a message differs.
new-wording:
  etcd-backup-sidecar::commands key_drops::an_emptied_etcd_is_compared_with_the_encrypted_archive_before_it: the warning names the hold instead of two commands
  etcd-backup-sidecar::commands key_drops::the_commands_work_as_pasted_although_the_backup_before_has_no_count: the warning names the hold instead of two commands
  etcd-backup-sidecar::commands exporting::the_copy_and_the_escrow_key_give_the_cluster_and_its_secrets: the manifest omits restore.storageType, which its location makes unnecessary
  etcd-backup-sidecar::commands objects::what_cannot_be_decoded_is_named_and_fails_the_command: the message names --object-namespace instead of -n
  etcd-backup-sidecar::commands objects::a_wrong_name_is_a_usage_error_and_a_wrong_prefix_a_warning: the messages name --object-namespace instead of -n

# The previous release's result was wrong. The changelog says what users must do.
corrected-result:
  etcd-backup-sidecar::commands key_drops::a_bulk_deletion_is_reported_once_and_again_when_prune_deletes_the_full_backup: that backup is held
  etcd-backup-sidecar::commands exporting::rehearsal::a_rehearsal_beside_a_running_cluster_refers_to_it_only_for_its_backups: each object has the label by which it is deleted
