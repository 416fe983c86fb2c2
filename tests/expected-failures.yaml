# The tests of the previous release that fail with today's binaries, as `BINARY NAME: why`.
# `cargo xtask test --stage scripts` runs them, and treats any other failure as a break of the promise to scripts.

# Only the text of a message differs.
new-wording: {}

# The previous release's result was wrong. The upgrade notes say what users must do.
corrected-result:
  etcd-backup-sidecar::commands log_refusals::a_damaged_piece_and_another_history_are_refused::on_etcd_3_5: &earlier-log
    After a backup of an emptied etcd, the earlier etcd's last revision was refused although it is stored.
  etcd-backup-sidecar::commands log_refusals::a_damaged_piece_and_another_history_are_refused::on_etcd_3_6: *earlier-log
  etcd-backup-sidecar::commands log_refusals::a_damaged_piece_and_another_history_are_refused::on_etcd_3_7: *earlier-log
  etcd-backup-sidecar::commands logged::a_change_that_the_log_lacks_is_found_by_the_next_backup:
    A backup of an emptied etcd was taken to continue the earlier etcd's log, although their last changes differ.
