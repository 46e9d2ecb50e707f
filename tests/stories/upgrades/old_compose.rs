//! The old version applies a compose project, and the new one applies it again.

use super::{first_server, node};
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, NetworkNamespace, Output, Servers, binary, old_binary, root};
use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

const SHOP: &str = r"
name: shop
services:
  web_site:
    image: example.test/box:1
    restart: always
    stop_grace_period: 1s
    container_name: front
    networks: {default: {aliases: [www]}}
    ports: ['8080:8000']
    volumes: ['pages:/data', './files:/files']
  client:
    image: example.test/box:1
    restart: always
    stop_grace_period: 1s
volumes:
  pages:
";

const KEYS: &str = "image: 'example.test/box:1', restart: always, stop_grace_period: 1s";

/// A server and a node. The project is in the servers' directory.
struct Site {
    agent: AgentProcess,
    machine: NetworkNamespace,
    servers: Servers,
}

#[test]
fn a_project_keeps_its_data_names_and_ports() {
    let mut site = Site::start("/data", SHOP);
    site.until("pontoon exec -n shop deploy/web-site -- sh -ec 'echo named >/data/row; echo bound >/files/row'", "");
    let serves = |site: &Site| {
        for (path, row) in [("data", "named\n"), ("files", "bound\n")] {
            site.until(
                &format!("curl -sS -m 5 --noproxy '*' 192.168.77.1:8080/{path}/row"),
                row,
            );
        }
        for name in ["web_site", "web-site", "front", "www"] {
            site.until(
                &format!(
                    "pontoon exec -n shop deploy/client -- timeout 5 wget -qO- {name}:8000/data/row"
                ),
                "named\n",
            );
        }
    };
    serves(&site);
    let identities = "pontoon get -n shop deploy/web-site service/web-site-ports pvc/pages -o 'jsonpath={.items[*].metadata.uid}'";
    let before = site.shell(identities).ok();

    site.upgrade();
    serves(&site);
    if site.has_data_in_containers() {
        let plan = site.shell("pontoon plan -f compose.yaml");
        assert!(
            plan.code == 1 && plan.stdout.contains("web-site"),
            "{plan:?}"
        );
    }
    site.apply("", &["web-site", "client"]);
    serves(&site);
    assert_eq!(site.shell(identities).ok(), before);
    assert_eq!(site.shell("cat files/row").ok(), "bound\n");
    let _ = site.shell("pontoon plan -f compose.yaml").ok();
}

#[test]
fn no_replica_loses_the_data_of_a_volume_that_is_a_link() {
    let db = |more: &str| format!("name: shop\nservices:\n  db: {{{KEYS}, scale: 2, {more}}}\n");
    let idle = format!("  idle: {{{KEYS}}}\n");
    let mut site = Site::start("/link", &[db("").as_str(), idle.as_str()].concat());
    let each = |script: &str| {
        format!(
            "for pod in $(pontoon get pods -n shop -l compose.pontoon/service=db -o name); do pontoon exec -n shop $pod -- sh -ec \"{script}\"; done"
        )
    };
    site.until(&each("echo $pod >/link/row; echo done"), "done\ndone\n");
    let read = each("cat /link/row");
    let rows = site.shell(&read).ok();
    site.upgrade();
    if !site.has_data_in_containers() {
        site.apply("", &["db"]);
        site.until(&format!("{read} | sort"), &rows);
        return;
    }

    site.write(&format!("name: shop\nservices:\n{idle}"));
    site.refuses("apply -f compose.yaml --prune", "db has /link only");
    site.refuses("compose up -d --remove-orphans", "db has /link only");
    site.refuses("compose down -v --remove-orphans", "release started db");
    site.write(&db(""));
    for verb in ["down", "rm -sf", "stop", "restart"] {
        site.refuses(&format!("compose {verb}"), "release started db");
    }
    site.refuses("compose up -d --force-recreate", "db has /link only");
    let refusal = site.refuses("apply -f compose.yaml", "./db-data/link:/link");
    assert_eq!(site.shell(&read).ok(), rows);

    for command in refusal.lines().filter(|it| it.contains("mkdir ")) {
        let _ = site.shell(&command.replace("sudo ", "")).ok();
    }
    assert_eq!(
        site.shell("cat db-data/link/row db-data-2/link/row").ok(),
        rows
    );
    site.write(&db("volumes: ['./db-data/link:/link']"));
    site.apply("--prune", &["db"]);
    site.until(&read, &site.shell("cat db-data/link/row").ok().repeat(2));
    // The orphan had no files in its VOLUME.
    site.until("pontoon get deploy -n shop -o name", "deployment.apps/db\n");
}

impl Site {
    /// The old version runs the file, with an image that has this VOLUME.
    fn start(volume: &str, file: &str) -> Self {
        let servers = first_server();
        let (machine, agent) = node(&servers, 1);
        let site = Self {
            agent,
            machine,
            servers,
        };
        pack_image(site.servers.directory(), volume);
        site.write(file);
        site.until("pontoon wait node/node-1 --for=condition=Ready >&2", "");
        let script = "mkdir files; pontoon image load box.tar; pontoon apply -f compose.yaml";
        let _ = site.shell_with(&old_binary(), script).ok();
        site
    }

    fn upgrade(&mut self) {
        assert_eq!(self.servers.stop(1), 0);
        self.servers.install(&binary());
        self.servers.start(1, &[]);
        assert_eq!(self.agent.stop(), 0);
        self.agent.install(&binary());
        self.agent.run_on(&self.machine, &[]);
        let probe = format!("name: probe\nservices:\n  a: {{{KEYS}}}");
        eventually("the cluster takes projects and reads images", || {
            let plan = self.servers.call(1, binary(), ["plan", "-f", "-"], &probe);
            (!plan.stdout.is_empty() && !plan.stderr.contains("is unknown"))
                .then_some(())
                .ok_or(plan.stderr)
        });
    }

    /// False if the old version gives a VOLUME a PVC, as it does without `PONTOON_OLD_BIN`.
    fn has_data_in_containers(&self) -> bool {
        let workloads = self.shell("pontoon get deploy -n shop -o json").ok();
        !workloads.contains("compose.pontoon/image-volumes")
    }

    fn write(&self, file: &str) {
        fs::write(self.servers.directory().join("compose.yaml"), file).unwrap();
    }

    #[track_caller]
    fn apply(&self, flags: &str, services: &[&str]) {
        let _ = self
            .shell(&format!("pontoon apply -f compose.yaml {flags}"))
            .ok();
        for name in services {
            self.until(
                &format!("pontoon rollout status -n shop deploy/{name} --timeout=10s >&2"),
                "",
            );
        }
    }

    #[track_caller]
    fn refuses(&self, words: &str, reason: &str) -> String {
        let refusal = self.shell(&format!("pontoon {words}")).failed();
        assert!(refusal.contains(reason), "{words}: {refusal}");
        refusal
    }

    #[track_caller]
    fn until(&self, script: &str, expected: &str) {
        eventually(script, || {
            let output = self.shell(script);
            (output.code == 0 && output.stdout == expected)
                .then_some(())
                .ok_or(format!("{output:?}"))
        });
    }

    fn shell(&self, script: &str) -> Output {
        self.shell_with(&binary(), script)
    }

    /// Runs a script in the project's directory, with `program` as `pontoon`.
    fn shell_with(&self, program: &Path, script: &str) -> Output {
        let script = format!("cd \"$HOME\"; pontoon() {{ \"$0\" \"$@\"; }}; {script}");
        let program = fs::canonicalize(program).unwrap();
        let words = ["-ec", script.as_str(), program.to_str().unwrap()];
        self.servers.call(1, "sh", words, "")
    }
}

/// Writes `box.tar`, which serves its files over HTTP. Its `/link` leads to `/data`.
fn pack_image(directory: &Path, volume: &str) {
    let files = directory.join("box");
    for name in ["bin", "data"] {
        fs::create_dir_all(files.join(name)).unwrap();
    }
    fs::copy("/bin/busybox", files.join("bin/busybox")).expect("install busybox-static");
    for name in ["cat", "find", "httpd", "sh", "tar", "timeout", "wget"] {
        symlink("busybox", files.join("bin").join(name)).unwrap();
    }
    symlink("data", files.join("link")).unwrap();
    let config = serde_json::json!({
        "Cmd": ["httpd", "-f", "-p", "8000", "-h", "/"],
        "Env": ["PATH=/bin"],
        "StopSignal": "SIGKILL",
        "Volumes": {volume: {}},
    });
    let packed = Command::new(root().join("examples/pack.sh"))
        .arg(files)
        .arg("example.test/box:1")
        .arg(config.to_string())
        .output()
        .unwrap();
    assert!(packed.status.success(), "{packed:?}");
    fs::write(directory.join("box.tar"), packed.stdout).unwrap();
}
