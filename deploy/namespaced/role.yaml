# The rules of ../operator/cluster-role.yaml without nodes, which have no namespace, and without the Leases of other
# operators.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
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
  # The backup sidecar: its Deployment, its configuration, its volume's claim, its certificates.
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
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: etcd-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: etcd-operator
subjects:
  - kind: ServiceAccount
    name: etcd-operator
