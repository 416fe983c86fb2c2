# The API: what a Cluster, a Backup and an EtcdRestore are, and which of Kubernetes' own roles may read and write them.
# Apart from the operator, because deleting a definition deletes every cluster there is.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - clusters.etcd.coreos.com.yaml
  - backups.etcd.coreos.com.yaml
  - etcdrestores.etcd.coreos.com.yaml
  - user-roles.yaml
