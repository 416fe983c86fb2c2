{{- /* The templates of this file take the value storeProxy. No message quotes it, because it may contain a password. */}}
{{- define "etcd-backup.checkProxy" -}}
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
{{- define "etcd-backup.proxyCa" -}}
{{- if or (not (contains "-----BEGIN CERTIFICATE-----" .)) (contains "PRIVATE KEY" .) (gt (len .) 100000) }}
{{- fail "invalid storeProxy.ca; set it to the proxy's own CA certificate as PEM text, without a key, such as with --set-file" }}
{{- end }}
{{- . }}
{{- end }}

{{- /* The variables of the proxy, as a JSON object. The client for etcd ignores them. */}}
{{- define "etcd-backup.proxyVariables" -}}
{{- $variables := dict }}
{{- if and . .url }}
{{- include "etcd-backup.checkProxy" . }}
{{- $variables = dict "HTTPS_PROXY" .url "HTTP_PROXY" .url }}
{{- with .exceptions }}{{ $_ := set $variables "NO_PROXY" (join "," .) }}{{ end }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{- /*
The same variables before a command, without the login. They are not exported, because kubectl, kubeadm and etcdctl
would then use the proxy too.
*/}}
{{- define "etcd-backup.proxyPrefix" -}}
{{- range $name, $value := include "etcd-backup.proxyVariables" . | fromJson }}
{{- printf "%s=\"%s\" " $name (regexReplaceAllLiteral "//.*@" $value "//${PROXY_LOGIN:?}@") }}
{{- end }}
{{- if and . .ca }}ETCD_BACKUP_PROXY_CA="$(cat proxy-ca.crt)" {{ end }}
{{- end }}

{{- /*
A variable that restarts the pod when the password changes. Users without access to Secrets can read it, so it is a
slow hash (scrypt).
*/}}
{{- define "etcd-backup.proxyVersion" -}}
{{- dict "name" "PROXY_LOGIN_VERSION" "value" (derivePassword 1 "maximum" .url "storeProxy" "etcd-backup" | sha256sum | trunc 16) | toJson }}
{{- end }}
