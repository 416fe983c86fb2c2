{{- $s := include "etcd-backup.settings" . | fromJson }}
{{- $labels := include "etcd-backup.labels" (list $s "backup" nil) }}

{{- $policy := dict "schedule" $s.schedule "timeZone" $s.timeZone "retention" (include "etcd-backup.rules" $s.retention | fromJson) }}
{{- /* Only the service's own default spares the backups that others have taken. */}}
{{- if eq (toJson $policy.retention) `{"keepDaily":14}` }}{{ $_ := unset $policy "retention" }}{{ end }}
{{- $_ := set $policy "changeLog" ($s.changeLog.enabled | ternary (omit $s.changeLog "enabled") (dict "enabled" false)) }}
{{- if eq (toString $s.holdBeforeKeyDrop) "false" }}{{ $_ := set $policy "holdBeforeKeyDrop" false }}{{ end }}
{{- with $s.copy.retention }}{{ $_ := set $policy "copy" (dict "retention" (include "etcd-backup.rules" . | fromJson)) }}{{ end }}

{{- $required := list }}
{{- $optional := list }}
{{- if $s.attachKeys }}
{{- range $s.keys.files }}{{ $required = append $required (printf "%s=/etc/etcd-backup/keys/%s" . .) }}{{ end }}
{{- range $s.keys.optionalFiles }}{{ $optional = append $optional (printf "%s=/etc/etcd-backup/keys/%s" . .) }}{{ end }}
{{- end }}
{{- $mountsKeys := or $required $optional }}
{{- with $s.encryptionConfig }}
{{- $required = append $required (printf "encryption-config.yaml=/etc/etcd-backup/encryption-config/%s" (base .)) }}
{{- end }}

{{- /* Variables instead of flags, so that commands that are run in the pod have the same settings. */}}
{{- $variables := dict
  "ETCD_BACKUP_STORE" $s.store
  "ETCD_BACKUP_COPY" (and $s.copy.store (include "etcd-backup.copyUrl" $s))
  "ETCD_BACKUP_NAMESPACE" "_"
  "ETCD_BACKUP_CLUSTER" $s.name
  "ETCD_BACKUP_NO_ENCRYPTION" (ternary "" "true" $s.encryption.enabled)
  "ETCD_BACKUP_ESCROW" (join "," $s.encryption.escrow)
  "ETCD_BACKUP_ATTACH" (join "," $required)
  "ETCD_BACKUP_ATTACH_IF_PRESENT" (join "," $optional) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $s.name }}-etcd-backup
  namespace: {{ toJson $s.namespace }}
  labels: {{ $labels }}
  annotations:
    etcd.coreos.com/preset: {{ $s.preset }}
    etcd.coreos.com/restore-steps: {{ include "etcd-backup.restoreSteps" . | toJson }}
spec:
  replicas: 1
  {{- /* The old pod holds the host's port, and an archive has one writer. With maxUnavailable, Helm 3 would not wait. */}}
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ include "etcd-backup.labels" (list $s "backup" $s.podLabels) }}
      {{- /* The pod reads its policy from this annotation, so a change restarts it. */}}
      annotations: {{ set ($s.podAnnotations | default dict | deepCopy) "etcd.coreos.com/policy" (toJson $policy) | toJson }}
    spec:
      {{- include "etcd-backup.podSpec" $s | nindent 6 }}
      {{- with $s.priorityClassName }}
      priorityClassName: {{ toJson . }}
      {{- end }}
      terminationGracePeriodSeconds: 120
      containers:
        - name: backup
          image: {{ toJson $s.image }}
          command: [/usr/local/bin/etcd-backup-sidecar]
          args:
            - serve
            - --standalone
            - --policy=/etc/etcd-backup/policy/policy.json
            - --health-port={{ int $s.healthPort }}
            {{- with $s.acceptUid }}
            - {{ print "--accept-uid=" . | include "etcd-backup.literal" }}
            {{- end }}
            {{- if $s.keysKeptElsewhere }}
            - --keys-kept-elsewhere
            {{- end }}
          {{- include "etcd-backup.container" $s | nindent 10 }}
          resources: {{ $s.resources | default dict | toJson }}
          ports:
            - {name: health, containerPort: {{ int $s.healthPort }}}
          {{- /* Ready after the first successful backup, so `helm install --wait` fails for a wrong setting. */}}
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            timeoutSeconds: 5
            failureThreshold: 6
          env:
            {{- range $name, $value := $variables }}
            {{- if $value }}
            - {name: {{ $name }}, value: {{ include "etcd-backup.literal" $value }}}
            {{- end }}
            {{- end }}
            {{- include "etcd-backup.credentials" (list $s $s.store "") | indent 12 }}
            {{- with $s.copy.store }}{{ include "etcd-backup.credentials" (list $s . "COPY_") | indent 12 }}{{ end }}
            {{- include "etcd-backup.env" $s | nindent 12 }}
          volumeMounts:
            - {name: policy, mountPath: /etc/etcd-backup/policy, readOnly: true}
            {{- if $mountsKeys }}
            - {name: keys, mountPath: /etc/etcd-backup/keys, readOnly: true}
            {{- end }}
            {{- if $s.encryptionConfig }}
            - {name: encryption-config, mountPath: /etc/etcd-backup/encryption-config, readOnly: true}
            {{- end }}
            {{- include "etcd-backup.volumeMounts" $s | nindent 12 }}
      volumes:
        - name: policy
          downwardAPI:
            items:
              - path: policy.json
                fieldRef: {fieldPath: "metadata.annotations['etcd.coreos.com/policy']"}
        {{- /* A node that lacks an attachment's folder must still back up the data. */}}
        {{- if $mountsKeys }}
        - {name: keys, hostPath: {path: {{ toJson $s.keys.hostFolder }}, type: DirectoryOrCreate}}
        {{- end }}
        {{- with $s.encryptionConfig }}
        - {name: encryption-config, hostPath: {path: {{ dir . | toJson }}, type: DirectoryOrCreate}}
        {{- end }}
        {{- include "etcd-backup.volumes" $s | nindent 8 }}
