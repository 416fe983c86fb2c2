# What the chart etcd of release 0.1.2 (2170df61) renders for the release kv in the namespace shop. Never change an entry.
- values: {}
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: kv-etcd
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: kv-etcd
        helm.sh/resource-policy: keep
    spec:
      repository: quay.io/coreos/etcd
      size: 3
      storage:
        keep: true
        volumeClaimTemplate:
          spec:
            resources:
              requests: {storage: 8Gi}
- values:
    persistence: {enabled: false}
    replicaCount: 1
    spec: {paused: true}
    global: {team: shop}
    enabled: true
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: kv-etcd
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: kv-etcd
        helm.sh/resource-policy: keep
    spec: {paused: true, repository: quay.io/coreos/etcd, size: 1}
- values:
    auth:
      rbac: {create: true, rootPassword: plum}
    nameOverride: store
    image: {tag: v3.6.16}
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: kv-store
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: kv-store
        helm.sh/resource-policy: keep
    spec:
      auth: {enabled: true, rootSecret: kv-store-root}
      repository: quay.io/coreos/etcd
      size: 3
      storage:
        keep: true
        volumeClaimTemplate:
          spec:
            resources:
              requests: {storage: 8Gi}
      version: 3.6.16
  - apiVersion: v1
    kind: Secret
    type: kubernetes.io/basic-auth
    metadata:
      name: kv-store-root
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        helm.sh/resource-policy: keep
    data: {username: cm9vdA==, password: cGx1bQ==}
- values:
    auth:
      client: {secureTransport: true}
      rbac: {create: true, rootPassword: plum}
    fullnameOverride: a-name-that-is-longer-than-the-48-characters-of-a-cluster
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: a-name-that-is-longer-than-the-48-characters-of
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: a-name-that-is-longer-than-the-48-characters-of-a-cluster
        helm.sh/resource-policy: keep
    spec:
      TLS:
        auto: {}
      auth: {enabled: true}
      repository: quay.io/coreos/etcd
      size: 3
      storage:
        keep: true
        volumeClaimTemplate:
          spec:
            resources:
              requests: {storage: 8Gi}
  - apiVersion: v1
    kind: Secret
    type: kubernetes.io/basic-auth
    metadata:
      name: a-name-that-is-longer-than-the-48-characters-of-root
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        helm.sh/resource-policy: keep
    data: {username: cm9vdA==, password: cGx1bQ==}
- values:
    image: {registry: mirror.example, repository: patched/etcd, tag: 3.5.18-r1}
    global: {storageClass: slow}
    persistence: {storageClass: fast}
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: kv-etcd
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: kv-etcd
        helm.sh/resource-policy: keep
    spec:
      repository: mirror.example/patched/etcd
      size: 3
      storage:
        keep: true
        volumeClaimTemplate:
          spec:
            resources:
              requests: {storage: 8Gi}
            storageClassName: fast
      version: 3.5.18-r1
- values:
    image: {repository: milvusdb/etcd, tag: latest}
    spec:
      repository: mirror.example/etcd
      version: 3.6.16
      auth: {enabled: false}
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: kv-etcd
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: kv-etcd
        helm.sh/resource-policy: keep
    spec:
      auth: {enabled: false}
      repository: mirror.example/etcd
      size: 3
      storage:
        keep: true
        volumeClaimTemplate:
          spec:
            resources:
              requests: {storage: 8Gi}
      version: 3.6.16
- values:
    fullnameOverride: orders
    replicaCount: 5
    image:
      registry: mirror.example:5000
      repository: etcd
      tag: 3.6.16
      digest: sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
      pullSecrets:
      - {name: pull}
      - other
    auth:
      client: {secureTransport: true}
      rbac: {create: true, existingSecret: root}
    persistence: {size: 20Gi, storageClass: fast, keep: false}
    backup:
      pv: {volumeSizeInMB: 2048}
      changeLog: {}
    podLabels: {team: shop}
    podAnnotations: {note: 'a: b'}
    nodeSelector: {disk: ssd}
    tolerations:
    - {operator: Exists}
    priorityClassName: high
    resources:
      requests: {cpu: 200m}
    extraEnvVars:
    - {name: ETCD_HEARTBEAT_INTERVAL, value: '250'}
    spec:
      etcd: {quotaBackendBytes: 8589934592, autoCompactionMode: Revision, autoCompactionRetention: 1000000}
      pod: {antiAffinity: true}
      service:
        type: NodePort
        names: [etcd.example.com]
  objects:
  - apiVersion: etcd.coreos.com/v1beta1
    kind: Cluster
    metadata:
      name: orders
      namespace: shop
      annotations:
        argocd.argoproj.io/sync-options: Prune=false,Delete=false
        etcd.coreos.com/replaces-statefulset: orders
        helm.sh/resource-policy: keep
    spec:
      TLS:
        auto: {}
      auth: {enabled: true, rootSecret: root}
      backup:
        changeLog: {}
        pv: {volumeSizeInMB: 2048}
      etcd: {autoCompactionMode: Revision, autoCompactionRetention: 1000000, quotaBackendBytes: 8589934592}
      pod:
        annotations: {note: 'a: b'}
        antiAffinity: true
        etcdEnv:
        - {name: ETCD_HEARTBEAT_INTERVAL, value: '250'}
        imagePullSecrets:
        - {name: pull}
        - {name: other}
        labels: {team: shop}
        nodeSelector: {disk: ssd}
        priorityClassName: high
        resources:
          requests: {cpu: 200m}
        tolerations:
        - {operator: Exists}
      repository: mirror.example:5000/etcd@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
      service:
        names: [etcd.example.com]
        type: NodePort
      size: 5
      storage:
        keep: false
        volumeClaimTemplate:
          spec:
            resources:
              requests: {storage: 20Gi}
            storageClassName: fast
      version: 3.6.16
