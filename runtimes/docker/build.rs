//! Builds the program of pause containers. It is static, because its image has no other file.

use std::path::PathBuf;

fn main() {
    println!("cargo::rerun-if-changed=src/pause.c");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    let mut compiler = cc::Build::new().get_compiler().to_command();
    compiler.args(["-static", "-Os", "-s", "src/pause.c", "-o"]);
    let status = compiler.arg(out.join("pause")).status();
    assert!(
        status.is_ok_and(|status| status.success()),
        "src/pause.c needs a C compiler and a static C library (Debian: gcc, libc6-dev)"
    );
}
