//! Files that stories search, and scripts that they install.

use pontoon_tests::{Servers, binary};
use std::fs;
use std::path::{Path, PathBuf};

/// Every file below a directory, sorted.
pub(crate) fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    let paths = entries.map(|it| it.unwrap().path());
    let found = paths.flat_map(|it| if it.is_dir() { files(&it) } else { vec![it] });
    let mut found: Vec<PathBuf> = found.collect();
    found.sort();
    found
}

/// Writes a program into the servers' directory, and gives its path.
pub(crate) fn install_script(servers: &Servers, name: &str, script: &str) -> PathBuf {
    let program = servers.directory().join(name);
    // By another process: a file that this one has open for writing cannot be run.
    let words = ["/dev/stdin", program.to_str().unwrap()];
    let _ = servers.call(1, "install", words, script).ok();
    program
}

/// A program that is `pontoon` with its clock ahead by an offset such as `3m`.
pub(crate) fn binary_ahead(servers: &Servers, offset: &str) -> PathBuf {
    let script = format!(
        "#!/bin/sh\nexport LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=+{offset} \
         DONT_FAKE_MONOTONIC=1\nexec '{}' \"$@\"\n",
        binary().display()
    );
    install_script(servers, offset, &script)
}
