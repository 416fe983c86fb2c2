# Recommended: as cluster.yaml, and encrypted with certificates that the operator makes and renews. Clients use the certificate in
# the Secret example-encrypted-client-tls (ca.crt, tls.crt, tls.key), at https://example-encrypted-client:2379.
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
        resources: {requests: {storage: 2Gi}}
  backup:
    pv: {volumeSizeInMB: 2048}
