#!/bin/sh
# rustdoc with its unstable JSON. If cargo had RUSTC_BOOTSTRAP itself, it would build all libraries again.
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Z unstable-options --output-format json \
  --document-private-items --document-hidden-items --cap-lints allow
