# What the chart does with a value that it does not know. Most of them come from parent charts that were written for
# Bitnami's chart etcd.

# Keys for which {} means "on", as in the Cluster's spec. Any other empty value asks for nothing.
setWhenEmpty: ^(auto|changeLog|pv)$

# The first rule whose regular expression matches the path applies. Without one the value is ignored.
#   refuse: unlessFalse or ifFalse. Rendering then fails with the advice.
#   unless: what the cluster must have for the value to be accepted after all.
#   note:   shown beside an ignored value.
rules:
  # These look like the protective values at the end, but nothing is lost without them.
  - path: ^((container|pod)SecurityContext|volumePermissions)\.|[aA]utomountServiceAccountToken$
    note: pods meet the restricted Pod Security Standard; see spec.pod.securityContext
  - path: ^(defrag|preUpgradeJob)\.
    note: the operator defragments and upgrades members
  - path: ^(initialClusterToken|usePasswordFiles|auth\.(client|peer)\.(cert|certKey)Filename)$

  - path: ^auth\.(tls\.|client\.(enableAuthentication|useAutoTLS)$)
    refuse: unlessFalse
    unless: client TLS
    advice: the cluster might have no TLS; set auth.client.secureTransport=true
  - path: ^auth\.peer\.(secureTransport|enableAuthentication|useAutoTLS)$
    refuse: unlessFalse
    unless: peer TLS
    advice: members might not use TLS; set auth.client.secureTransport=true, which covers them too
  - path: ^auth\.(client|peer)\.
    refuse: unlessFalse
    advice: name your own certificates in spec.TLS.static
  - path: ^auth\.(rbac\.)?enabled$
    refuse: unlessFalse
    unless: authentication
    advice: &login etcd would ask for no password; set auth.rbac.create=true
  - path: ^(auth\.rbac\.)?allowNoneAuthentication$
    refuse: ifFalse
    unless: authentication
    advice: *login
  - path: (?i)(^|\.)(allow|insecure)[a-z]*$
    refuse: ifFalse
    advice: access would not be restricted this way; use the values under auth, or the operator's deploy/network-policies
  - path: ^auth\.rbac\.existingSecretPasswordKey$
    refuse: unlessFalse
    advice: the operator reads the keys username and password of auth.rbac.existingSecret; add them to that Secret
  - path: (?i)^networkPolic
    refuse: unlessFalse
    advice: this chart creates no NetworkPolicy; apply the operator's deploy/network-policies
  - path: (?i)^service\..*(loadBalancer|sourceRanges)
    refuse: unlessFalse
    advice: the load balancer could be open to more clients than you expect; restrict it with service.annotations
  - path: ^(configuration|existingConfigmap|extraEnvVars(CM|Secret)|command|args)$
    refuse: unlessFalse
    advice: it may hold security settings that etcd would not get; set them in extraEnvVars and spec
  - path: ^(namespaceOverride|extraDeploy)$
    refuse: unlessFalse
    advice: this chart creates only its own objects, in the namespace of the release
  - path: (?i)restore|fromSnapshot|^adopt
    refuse: unlessFalse
    advice: the cluster would start empty; set ifNoBackup, spec.restore or spec.adopt
  - path: (?i)backup|snapshot|disaster|changeLog
    refuse: unlessFalse
    advice: no backups would be taken this way; set backup
  - path: (?i)persist|storage|volume|claim|pvc
    refuse: unlessFalse
    advice: the data would not be stored this way; use the values under persistence, or spec.storage
  - path: (?i)tls|ssl|cert|secur|encrypt|auth|rbac|password|secret|token
    refuse: unlessFalse
    advice: the cluster would not be protected this way; use the values under auth, or spec.TLS and spec.auth

  - {path: ^ifStatefulSetExists$, note: a new cluster always waits beside the StatefulSet that it replaces}
  - {path: ^name$, note: 'nameOverride, fullnameOverride and clusterName name the cluster'}
  - {path: ^(replicas|size)$, note: set replicaCount}
  - {path: ^logLevel$, note: set ETCD_LOG_LEVEL in extraEnvVars}
  - {path: ^pdb\., note: the operator creates a disruption budget that keeps the quorum}
  - {path: '^(custom)?([lL]iveness|[rR]eadiness|[sS]tartup)Probe\.', note: the operator sets the probes}
  - {path: ^podAntiAffinityPreset$, note: set spec.pod.antiAffinity}
  - {path: ^resourcesPreset$, note: set resources}
  - {path: ^serviceAccount\., note: set spec.pod.serviceAccountName}
