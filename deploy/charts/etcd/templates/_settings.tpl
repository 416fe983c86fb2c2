{{- /* Sets spec.etcd and spec.pod.etcdEnv. The operator refuses a variable for a setting that has a field. */}}
{{- define "etcd.settings" -}}
{{- $fields := dict
  "ETCD_AUTO_COMPACTION_MODE" "autoCompactionMode"
  "ETCD_AUTO_COMPACTION_RETENTION" "autoCompactionRetention"
  "ETCD_QUOTA_BACKEND_BYTES" "quotaBackendBytes"
  "ETCD_SNAPSHOT_COUNT" "snapshotCount" }}
{{- $etcd := dict }}
{{- range $field, $value := pick .values "autoCompactionMode" "autoCompactionRetention" }}
{{- with include "etcd.text" $value }}{{ $_ := set $etcd $field . }}{{ end }}
{{- end }}

{{- $variables := list }}
{{- range $variable := .values.extraEnvVars }}
{{- $field := get $fields $variable.name }}
{{- $value := include "etcd.text" $variable.value }}
{{- if and (eq $variable.name "ETCD_ROOT_PASSWORD") (not (or $.values.auth.rbac.create (($.values.spec).auth).enabled)) }}
{{- fail "etcd does not read ETCD_ROOT_PASSWORD in extraEnvVars and would ask for no password; set auth.rbac.create and auth.rbac.rootPassword instead" }}
{{- else if not $field }}
{{- $variables = append $variables $variable }}
{{- else if not $value }}
{{- fail (printf "%s in extraEnvVars needs a literal value, because it becomes spec.etcd.%s" $variable.name $field) }}
{{- else if and (hasKey $etcd $field) (ne (lower (get $etcd $field)) (lower $value)) }}
{{- fail (printf "%s is %s, but %s in extraEnvVars is %s; remove one of them" $field (get $etcd $field) $variable.name $value) }}
{{- else }}
{{- $_ := set $etcd $field $value }}
{{- end }}
{{- end }}
{{- if $variables }}{{ $_ := set .spec "pod" (set (.spec.pod | default dict) "etcdEnv" $variables) }}{{ end }}

{{- /* Unless it counts revisions, etcd reads a bare number as hours. */}}
{{- $modes := list $etcd.autoCompactionMode ((.values.spec).etcd).autoCompactionMode | compact | join " " | lower }}
{{- if and (not (contains "revision" $modes)) (regexMatch "^[1-9][0-9]*$" (get $etcd "autoCompactionRetention")) }}
{{- $_ := set $etcd "autoCompactionRetention" (printf "%sh" $etcd.autoCompactionRetention) }}
{{- end }}
{{- with $etcd.snapshotCount }}
{{- if not (regexMatch "^[0-9]{1,9}$" .) }}
{{- fail (printf "invalid ETCD_SNAPSHOT_COUNT %q in extraEnvVars; set it to a number such as 10000" .) }}
{{- end }}
{{- $_ := set $etcd "snapshotCount" (atoi .) }}
{{- end }}
{{- if $etcd }}{{ $_ := set .spec "etcd" $etcd }}{{ end }}
{{- end }}

{{- /* A string or number as text; empty for null. toString would print a million as 1e+06. */}}
{{- define "etcd.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end -}}
{{- end }}
