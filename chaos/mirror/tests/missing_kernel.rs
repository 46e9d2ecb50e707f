//! A campaign without its kernel. The suite `mirror-short` runs a real one.

use std::process::Command;

#[test]
fn a_run_that_cannot_start_does_not_count_as_a_found_bug() -> std::io::Result<()> {
    let empty = concat!(env!("CARGO_TARGET_TMPDIR"), "/no-kernel");
    let output = Command::new(env!("CARGO_BIN_EXE_chaos-mirror"))
        .args(["--bug", "skipped-flush", "--kernel", empty, "--out", empty])
        .output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(errors.contains("run chaos/mirror/kernel.sh"), "{errors}");
    Ok(())
}
