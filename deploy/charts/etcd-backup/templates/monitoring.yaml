{{- $s := include "etcd-backup.settings" . | fromJson }}
{{- if $s.monitoring.enabled }}
{{- $labels := include "etcd-backup.labels" (list $s "backup" $s.monitoring.labels) }}
{{- /* The alerts of the etcd project take each job with `etcd` in its name for members. */}}
{{- $job := "external-backup" }}
{{- $pod := printf "job=%q,namespace=%q,name=%q" $job $s.namespace $s.name }}
{{- $drills := printf "namespace=%q,cronjob=~\"%s-etcd-drill(-copy)?\"" $s.namespace $s.name }}
{{- $manual := $s.monitoring.manualUrl | default "" | trimSuffix "/" }}
{{- $title := printf "%s/%s" $s.namespace $s.name }}
{{- $status := printf "`kubectl etcd -n %s status %s`" $s.namespace $s.name -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $s.name }}-etcd-backup
  namespace: {{ toJson $s.namespace }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{ include "etcd-backup.labels" (list $s "backup" nil) }}
  podMetricsEndpoints:
    - port: health
      relabelings:
        - {targetLabel: job, replacement: {{ $job }}}
        - {targetLabel: name, replacement: {{ toJson $s.name }}}
---
# `cargo xtask manifests` lists these alerts in docs/metrics.md.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $s.name }}-etcd-backup
  namespace: {{ toJson $s.namespace }}
  labels: {{ $labels }}
spec:
  groups:
    - name: {{ $s.name }}-etcd-backup
      rules:
        - alert: EtcdExternalBackupAbsent
          expr: absent(up{ {{- $pod -}} } == 1)
          for: 5m
          labels: {severity: warning, namespace: {{ toJson $s.namespace }}, name: {{ toJson $s.name }}}
          annotations:
            summary: "The backup pod of {{ $title }} is not running, or Prometheus cannot scrape it."
            description: "Backups may have stopped. {{ $status }} shows the state of the pod."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternalbackupabsent" | toJson }}
            {{- end }}
        - alert: EtcdExternalBackupOld
          expr: min by (namespace, name) (etcd_backup_last_success_age_seconds{ {{- $pod -}} }) > {{ int $s.monitoring.maxBackupAgeHours }} * 3600
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $title }} has had no backup for more than {{ int $s.monitoring.maxBackupAgeHours }} hours."
            description: "{{ $status }} shows why."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternalbackupold" | toJson }}
            {{- end }}
        {{- if $s.changeLog.enabled }}
        - alert: EtcdExternalChangeLogFailing
          expr: max by (namespace, name) (etcd_backup_log_failing{ {{- $pod -}} }) > 0
          for: 2m
          labels: {severity: warning}
          annotations:
            summary: "The change log of {{ $title }} does not protect new changes."
            description: "New changes would be lost with all members. {{ $status }} shows why."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternalchangelogfailing" | toJson }}
            {{- end }}
        {{- end }}
        {{- if $s.copy.store }}
        - alert: EtcdExternalCopyBehind
          expr: max by (namespace, name) (etcd_backup_copy_lag_seconds{ {{- $pod -}} }) > 900
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "The copy of the backups of {{ $title }} is more than 15 minutes behind."
            description: "{{ $status }} shows why."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternalcopybehind" | toJson }}
            {{- end }}
        {{- end }}
        - alert: EtcdExternalKeysVanished
          expr: max by (namespace, name) (etcd_backup_held_backups{ {{- $pod -}} }) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "Most keys of {{ $title }} have vanished between two backups."
            description: "The backup that has them is held for 14 days, and the backup pod's log names it. Put the keys back if you need them, and then release it."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternalkeysvanished" | toJson }}
            {{- end }}
        - alert: EtcdExternalBackupProblem
          expr: max by (namespace, name, reason) (etcd_backup_problem{ {{- $pod }},reason!~"LogFailing|CopyBehind"}) > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "The backups of {{ $title }} need attention: {{ `{{ $labels.reason }}` }}."
            description: "{{ $status }} says what to do."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternalbackupproblem" | toJson }}
            {{- end }}
        {{- if $s.drill.enabled }}
        - alert: EtcdExternalDrillFailing
          {{- /* No drill has succeeded since the last scheduled one began. A drill may run for an hour. */}}
          expr: >-
            max by (namespace, cronjob) (kube_cronjob_status_last_schedule_time{ {{- $drills -}} })
            unless
            max by (namespace, cronjob) (kube_cronjob_status_last_schedule_time{ {{- $drills -}} })
            <= max by (namespace, cronjob) (kube_cronjob_status_last_successful_time{ {{- $drills -}} })
          for: 70m
          labels: {severity: warning, name: {{ toJson $s.name }}}
          annotations:
            summary: "The backups of {{ $title }} may not restore, or not in time."
            description: "The last drill of the CronJob {{ `{{ $labels.cronjob }}` }} has failed or has not finished. {{ $status }} shows why."
            {{- with $manual }}
            runbook_url: {{ print . "/runbook.md#etcdexternaldrillfailing" | toJson }}
            {{- end }}
        {{- end }}
{{- end }}
