# This example encrypts only the connections. For encrypted backups, see production.yaml.
# Like cluster.yaml, but with TLS. The operator generates and renews the certificates.
# Clients connect to https://example-encrypted-client:2379 with the Secret example-encrypted-connection.
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: example-encrypted
spec:
  size: 3
  TLS:
    auto: {}
  storage:
    volumeClaimTemplate:
      spec:
        resources: {requests: {storage: 10Gi}}
  backup:
    pv: {volumeSizeInMB: 10240}
    changeLog: {}
    drill: {}
