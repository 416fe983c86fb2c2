# What Prometheus scrapes, its alerts, and a dashboard. For the Prometheus Operator, whose
# CRDs (monitoring.coreos.com) must be there. Without it, take the groups out of alerts.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: etcd-operator
resources:
  - scrape.yaml
  - alerts.yaml
configMapGenerator:
  - name: etcd-clusters-dashboard
    files:
      - dashboard.json
    options:
      disableNameSuffixHash: true
      # By this label the Grafana of the usual charts finds dashboards.
      labels:
        grafana_dashboard: "1"
