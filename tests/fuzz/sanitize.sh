#!/bin/sh
# Wraps the C compiler, and adds AddressSanitizer to libdeflate, the only C that parses stored bytes.
case "$*" in
*libdeflate*) exec cc "$@" -fsanitize=address ;;
esac
exec cc "$@"
