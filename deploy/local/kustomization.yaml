# The CRDs and the operator with the image that `cargo xtask images` builds.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../crds
  - ../operator
images:
  - name: etcd-operator
    newName: localhost/etcd-operator
    newTag: dev
