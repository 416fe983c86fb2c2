# What the README says: `cargo xtask test`, on a bare machine.
name: Test
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      command:
        description: A longer command to run instead of the tests
        type: string
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.command && 360 || 120 }}
    env:
      # Both would only cost CPU time and disk space.
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_DEBUG: "false"
    container:
      # Debian with rustup and a C compiler.
      image: docker.io/library/rust:1.100-bookworm
      # The tests run a Kubernetes, with containers and network namespaces of its own.
      # Their files need a volume: an overlay cannot be mounted on that of this container.
      # --init reaps the processes that they leave behind. The benchmarks keep etcd and stores in /dev/shm.
      options: >-
        --privileged --cgroupns=host --init --shm-size=4g
        --volume /var/lib/etcd-operator-kube --volume /var/lib/containers
    steps:
      # The tests drop root, and some then create a user namespace, to which Ubuntu gives no rights by default
      # (actions/runner-images, issue 10443). The container is privileged, so this sets the runner's sysctl.
      - name: Allow user namespaces
        run: |
          setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          if [ -e "$setting" ]; then echo 0 >"$setting"; fi
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests use earlier releases
      # Both belong to the runner's user. Git would refuse the checkout, and a test that has dropped root could not
      # write to either. Chromium does not start without a writable home.
      - run: chown root:root "$GITHUB_WORKSPACE" "$HOME"
      # The image lacks clippy and rustfmt.
      - run: rustup toolchain install --no-self-update
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      # It installs the oldest Kubernetes that we promise, the S3 servers, nextest and cargo-deny.
      - uses: mamba-org/setup-micromamba@v3
      # Debian 12 has older ones. With --sysroot, GCC uses Debian's C library instead of its own.
      - name: Install Node.js and GCC
        run: |
          micromamba create --yes --quiet --override-channels --channel conda-forge --prefix /opt/tools nodejs=26 gcc=16
          ln --symbolic /opt/tools/bin/node /opt/tools/bin/npm /usr/local/bin
          printf '#!/bin/sh\nexec /opt/tools/bin/gcc --sysroot=/ "$@"\n' >/usr/local/bin/gcc
          chmod +x /usr/local/bin/gcc
      # What is installed from conda-forge or built from Go modules: twenty minutes.
      - uses: actions/cache@v6
        with:
          path: ~/.cache/etcd-operator/programs
          key: programs-${{ hashFiles('tests/programs/**', '!tests/programs/robustness/**', 'tests/src/localkube/toolset.rs', 'tests/src/localkube/conda.rs', 'crates/testbed/src/minio.rs', 'crates/testbed/src/s3.rs') }}
      # A hosted runner has 14 GB of disk; xtask/src/test/parts.rs has the figures.
      - run: ${{ inputs.command || '.ci/run' }}
      - name: Keep the logs of the soak
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: soak-logs
          path: target/soak
          if-no-files-found: ignore
  # The runbook has people build the sidecar on their own machine.
  macos:
    # Not again beside the soak and the benchmarks.
    if: ${{ !startsWith(inputs.command, 'cargo') }}
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install --no-self-update
      - run: cargo install --locked --debug --path backup-sidecar --root installed
      - run: installed/bin/etcd-backup-sidecar fetch latest --store ./backup-sidecar/tests/golden/archive -o kv.db
