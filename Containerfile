# The image of the operator, with the programs for the pods that it makes. Any builder makes it from the sources:
#   docker build --file Containerfile --tag REGISTRY/etcd-operator:TAG .
#   podman build --tag etcd-operator:dev .
# `cargo xtask images` puts programs that are compiled by then in the place of the stage `build`.

# A Debian with rustup and a C compiler. It compiles with the version in rust-toolchain.toml.
ARG BASE=docker.io/library/rust:1.100-trixie

# Runs on the builder's own platform and compiles for the one that is asked for. The buildah of Debian 12 (1.28) has to
# be told which is its own: --build-arg BUILDPLATFORM=linux/amd64
FROM --platform=$BUILDPLATFORM $BASE AS build
ARG TARGETARCH
WORKDIR /src
RUN set -e; \
    arch=${TARGETARCH:-$(dpkg --print-architecture)}; \
    case $arch in \
      amd64) cpu=x86_64 ;; \
      arm64) cpu=aarch64 ;; \
      *) echo "the image is made for amd64 and arm64, not for $arch" >&2; exit 1 ;; \
    esac; \
    echo $cpu >/cpu; \
    dpkg --add-architecture $arch; \
    apt-get update; \
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
      ca-certificates gcc-$(echo $cpu | tr _ -)-linux-gnu libc6-dev:$arch; \
    apt-get clean
COPY . .
# Or dev, which compiles in half the time; the programs are large then, and have fault points.
ARG PROFILE=release
RUN set -e; \
    cpu=$(cat /cpu); gnu=$cpu-linux-gnu; target=$cpu-unknown-linux-gnu; \
    rustup show active-toolchain || rustup toolchain install --no-self-update; \
    rustup target add $target; \
    export CARGO_TARGET_$(echo $target | tr a-z- A-Z_)_LINKER=$gnu-gcc CARGO_TARGET_DIR=/target; \
    programs='etcd-operator etcd-restore-init etcd-backup-sidecar'; \
    cargo build --locked --profile $PROFILE --target $target $(printf -- '--package %s ' $programs); \
    for program in $programs; do \
      install -D --strip --strip-program=$gnu-strip /target/$target/*/$program /out/usr/local/bin/$program; \
    done; \
    install -D --mode=644 /etc/ssl/certs/ca-certificates.crt /out/etc/ssl/certs/ca-certificates.crt; \
    rm -r /target

FROM scratch AS programs
COPY --from=build /out /
# Freed memory goes back to the system, and does not pile up in an arena for each thread. mimalloc kept about ten times
# as much at rest. The commands that take backups have stricter settings of their own (crates/static-glibc).
# The benchmarks read this line.
ENV MALLOC_ARENA_MAX=2 MALLOC_TRIM_THRESHOLD_=131072 MALLOC_MMAP_THRESHOLD_=131072
USER 65532:65532

FROM programs AS etcd-operator
ENTRYPOINT ["/usr/local/bin/etcd-operator"]
