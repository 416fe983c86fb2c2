# A tag v1.2.3 releases that version: the image for amd64 and arm64, the Helm charts, install.yaml, the kubectl plugin and the
# programs for download, each signed by this workflow's identity (no keys to keep).
name: Release
on:
  push:
    tags: ["v*"]
env:
  # Where image and charts go. For another registry than GitHub's, add the secrets REGISTRY_USER and REGISTRY_PASSWORD.
  REGISTRY: ghcr.io/${{ github.repository_owner }}
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yaml
    with:
      command: .ci/run --all --free-disk
  plugin:
    strategy:
      matrix:
        include:
          - {platform: linux-amd64, runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu}
          - {platform: linux-arm64, runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu}
          - {platform: darwin-amd64, runner: macos-15, target: x86_64-apple-darwin}
          - {platform: darwin-arm64, runner: macos-15, target: aarch64-apple-darwin}
          - {platform: windows-amd64, runner: windows-2025, target: x86_64-pc-windows-msvc}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - name: Build and pack the kubectl plugin
        shell: bash
        env:
          PLATFORM: ${{ matrix.platform }}
          TARGET: ${{ matrix.target }}
          # Windows runners have no NASM, which aws-lc would otherwise need.
          AWS_LC_SYS_PREBUILT_NASM: 1
        run: |
          # Installs the toolchain of rust-toolchain.toml, which `target add` does not do from rustup 1.30 on.
          rustup toolchain install --no-self-update
          rustup target add "$TARGET"
          cargo install --locked --path crates/kubectl-etcd --target "$TARGET" --root packed
          cp LICENSE packed/bin/
          (cd packed/bin && tar -czf "../../kubectl-etcd-$PLATFORM.tar.gz" -- *)
      - uses: actions/upload-artifact@v7
        with:
          name: kubectl-etcd-${{ matrix.platform }}
          path: kubectl-etcd-*.tar.gz
  release:
    needs: [test, plugin]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: write # the release
      packages: write # image and charts
      id-token: write # signatures
    steps:
      - uses: actions/checkout@v7
      - uses: docker/setup-buildx-action@v4
      # This action has no tag for its major version. It installs cosign 3, whose signatures are Sigstore bundles.
      - uses: sigstore/cosign-installer@v4.1.2
      - uses: anchore/sbom-action/download-syft@v0

      - name: Name the version and the image
        run: |
          version=${GITHUB_REF_NAME#v}
          if ! grep --quiet "^version = \"$version\"$" Cargo.toml; then
            echo "::error::the tag is $GITHUB_REF_NAME, and Cargo.toml has another version: write it there first"
            exit 1
          fi
          # Names of images have no capital letters.
          { echo "VERSION=$version"; echo "IMAGE=${REGISTRY,,}/etcd-operator"; echo "CHARTS=${REGISTRY,,}/charts"; } >>"$GITHUB_ENV"
          mkdir dist

      - name: Sign in to the registry
        env:
          NAME: ${{ secrets.REGISTRY_USER || github.actor }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$NAME" --password-stdin <<<"$PASSWORD"
          helm registry login "${REGISTRY%%/*}" --username "$NAME" --password-stdin <<<"$PASSWORD"

      - name: Build and push the image
        run: |
          docker buildx build --file Containerfile --platform linux/amd64,linux/arm64 --provenance=mode=max \
            --tag "$IMAGE:$VERSION" --metadata-file "$RUNNER_TEMP/image.json" --push .
          echo "DIGEST=$(jq --raw-output '."containerimage.digest"' "$RUNNER_TEMP/image.json")" >>"$GITHUB_ENV"

      - name: Take the programs out of it
        run: |
          docker buildx build --file Containerfile --platform linux/amd64,linux/arm64 --target programs \
            --output "type=local,dest=$RUNNER_TEMP/programs" .
          for arch in amd64 arm64; do
            tar --create --gzip --file "dist/etcd-operator-$VERSION-linux-$arch.tar.gz" \
              --directory "$RUNNER_TEMP/programs/linux_$arch/usr/local/bin" etcd-operator etcd-backup-sidecar etcd-restore-init
          done

      - name: Write install.yaml and push the charts
        run: |
          name=registry.example.com/etcd-operator
          for file in deploy/install.yaml deploy/charts/{etcd-operator,etcd-backup}/values.yaml; do
            grep --quiet "$name" "$file"
            sed --in-place "s|$name|$IMAGE|" "$file"
          done
          cp deploy/install.yaml deploy/deletion-protection.yaml dist/
          for chart in etcd-operator etcd etcd-backup; do
            helm package "deploy/charts/$chart" --destination dist
            helm push "dist/$chart-$VERSION.tgz" "oci://$CHARTS"
            cosign sign --yes "$CHARTS/$chart:$VERSION"
          done

      - uses: actions/download-artifact@v8
        with:
          pattern: kubectl-etcd-*
          merge-multiple: true
          path: dist
      - name: Write the krew manifest
        run: |
          for file in dist/kubectl-etcd-*.tar.gz; do
            platform=$(basename "$file" .tar.gz | cut --delimiter=- --fields=3,4 --output-delimiter=_)
            export "SHA256_$platform=$(sha256sum "$file" | cut --delimiter=' ' --fields=1)"
          done
          HOMEPAGE=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY envsubst <deploy/krew-etcd.yaml >dist/krew-etcd.yaml

      - name: List what is in it, and sign
        run: |
          syft scan dir:. --select-catalogers rust --exclude './tests/fuzz/**' --output "spdx-json=dist/sbom.spdx.json"
          cosign sign --yes "$IMAGE@$DIGEST"
          cosign attest --yes --type spdxjson --predicate dist/sbom.spdx.json "$IMAGE@$DIGEST"
          cd dist
          sha256sum -- * >SHA256SUMS
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS

      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes dist/*
