{{- /* Refuses settings that cannot work. The schema has checked their types. */}}
{{- define "etcd-backup.check" -}}
{{- /* A CronJob's name has at most 52 characters, and the longest suffix has 16. */}}
{{- if not (regexMatch "^[a-z0-9]([-a-z0-9]{0,34}[a-z0-9])?$" .name) }}
{{- fail (printf "invalid name %q; set name to at most 36 lowercase letters, digits and hyphens" .name) }}
{{- end }}
{{- include "etcd-backup.checkStores" . }}
{{- include "etcd-backup.checkEtcd" . }}
{{- include "etcd-backup.checkEncryption" . }}
{{- include "etcd-backup.checkAttachments" . }}
{{- include "etcd-backup.checkPolicy" . }}
{{- range .extraEnvVars }}
{{- if regexMatch "^(ETCDCTL_(ENDPOINTS|CACERT|CERT|KEY)|ETCD_BACKUP_(STORE|COPY|NAMESPACE|CLUSTER|UID|KEY_FILE|ESCROW|NO_ENCRYPTION|ATTACH.*))$" (toString .name) }}
{{- fail (printf "the chart decides %s itself; remove it from extraEnvVars, and see `helm show values` for the value to set" .name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* No message quotes a URL, which may contain a password. */}}
{{- define "etcd-backup.checkStores" -}}
{{- if not .store }}{{ fail "store is required; set it to a URL such as s3://BUCKET/PREFIX?region=REGION" }}{{ end }}
{{- range $value, $url := dict "store" .store "copy.store" .copy.store }}
{{- if $url }}
{{- if not (regexMatch "^((s3|gs|az)://[^/?[:space:]]|file:///)[^[:space:][:cntrl:]]*$" $url) }}
{{- fail (printf "invalid %s; set it to s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX or az://ACCOUNT/CONTAINER/PREFIX" $value) }}
{{- end }}
{{- if regexMatch "://[^?]*:[^?]*@" $url }}
{{- fail (printf "%s contains credentials; remove them, and put them into the Secret that the value secret names" $value) }}
{{- end }}
{{- if regexMatch "^(s3|gs|az)://[^?]*://" $url }}
{{- fail (printf "%s has a second URL after its scheme; give only the name of the bucket there, as in s3://BUCKET/PREFIX?endpoint=URL" $value) }}
{{- end }}
{{- if regexMatch "[?&]env=" $url }}
{{- fail (printf "%s has the option env, which the chart sets itself; remove it" $value) }}
{{- end }}
{{- if hasPrefix "file:" $url }}
{{- $folder := printf "%s/" (trimPrefix "file://" $url | clean) }}
{{- $isMounted := false }}
{{- range $.extraVolumeMounts }}
{{- if hasPrefix (printf "%s/" (toString .mountPath | clean)) $folder }}{{ $isMounted = true }}{{ end }}
{{- end }}
{{- if not $isMounted }}
{{- fail (printf "%s is a folder that would be lost with the pod; use a bucket, or mount a volume there with extraVolumes and extraVolumeMounts" $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .store (eq .store (.copy.store | default "")) }}{{ fail "copy.store is the same as store; set it to another bucket" }}{{ end }}
{{- if and .copy.retention (not .copy.store) }}{{ fail "copy.retention needs a copy; set copy.store" }}{{ end }}
{{- end }}

{{- define "etcd-backup.checkEtcd" -}}
{{- if and .readAnyFile (int .runAsUser) }}{{ fail "readAnyFile has an effect only for root; set runAsUser to 0" }}{{ end }}
{{- if and (eq .preset "talos") (not .endpoints) }}
{{- fail "the preset talos cannot find etcd by itself; set endpoints and tlsSecret as in docs/existing-etcd.md" }}
{{- end }}
{{- if not .endpoints }}
{{- fail "set preset to kubeadm, k3s or rke2 for the etcd of this Kubernetes, or endpoints to the client URLs of another etcd" }}
{{- end }}
{{- $hasTls := or .tlsSecret .tls.hostFolder }}
{{- range .endpoints }}
{{- if not (regexMatch "^https?://[^/,@[:space:]]+/?$" .) }}
{{- fail "invalid endpoints; set them to URLs such as https://etcd.example:2379, and put a login into userSecret" }}
{{- end }}
{{- if and (hasPrefix "https:" .) (not $hasTls) }}
{{- fail (printf "%s needs etcd's CA; set tlsSecret to a Secret with ca.crt, tls.crt and tls.key" .) }}
{{- end }}
{{- if and (hasPrefix "http:" .) $hasTls }}
{{- fail (printf "%s would not use the certificates; change it to https://, or set tlsSecret and tls.hostFolder to \"\"" .) }}
{{- end }}
{{- end }}
{{- if and .tlsSecret .tls.hostFolder }}{{ fail "tlsSecret and tls.hostFolder are both set; remove one of them" }}{{ end }}
{{- if and $hasTls (not .tls.ca) }}{{ fail "tls.ca is empty; set it to the file name of etcd's CA certificate" }}{{ end }}
{{- if ne (empty .tls.cert) (empty .tls.key) }}
{{- fail "only one of tls.cert and tls.key is empty; set both to file names, or both to \"\"" }}
{{- end }}
{{- range $value, $folder := dict "tls.hostFolder" .tls.hostFolder "keys.hostFolder" .keys.hostFolder }}
{{- if and $folder (not (isAbs $folder)) }}{{ fail (printf "invalid %s %q; set it to an absolute path on the node" $value $folder) }}{{ end }}
{{- end }}
{{- range $value, $file := pick .tls "ca" "cert" "key" }}
{{- if isAbs $file }}{{ fail (printf "invalid tls.%s %q; set it to a file name, and tls.hostFolder to its folder" $value $file) }}{{ end }}
{{- end }}
{{- end }}

{{- define "etcd-backup.checkEncryption" -}}
{{- if and .encryption.enabled (not .secret) }}
{{- fail "backups need a key; run `age-keygen -o key.txt`, put that file into a Secret, and set secret to its name. To store them unencrypted, set encryption.enabled=false" }}
{{- end }}
{{- if and .encryption.escrow (not .encryption.enabled) }}
{{- fail "encryption.escrow needs encryption; remove it, or set encryption.enabled=true" }}
{{- end }}
{{- range .encryption.escrow }}
{{- if not (regexMatch "^age1[a-z0-9]{58}$" .) }}
{{- fail "invalid encryption.escrow; list public keys, as `age-keygen -y FILE` prints them" }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-backup.checkAttachments" -}}
{{- $files := concat .keys.files .keys.optionalFiles }}
{{- if .attachKeys }}
{{- if not .encryption.enabled }}{{ fail "attachKeys needs encryption; set encryption.enabled=true" }}{{ end }}
{{- if not (or $files .encryptionConfig) }}
{{- fail "attachKeys has nothing to store; set a preset, or keys.hostFolder and keys.files" }}
{{- end }}
{{- if and $files (not .keys.hostFolder) }}{{ fail "keys.files needs a folder; set keys.hostFolder" }}{{ end }}
{{- range $files }}
{{- if or (not (regexMatch "^[-._A-Za-z0-9][-._/A-Za-z0-9]{0,99}$" .)) (ne . (clean .)) (regexMatch "^\\.\\.?(/|$)" .) }}
{{- fail (printf "invalid file %q in keys; list paths below keys.hostFolder, such as etcd/ca.key" .) }}
{{- end }}
{{- end }}
{{- $names := .encryptionConfig | empty | ternary $files (append $files "encryption-config.yaml") }}
{{- if ne (len $names) (len (uniq $names)) }}
{{- fail "a file is attached twice; list it in only one of keys.files, keys.optionalFiles and encryptionConfig" }}
{{- end }}
{{- else if .encryptionConfig }}
{{- fail "encryptionConfig is only stored together with the keys; set attachKeys=true" }}
{{- end }}
{{- with .encryptionConfig }}
{{- /* The file's folder is mounted, and a comma separates attachments. */}}
{{- if or (not (regexMatch "^/[^,[:cntrl:]]*[^,/[:cntrl:]]$" .)) (eq (dir .) "/") }}
{{- fail (printf "invalid encryptionConfig %q; set it to the file's path on the node, such as /etc/kubernetes/enc/enc.yaml" .) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "etcd-backup.checkPolicy" -}}
{{- range $value, $schedule := dict "schedule" .schedule "drill.schedule" .drill.schedule }}
{{- if not (regexMatch "^(@(hourly|daily|midnight|weekly|monthly|yearly|annually)|[-*?,/A-Za-z0-9]+( +[-*?,/A-Za-z0-9]+){4})$" $schedule) }}
{{- fail (printf "invalid %s %q; set it to the five fields of a CronJob, such as \"0 */6 * * *\"" $value $schedule) }}
{{- end }}
{{- end }}
{{- $durations := dict "changeLog.maxLoss" .changeLog.maxLoss "changeLog.keep" .changeLog.keep }}
{{- with .drill.rto }}{{ $_ := set $durations "drill.rto" . }}{{ end }}
{{- range $value, $duration := $durations }}
{{- if not (and (regexMatch "^([0-9]{1,6}h)?([0-9]{1,6}m)?([0-9]{1,6}s)?$" $duration) (regexMatch "[1-9]" $duration)) }}
{{- fail (printf "invalid %s %q; set it to a duration such as 10s, 2m or 72h" $value $duration) }}
{{- end }}
{{- end }}
{{- $maxLoss := 0 }}
{{- range $unit, $seconds := dict "h" 3600 "m" 60 "s" 1 }}
{{- $maxLoss = regexFind (print "[0-9]+" $unit) $.changeLog.maxLoss | trimSuffix $unit | atoi | mul $seconds | add $maxLoss }}
{{- end }}
{{- if gt $maxLoss 600 }}
{{- fail "changeLog.maxLoss is too long; set it to 10m or less, or set changeLog.enabled=false if you can lose more" }}
{{- end }}
{{- if not (values .retention | compact) }}
{{- fail "retention keeps no backups; set one of its rules above 0, such as retention.keepDaily=14" }}
{{- end }}
{{- if and .copy.retention (not (values .copy.retention | compact)) }}
{{- fail "copy.retention keeps no backups; set one of its rules above 0, or remove it" }}
{{- end }}
{{- if not (regexMatch "^(v?[0-9]+\\.[0-9]+\\.[0-9]+(-[-.A-Za-z0-9]+)?)?$" .drill.etcdVersion) }}
{{- fail (printf "invalid drill.etcdVersion %q; set it to a full etcd version such as 3.6.16" .drill.etcdVersion) }}
{{- end }}
{{- end }}
