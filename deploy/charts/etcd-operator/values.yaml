# The pods that the operator makes, for members and backups, get this image too.
image:
  # A release puts its own registry here, and into install.yaml.
  repository: registry.example.com/etcd-operator
  # Empty: the version of the operator.
  tag: ""
  # sha256:…, instead of a tag.
  digest: ""
# Pull Secrets for the operator's own pods. Each cluster needs its own: see docs/install.md#pull-secrets.
imagePullSecrets: []

# One leads, the other takes over within seconds.
replicaCount: 2

# True: look after the clusters of the release's namespace only, without any right beyond it.
namespaced: false

crds:
  # The CRDs of Cluster, Backup and EtcdRestore. They stay when the chart is uninstalled, and all clusters with them.
  # False: an administrator applies deploy/crds.
  enabled: true

# error, warn, info, debug, trace, or a filter such as info,etcd_operator=debug.
logLevel: info

# For clusters that write `s3: {}`: all three or none.
backup:
  s3Bucket: ""
  # A Secret in the release's namespace with an AWS credentials file under the key credentials.
  awsSecret: ""
  # A ConfigMap there with an AWS configuration file under the key config.
  awsConfig: ""

storeProxy:
  # An HTTP proxy for the buckets of all clusters, such as http://proxy.example:3128. See docs/stores.md#behind-a-proxy.
  url: ""
  # Domains, IP addresses and CIDR ranges that are reached directly. A domain includes its subdomains.
  exceptions: []
  # If the proxy inspects TLS: its CA certificate as PEM text. Every store trusts it in addition to its other CAs.
  ca: ""

# Other variables, as `etcd-operator --help` lists them, such as CLUSTER_DOMAIN.
extraEnvVars: []

serviceAccount:
  annotations: {}

# Has the Prometheus Operator scrape the operator and all clusters.
podMonitor:
  enabled: false

podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
# A replica also tolerates node.kubernetes.io/unreachable for 5 seconds and node.kubernetes.io/not-ready for 30, unless
# you name that key here.
tolerations: []
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - key: kubernetes.io/arch
              operator: In
              values: [amd64, arm64]
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: etcd-operator
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 256Mi
