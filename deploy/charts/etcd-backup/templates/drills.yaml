{{- $s := include "etcd-backup.settings" . | fromJson }}
{{- /*
etcd reads the data of its own minor version and of the one before, so these two cover 3.5 to 3.7. A mirror may have only
the first.
*/}}
{{- $version := $s.drill.etcdVersion | default "3.6.16" | trimPrefix "v" }}
{{- $fallback := and (not $s.drill.etcdVersion) (eq $s.drill.repository "quay.io/coreos/etcd") | ternary "3.7.3" "" }}
{{- $drills := list (dict "store" "first" "suffix" "" "url" $s.store "prefix" "") }}
{{- if $s.copy.store }}
{{- $drills = append $drills (dict "store" "copy" "suffix" "-copy" "url" (include "etcd-backup.copyUrl" $s) "prefix" "COPY_") }}
{{- end }}
{{- range ternary $drills list $s.drill.enabled }}
{{- $labels := include "etcd-backup.labels" (list $s "drill" (dict "etcd.coreos.com/store" .store)) }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $s.name }}-etcd-drill{{ .suffix }}
  namespace: {{ toJson $s.namespace }}
  labels: {{ $labels }}
spec:
  schedule: {{ toJson $s.drill.schedule }}
  timeZone: {{ toJson $s.timeZone }}
  concurrencyPolicy: Forbid
  {{- /* `kubectl etcd status` reads the result from the pod of the last Job. */}}
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata:
      labels: {{ $labels }}
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels: {{ include "etcd-backup.labels" (list $s "drill" (set ($s.podLabels | default dict | deepCopy) "etcd.coreos.com/store" .store)) }}
          {{- with $s.podAnnotations }}
          annotations: {{ toJson . }}
          {{- end }}
        spec:
          {{- include "etcd-backup.podSpec" $s | nindent 10 }}
          restartPolicy: Never
          initContainers:
            - name: install
              image: {{ toJson $s.image }}
              command: [/usr/local/bin/etcd-restore-init, install, --to=/tools]
              {{- include "etcd-backup.container" dict | nindent 14 }}
              resources: {{ $s.drill.resources | default dict | toJson }}
              volumeMounts:
                - {name: tools, mountPath: /tools}
            {{- with $fallback }}
            - name: fallback-etcd
              image: {{ printf "%s:v%s" $s.drill.repository . | toJson }}
              command: [/tools/etcd-restore-init, install, --to=/tools, --certificates=/tools/ca-certificates.crt, --etcd=/usr/local/bin/etcd]
              {{- include "etcd-backup.container" dict | nindent 14 }}
              resources: {{ $s.drill.resources | default dict | toJson }}
              volumeMounts:
                - {name: tools, mountPath: /tools}
            {{- end }}
          containers:
            - name: drill
              image: {{ printf "%s:v%s" $s.drill.repository $version | toJson }}
              command: [/tools/etcd-restore-init, drill]
              args:
                - {{ print "--from=" .url | include "etcd-backup.literal" }}
                - --cluster={{ $s.name }}
                - --all-members
                - --version-setting=drill.etcdVersion
                {{- if $fallback }}
                - --fallback-etcd=/tools/etcd
                {{- end }}
                {{- with $s.drill.rto }}
                - --rto={{ . }}
                {{- end }}
              {{- include "etcd-backup.container" $s | nindent 14 }}
              resources: {{ $s.drill.resources | default dict | toJson }}
              env:
                {{- $own := list }}
                {{- range $s.extraEnvVars }}{{ $own = append $own .name }}{{ end }}
                {{- if not (has "SSL_CERT_FILE" $own) }}
                - {name: SSL_CERT_FILE, value: /tools/ca-certificates.crt}
                {{- end }}
                {{- include "etcd-backup.credentials" (list $s .url .prefix) | indent 16 }}
                {{- include "etcd-backup.env" $s | nindent 16 }}
              volumeMounts:
                - {name: tools, mountPath: /tools, readOnly: true}
                {{- include "etcd-backup.volumeMounts" $s | nindent 16 }}
          volumes:
            - {name: tools, emptyDir: {}}
            {{- include "etcd-backup.volumes" $s | nindent 12 }}
{{- end }}
