# The krew manifest of the kubectl plugin. The release fills in the variables.
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: etcd
spec:
  version: v${VERSION}
  homepage: ${HOMEPAGE}
  shortDescription: Inspect, back up and restore etcd clusters
  description: |
    Shows the state of clusters that the etcd operator manages, takes backups, finds when keys were changed, and
    restores some keys or the whole cluster.
  platforms:
    - selector: {matchLabels: {os: linux, arch: amd64}}
      uri: ${HOMEPAGE}/releases/download/v${VERSION}/kubectl-etcd-linux-amd64.tar.gz
      sha256: "${SHA256_linux_amd64}"
      bin: kubectl-etcd
    - selector: {matchLabels: {os: linux, arch: arm64}}
      uri: ${HOMEPAGE}/releases/download/v${VERSION}/kubectl-etcd-linux-arm64.tar.gz
      sha256: "${SHA256_linux_arm64}"
      bin: kubectl-etcd
    - selector: {matchLabels: {os: darwin, arch: amd64}}
      uri: ${HOMEPAGE}/releases/download/v${VERSION}/kubectl-etcd-darwin-amd64.tar.gz
      sha256: "${SHA256_darwin_amd64}"
      bin: kubectl-etcd
    - selector: {matchLabels: {os: darwin, arch: arm64}}
      uri: ${HOMEPAGE}/releases/download/v${VERSION}/kubectl-etcd-darwin-arm64.tar.gz
      sha256: "${SHA256_darwin_arm64}"
      bin: kubectl-etcd
    - selector: {matchLabels: {os: windows, arch: amd64}}
      uri: ${HOMEPAGE}/releases/download/v${VERSION}/kubectl-etcd-windows-amd64.tar.gz
      sha256: "${SHA256_windows_amd64}"
      bin: kubectl-etcd.exe
