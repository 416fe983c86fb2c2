# An overlay as users wrote it for release dbf227e, when each program had its own image. It has to keep working.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../deploy/operator
images:
  - name: etcd-operator
    newName: localhost/etcd-operator
    newTag: dev
patches:
  - target: {kind: Deployment, name: etcd-operator}
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: etcd-operator}
      spec:
        template:
          spec:
            containers:
              - name: etcd-operator
                env:
                  - name: INIT_IMAGE
                    value: localhost/etcd-restore-init:dev
                  - name: SIDECAR_IMAGE
                    value: localhost/etcd-backup-sidecar:dev
