# `cargo xtask manifests` lists these alerts in docs/metrics.md.
# runbook_url is empty until the manual's address stands between its backticks; see kustomization.yaml.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: etcd-clusters
spec:
  groups:
    - name: etcd-clusters
      rules:
        - alert: EtcdClusterDown
          expr: max by (namespace, name) (etcd_operator_cluster_problem{rank="Outage"}) == 1
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.name }} does not serve its clients."
            description: "`kubectl -n {{ $labels.namespace }} get clusters.etcd/{{ $labels.name }} -o wide` shows the cause, and whether you must act."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdclusterdown{{ end }}"
        - alert: EtcdClusterUnrecoverable
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="Unrecoverable",status="True"}) == 1
          labels:
            severity: critical
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.name }} lost its data, and no backup can be restored."
            description: "The operator deletes nothing. The cluster's status message lists your options."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdclusterunrecoverable{{ end }}"
        - alert: EtcdClusterRecovered
          # A recovery can be over between two scrapes, so the alert follows its recorded time.
          expr: >-
            time() - max by (namespace, name) (etcd_operator_cluster_last_recovery_timestamp_seconds) < 3600
            or max by (namespace, name) (etcd_operator_cluster_problem{condition="WritesLost",status="True"}) == 1
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.name }} lost its quorum, and was recovered."
            description: "Writes may be lost. `kubectl etcd -n {{ $labels.namespace }} status {{ $labels.name }}` says what was restored. The alert lasts an hour, and while the condition WritesLost waits for your acknowledgement."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdclusterrecovered{{ end }}"
        - alert: EtcdClusterDegraded
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="Degraded",status="True"}) == 1
          # The default of recovery.replaceAfter and ten minutes.
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.name }} has been degraded for 15 minutes."
            description: "The condition Degraded says why. For example, a member may be down, the database may be full, or writes may reach another etcd."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdclusterdegraded{{ end }}"
        - alert: EtcdMembersTogether
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="MembersTogether",status="True"}) == 1
          # The operator first tries to move a member, and moves few clusters at a time.
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: "A majority of the members of {{ $labels.namespace }}/{{ $labels.name }} shares a node or a zone."
            description: "Losing it would lose the quorum. The condition MembersTogether names the members, and says why none has moved."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdmemberstogether{{ end }}"
        - alert: EtcdMembersKeepFailing
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="FrequentReplacements",status="True"}) == 1
          labels:
            severity: warning
          annotations:
            summary: "Three members of {{ $labels.namespace }}/{{ $labels.name }} have failed and were replaced within a day."
            description: "Each failure leaves the cluster without a spare member for a while. The condition FrequentReplacements names the members and their nodes."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdmemberskeepfailing{{ end }}"
        - alert: EtcdDatabaseNearlyFull
          # etcd compares the whole file with the quota, including its free pages. One full member stops all writes.
          expr: >-
            max by (namespace, name) (label_replace(
            etcd_mvcc_db_total_size_in_bytes{etcd_cluster!=""} / etcd_server_quota_backend_bytes,
            "name", "$1", "etcd_cluster", "(.*)")) > 0.8
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "The database of {{ $labels.namespace }}/{{ $labels.name }} has reached more than 80% of its quota."
            description: "At the quota, etcd refuses writes. Raise spec.etcd.quotaBackendBytes, or free up space."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcddatabasenearlyfull{{ end }}"
        - alert: EtcdUpgradeStopped
          expr: max by (namespace, name) (etcd_operator_cluster_problem{reason="UpgradeStopped"}) == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "An upgrade of {{ $labels.namespace }}/{{ $labels.name }} has stopped."
            description: "The condition Progressing says why the upgrade stopped and what to change."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdupgradestopped{{ end }}"
        - alert: EtcdBackupUnhealthy
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="BackupHealthy",status="False"}) == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "The backups of {{ $labels.namespace }}/{{ $labels.name }} need attention."
            description: "A recovery may fail or lose data. The condition BackupHealthy says since when and why."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdbackupunhealthy{{ end }}"
        - alert: EtcdBackupUnknown
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="BackupHealthy",status="Unknown"}) == 1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "The backup state of {{ $labels.namespace }}/{{ $labels.name }} is unknown."
            description: "The condition BackupHealthy says why. Usually the sidecar does not answer, or has not stored a backup yet. See the pod {{ $labels.name }}-backup-sidecar-… and its log."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdbackupunknown{{ end }}"
        - alert: EtcdRestoreUnproven
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="RestoreProven",status="False"}) == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "The backups of {{ $labels.namespace }}/{{ $labels.name }} may not restore, or not in time."
            description: "A restore drill has failed, was too slow, is overdue, or has an invalid schedule. The condition RestoreProven says which."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdrestoreunproven{{ end }}"
        - alert: EtcdRebuildAtRisk
          # A rebuild that is not proven counts too, unless another alert reports the cause.
          expr: >-
            max by (namespace, name) (etcd_operator_cluster_problem{condition="Rebuildable",follows="false"}) == 1
            and on (namespace, name) etcd_operator_cluster_rebuild_expected == 1
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "After the loss of its namespace or Kubernetes, {{ $labels.namespace }}/{{ $labels.name }} may not come back as it is."
            description: "The cluster has ifNoBackup or includeSecrets, but a rebuild would fail or differ, or is not proven. The condition Rebuildable says why and what to do."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdrebuildatrisk{{ end }}"
        - alert: EtcdLaterData
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="LaterData",status="True"}) == 1
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "{{ $labels.namespace }}/{{ $labels.name }} may serve old data."
            description: "An earlier cluster of this name has left later data. The condition LaterData says where it is and what to do."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdlaterdata{{ end }}"
        - alert: EtcdChangeLogBehind
          # A sidecar that is down has no metrics, so its earlier ones show that the cluster has a change log. Nothing
          # is written while etcd does not serve.
          expr: >-
            (
            max by (namespace, name) (label_replace(etcd_backup_log_failing, "name", "$1", "etcd_cluster", "(.*)")) > 0
            or
            max by (namespace, name) (etcd_operator_cluster_problem{reason="SidecarUnreachable"}) == 1
            and on (namespace, name) label_replace(last_over_time(etcd_backup_log_failing[1h]), "name", "$1", "etcd_cluster", "(.*)")
            )
            and on (namespace, name) max by (namespace, name) (etcd_operator_cluster_condition{condition="Available",status="True"}) == 1
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "The change log of {{ $labels.namespace }}/{{ $labels.name }} is failing, or its sidecar does not answer."
            description: "New changes may be lost with all members. The condition BackupHealthy says why, and so does the log of the pod {{ $labels.name }}-backup-sidecar-…."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdchangelogbehind{{ end }}"
        - alert: EtcdKeysVanished
          expr: max by (namespace, name) (label_replace(etcd_backup_held_backups{etcd_cluster!=""}, "name", "$1", "etcd_cluster", "(.*)")) > 0
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "Most keys of {{ $labels.namespace }}/{{ $labels.name }} have vanished between two backups."
            description: "The backup that has them is held for 14 days. The Event KeysVanished and the sidecar's log name it. Put the keys back if you need them, then set keep: false in its Backup object. If etcd is emptied routinely, set spec.backup.holdBeforeKeyDrop to false."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdkeysvanished{{ end }}"
        - alert: EtcdCertificateUnusable
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="TLSReady",status="False"}) == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "A certificate of {{ $labels.namespace }}/{{ $labels.name }} is missing or cannot be used."
            description: "The condition TLSReady names the certificate and says what to do."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdcertificateunusable{{ end }}"
        - alert: EtcdCertificateEnding
          expr: max by (namespace, name) (etcd_operator_cluster_problem{reason="CertificateEnding"}) == 1
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: "A certificate of {{ $labels.namespace }}/{{ $labels.name }} expires soon and has not been renewed."
            description: "The condition TLSReady names the certificate and its expiry, and says what to do."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdcertificateending{{ end }}"
        - alert: EtcdVolumeUnfit
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="StorageReady",reason!="VolumeGrowing",reason!="VolumesChanging"}) == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "A member's volume of {{ $labels.namespace }}/{{ $labels.name }} is pending, is being deleted, or is not as the spec says."
            description: "The condition StorageReady names the volume and says what to do. Read the condition before you delete a pod of this cluster."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdvolumeunfit{{ end }}"
        - alert: EtcdUserUnusable
          expr: max by (namespace, name) (etcd_operator_cluster_problem{condition="AuthReady",status="False"}) == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "Authentication of {{ $labels.namespace }}/{{ $labels.name }} is not as spec.auth says, or the operator cannot log in."
            description: "The condition AuthReady says why: a change waits, root's Secret or the JWT key is missing or unusable, or etcd rejects the login. Without a login to an etcd that requires one, the operator cannot heal or back up the cluster."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcduserunusable{{ end }}"
        - alert: EtcdOperatorAbsent
          # Each namespace has at most one operator, which manages all namespaces or only its own.
          expr: max by (namespace) (etcd_operator_leader) == 0 or absent(etcd_operator_leader)
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "No replica of the etcd operator {{ with $labels.namespace }}in {{ . }} {{ end }}reports that it is the leader."
            description: "There is no leader, or Prometheus cannot scrape it. Without a leader, clusters keep running, but are not healed, resized or recovered. See `kubectl -n {{ or $labels.namespace \"etcd-operator\" }} logs deploy/etcd-operator`."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdoperatorabsent{{ end }}"
        - alert: EtcdOperatorFailing
          expr: sum by (reason) (rate(etcd_operator_reconcile_errors_total[10m])) > 0.05
          for: 15m
          labels:
            severity: warning
          annotations:
            summary: "The etcd operator keeps failing: {{ $labels.reason }}."
            description: "The operator's log names the call that failed. If it was for a Cluster, so does that cluster's message. OldDefinition: apply deploy/crds."
            runbook_url: "{{ with `` }}{{ . }}/runbook.md#etcdoperatorfailing{{ end }}"
