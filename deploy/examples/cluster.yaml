# Three members on volumes, and a backup every 30 minutes on another volume. The operator chooses the etcd version when
# the cluster is created. This example does not enable TLS. For real data, start from production.yaml.
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: example
spec:
  size: 3
  storage:
    volumeClaimTemplate:
      spec:
        resources: {requests: {storage: 10Gi}}
  backup:
    pv: {volumeSizeInMB: 10240}
    # Stores every change, so that you can restore any second of the last 24 hours.
    changeLog: {}
    # Restores the newest backup on trial every day, and compares the result with the cluster.
    drill: {}
