//! Where nodes get images: the archive of `examples/hello`, and Debian's docker-registry.

use crate::background::spawn;
use crate::cli::Cli;
use crate::expect::until_has;
use pontoon_fixtures::KillOnDrop;
use pontoon_tests::{Servers, root};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

/// The image in [`hello_archive`].
pub(crate) const HELLO: &str = "example.test/hello:1";

/// The container `main`, which runs [`HELLO`] and never pulls it.
pub(crate) fn hello_container() -> Value {
    json!({"name": "main", "image": HELLO, "imagePullPolicy": "Never"})
}

/// Builds the archive once in the servers' directory, and gives its path.
pub(crate) fn hello_archive(servers: &Servers) -> String {
    let archive = servers.directory().join("hello.tar");
    if !archive.exists() {
        let built = Command::new(root().join("examples/hello/build.sh")).output();
        fs::write(&archive, built.unwrap().stdout).unwrap();
    }
    archive.display().to_string()
}

/// Gives a runtime [`HELLO`].
#[track_caller]
pub(crate) fn load_hello(servers: &Servers, runtime: &str) {
    let archive = hello_archive(servers);
    servers.must(&format!("image load --runtime {runtime} {archive}"));
}

/// Starts a registry in the servers' network. It logs requests to their `access.log`.
pub(crate) fn start_registry(servers: &Servers, address: &str) -> KillOnDrop {
    let path = |name: &str| servers.directory().join(name);
    let settings = json!({
        "version": "0.1", "http": {"addr": address},
        "storage": {"filesystem": {"rootdirectory": path("registry")}},
    });
    fs::write(path("registry.yml"), format!("{settings:#}")).unwrap();
    let mut command = servers.namespace().command("docker-registry");
    command.arg("serve").arg(path("registry.yml"));
    command.stdout(File::create(path("access.log")).unwrap());
    let registry = spawn(command.stderr(File::create(path("registry.log")).unwrap()));
    let log = || fs::read_to_string(path("registry.log")).unwrap();
    until_has("listening on", log);
    registry
}

/// Has the node of a data directory reach the registry `name` at `address`, without TLS.
pub(crate) fn configure_registry(data_dir: &Path, name: &str, address: &str) {
    let settings = data_dir.join("registries").join(name);
    fs::create_dir_all(&settings).unwrap();
    let server = format!("server = \"http://{address}\"\n");
    fs::write(settings.join("hosts.toml"), server).unwrap();
}
