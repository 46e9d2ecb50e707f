//! Sets `BUILD_VERSION` to the version and the commit, such as `0.3.0+1a2b3c4d`. Only the final
//! programs have this script, so a new commit rebuilds no library.

mod commit;
mod link;

use std::{env, path::PathBuf};

fn main() {
    let package = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it"));
    let root = package
        .ancestors()
        .find(|it| it.join(commit::ARCHIVED).exists());
    println!("cargo::rerun-if-env-changed=PONTOON_COMMIT");
    let commit = match env::var("PONTOON_COMMIT") {
        Ok(given) if given.is_empty() => None,
        Ok(given) => Some(commit::short(&given).expect("PONTOON_COMMIT must be a commit's id")),
        Err(_) => root.and_then(|root| {
            for path in commit::inputs(root) {
                println!("cargo::rerun-if-changed={}", path.display());
            }
            commit::of(root)
        }),
    };
    let suffix = commit.map(|id| format!("+{id}")).unwrap_or_default();
    let version = env!("CARGO_PKG_VERSION");
    println!("cargo::rustc-env=BUILD_VERSION={version}{suffix}");
    let option = match env::var("PROFILE").as_deref() {
        Ok("debug") => link::FIXED_ADDRESS,
        _ => link::FOLD_IDENTICAL_CODE,
    };
    if link::accepts(option) {
        println!("cargo::rustc-link-arg-bins={option}");
    }
    println!("cargo::rerun-if-env-changed=PONTOON_SYMBOL_ORDER");
    if let Ok(file) = env::var("PONTOON_SYMBOL_ORDER") {
        println!("cargo::rerun-if-changed={file}");
        link::order_symbols(&file);
    }
}
