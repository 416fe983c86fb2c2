{{- /* What the pod of the backups and those of drills share. Each template takes the settings, unless it says otherwise. */}}

{{- /* Takes the settings, the component, and labels to add. The chart's own labels take precedence. */}}
{{- define "etcd-backup.labels" -}}
{{- $s := index . 0 }}
{{- $labels := deepCopy (index . 2 | default dict) }}
{{- $_ := set $labels "app.kubernetes.io/name" "etcd-backup" }}
{{- $_ := set $labels "app.kubernetes.io/instance" $s.release }}
{{- $_ := set $labels "app.kubernetes.io/component" (index . 1) }}
{{- $_ := set $labels "etcd.coreos.com/external" $s.name }}
{{- toJson $labels }}
{{- end }}

{{- /* Takes a text for a variable or an argument, in which Kubernetes would expand $(NAME) and $$. */}}
{{- define "etcd-backup.literal" -}}
{{- replace "$" "$$" . | toJson }}
{{- end }}

{{- /* The URL of the copy, with the option that gives it its own credentials. */}}
{{- define "etcd-backup.copyUrl" -}}
{{- .copy.store }}{{ contains "?" .copy.store | ternary "&" "?" }}env=COPY_
{{- end }}

{{- define "etcd-backup.podSpec" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .serviceAccountName }}
serviceAccountName: {{ toJson . }}
{{- end }}
{{- with .imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
hostNetwork: {{ .hostNetwork }}
dnsPolicy: {{ .dnsPolicy }}
nodeSelector: {{ toJson .nodeSelector }}
affinity: {{ .affinity | default dict | toJson }}
tolerations: {{ include "etcd-backup.tolerations" . }}
{{- $user := int .runAsUser }}
{{- $context := dict "runAsUser" $user "runAsGroup" $user "runAsNonRoot" (ne $user 0) "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if $user }}{{ $_ := set $context "fsGroup" $user }}{{ end }}
{{- range $field, $value := .podSecurityContext }}{{ $_ := set $context $field $value }}{{ end }}
securityContext: {{ toJson $context }}
{{- end }}

{{- /*
The pod must leave a lost node before the API server's compaction, every five minutes, forces a gap in the change log.
A broken network plugin makes all nodes NotReady, but does not affect a pod on the host's network.
These come first, because Kubernetes uses the first toleration that matches a taint.
*/}}
{{- define "etcd-backup.tolerations" -}}
{{- $unreachable := dict "key" "node.kubernetes.io/unreachable" "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 30 }}
{{- $notReady := dict "key" "node.kubernetes.io/not-ready" "operator" "Exists" "effect" "NoExecute" }}
{{- $defaults := list $unreachable $notReady }}
{{- if .hostNetwork }}
{{- $defaults = append $defaults (dict "key" "node.kubernetes.io/network-unavailable" "operator" "Exists") }}
{{- else }}
{{- $_ := set $notReady "tolerationSeconds" 30 }}
{{- end }}
{{- $named := list }}
{{- range .tolerations }}{{ $named = append $named .key }}{{ end }}
{{- $all := list }}
{{- range $defaults }}{{ if not (has .key $named) }}{{ $all = append $all . }}{{ end }}{{ end }}
{{- concat $all .tolerations | toJson }}
{{- end }}

{{- define "etcd-backup.container" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]{{ if .readAnyFile }}, add: [DAC_READ_SEARCH]{{ end }}}
{{- end }}

{{- /* The variables for etcd, the key and the proxy, and the user's own. */}}
{{- define "etcd-backup.env" -}}
- {name: ETCDCTL_ENDPOINTS, value: {{ join "," .endpoints | include "etcd-backup.literal" }}}
{{- if or .tlsSecret .tls.hostFolder }}
{{- range $variable, $file := dict "ETCDCTL_CACERT" .tls.ca "ETCDCTL_CERT" .tls.cert "ETCDCTL_KEY" .tls.key }}
{{- if $file }}
- {name: {{ $variable }}, value: {{ print "/etc/etcd-backup/tls/" $file | include "etcd-backup.literal" }}}
{{- end }}
{{- end }}
{{- end }}
{{- with .userSecret }}
- {name: ETCDCTL_USER, valueFrom: {secretKeyRef: {name: {{ toJson . }}, key: username}}}
- {name: ETCDCTL_PASSWORD, valueFrom: {secretKeyRef: {name: {{ toJson . }}, key: password}}}
{{- end }}
{{- if .encryption.enabled }}
- {name: ETCD_BACKUP_KEY_FILE, value: /etc/etcd-backup/secret/key.txt}
{{- end }}
{{- $proxy := include "etcd-backup.proxyVariables" .storeProxy | fromJson }}
{{- range .extraEnvVars }}{{ $_ := unset $proxy (toString .name) }}{{ end }}
{{- range $name, $value := $proxy }}
{{- if contains "@" $value }}
- {name: {{ $name }}, valueFrom: {secretKeyRef: {name: {{ $.name }}-etcd-backup-proxy, key: url}}}
{{- else }}
- {name: {{ $name }}, value: {{ toJson $value }}}
{{- end }}
{{- end }}
{{- if contains "@" (toJson $proxy) }}
- {{ include "etcd-backup.proxyVersion" .storeProxy }}
{{- end }}
{{- with and .storeProxy .storeProxy.ca }}
- {name: ETCD_BACKUP_PROXY_CA, value: {{ include "etcd-backup.proxyCa" . | include "etcd-backup.literal" }}}
{{- end }}
{{- range .extraEnvVars }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- /*
Takes the settings, a store's URL, and the prefix of its variables. Not `envFrom`, which would also put the key into
the environment. A variable in extraEnvVars takes precedence, and server-side apply refuses duplicates.
*/}}
{{- define "etcd-backup.credentials" -}}
{{- $s := index . 0 }}
{{- $prefix := index . 2 }}
{{- $variables := dict
  "s3" (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" "AWS_REGION" "AWS_ENDPOINT_URL")
  "gs" (list "GOOGLE_SERVICE_ACCOUNT_KEY")
  "az" (list "AZURE_STORAGE_ACCOUNT_KEY") }}
{{- $own := list }}
{{- range $s.extraEnvVars }}{{ $own = append $own .name }}{{ end }}
{{- range index . 1 | splitList ":" | first | index $variables }}
{{- $name := print $prefix . }}
{{- if and $s.secret (not (has $name $own)) }}
- {name: {{ $name }}, valueFrom: {secretKeyRef: {name: {{ toJson $s.secret }}, key: {{ $name }}, optional: true}}}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-backup.volumeMounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if .secret }}
- {name: secret, mountPath: /etc/etcd-backup/secret, readOnly: true}
{{- end }}
{{- if or .tlsSecret .tls.hostFolder }}
- {name: tls, mountPath: /etc/etcd-backup/tls, readOnly: true}
{{- end }}
{{- range .extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- /* Folders, because a mounted file would not show a renewal that replaces it. */}}
{{- define "etcd-backup.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- with .secret }}
- {name: secret, secret: {secretName: {{ toJson . }}}}
{{- end }}
{{- with .tlsSecret }}
- {name: tls, secret: {secretName: {{ toJson . }}}}
{{- end }}
{{- with .tls.hostFolder }}
- {name: tls, hostPath: {path: {{ toJson . }}, type: Directory}}
{{- end }}
{{- range .extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}
