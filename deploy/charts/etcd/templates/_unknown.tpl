{{- /* Adds the values that this chart does not know to `ignored`, or fails. unknown-keys.yaml has the rules. */}}
{{- define "etcd.unknownKeys" -}}
{{- $tls := .spec.TLS | default dict }}
{{- $walk := dict
  "rules" (.root.Files.Get "unknown-keys.yaml" | fromYaml)
  "provided" (dict
    "client TLS" (or (hasKey $tls "auto") (($tls.static).member).clientSecret)
    "peer TLS" (or (hasKey $tls "auto") (($tls.static).member).peerSecret)
    "authentication" (.spec.auth).enabled)
  "ignored" .ignored
  "refused" dict }}
{{- include "etcd.walk" (list $walk "" .values (.root.Files.Get "known-keys.json" | fromJson)) }}
{{- with $walk.refused }}
{{- $lines := list "the chart etcd cannot ignore these values; do as each line says, or set the value to null:" }}
{{- range $path, $advice := . }}{{ $lines = append $lines (printf "  %s: %s" $path $advice) }}{{ end }}
{{- fail (join "\n" $lines) }}
{{- end }}
{{- end }}

{{- /* Takes the state, the path of a map with a final dot, the map, and the keys that are known in it. */}}
{{- define "etcd.walk" -}}
{{- $walk := index . 0 }}{{ $prefix := index . 1 }}{{ $known := index . 3 }}
{{- range $key, $value := index . 2 }}
{{- $path := print $prefix $key }}
{{- $isMap := kindIs "map" $value }}
{{- if hasKey $known $key }}
{{- if and $isMap (kindIs "map" (get $known $key)) }}
{{- include "etcd.walk" (list $walk (print $path ".") $value (get $known $key)) }}
{{- end }}
{{- else if kindIs "invalid" $value }}
{{- else if regexMatch "^(spec|backup)\\." $path }}
{{- $_ := set $walk.refused $path (printf "unknown field; use one of %s" (keys $known | sortAlpha | join ", ")) }}
{{- else if and $isMap $value }}
{{- /* The settings of a feature that is switched off do not count. */}}
{{- $isOff := eq (toJson $value.enabled) "false" }}
{{- include "etcd.walk" (list $walk (print $path ".") ($isOff | ternary (pick $value "enabled") $value) dict) }}
{{- else if or (not (has (toJson $value) (list `""` "[]" "{}"))) (and $isMap (regexMatch $walk.rules.setWhenEmpty $key)) }}
{{- include "etcd.unknownKey" (list $walk $path $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Takes the state, and the path and value of one unknown key. */}}
{{- define "etcd.unknownKey" -}}
{{- $walk := index . 0 }}{{ $path := index . 1 }}{{ $value := index . 2 }}
{{- $rule := dict }}
{{- range $walk.rules.rules }}
{{- if and (not $rule) (regexMatch .path $path) }}{{ $rule = . }}{{ end }}
{{- end }}
{{- $isFalse := eq (toJson $value) "false" }}
{{- $protects := or (and (eq (get $rule "refuse") "unlessFalse") (not $isFalse)) (and (eq (get $rule "refuse") "ifFalse") $isFalse) }}
{{- if not $protects }}
{{- $_ := set $walk.ignored $path ($rule.note | default "not a value of this chart") }}
{{- else if get $walk.provided (get $rule "unless") }}
{{- $_ := set $walk.ignored $path (printf "the operator sets up %s itself" $rule.unless) }}
{{- else }}
{{- $_ := set $walk.refused $path $rule.advice }}
{{- end }}
{{- end }}
