# Every feature, with a scenario that shows it in `cargo xtask test`. A test in xtask/src/test/features.rs fails if one
# of these scenarios is missing or ignored, or if a path does not exist.
#
# `cargo xtask test --changed` runs the scenarios of each area whose `code` contains a changed file. A file of the
# operator that no area lists is shared by all features and selects every scenario. A scenario that is not named here
# runs after any change to the three binaries.
#
# The command line of the sidecar and of restore-init needs no Kubernetes; their own `tests` folders cover it.
# Two features have no scenario here: IPv6 needs another Kubernetes, which `--all` starts, and the local Kubernetes
# does not enforce network policies, so operator/src/tests/network.rs checks them.

- area: installation
  code: [operator/src/process]
  features:
    the README's first cluster: readme::a_cluster_is_lost_and_comes_back_as_the_readme_shows
    the quickstart: readme::a_cluster_is_lost_and_comes_back_as_the_quickstart_shows
    an operator for one namespace: operator::a_namespace_with_an_operator_of_its_own_is_left_to_that_one
    leader election: replicas::sigterm_ends_the_operator_and_releases_the_lease
    an operator that crashes: operator::killed_at_ten_random_moments_the_operator_continues
    a new version of the operator: operator_upgrade::a_newer_operator_replaces_the_sidecar_and_recovers_from_the_volume
    the operator's default bucket: operator::an_empty_s3_field_uses_the_operators_default_bucket

- area: Helm charts
  code: []
  features:
    the values of the charts etcd-operator and etcd: installation::charts_with_any_values_make_what_kubernetes_accepts
    the values of the chart etcd-backup: installation::backup_chart::kubernetes_accepts_each_form_and_that_without_a_preset_is_restricted
    the alerts of the chart etcd-backup: installation::backup_chart::alerts::each_alert_fires_for_its_fault_alone_and_is_in_the_manual
    helm upgrade --wait: installation::cluster_chart::an_upgrade_that_waits_hibernates_the_cluster
    the charts under Argo CD: installation::argo_cd::a_swapped_subchart_waits_beside_the_old_data_and_is_not_pruned
    the health check for Argo CD: installation::argo_health::a_cluster_is_healthy_only_when_it_is_ready_for_its_current_spec
    a subchart of APISIX: installation::parents::a_chart_like_apisix_writes_through_the_address_and_password_that_it_computes
    a subchart of Milvus: installation::parents::a_chart_like_milvus_writes_to_its_subchart_as_to_an_external_etcd

- area: clusters
  code: []
  features:
    status: lifecycle::the_status_names_the_ready_members
    deletion: lifecycle::deleting_a_cluster_leaves_nothing_of_it_and_everything_else
    reuse of a name: lifecycle::a_cluster_recreated_at_once_under_its_name_is_a_new_etcd_cluster
    pause: lifecycle::a_paused_cluster_is_left_alone_and_then_healed
    scaling: resize::seven_to_one_to_seven_loses_no_acknowledged_write
    scaling down with an unhealthy member: resize::shrinking_takes_the_member_that_is_not_healthy
    the client Service: clients::a_member_that_is_not_ready_is_taken_out_of_the_client_service
    manifests of 2017: spec::the_manifests_of_2017_apply_and_unsupported_fields_are_reported
    an invalid spec: spec::a_corrected_spec_starts_the_cluster
    pod and etcd settings: pod_policy::etcd_runs_in_pods_and_with_settings_as_the_spec_says
    resource quotas: missing_resources::pods_refused_by_a_quota_are_reported_and_created_once_the_quota_is_gone
    causes in the status: causes::a_mistyped_size_a_refused_service_and_a_wrong_root_password_are_named
    no writes at rest: idle::at_rest_the_operator_writes_nothing

- area: objects and members of others
  code: [operator/src/observe/foreign_services.rs, operator/src/observe/name_clash.rs]
  features:
    foreign pods: name_clash::a_foreign_pod_with_our_labels_or_name_is_never_touched
    clashing names: name_clash::clients_never_reach_the_members_of_a_cluster_that_is_named_like_their_service
    a Service of another etcd: shared_services::no_cluster_starts_behind_the_service_of_another_etcd_and_a_running_one_reports_it
    members added by hand: unmanaged_members::an_unmanaged_member_is_reported_and_left_alone

- area: member starts
  code: [restore-init]
  features:
    replacement of a lost member: healing::a_member_whose_pod_is_gone_is_replaced_under_a_new_number
    a failed first start: first_member::a_first_member_killed_in_its_first_start_is_recreated
    no empty start without quorum: quorum::without_quorum_nothing_is_deleted_and_nothing_starts_empty
    restricted namespaces: namespaces::all_pods_follow_the_rules_of_a_namespace_for_labels_users_and_cpu

- area: volumes
  code:
    - operator/src/apply/takeover
    - operator/src/apply/volume_sizes
    - operator/src/observe/earlier_cluster.rs
    - operator/src/observe/refused_sizes.rs
    - restore-init/src/guard
  features:
    members on volumes: volumes::members_return_on_their_volumes_and_one_without_its_volume_is_replaced
    kept volumes and their takeover: volumes::retained::a_restored_namespace_gets_its_data_back_by_the_command_in_the_message
    hibernation: hibernation::a_cluster_on_volumes_returns_with_every_acknowledged_write

- area: nodes
  code: [operator/src/observe/nodes.rs, operator/src/observe/lost_volume_nodes.rs]
  features:
    a dead zone: nodes::zone_loss::the_log_outlasts_a_dead_zone_and_then_the_loss_of_all_members
    node reboots: nodes::members_of_a_node_that_reboots_return_on_their_data
    partition of a minority: nodes::a_node_that_is_cut_off_costs_a_member_only_after_replace_after
    partition of a majority: recovery::disturbing::a_majority_on_a_node_that_is_away_is_not_lost_until_the_node_is_back_without_it

- area: evictions
  code:
    - operator/src/controllers/pod_shutdown.rs
    - operator/src/observe/nodes.rs
    - operator/src/observe/pod_shutdown.rs
    - operator/src/resources/disruption_budget.rs
    - operator/src/resources/pre_stop.rs
    - restore-init
  features:
    drains: nodes::drain::a_drain_evicts_one_member_and_no_second_one_and_no_write_fails
    deleted pods: pod_deletion::pods_deleted_one_after_the_other_lose_nothing

- area: rollouts
  code:
    - operator/src/apply/image_pull.rs
    - operator/src/apply/pod_metadata
    - operator/src/record/last_good_pods.rs
    - operator/src/record/rollout.rs
    - operator/src/resources/image_pull.rs
    - operator/src/status/rollout_events.rs
  features:
    rolling updates: rolling::members_get_other_resources_without_a_failed_write
    rollback of a rolling update: rolling::the_only_member_is_rolled_back_if_it_does_not_start_in_its_new_pod
    labels and annotations without a restart: rolling::labels_and_annotations_follow_the_spec_in_pods_that_run
    etcd upgrades: upgrade::two_minor_versions_up_without_a_failed_write
    upgrade rollback: upgrade::a_member_that_does_not_start_in_an_upgrade_is_rolled_back_and_the_others_are_not_touched

- area: maintenance
  code:
    - operator/src/observe/corruption.rs
    - operator/src/observe/databases.rs
    - operator/src/observe/maintenance_tasks
    - operator/src/status/alarms.rs
    - operator/src/status/maintenance_events.rs
  features:
    compaction and defragmentation of a full database: maintenance::a_full_cluster_takes_deletes_and_then_writes_again
    corrupt members: maintenance::a_member_with_a_corrupt_alarm_is_replaced_and_the_others_serve_again

- area: backups
  code:
    - backup-sidecar
    - operator/src/apply/backup_objects
    - operator/src/apply/backup_volume
    - operator/src/apply/sidecar
    - operator/src/certificates
    - operator/src/controllers/backup
    - operator/src/controllers/deletion
    - operator/src/resources/sidecar
    - operator/src/sidecar
    - operator/src/spec/store_access
    - operator/src/status/backups
  features:
    backups on request: backups::basics::a_requested_backup_is_stored_on_the_volume_and_deleted_with_the_cluster
    adding and removing a policy: backups::basics::a_policy_with_a_volume_is_added_and_removed_while_the_members_run
    schedule and retention: backups::basics::scheduled_backups_are_stored_in_the_bucket_and_the_oldest_are_deleted
    suspend and keep: backups::basics::a_suspended_schedule_takes_no_backup_and_a_kept_one_outlasts_retention
    deletionPolicy: backups::deletion::on_a_volume_a_backup_is_deleted_with_its_object_only_by_deletion_policy
    the final backup: backups::deletion::a_deleted_cluster_leaves_a_final_backup_in_the_bucket_for_the_next_cluster
    errors of the store: backups::store_errors::wrong_credentials_are_reported_until_they_are_corrected
    a store with a private CA: backups::store_errors::a_store_with_a_private_certificate_authority_is_used_once_the_policy_names_it

- area: drills, encryption and the copy
  code:
    - backup-sidecar
    - operator/src/apply/drill
    - operator/src/apply/sidecar
    - operator/src/observe/drill.rs
    - operator/src/resources/drill.rs
    - operator/src/resources/sidecar
    - operator/src/status/drills
    - restore-init
  features:
    all three together: protection::drills_prove_both_stores_and_the_copy_alone_brings_everything_back

- area: rebuilding from a bucket
  code:
    - backup-sidecar
    - crates/kubectl-etcd
    - operator/src/certificates
    - operator/src/resources/sidecar
  features:
    export after the loss of a namespace: rebuild::the_noted_command_brings_back_the_data_and_the_credentials_of_clients
    helm upgrade after a rebuild: rebuild::the_noted_command_brings_back_the_data_and_the_credentials_of_clients

- area: changes of volumes and TLS
  code: [backup-sidecar/src/server/changed_spec.rs, operator/src/status/plain_clients.rs]
  features:
    volumes, another class and TLS while clients write: changes::journey::a_bare_cluster_gets_volumes_tls_and_backups_and_returns_from_the_same_files
    turning TLS on and off with one member: changes::one_member::a_restored_member_gets_a_volume_and_tls_and_reopens_only_with_approval

- area: rebuilding from Git
  code:
    - backup-sidecar
    - operator/src/apply/restore_server
    - operator/src/apply/restore_source
    - operator/src/certificates
  features:
    one manifest through three losses: from_git::one_manifest_starts_empty_and_then_survives_three_losses
    no empty start beside a doubtful store: from_git::nothing_starts_or_is_generated_unless_every_store_is_known_to_be_empty

- area: restores
  code:
    - backup-sidecar
    - operator/src/apply/restore_server
    - operator/src/apply/restore_source
    - operator/src/apply/sidecar
    - operator/src/record/restore.rs
    - operator/src/resources/restore_container.rs
    - operator/src/resources/sidecar
    - operator/src/sidecar
    - operator/src/spec/store_access
    - operator/src/status/recovery.rs
    - restore-init
  features:
    recovery from a backup: recovery::all_members_lost_every_key_of_the_newest_backup_is_back
    recovery from a survivor: recovery::a_survivor_is_saved_into_the_bucket_first_and_its_last_write_is_back
    recovery from the change log: moments::when_all_members_are_lost_two_seconds_are_missing_at_most
    manual recovery: recovery::a_manual_recovery_waits_for_approval
    damaged backups: recovery::damaged_backups_are_refused_until_one_is_sound_and_with_none_nothing_starts_empty
    restore into a new cluster: restore::a_cluster_is_restored_from_a_bucket_alone_in_another_namespace
    restore from a snapshot file: restore::file::an_imported_snapshot_becomes_a_cluster
    point-in-time recovery: moments::the_revision_and_the_second_before_a_mistake_come_back
    locks and leaders after a restore: patroni::a_deposed_primary_stays_deposed_after_a_restore
    restore under the same name, and put-back: recreate::clients_keep_working_and_a_time_finds_the_cluster_that_existed_then
    hibernation without volumes: causes::a_hibernated_cluster_without_volumes_says_what_it_cannot_do
    watches after a restore: watches::a_watch_from_before_a_recovery_is_cancelled_as_compacted
    the etcd of kubeadm: kubeadm::the_etcd_of_kubeadm_is_backed_up_by_the_example_cron_job_restored_and_joined_by_a_node

- area: restores in place and the kubectl plugin
  code: [crates/kubectl-etcd, operator/src/controllers/etcd_restore, operator/src/apply/restore_source/check.rs]
  features:
    a restore in place and its undo: in_place::a_protected_cluster_is_rolled_back_and_that_is_undone_without_losing_a_write
    refused restores in place: in_place::a_restore_that_cannot_succeed_changes_nothing_and_no_recovery_reverts_one_that_did
    the objects of a running API server: in_place::kubernetes::deleted_objects_come_back_by_put_back_and_by_a_restore_while_the_api_server_runs
    the plugin's commands and rights: plugin::the_documented_rights_are_enough_and_a_missing_one_is_named

- area: Kubernetes objects
  code: [backup-sidecar/src/cli, crates/kube-objects]
  features:
    decoding, and --for-apply: api_server::decoding::every_stored_kind_is_decoded_as_the_api_server_returns_it_and_can_be_applied_again
    put-back --deleted beside the garbage collector: api_server::families::a_deleted_namespace_comes_back_and_stays
    history, diff and put-back by kubectl's names: api_server::undoing::deleted_objects_are_found_and_put_back_by_their_names

- area: the history page
  code: [backup-sidecar/src/page]
  features:
    the page through the plugin: plugin::the_documented_rights_are_enough_and_a_missing_one_is_named
  without_kubernetes:
    what fills a snapshot file: backup-sidecar/tests/commands/ui.rs::the_bars_of_a_snapshot_file_lead_to_single_keys
    from a spike to the command: backup-sidecar/tests/commands/ui.rs::a_spike_leads_to_commands_that_bring_the_deleted_keys_back

- area: TLS and users
  code:
    - backup-sidecar/src/server/tls.rs
    - backup-sidecar/src/flags/user.rs
    - operator/src/apply/authentication.rs
    - operator/src/certificates
    - operator/src/resources/certificates.rs
    - operator/src/spec/certificate_names.rs
    - operator/src/spec/tls.rs
    - restore-init/src/certificates.rs
    - restore-init/src/guard
  features:
    TLS.auto: tls::with_auto_a_cluster_heals_and_recovers_and_refuses_clients_without_a_certificate
    TLS.static: tls::self_signed::everything_is_encrypted_with_self_signed_certificates
    the JSON API, and users after a restore: access::patroni_connects_with_the_secret_and_a_restore_does_not_widen_its_access
    certificate rotation: tls::rotation::members_present_certificates_of_new_cas_without_a_failed_write
    authentication, the connection Secret and outside clients: connection::applications_write_with_their_secret_also_while_authentication_is_switched_on

- area: migration
  code:
    - operator/src/apply/leave_adopted.rs
    - operator/src/controllers/freeze.rs
    - operator/src/observe/adoption
    - operator/src/observe/copy_source.rs
    - operator/src/observe/old_etcd.rs
    - operator/src/observe/old_members.rs
    - operator/src/observe/short_names.rs
    - restore-init/src/guard
  features:
    moving from a subchart: adoption::manual::a_subchart_moves_by_the_commands_of_the_manual_and_keeps_its_quorum
    joining a running etcd: adoption::a_running_etcd_becomes_a_cluster_while_clients_write
    joining with a password: adoption::passwords::an_etcd_with_a_password_is_joined
    joining with JWT: adoption::passwords::an_etcd_with_jwt_is_joined_only_with_its_key_and_its_empty_return_is_reported
    copying a running etcd: adoption::a_frozen_etcd_is_copied_with_its_last_write
    the boot member of 2017: adoption::manual::the_boot_member_of_a_manifest_of_2017_becomes_a_cluster_of_three

- area: monitoring
  code: [backup-sidecar/src/metrics, operator/src/metrics, operator/src/process/http]
  features:
    metrics, alerts and the dashboard: monitoring::one_member_down_is_no_lost_quorum_to_prometheus_and_the_dashboard_has_data
