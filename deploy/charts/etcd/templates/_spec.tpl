{{- /*
Turns the values into JSON with two fields. `spec` is the spec of the Cluster. `ignored` maps each value that is not
used as it was set to the reason. The templates that are called here add to both.

An empty value leaves its field out, because the operator has defaults of its own.
*/}}
{{- define "etcd.resolve" -}}
{{- $values := toJson .Values | fromJson }}
{{- $state := dict "root" . "values" $values "spec" (dict "size" $values.replicaCount) "ignored" dict }}
{{- include "etcd.image" $state }}
{{- include "etcd.pod" $state }}
{{- include "etcd.settings" $state }}
{{- include "etcd.security" $state }}
{{- include "etcd.service" $state }}
{{- include "etcd.storage" $state }}
{{- include "etcd.overrides" $state }}
{{- include "etcd.plainClients" $state }}
{{- include "etcd.waysOut" $state }}
{{- include "etcd.ifNoBackup" $state }}
{{- include "etcd.certificateNames" $state }}
{{- include "etcd.unknownKeys" $state }}
{{- toJson (pick $state "spec" "ignored") }}
{{- end }}

{{- define "etcd.pod" -}}
{{- $pullSecrets := list }}
{{- range concat ((.values.global).imagePullSecrets | default list) (.values.image.pullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- $pod := dict }}
{{- range $field, $value := dict
  "resources" .values.resources
  "nodeSelector" .values.nodeSelector
  "tolerations" .values.tolerations
  "affinity" .values.affinity
  "topologySpreadConstraints" .values.topologySpreadConstraints
  "priorityClassName" .values.priorityClassName
  "annotations" .values.podAnnotations
  "labels" .values.podLabels
  "imagePullSecrets" (uniq $pullSecrets) }}
{{- if $value }}{{ $_ := set $pod $field $value }}{{ end }}
{{- end }}
{{- if $pod }}{{ $_ := set .spec "pod" $pod }}{{ end }}
{{- end }}

{{- define "etcd.security" -}}
{{- $auth := .values.auth }}
{{- if $auth.client.secureTransport }}{{ $_ := set .spec "TLS" (dict "auto" dict) }}{{ end }}
{{- if $auth.rbac.create }}
{{- $_ := set .spec "auth" (dict "enabled" true) }}
{{- /* With its own certificates the operator needs no login, and finds the chart's Secret by its name. */}}
{{- /* It still needs the login while TLS is being turned on. */}}
{{- $mayBePlain := or (not $auth.client.secureTransport) $auth.client.plainClients ((.values.spec).TLS).plainClients }}
{{- if or $auth.rbac.existingSecret $mayBePlain }}
{{- $_ := set .spec.auth "rootSecret" (include "etcd.rootSecret" .root) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd.service" -}}
{{- $given := .values.service | default dict }}
{{- range $path, $port := dict "service.port" $given.port "service.ports.client" ($given.ports).client }}
{{- if and $port (ne (toString $port) "2379") }}
{{- fail (printf "%s is %v, but etcd serves clients on port 2379 only; set it to 2379" $path $port) }}
{{- end }}
{{- end }}
{{- $service := dict }}
{{- with $given.type }}{{ $_ := set $service "type" . }}{{ end }}
{{- with $given.annotations }}{{ $_ := set $service "annotations" . }}{{ end }}
{{- if $service }}{{ $_ := set .spec "service" $service }}{{ end }}
{{- end }}

{{- /* What `spec` sets wins, also where it is false or empty, which the function mergeOverwrite skips. */}}
{{- define "etcd.overrides" -}}
{{- $spec := .spec }}
{{- range $field, $value := .values.spec }}
{{- $there := get $spec $field }}
{{- if and (kindIs "map" $value) (kindIs "map" $there) }}
{{- range $name, $one := $value }}{{ $_ := set $there $name $one }}{{ end }}
{{- else }}
{{- $_ := set $spec $field $value }}
{{- end }}
{{- end }}
{{- /* What the other values have added would contradict `enabled: false`. */}}
{{- range $field, $value := pick (.values.spec | default dict) "TLS" "storage" }}
{{- if include "etcd.isOff" $value }}{{ $_ := set $spec $field $value }}{{ end }}
{{- end }}
{{- /* etcd spells the mode in lower case. */}}
{{- with ($spec.etcd).autoCompactionMode }}
{{- $_ := set $spec.etcd "autoCompactionMode" (toString . | lower | title) }}
{{- end }}
{{- end }}

{{- /* Runs after the overrides, because TLS may come from `spec`. */}}
{{- define "etcd.plainClients" -}}
{{- $wanted := .values.auth.client.plainClients | default "" }}
{{- if and $wanted .spec.TLS (not (include "etcd.isOff" .spec.TLS)) }}
{{- $_ := merge .spec.TLS (dict "plainClients" $wanted) }}
{{- else if eq $wanted "Refuse" }}
{{- fail "auth.client.plainClients is Refuse, but the cluster might have no TLS; set auth.client.secureTransport=true" }}
{{- else if $wanted }}
{{- $_ := set .ignored "auth.client.plainClients" "it needs auth.client.secureTransport=true" }}
{{- end }}
{{- end }}

{{- /*
Only false turns TLS or volumes off. If the field is omitted, a running cluster keeps what it has, so an upgrade needs no
lookup. Runs after the overrides, because `spec` may turn either on.
*/}}
{{- define "etcd.waysOut" -}}
{{- range $field, $value := dict "TLS" .values.auth.client.secureTransport "storage" (.values.persistence).enabled }}
{{- if and (eq (toJson $value) "false") (not (hasKey $.spec $field)) }}
{{- $_ := set $.spec $field (dict "enabled" false) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Takes spec.TLS or spec.storage. Not empty if that is turned off. */}}
{{- define "etcd.isOff" -}}
{{- if eq (toJson (. | default dict).enabled) "false" }}true{{ end -}}
{{- end }}

{{- /* Points spec.restore to the cluster's own backups. Runs after the overrides, because these may come from `spec`. */}}
{{- define "etcd.ifNoBackup" -}}
{{- with (.spec.restore).ifNoBackup | default .values.ifNoBackup }}
{{- if not $.spec.backup }}
{{- fail "ifNoBackup needs a store in which to look for backups; set backup" }}
{{- end }}
{{- $own := merge (dict "ifNoBackup" . "backupClusterName" (include "etcd.fullname" $.root)) (pick $.spec.backup "storageType") }}
{{- $_ := set $.spec "restore" (merge ($.spec.restore | default dict) $own) }}
{{- end }}
{{- end }}

{{- /* The members' certificate must be valid for the address that a parent chart connects to. */}}
{{- define "etcd.certificateNames" -}}
{{- $isCalled := or (include "etcd.hasAlias" .root) (include "etcd.parentConnects" .root) }}
{{- if and $isCalled (not (include "etcd.isOff" .spec.TLS)) (not (.spec.TLS).static) }}
{{- $name := include "etcd.publicName" .root }}
{{- $local := printf "%s.%s" $name .root.Release.Namespace }}
{{- $names := list $name $local (printf "%s.svc" $local) (printf "%s.%s" $name (include "etcd.domain" .root)) }}
{{- $service := .spec.service | default dict }}
{{- $_ := set .spec "service" (set $service "names" (concat ($service.names | default list) $names | uniq)) }}
{{- end }}
{{- end }}
