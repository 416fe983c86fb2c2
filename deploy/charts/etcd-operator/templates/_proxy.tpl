{{- /* The templates of this file take the value storeProxy. No message quotes it, because it may contain a password. */}}
{{- define "etcd-operator.checkProxy" -}}
{{- $login := "[-._~%:!*+,;=A-Za-z0-9]*@" }}
{{- $host := "[-._A-Za-z0-9]+|\\[[:.0-9A-Fa-f]+\\]" }}
{{- $port := regexFind ":[0-9]+/?$" .url | trimAll ":/" | default "80" | atoi }}
{{- if not (and (regexMatch (printf "^https?://(%s)?(%s)(:[0-9]{1,5})?/?$" $login $host) .url) (gt $port 0) (lt $port 65536)) }}
{{- fail "invalid storeProxy.url; set it to http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, and percent-encode special characters in the user and the password" }}
{{- end }}
{{- $ipv4Range := "([0-9]{1,3}\\.){3}[0-9]{1,3}/([12]?[0-9]|3[0-2])" }}
{{- $ipv6 := "([0-9A-Fa-f]{0,4}:){2,7}[.0-9A-Fa-f]*(/([1-9]?[0-9]|1[01][0-9]|12[0-8]))?" }}
{{- range $index, $entry := .exceptions }}
{{- if not (regexMatch (printf "^([-._A-Za-z0-9]+|%s|%s)$" $ipv4Range $ipv6) $entry) }}
{{- fail (printf "invalid entry %d in storeProxy.exceptions; list domains, IP addresses and CIDR ranges, without ports or wildcards" (add1 $index)) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Takes the value of `ca`. Linux limits a variable to 128 KiB. */}}
{{- define "etcd-operator.proxyCa" -}}
{{- if or (not (contains "-----BEGIN CERTIFICATE-----" .)) (contains "PRIVATE KEY" .) (gt (len .) 100000) }}
{{- fail "invalid storeProxy.ca; set it to the proxy's own CA certificate as PEM text, without a key, such as with --set-file" }}
{{- end }}
{{- . }}
{{- end }}

{{- /* The operator's variables, as a JSON list. */}}
{{- define "etcd-operator.proxyEnv" -}}
{{- $env := list }}
{{- if and . .url }}
{{- include "etcd-operator.checkProxy" . }}
{{- $env = list (dict "name" "STORE_PROXY" "value" .url) }}
{{- if contains "@" .url }}
{{- $source := dict "secretKeyRef" (dict "name" "etcd-operator-proxy" "key" "url") }}
{{- $env = list (dict "name" "STORE_PROXY" "valueFrom" $source) (include "etcd-operator.proxyVersion" . | fromJson) }}
{{- end }}
{{- $env = append $env (dict "name" "STORE_PROXY_EXCEPTIONS" "value" (join "," .exceptions)) }}
{{- end }}
{{- with and . .ca }}
{{- $env = append $env (dict "name" "STORE_PROXY_CA" "value" (include "etcd-operator.proxyCa" .)) }}
{{- end }}
{{- toJson $env }}
{{- end }}

{{- /*
A variable that restarts the pod when the password changes. Users without access to Secrets can read it, so it is a
slow hash (scrypt).
*/}}
{{- define "etcd-operator.proxyVersion" -}}
{{- dict "name" "PROXY_LOGIN_VERSION" "value" (derivePassword 1 "maximum" .url "storeProxy" "etcd-operator" | sha256sum | trunc 16) | toJson }}
{{- end }}
