# A manifest for the 2017 CoreOS operator, kept to test compatibility. For a new cluster, use ../production.yaml.
# Takes over a running etcd, and asks before it removes the old member; see docs/move.md. Never point it to the etcd of
# the Kubernetes that the operator runs on: after an outage, neither could start without the other.
apiVersion: "etcd.coreos.com/v1beta1"
kind: "Cluster"
metadata:
  name: "example-self-hosted-etcd-cluster"
spec:
  size: 3
  # Added, because the clients of 2017 have no certificates.
  TLS: {enabled: false}
  selfHosted:
    bootMemberClientEndpoint: "http://10.0.0.1:2379"
