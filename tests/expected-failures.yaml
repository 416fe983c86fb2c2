# The tests of the previous release that fail with today's binaries, as `BINARY NAME: why`.
# `cargo xtask test --stage scripts` runs them, and treats any other failure as a break of the promise to scripts.

# Only the text of a message differs.
new-wording:
  etcd-backup-sidecar::log standalone::newcomers::an_etcd_that_is_emptied_together_with_the_first_store_is_compared_with_the_copy: >-
    It expects "in the second store", where the message now says "in the copy".

# The previous release's result was wrong. docs/compatibility.md says what users must do.
corrected-result: {}
