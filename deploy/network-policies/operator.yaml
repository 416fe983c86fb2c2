# For the operator's namespace: kubectl apply -n etcd-operator -f operator.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etcd-operator
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: etcd-operator
  policyTypes: [Ingress, Egress]
  ingress:
    # Prometheus, wherever it is.
    - from:
        - namespaceSelector: {}
      ports: [{port: 8080}]
  egress:
    # Members and backup sidecars, at any address: a member whose pod was deleted by force may still run, and counts as
    # lost only if it does not answer at its last address.
    - ports: [{port: 2379}, {port: 19999}]
    # The API server: its Service, and the port behind it.
    - ports: [{port: 443}, {port: 6443}]
    - ports: [{port: 53}, {port: 53, protocol: UDP}]
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
      ports: [{port: 5353}, {port: 5353, protocol: UDP}]
