#!/usr/bin/env bash
# A RUSTC_WORKSPACE_WRAPPER that lets libFuzzer count the coverage of our crates, on stable Rust.
# Libraries stay as they are, so the fuzzer shares them with the other builds.
case " $* " in *" --crate-name pontoon_"* | *" --crate-name fuzz "*) ;; *) exec "$@" ;; esac
exec "$@" -Copt-level=1 -Cdebug-assertions=on -Cpasses=sancov-module \
  -Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares}
