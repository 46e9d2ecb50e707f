//! `pontoon.v1` as another language's program uses it: Python's grpcio, which knows nothing but the server's address and reflection.

mod guide;

use pontoon_tests::{Cluster, root, testdata};
use std::process::Command;

#[test]
fn a_python_program_speaks_grpc_by_reflection() {
    let cluster = Cluster::start();
    let printed = cluster.python(&testdata("grpc_client.py"), &[]).ok();
    assert!(printed.ends_with("done\n"), "{printed}");
}

/// The build uses protox, which accepts some names that protoc does not resolve.
#[test]
fn protoc_accepts_every_file() {
    let status = Command::new("sh")
        .args(["-c", "protoc -o /dev/null */v1/*.proto"])
        .current_dir(root().join("proto"))
        .status();
    assert!(status.unwrap().success(), "`make clients` installs protoc");
}
