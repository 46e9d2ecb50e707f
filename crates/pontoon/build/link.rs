//! Options for the linker.

use std::{env, fs, path::PathBuf, process::Command};

/// Keeps one copy of identical functions, which generic code makes in each crate (ADR 24).
pub const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";

/// Spares a debug build a million relocations at each start. A release keeps its random address.
pub const FIXED_ADDRESS: &str = "-no-pie";

/// Puts the functions that `file` names first, in its order (ADR 58). Only LLD can.
pub fn order_symbols(file: &str) {
    // The list also has functions of shared libraries.
    const QUIET: &str = "-Wl,--no-warn-symbol-ordering";
    if accepts(QUIET) {
        // `-Wl` would split the path at a comma.
        for option in [QUIET, "-Xlinker", &format!("--symbol-ordering-file={file}")] {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
}

/// Whether an empty program links with this option. LLD and mold fold code, and GNU ld does not.
pub fn accepts(option: &str) -> bool {
    let variable = |name| env::var(name).expect("cargo sets it");
    let directory = PathBuf::from(variable("OUT_DIR"));
    let source = directory.join("empty.rs");
    fs::write(&source, "fn main() {}").expect("OUT_DIR is writable");
    let mut rustc = Command::new(variable("RUSTC"));
    rustc.arg(source).arg("--out-dir").arg(directory);
    rustc.args(["--target", &variable("TARGET")]);
    rustc.args(env::var("RUSTC_LINKER").map(|it| format!("-Clinker={it}")));
    rustc.args(variable("CARGO_ENCODED_RUSTFLAGS").split_terminator('\x1f'));
    rustc.arg(format!("-Clink-arg={option}"));
    rustc.output().is_ok_and(|it| it.status.success())
}
