# Users who may view, edit or administer a namespace may do the same with the clusters, backups and restores in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-clusters-view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [etcd.coreos.com]
    resources: [clusters, backups, etcdrestores]
    verbs: [get, list, watch]
  - apiGroups: [etcd.coreos.com]
    resources: [clusters/status, clusters/scale, backups/status, etcdrestores/status]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: etcd-clusters-edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
  - apiGroups: [etcd.coreos.com]
    resources: [clusters, backups, etcdrestores]
    verbs: [create, update, patch, delete, deletecollection]
  - apiGroups: [etcd.coreos.com]
    resources: [clusters/scale]
    verbs: [update, patch]
