# What the operator does in the namespaces of clusters. Secrets are read by name and never listed: the
# certificates of clusters with TLS or a backup policy, and the credentials that their specs name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-operator
rules:
  # The operator changes only the finalizers of a Cluster.
  - apiGroups: [etcd.coreos.com]
    resources: [clusters]
    verbs: [get, list, watch, patch]
  - apiGroups: [etcd.coreos.com]
    resources: [clusters/status]
    verbs: [update]
  - apiGroups: [""]
    resources: [pods, services]
    verbs: [get, list, watch, create, patch, delete]
  # The operator records stored backups, and sets finalizers on Backups with deletionPolicy Delete.
  - apiGroups: [etcd.coreos.com]
    resources: [backups]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [etcd.coreos.com]
    resources: [backups/status, etcdrestores/status]
    verbs: [update]
  - apiGroups: [etcd.coreos.com]
    resources: [etcdrestores]
    verbs: [get, list, watch]
  # The backup sidecar: its Deployment, its configuration, its volume's claim, its certificates. And the
  # claims of members' volumes.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps, persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # To see whether a member's node is Ready.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # To name the node of a member's volume when the pod finds no node.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get]
  # To leave clusters to an operator of their namespace (../namespaced).
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [etcd-operator]
    verbs: [get]
  # To see whether a node has reported since a pod vanished: before that, the pod may still run. These Leases are in
  # kube-node-lease. A Role would not do, since a kustomization with another namespace would move it out of there.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: etcd-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: etcd-operator
subjects:
  - kind: ServiceAccount
    name: etcd-operator
