# Every feature, with a scenario that shows it in `cargo xtask test`. A test in xtask/src/test/features.rs fails if one
# of these scenarios is missing or ignored, or if a path does not exist. A scenario that is named for several features
# has a step for each, `sandbox.feature("NAME", …)`, so that a failure names the feature.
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
    the README and the quickstart: readme::a_mistake_is_undone_and_a_cluster_comes_back_as_the_readme_and_the_quickstart_show
    an operator for one namespace: operator::an_operator_of_one_namespace_uses_its_default_bucket_and_is_left_alone
    leader election: operator::killed_at_ten_random_moments_the_operator_continues
    status without an operator: operator::killed_at_ten_random_moments_the_operator_continues
    an operator that crashes: operator::killed_at_ten_random_moments_the_operator_continues
    a new version of the operator: operator_upgrade::a_newer_operator_replaces_the_sidecar_and_recovers_from_the_volume
    the operator's default bucket: operator::an_operator_of_one_namespace_uses_its_default_bucket_and_is_left_alone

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
    status: lifecycle::two_small_clusters_follow_their_specs_and_one_is_deleted
    deletion: lifecycle::two_small_clusters_follow_their_specs_and_one_is_deleted
    safe defaults: defaults::the_short_manifest_is_safe_and_one_answer_brings_its_data_back
    a deleted Cluster: defaults::the_short_manifest_is_safe_and_one_answer_brings_its_data_back
    TLS of the source, and a missed target: defaults::the_short_manifest_is_safe_and_one_answer_brings_its_data_back
    reuse of a name: resize::a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks
    pause: healing::a_cluster_is_healed_until_it_loses_its_quorum
    scaling: resize::seven_to_one_to_seven_loses_no_acknowledged_write
    scaling down with an unhealthy member: resize::a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks
    the client Service: resize::a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks
    manifests of 2017: spec::the_manifests_of_2017_apply_and_unsupported_fields_are_reported
    an invalid spec: lifecycle::two_small_clusters_follow_their_specs_and_one_is_deleted
    pod and etcd settings: lifecycle::two_small_clusters_follow_their_specs_and_one_is_deleted
    resource quotas: idle::a_cluster_waits_for_a_quota_and_then_comes_to_rest
    causes in the status: causes::a_mistyped_size_a_refused_service_and_a_wrong_root_password_are_named
    no writes at rest: idle::a_cluster_waits_for_a_quota_and_then_comes_to_rest

- area: objects and members of others
  code: [operator/src/observe/clients/foreign_services.rs, operator/src/observe/name_clash.rs]
  features:
    foreign pods: lifecycle::two_small_clusters_follow_their_specs_and_one_is_deleted
    clashing names: name_clash::clients_never_reach_the_members_of_a_cluster_that_is_named_like_their_service
    a Service of another etcd: shared_services::no_cluster_starts_behind_the_service_of_another_etcd_and_a_running_one_reports_it
    members added by hand: resize::a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks

- area: member starts
  code: [restore-init]
  features:
    replacement of a lost member: healing::a_cluster_is_healed_until_it_loses_its_quorum
    frequent replacements: healing::a_cluster_is_healed_until_it_loses_its_quorum
    a failed first start: first_member::a_first_member_killed_in_its_first_start_is_recreated
    no empty start without quorum: healing::a_cluster_is_healed_until_it_loses_its_quorum
    restricted namespaces: monitoring::prometheus_watches_clusters_whose_pods_follow_the_rules_of_their_namespace

- area: volumes
  code:
    - operator/src/apply/takeover
    - operator/src/apply/volume_sizes
    - operator/src/observe/earlier_cluster.rs
    - operator/src/observe/members/refused_sizes.rs
    - restore-init/src/guard
  features:
    members on volumes: volumes::members_keep_their_volumes_through_a_rollout_a_hibernation_and_kills
    replacement of a stuck member: volumes::members_keep_their_volumes_through_a_rollout_a_hibernation_and_kills
    a volume in its successor's way: volumes::members_keep_their_volumes_through_a_rollout_a_hibernation_and_kills
    kept volumes and their takeover: volumes::retained::a_restored_namespace_gets_its_data_back_by_the_command_in_the_message
    hibernation: volumes::members_keep_their_volumes_through_a_rollout_a_hibernation_and_kills

- area: nodes
  code: [operator/src/observe/nodes.rs, operator/src/observe/members/outages.rs]
  features:
    a dead zone: nodes::zone_loss::the_log_outlasts_a_dead_zone_and_then_the_loss_of_all_members
    node reboots: nodes::a_cluster_outlasts_the_drain_the_partition_and_the_reboot_of_a_node
    partition of a minority: nodes::a_cluster_outlasts_the_drain_the_partition_and_the_reboot_of_a_node
    partition of a majority: recovery::disturbing::a_majority_on_a_node_that_is_away_is_not_lost_until_the_node_is_back_without_it

- area: evictions
  code:
    - operator/src/controllers/pod_shutdown.rs
    - operator/src/observe/nodes.rs
    - operator/src/observe/members/pod_shutdown.rs
    - operator/src/resources/disruption_budget.rs
    - operator/src/resources/pre_stop.rs
    - restore-init
  features:
    drains: nodes::a_cluster_outlasts_the_drain_the_partition_and_the_reboot_of_a_node
    deleted pods: rolling::members_without_volumes_are_replaced_after_a_change_and_after_deletions

- area: rollouts
  code:
    - operator/src/apply/image_pull.rs
    - operator/src/apply/pod_metadata
    - operator/src/record/last_good_pods.rs
    - operator/src/record/rollout.rs
    - operator/src/resources/image_pull.rs
    - operator/src/status/rollout_events.rs
  features:
    rolling updates: rolling::members_without_volumes_are_replaced_after_a_change_and_after_deletions
    rolling updates on volumes: volumes::members_keep_their_volumes_through_a_rollout_a_hibernation_and_kills
    rollback of a rolling update: rolling::the_only_member_is_rolled_back_if_it_does_not_start_in_its_new_pod
    labels and annotations without a restart: lifecycle::two_small_clusters_follow_their_specs_and_one_is_deleted
    etcd upgrades: upgrade::two_minor_versions_up_without_a_failed_write
    upgrade rollback: upgrade::a_member_that_does_not_start_in_an_upgrade_is_rolled_back_and_the_others_are_not_touched

- area: maintenance
  code:
    - operator/src/observe/etcd/corruption.rs
    - operator/src/observe/members/databases.rs
    - operator/src/observe/members/maintenance_tasks
    - operator/src/status/alarms.rs
    - operator/src/status/maintenance_events.rs
  features:
    compaction and defragmentation of a full database: resize::a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks
    giving up the old revisions of a full database: resize::a_cluster_keeps_its_members_until_it_is_recreated_and_shrinks
    corrupt members: healing::a_cluster_is_healed_until_it_loses_its_quorum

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
    backups on request: backups::basics::on_a_volume_a_requested_backup_is_kept_until_the_cluster_is_deleted
    adding and removing a policy: backups::basics::a_policy_with_a_volume_is_added_and_removed_while_the_members_run
    schedule and retention: backups::generations::clusters_of_one_name_use_a_bucket_once_its_errors_are_corrected
    suspend and keep: backups::basics::on_a_volume_a_requested_backup_is_kept_until_the_cluster_is_deleted
    vanished keys: backups::basics::a_policy_with_a_volume_is_added_and_removed_while_the_members_run
    deletionPolicy: backups::basics::a_policy_with_a_volume_is_added_and_removed_while_the_members_run
    the final backup: backups::generations::clusters_of_one_name_use_a_bucket_once_its_errors_are_corrected
    errors of the store: backups::generations::clusters_of_one_name_use_a_bucket_once_its_errors_are_corrected
    a store with a private CA: backups::generations::clusters_of_one_name_use_a_bucket_once_its_errors_are_corrected

- area: drills, encryption and the copy
  code:
    - backup-sidecar
    - operator/src/apply/drill
    - operator/src/apply/sidecar
    - operator/src/observe/backups/drill.rs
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
    a rehearsal in a new namespace: rebuild::the_noted_command_brings_back_the_data_and_the_credentials_of_clients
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
    - operator/src/inquire/restore_source
    - operator/src/certificates
  features:
    one manifest through three losses: from_git::one_manifest_starts_empty_and_then_survives_three_losses
    no empty start beside a doubtful store: from_git::nothing_starts_or_is_generated_unless_every_store_is_known_to_be_empty

- area: restores
  code:
    - backup-sidecar
    - operator/src/apply/restore_server
    - operator/src/inquire/restore_source
    - operator/src/apply/sidecar
    - operator/src/record/restore.rs
    - operator/src/resources/restore_container.rs
    - operator/src/resources/sidecar
    - operator/src/sidecar
    - operator/src/spec/store_access
    - operator/src/status/recovery.rs
    - restore-init
  features:
    recovery from a backup: recovery::a_cluster_recovers_from_its_bucket_and_then_from_a_survivor
    recovery from a survivor: recovery::a_cluster_recovers_from_its_bucket_and_then_from_a_survivor
    recovery from the change log: moments::the_moment_before_a_mistake_comes_back_and_a_loss_costs_two_seconds_at_most
    manual recovery: recovery::damaged_backups_are_refused_and_a_manual_recovery_waits_for_approval
    damaged backups: recovery::damaged_backups_are_refused_and_a_manual_recovery_waits_for_approval
    restore into a new cluster: restore::a_cluster_is_restored_from_a_bucket_alone_in_another_namespace
    restore from a snapshot file: plugin::one_cluster_serves_an_import_the_plugin_and_refused_restores
    point-in-time recovery: moments::the_moment_before_a_mistake_comes_back_and_a_loss_costs_two_seconds_at_most
    locks and leaders after a restore: patroni::a_deposed_primary_stays_deposed_after_a_restore
    restore under the same name, and put-back: recreate::clients_keep_working_and_a_time_finds_the_cluster_that_existed_then
    hibernation without volumes: causes::a_hibernated_cluster_without_volumes_says_what_it_cannot_do
    watches after a restore: recovery::a_cluster_recovers_from_its_bucket_and_then_from_a_survivor
    the etcd of kubeadm: kubeadm::the_etcd_of_kubeadm_is_backed_up_by_the_example_cron_job_restored_and_joined_by_a_node

- area: restores in place and the kubectl plugin
  code: [crates/kubectl-etcd, operator/src/controllers/etcd_restore, operator/src/inquire/restore_source/check.rs]
  features:
    a restore in place and its undo: in_place::a_protected_cluster_is_rolled_back_and_that_is_undone_without_losing_a_write
    a lock that has changed hands: in_place::a_protected_cluster_is_rolled_back_and_that_is_undone_without_losing_a_write
    refused restores in place: plugin::one_cluster_serves_an_import_the_plugin_and_refused_restores
    the objects of a running API server: in_place::kubernetes::an_api_server_gets_its_objects_back_and_patroni_keeps_its_narrow_access
    the plugin's commands and rights: plugin::one_cluster_serves_an_import_the_plugin_and_refused_restores

- area: Kubernetes objects
  code: [backup-sidecar/src/cli, crates/kube-objects]
  features:
    decoding, and --for-apply: api_server::decoding::every_stored_kind_is_decoded_as_the_api_server_returns_it_and_can_be_applied_again
    put-back --deleted beside the garbage collector: api_server::families::a_deleted_namespace_comes_back_and_stays
    history, diff and put-back by kubectl's names: api_server::undoing::deleted_objects_are_found_and_put_back_by_their_names

- area: the history page
  code: [backup-sidecar/src/page]
  features:
    the page through the plugin: plugin::one_cluster_serves_an_import_the_plugin_and_refused_restores
  without_kubernetes:
    what fills a snapshot file: backup-sidecar/tests/commands/ui.rs::the_bars_of_a_snapshot_file_lead_to_single_keys
    from a spike to the command: backup-sidecar/tests/commands/ui.rs::a_spike_leads_to_commands_that_bring_the_deleted_keys_back

- area: TLS and users
  code:
    - backup-sidecar/src/server/tls.rs
    - backup-sidecar/src/flags/user.rs
    - operator/src/apply/authentication.rs
    - operator/src/apply/authentication
    - operator/src/apply/users.rs
    - operator/src/apply/users
    - operator/src/certificates
    - operator/src/resources/certificates.rs
    - operator/src/spec/certificate_names.rs
    - operator/src/spec/tls.rs
    - restore-init/src/certificates.rs
    - restore-init/src/guard
  features:
    TLS.auto: tls::with_auto_applications_connect_others_are_refused_and_the_cluster_recovers
    TLS.static: tls::self_signed::everything_is_encrypted_with_self_signed_certificates
    the JSON API, and users after a restore: in_place::kubernetes::an_api_server_gets_its_objects_back_and_patroni_keeps_its_narrow_access
    declared users: rebuild::tenants::tenants_stay_apart_and_locked_out_through_every_kind_of_restore
    rotate: rebuild::tenants::tenants_stay_apart_and_locked_out_through_every_kind_of_restore
    a new client CA: rebuild::tenants::tenants_stay_apart_and_locked_out_through_every_kind_of_restore
    certificate rotation: tls::rotation::members_present_certificates_of_new_cas_without_a_failed_write
    authentication, the connection Secret and outside clients: tls::with_auto_applications_connect_others_are_refused_and_the_cluster_recovers

- area: migration
  code:
    - operator/src/apply/leave_adopted.rs
    - operator/src/controllers/freeze.rs
    - operator/src/observe/adoption
    - operator/src/observe/old_cluster/copy_source.rs
    - operator/src/observe/adoption/old_etcd.rs
    - operator/src/observe/old_cluster/old_members.rs
    - operator/src/observe/etcd/short_names.rs
    - restore-init/src/guard
  features:
    moving from a subchart: adoption::manual::a_subchart_moves_by_the_commands_of_the_manual_and_keeps_its_quorum
    joining a running etcd: adoption::a_running_etcd_is_copied_and_then_joined_while_clients_write
    joining with a password: adoption::passwords::an_etcd_with_a_password_is_joined
    joining with JWT: adoption::passwords::an_etcd_with_jwt_is_joined_only_with_its_key_and_its_empty_return_is_reported
    copying a running etcd: adoption::a_running_etcd_is_copied_and_then_joined_while_clients_write
    the boot member of 2017: adoption::manual::the_boot_member_of_a_manifest_of_2017_becomes_a_cluster_of_three

- area: monitoring
  code: [backup-sidecar/src/metrics, operator/src/metrics, operator/src/process/http]
  features:
    metrics, alerts and the dashboard: monitoring::prometheus_watches_clusters_whose_pods_follow_the_rules_of_their_namespace
