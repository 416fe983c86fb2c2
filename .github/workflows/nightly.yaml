# What takes too long for every commit: all scenarios, new seeds of the properties and the random tester, a sample of
# the soak, the benchmarks and the fuzzers. Each job has a runner and a disk of its own.
name: Nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yaml
    with:
      command: .ci/run --all --free-disk
  soak:
    uses: ./.github/workflows/test.yaml
    with:
      command: cargo xtask soak --rounds 30 --seed ${{ github.run_number }}
  bench:
    uses: ./.github/workflows/test.yaml
    with:
      command: cargo xtask bench smallest
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: docker.io/library/rust:1.100-bookworm
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v7
      # The image lacks the components in rust-toolchain.toml.
      - run: rustup toolchain install --no-self-update
      - run: cargo xtask fuzz --minutes 10
      - name: Keep the logs and the inputs that failed
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-findings
          path: |
            target/fuzz/runs
            !target/fuzz/runs/*/corpus
