# The tests of the previous release that fail with today's binaries, as `BINARY NAME: why`.
# `cargo xtask test --stage scripts` runs them, and treats any other failure as a break of the promise to scripts.

# Only the text of a message differs.
new-wording: {}

# The previous release's result was wrong. The changelog says what users must do.
corrected-result: {}
