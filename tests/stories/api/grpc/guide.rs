//! Runs the `sh` blocks of docs/guides/grpc.md, with the files that a release has.

use crate::cli::{Cli, Via};
use crate::manifests::{config_map, documents};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use pontoon_fixtures::eventually;
use pontoon_tests::{Servers, client_program, root};
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Headings of the guide. The last block below each runs the client, and the others prepare it.
const CLIENTS: [&str; 4] = ["grpcurl", "Python", "Go", "Rust"];

/// One more than fits on a page of the examples.
const SEEDS: usize = 501;

struct Client {
    name: String,
    child: Child,
    output: PathBuf,
}

impl Client {
    fn start(servers: &Servers, order: [u8; 3], heading: &str) -> Self {
        let name = heading.to_lowercase();
        let output = servers.directory().join(format!("{name}.out"));
        let mut command = shell(servers, order, &blocks(heading).pop().unwrap());
        command.stdout(File::create(&output).unwrap());
        let child = command.process_group(0).spawn().unwrap();
        Self {
            name,
            child,
            output,
        }
    }

    /// Waits for a line with this start, and returns its rest.
    fn line(&self, start: &str) -> String {
        eventually(&format!("{} prints {start:?}", self.name), || {
            let text = fs::read_to_string(&self.output).unwrap();
            let mut lines = text.split_inclusive('\n');
            let rest = lines.find_map(|line| line.strip_prefix(start)?.strip_suffix('\n'));
            rest.map(str::to_owned).ok_or_else(|| text.clone())
        })
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = killpg(
            Pid::from_raw(self.child.id().cast_signed()),
            Signal::SIGKILL,
        );
        let _ = self.child.wait();
    }
}

fn blocks(heading: &str) -> Vec<String> {
    let guide = fs::read_to_string(root().join("docs/guides/grpc.md")).unwrap();
    let (_, rest) = guide.split_once(&format!("## {heading}\n")).unwrap();
    let (section, _) = rest.split_once("\n##").unwrap();
    let starts = section.split("```sh\n").skip(1);
    starts
        .map(|it| it.split_once("```").unwrap().0.to_owned())
        .collect()
}

fn shell(servers: &Servers, order: [u8; 3], script: &str) -> Command {
    let rust = Path::new(env!("CARGO_BIN_EXE_grpc-example"));
    let path = format!(
        "{}:{}:{}",
        client_program("grpcurl").parent().unwrap().display(),
        rust.parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    let addresses = order.map(Servers::url).join(" ").replace("https://", "");
    let mut command = servers.namespace().command("bash");
    command
        .args(["-euo", "pipefail", "-c", script])
        .current_dir(servers.directory())
        .env_clear()
        .env("PATH", path)
        .env("HOME", servers.directory())
        .env("GOCACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/go"))
        .env("KUBECONFIG", servers.kubeconfig(order[0]))
        .env("SHARE", servers.directory().join("share"))
        .env("SERVERS", addresses)
        .stdin(Stdio::null());
    command
}

fn prepare(servers: &Servers) {
    let (install, share) = (
        root().join("deploy/grpc-files.sh"),
        servers.directory().join("share"),
    );
    let _ = servers.call(1, install, [share], "").ok();
    let mut scripts = blocks("A client certificate");
    for heading in CLIENTS {
        scripts.extend(blocks(heading));
        scripts.pop();
    }
    for script in scripts {
        let status = shell(servers, [1, 2, 3], &script).status().unwrap();
        assert!(
            status.success(),
            "{script}failed; `make clients` installs its programs"
        );
    }
}

/// Creates the ConfigMaps `PREFIX-000` and following, in one transaction.
fn create(servers: &Servers, via: u8, prefix: &str, count: usize) {
    let maps = Vec::from_iter((0..count).map(|it| config_map(&format!("{prefix}-{it:03}"))));
    let applied = Via(servers, via).feed("apply -n demo -f -", &documents(&maps));
    let _ = applied.ok();
}

#[test]
fn four_clients_apply_list_and_watch_through_the_loss_of_their_server() {
    let mut servers = Servers::of(3);
    prepare(&servers);
    create(&servers, 1, "seed", SEEDS);
    let leader = eventually("three servers vote", || {
        let status = servers.status(1);
        let members = status["members"].as_array().into_iter().flatten();
        let voters = members.filter(|it| it["voter"] == true).count();
        servers
            .leader(1)
            .filter(|_| voters == 3)
            .ok_or_else(|| status.to_string())
    });
    let mut order = [1, 2, 3];
    order.rotate_left(usize::from(leader) - 1);

    let clients = CLIENTS.map(|heading| Client::start(&servers, order, heading));
    for client in &clients {
        let revision = client.line("applied ");
        let [a, b] = ["a", "b"].map(|part| client.line(&format!("listed {}-{part} ", client.name)));
        assert!(a != b && b == revision, "{a} and {b} in {revision}");
    }
    create(&servers, leader, "before", 1);
    for client in &clients {
        client.line("TYPE_ADDED before-000 ");
    }

    servers.kill(leader);
    create(&servers, order[1], "after", 2);
    for client in clients {
        let revision = client.line("TYPE_ADDED after-000 ");
        assert_eq!(client.line("TYPE_ADDED after-001 "), revision);
        // It read all pages, and resumed without starting over.
        let text = fs::read_to_string(&client.output).unwrap();
        assert_eq!(text.matches(" seed-").count(), SEEDS, "{}", client.name);
    }

    // A write also gets past the dead server.
    for client in CLIENTS.map(|heading| Client::start(&servers, order, heading)) {
        client.line("applied ");
    }
}
