# For a namespace with clusters: kubectl apply -n NAMESPACE -f clusters.yaml
# docs/network.md#network-policies says who talks to whom.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-members
spec:
  podSelector:
    matchExpressions: [{key: etcd_node, operator: Exists}]
  policyTypes: [Ingress, Egress]
  ingress:
    # Clients: all pods of this namespace, with sidecars and members. Name your clients here to allow fewer or more.
    - from:
        - podSelector: {}
      ports: [{port: 2379}]
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: etcd-operator}}
          podSelector: {matchLabels: {app.kubernetes.io/name: etcd-operator}}
      ports: [{port: 2379}]
    - from:
        - podSelector:
            matchExpressions: [{key: etcd_node, operator: Exists}]
      ports: [{port: 2380}]
    # Prometheus, wherever it is: metrics without data.
    - from:
        - namespaceSelector: {}
      ports: [{port: 2381}]
  egress:
    - to:
        - podSelector:
            matchExpressions: [{key: etcd_node, operator: Exists}]
      ports: [{port: 2379}, {port: 2380}]
    # In a restore, the first member gets its data from these pods.
    - to:
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [backup-sidecar, restore-reader]}]
      ports: [{port: 19999}]
    - ports: [{port: 53}, {port: 53, protocol: UDP}]
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports: [{port: 5353}, {port: 5353, protocol: UDP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-backups
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [backup-sidecar, restore-reader]}]
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: etcd-operator}}
          podSelector: {matchLabels: {app.kubernetes.io/name: etcd-operator}}
        - podSelector:
            matchExpressions: [{key: etcd_node, operator: Exists}]
        - podSelector: {matchLabels: {app.kubernetes.io/component: drill}}
        - podSelector: {matchLabels: {app.kubernetes.io/component: backup-sidecar}}
      ports: [{port: 19999}]
    - from:
        - namespaceSelector: {}
      ports: [{port: 8080}]
  egress:
    - to:
        - podSelector:
            matchExpressions: [{key: etcd_node, operator: Exists}]
      ports: [{port: 2379}]
    # A sidecar that is being replaced stops once its successor answers.
    - to:
        - podSelector: {matchLabels: {app.kubernetes.io/component: backup-sidecar}}
      ports: [{port: 19999}]
    # The bucket, and the service with credentials for it. Write the port of your own S3 server or proxy here.
    - ports: [{port: 443}]
    # EKS Pod Identity.
    - to: [{ipBlock: {cidr: 169.254.170.23/32}}, {ipBlock: {cidr: "fd00:ec2::23/128"}}]
      ports: [{port: 80}]
    # GKE Workload Identity without Dataplane V2.
    - to: [{ipBlock: {cidr: 169.254.169.252/32}}]
      ports: [{port: 988}]
    # Uncomment this for GKE Workload Identity with Dataplane V2, or to use the node's role.
    # - to: [{ipBlock: {cidr: 169.254.169.254/32}}]
    #   ports: [{port: 80}]
    - ports: [{port: 53}, {port: 53, protocol: UDP}]
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports: [{port: 5353}, {port: 5353, protocol: UDP}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-drills
spec:
  podSelector: {matchLabels: {app.kubernetes.io/component: drill, app.kubernetes.io/managed-by: etcd-operator}}
  policyTypes: [Ingress, Egress]
  ingress: []
  egress:
    - to:
        - podSelector: {matchLabels: {app.kubernetes.io/component: backup-sidecar}}
      ports: [{port: 19999}]
    - ports: [{port: 53}, {port: 53, protocol: UDP}]
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports: [{port: 5353}, {port: 5353, protocol: UDP}]
