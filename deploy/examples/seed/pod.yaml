# A manifest for the 2017 CoreOS operator, kept to test compatibility. For a new cluster, use ../production.yaml.
# Each member on a node of its own, among those that are labelled for etcd, with resources.
apiVersion: "etcd.coreos.com/v1beta1"
kind: "Cluster"
metadata:
  name: "example-etcd-cluster-with-pod-policy"
spec:
  size: 3
  # Added, because the clients of 2017 have no certificates.
  TLS: {enabled: false}
  paused: false
  pod:
    antiAffinity: true
    nodeSelector:
      diskType: "ssd"
    resources:
      limits:
        cpu: "300m"
        memory: "200Mi"
      requests:
        cpu: "200m"
        memory: "100Mi"
