# docs/existing-etcd.md explains this chart. A value that is null here comes from the preset, as presets.yaml lists it.
# Any other value replaces the preset's.

# kubeadm, k3s, rke2 or talos, for the etcd of this Kubernetes. Empty: any other etcd, at `endpoints`.
preset: ""
# The name in the store and for `kubectl etcd`. Give each etcd in a store its own. Default: the release's name.
name: ""
# After you have replaced etcd on purpose: the UID that the problem UnrelatedEtcd names.
acceptUid: ""

# Required: s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX or az://ACCOUNT/CONTAINER/PREFIX.
store: ""
# A Secret with the output of age-keygen under key.txt, and the store's credentials: AWS_ACCESS_KEY_ID and
# AWS_SECRET_ACCESS_KEY, GOOGLE_SERVICE_ACCOUNT_KEY, or AZURE_STORAGE_ACCOUNT_KEY.
secret: ""

storeProxy:
  # An HTTP proxy for both stores, such as http://proxy.example:3128. See docs/stores.md#behind-a-proxy.
  url: ""
  # Domains, IP addresses and CIDR ranges that are reached directly. A domain includes its subdomains.
  exceptions: []
  # If the proxy inspects TLS: its CA certificate as PEM text. Every store trusts it in addition to its other CAs.
  ca: ""

encryption:
  enabled: true
  # Up to four public keys (age1…), each of which can recover key.txt from a backup.
  escrow: []

# When to take backups, in the five fields of a CronJob.
schedule: "0 */6 * * *"
# For schedule and drill.schedule.
timeZone: UTC
# A backup is kept if any rule selects it. 0 turns a rule off.
retention:
  keepLast: 0
  keepHourly: 0
  keepDaily: 14
  keepWeekly: 0
  keepMonthly: 0
# Keep the backup from before most keys vanished for 14 days. Turn it off if etcd is emptied routinely.
holdBeforeKeyDrop: true

changeLog:
  enabled: true
  # The time within which a change is stored. A shorter one costs more requests.
  maxLoss: 10s
  # How far back any moment can be restored.
  keep: 24h

copy:
  # The store of the copy. Its credentials are in the same Secret, with the prefix COPY_.
  store: ""
  # The same rules as in retention. Default: those of the first store.
  retention: {}

drill:
  enabled: true
  schedule: "30 3 * * *"
  # The longest acceptable restore time, such as 2m.
  rto: ""
  # The etcd that drills start: the minor version of yours, or the next. Empty: 3.6 or 3.7, whichever reads the backup.
  # With another repository, empty means 3.6.16.
  etcdVersion: ""
  repository: quay.io/coreos/etcd
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 1Gi

# A PodMonitor and alerts for the Prometheus Operator.
monitoring:
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
  # Raise this if you take backups less often than every six hours.
  maxBackupAgeHours: 13
  # The address at which you publish the folder docs. Each alert then has a runbook_url.
  manualUrl: ""

# Client URLs of etcd. The other members are discovered.
endpoints: null
# A Secret with etcd's CA under ca.crt, and a client certificate under tls.crt and tls.key. It replaces the preset's
# certificates.
tlsSecret: ""
tls:
  # The folder on the node that has the certificates.
  hostFolder: null
  # File names in that folder, or keys of tlsSecret. Set cert and key to "" if etcd needs no client certificate.
  ca: null
  cert: null
  key: null
# A Secret with the keys username and password, if etcd requires a login.
userSecret: ""

# Store the control plane's keys with each backup, encrypted. Whoever can read `secret` can then issue admin
# certificates that cannot be revoked.
attachKeys: false
keys:
  # The folder on the node, and the files in it that attachKeys stores.
  hostFolder: null
  files: null
  # These are stored if they exist.
  optionalFiles: null
# The path of the API server's --encryption-provider-config on the node. attachKeys stores this file too.
encryptionConfig: ""
# Instead of attachKeys: you keep your own copy of the encryption configuration, or of the server token of k3s or RKE2.
keysKeptElsewhere: false

image:
  # A release puts its own registry here.
  repository: registry.example.com/etcd-operator
  # Empty: the version of the chart.
  tag: ""
  # sha256:…, instead of a tag.
  digest: ""
imagePullSecrets: []

# For probes and metrics. On the host's network, each release needs a port of its own.
healthPort: 19998
resources:
  requests:
    cpu: 100m
    memory: 64Mi
  limits:
    memory: 256Mi
priorityClassName: ""

# The remaining values also apply to the pods of drills.
hostNetwork: null
# Set ClusterFirstWithHostNet if you use a preset and the store is a Service of this Kubernetes.
dnsPolicy: null
runAsUser: null
# Add the capability DAC_READ_SEARCH, so that root can read mounted files of other users. RKE2 with a CIS profile needs it.
readAnyFile: false
# Fields to add or replace, such as seLinuxOptions.
podSecurityContext: {}
nodeSelector: null
tolerations: null
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - key: kubernetes.io/arch
              operator: In
              values: [amd64, arm64]
# An existing service account with a cloud identity. Its Kubernetes token is never mounted.
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []
