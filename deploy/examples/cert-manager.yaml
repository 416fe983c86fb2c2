# Certificates from cert-manager for the Cluster kv in the namespace shop. For other names, change each dnsNames.
# Give each client a Certificate like etcd-operator-tls, with its own commonName.
# This example takes no backups. For real data, add these settings to production.yaml.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: etcd-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: etcd-client-ca
spec:
  secretName: etcd-client-ca
  issuerRef: {name: etcd-self-signed}
  isCA: true
  commonName: etcd-client-ca
  duration: 87600h
  # Since cert-manager 1.18, a renewed CA gets a new key by default, which running members would not trust.
  privateKey: {rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: etcd-client-ca
spec:
  ca: {secretName: etcd-client-ca}
---
# A CA of their own keeps clients from posing as members.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: etcd-peer-ca
spec:
  secretName: etcd-peer-ca
  issuerRef: {name: etcd-self-signed}
  isCA: true
  commonName: etcd-peer-ca
  duration: 87600h
  privateKey: {rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: etcd-peer-ca
spec:
  ca: {secretName: etcd-peer-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: etcd-peer-tls
spec:
  secretName: etcd-peer-tls
  issuerRef: {name: etcd-peer-ca}
  dnsNames: ["*.kv.shop.svc", "*.kv.shop.svc.cluster.local"]
  usages: [digital signature, key encipherment, server auth, client auth]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: etcd-server-tls
spec:
  secretName: etcd-server-tls
  issuerRef: {name: etcd-client-ca}
  dnsNames: ["*.kv.shop.svc", "*.kv.shop.svc.cluster.local", kv-client, kv-client.shop.svc, kv-client.shop.svc.cluster.local, localhost]
  ipAddresses: [127.0.0.1, "::1"]
  usages: [digital signature, key encipherment, server auth, client auth]
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: etcd-operator-tls
spec:
  secretName: etcd-operator-tls
  issuerRef: {name: etcd-client-ca}
  commonName: etcd-operator
  usages: [digital signature, key encipherment, client auth]
---
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: kv
spec:
  size: 3
  TLS:
    static:
      member: {peerSecret: etcd-peer-tls, clientSecret: etcd-server-tls}
      operatorSecret: etcd-operator-tls
