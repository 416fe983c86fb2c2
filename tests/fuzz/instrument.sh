#!/bin/sh
# Wraps rustc, and adds libFuzzer's coverage counters to the packages that Cargo.toml gives opt-level 2.
# Stable cargo has no flags per package, and counters in the cloud SDKs would slow down the build and every input.
case " $* " in
*" --crate-name fuzz "*) set -- "$@" -l dylib=asan ;; # For sanitize.sh.
esac
case " $* " in
*" opt-level=2 "*" --target "*) # Build scripts have no target.
    exec "$@" -C passes=sancov-module \
        -C llvm-args=-sanitizer-coverage-level=4 \
        -C llvm-args=-sanitizer-coverage-inline-8bit-counters \
        -C llvm-args=-sanitizer-coverage-pc-table \
        -C llvm-args=-sanitizer-coverage-trace-compares
    ;;
esac
exec "$@"
