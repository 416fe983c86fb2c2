# One etcd cluster. The operator must be there: chart etcd-operator.
#
# Unknown values are ignored, and listed in the notes and in the Cluster's annotation etcd.coreos.com/ignored-values.
# Those that would protect data or access are refused. From `global` the chart reads imageRegistry, imagePullSecrets,
# storageClass and defaultStorageClass.

# The cluster is named like the release and this chart, or as fullnameOverride says. At most 48 letters, digits and dashes.
nameOverride: ""
fullnameOverride: ""
# Gives the cluster a name of its own. The name above then becomes a Service that leads to ready members only, for a
# parent chart that connects to it. Set it at the first install: a cluster with another name is a new, empty cluster.
clusterName: ""
# True: Kubernetes refuses to delete the Cluster, even in a forced sync. Recommended. An administrator must apply the
# operator's deploy/deletion-protection.yaml once.
deletionProtection: false
# The DNS domain of Kubernetes.
clusterDomain: cluster.local

# 1 to 7 members. 3 members tolerate the loss of one, 5 of two.
replicaCount: 3

image:
  # global.imageRegistry takes precedence. Empty: repository is the full name.
  registry: quay.io
  repository: coreos/etcd
  # An etcd version such as 3.6.16, with or without v. Empty: the operator chooses one when the cluster is made, and
  # keeps it.
  tag: ""
  # Such as sha256:…; then tag says which version that image has.
  digest: ""
  # Names of Secrets.
  pullSecrets: []

auth:
  client:
    # Unset: a new cluster has mutual TLS, with certificates that the operator issues and renews, and an existing one
    # keeps what it has. Clients find their certificate in the Secret <cluster>-connection.
    # False: plain HTTP, for applications that cannot use certificates. True: TLS, also if the data came without it.
    secureTransport: null
    # Allow or Refuse clients without TLS. To turn TLS on later, set Allow and secureTransport: true, move the
    # clients, and then set Refuse. Empty: Refuse.
    plainClients: ""
  rbac:
    # True: etcd requires a login. The users are root, with the password below, and <cluster>-client for applications.
    # False does not turn authentication off. To turn it off, keep true and set spec.auth.enabled=false.
    create: false
    # To change it later, change it in etcd first: etcdctl user passwd root.
    rootPassword: ""
    # Instead of rootPassword: a Secret of type kubernetes.io/basic-auth with the username root and the password.
    existingSecret: ""
    # True: rootPassword is also stored where APISIX reads it, under etcd-root-password in the Secret <release>-etcd.
    # auto: true if service.port or service.ports.client is set.
    parentSecret: auto

persistence:
  # False: members keep their data in their pods. Volumes can be added later, but not removed.
  enabled: true
  # Some providers have a higher minimum, such as 10Gi on Vultr.
  size: 8Gi
  # Empty: global.storageClass, global.defaultStorageClass, or the default class. "-": volumes without a class.
  # Another class or access mode replaces the members one by one.
  storageClass: ""
  # Empty: ReadWriteOnce. accessMode is another spelling for a single mode.
  accessModes: []
  accessMode: ""
  # Labels and annotations of the PersistentVolumeClaims.
  labels: {}
  annotations: {}
  # True: the volumes stay when the Cluster is deleted. A new cluster of the same name then does not start before
  # you have said what becomes of them; its message has the command.
  keep: true

# Backups: spec.backup of a Cluster, such as {pv: {volumeSizeInMB: 10240}} or {s3: {bucket: …}}.
# Backups include a change log by default. These fields are off unless you set them:
#   drill: {rto: 2m}                                       restore the newest backup on trial every day
#   encryption: {escrow: [age1…]}                          or {keySecret: NAME}. Add includeSecrets: true to save the
#                                                          client CA and the passwords, too
#   copy: {s3: {bucket: far, credentialsSecret: far-keys}} the copy of the backups
backup: {}
# If set, a new Cluster restores the latest backup of its own name. If there is none, StartEmpty starts without data, and
# Wait starts nothing. Install with StartEmpty, which needs a bucket, and set Wait after the first backup.
ifNoBackup: ""

# The Service <cluster>-client.
service:
  # ClusterIP, NodePort or LoadBalancer. Empty: ClusterIP.
  type: ""
  annotations: {}
  # Parent charts set one of these two to build etcd's address. The port is always 2379.
  port: ""
  ports:
    client: ""

# periodic or revision. Empty: periodic.
autoCompactionMode: ""
# The history to keep: a duration such as 30m, a number of hours, or a number of revisions. 0: all of it. Empty: 1h.
autoCompactionRetention: ""

# Empty: requests of 50m CPU and 128Mi memory.
resources: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# Settings of etcd's, such as {name: ETCD_HEARTBEAT_INTERVAL, value: "250"}.
extraEnvVars: []

metrics:
  podMonitor:
    # Has the Prometheus Operator scrape this cluster. Not needed where the operator's chart does.
    enabled: false

# Any other field of the Cluster's spec, as `kubectl explain clusters.etcd.coreos.com.spec` lists them, such as
# {recovery: {replaceAfter: 2m}}. It wins over the values above.
spec: {}
