//! `cluster upgrade` and `cluster reboot` with real updaters.

use crate::cli::Cli;
use pontoon_fixtures::eventually;
use pontoon_release::internal::testing::{Publisher, wrapper};
use pontoon_tests::{Lan, Output, binary, testdata};
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fs, thread};

const VERSION: &str = env!("CARGO_PKG_VERSION");

struct Machines {
    lan: Lan,
    publisher: Publisher,
    /// Every machine is a node. The first ones are servers too.
    nodes: u8,
    servers: u8,
}

impl Machines {
    fn start(servers: u8, nodes: u8) -> Self {
        let machines = Self {
            lan: Lan::bare(),
            publisher: Publisher::generate(),
            nodes,
            servers,
        };
        (1..=nodes).for_each(|number| machines.install(number));
        machines.fails("cluster reboot", "n2: no updater runs there");
        (1..=nodes).for_each(|number| machines.control(number, "start updater"));
        machines.await_health();
        machines
            .lan
            .apply(&fs::read_to_string(testdata("maintenance.yaml")).unwrap());
        machines.prints("rollout status deployment/web", "web");
        machines.prints("wait pod/single --for=condition=Ready", "single");
        machines
    }

    fn install(&self, number: u8) {
        let (root, servers) = (self.root(number), &self.lan.servers);
        self.publisher.trust(&root.join("keys")).unwrap();
        symlink(binary(), root.join("real")).unwrap();
        fs::write(root.join("boot-id"), "boot").unwrap();
        fs::write(root.join("pontoon"), wrapper(&binary(), "old")).unwrap();
        fs::set_permissions(root.join("pontoon"), fs::Permissions::from_mode(0o755)).unwrap();
        let join = |role| {
            format!(
                "https://192.168.78.1:6443 --token {}",
                servers.token(1, role)
            )
        };
        let mut flags = format!(
            "--listen 192.168.78.{number}:6443 --data-dir {}",
            servers.data_dir(number).display()
        );
        if number > 1 {
            flags = format!("{flags} --join {}", join("server"));
        }
        if number <= self.servers {
            fs::write(root.join("server.flags"), flags).unwrap();
            self.control(number, "start server");
            eventually("the server has a kubeconfig", || {
                fs::metadata(servers.kubeconfig(number)).map_err(|it| it.to_string())
            });
            self.lan.await_ready(number);
        }
        let flags = format!(
            "--node-name n{number} --data-dir {}/agent --server {}",
            root.display(),
            join("agent")
        );
        fs::write(root.join("agent.flags"), flags).unwrap();
        self.control(number, "start agent");
        self.until_prints(&format!("get node n{number}"), " Ready");
    }

    fn root(&self, number: u8) -> PathBuf {
        self.lan.servers.directory().join(format!("m{number}"))
    }

    fn read(&self, number: u8, file: &str) -> String {
        fs::read_to_string(self.root(number).join(file)).unwrap_or_default()
    }

    fn control(&self, number: u8, words: &str) {
        let mut command = self.lan.machine(number).command("sh");
        command
            .arg(testdata("machine.sh"))
            .arg(self.root(number))
            .args(words.split(' '));
        assert!(command.status().unwrap().success(), "{words}");
    }

    #[track_caller]
    fn fails(&self, words: &str, part: &str) {
        let output = self.ask(words);
        assert!(
            output.code == 1 && output.stderr.contains(part),
            "{output:?}"
        );
    }

    /// The arguments of the `cluster upgrade` that `why` suggests a day later, or else its answer.
    fn upgrade_advice_tomorrow(&self) -> Result<String, String> {
        let program = binary().display().to_string();
        let words = [
            "-m",
            "--exclude-monotonic",
            "-f",
            "+25h",
            program.as_str(),
            "why",
        ];
        let output = self.lan.servers.call(1, "faketime", words, "");
        let answer = output.stdout + &output.stderr;
        let mut commands = answer
            .lines()
            .filter_map(|it| it.strip_prefix("Next: pontoon "));
        let command = commands.find(|it| it.starts_with("cluster upgrade"));
        command.map(str::to_owned).ok_or_else(|| answer.clone())
    }

    fn await_health(&self) {
        self.until_prints("cluster reboot --dry-run", "in this order");
    }

    /// The command that upgrades to a release.
    fn upgrade(&self, release: &[u8]) -> String {
        let file = self.lan.servers.directory().join("pontoon.release");
        fs::write(&file, release).unwrap();
        format!("cluster upgrade {}", file.display())
    }

    fn pids(&self) -> Vec<String> {
        (1..=self.servers)
            .map(|it| self.read(it, "server.pid"))
            .chain((1..=self.nodes).map(|it| self.read(it, "agent.pid")))
            .collect()
    }

    #[track_caller]
    fn assert_build(&self, build: &str) {
        for pid in self.pids() {
            let variables = fs::read(format!("/proc/{}/environ", pid.trim())).unwrap();
            assert!(String::from_utf8_lossy(&variables).contains(&format!("TEST_BUILD={build}\0")));
        }
    }

    /// No request to the site may fail during `work`.
    fn under_requests(&self, work: impl FnOnce()) {
        let switch = self.lan.servers.namespace();
        eventually("the site answers", || {
            switch
                .inside(|| (0..10).try_for_each(|_| visit()))
                .map_err(|it| it.to_string())
        });
        let results = thread::scope(|scope| {
            let (running, ended) = mpsc::channel::<()>();
            let visitor = scope.spawn(move || {
                switch.inside(move || {
                    let mut results = Vec::new();
                    while ended.recv_timeout(Duration::from_millis(100))
                        == Err(RecvTimeoutError::Timeout)
                    {
                        results.push(visit());
                    }
                    results
                })
            });
            work();
            drop(running);
            visitor.join().unwrap()
        });
        let failures: Vec<_> = results
            .iter()
            .enumerate()
            .filter(|it| it.1.is_err())
            .collect();
        assert!(
            results.len() > 20 && failures.is_empty(),
            "of {}: {failures:?}",
            results.len()
        );
    }
}

impl Cli for Machines {
    fn execute(&self, program: &Path, line: &str, input: &str) -> Output {
        self.lan.servers.execute(program, line, input)
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for number in (1..=self.nodes).filter(|_| thread::panicking()) {
            eprintln!("--- machine {number}\n{}", self.read(number, "machine.log"));
        }
    }
}

fn visit() -> io::Result<()> {
    let patience = Duration::from_secs(5);
    let mut stream = TcpStream::connect_timeout(&"192.168.78.1:30080".parse().unwrap(), patience)?;
    stream.set_read_timeout(Some(patience))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let answer = io::read_to_string(stream)?;
    answer
        .starts_with("HTTP/1.0 200")
        .then_some(())
        .ok_or_else(|| io::Error::other(answer))
}

#[test]
fn a_site_serves_through_an_upgrade_whose_leader_dies_and_through_its_undo() {
    let machines = Machines::start(3, 3);
    let upgrade = machines.upgrade(
        &machines
            .publisher
            .release(VERSION, &wrapper(&binary(), "new")),
    );
    machines.fails(&format!("{upgrade} --as=tenant"), "Forbidden");
    machines.prints(&format!("{upgrade} --dry-run"), "server/1,node");
    machines.fails("cluster upgrade --status", "no upgrade has been started");
    machines.under_requests(|| {
        machines.prints(&format!("{upgrade} --detach"), "is running");
        machines.fails("cluster reboot", "is still open");
        machines.until_prints("cluster upgrade --status", "checking");
        machines.control(machines.lan.servers.await_leader(1), "crash server");
        machines.prints("cluster upgrade --attach", "is done");
        machines.assert_build("new");
        machines.until_prints(
            "get configmap pontoon-maintenance -n kube-system -o yaml",
            "unfinished",
        );
        assert!(!machines.ask("why").stdout.contains("--finish"));

        machines.prints("cluster upgrade --undo", "is done");
        machines.assert_build("old");
    });
}

#[test]
fn the_only_server_upgrades_itself_and_a_node_and_finishes() {
    let machines = Machines::start(1, 2);
    // The release takes several pieces, and is larger than a gRPC message.
    let mut program = wrapper(&binary(), "new");
    let noise = fs::File::open("/dev/urandom").unwrap();
    noise.take(5 << 20).read_to_end(&mut program).unwrap();
    let upgrade = machines.upgrade(&machines.publisher.release(VERSION, &program));
    machines.under_requests(|| {
        machines.prints(&upgrade, "is done");
        let finish = eventually("`why` offers to finish", || {
            machines.upgrade_advice_tomorrow()
        });
        assert_eq!(finish, "cluster upgrade --finish");
        machines.prints(&finish, "is done");
        eventually("the offer is gone", || {
            match machines.upgrade_advice_tomorrow() {
                Ok(again) => Err(again),
                Err(_) => Ok(()),
            }
        });
        machines.fails("cluster upgrade --undo", "cannot be undone");
        machines.assert_build("new");
    });
}

#[test]
fn a_site_serves_through_bad_releases_and_a_reboot() {
    let machines = Machines::start(3, 3);
    let (publisher, program) = (&machines.publisher, wrapper(&binary(), "new"));
    let (whole, pids) = (publisher.release(VERSION, &program), machines.pids());
    machines.under_requests(|| {
        for (release, error) in [
            (whole[..whole.len() - 9].to_vec(), "truncated"),
            (publisher.release("0.1.0", &program), "older"),
            (publisher.release_for("s390x", VERSION, &program), "s390x"),
            (
                Publisher::generate().release(VERSION, &program),
                "no valid signature",
            ),
            (
                publisher.release(VERSION, b"#!/bin/sh\nexit 1\n"),
                "failed its check",
            ),
        ] {
            machines.fails(&machines.upgrade(&release), error);
        }
        assert_eq!(machines.pids(), pids);
        let crashes = format!(
            "#!/bin/sh\n[ $1 = server ] && exit 1\nexec '{}' \"$@\"\n",
            binary().display()
        );
        let upgrade = machines.upgrade(&publisher.release(VERSION, crashes.as_bytes()));
        machines.fails(
            &format!("{upgrade} --timeout=20s"),
            "returned to its old version",
        );
        machines.until_prints("why", "returned to its old version");
        machines.await_health();
        machines.assert_build("old");
        machines.prints("cluster upgrade --cancel", "was cancelled");

        machines.until_prints(
            "cluster reboot --dry-run",
            "Pod default/single goes down with n2",
        );
        let ignoring = machines.ask("cluster reboot --dry-run --ignore-namespace=default");
        assert!(!ignoring.ok().contains("PodDisruptionBudget"));
        machines.prints("cordon n3", "n3");
        machines.prints(
            "cluster reboot --detach",
            "PodDisruptionBudget default/single",
        );
        machines.until_prints("cluster reboot --status", "waits for PodDisruptionBudget");
        machines.prints("delete pdb single", "single");
        machines.prints("cluster reboot --attach", "is done");
    });
    for number in 1..=3 {
        assert_eq!(machines.read(number, "boot-id"), "boot+");
        let node = machines.ask(&format!("get node n{number}")).ok();
        assert_eq!(node.contains("SchedulingDisabled"), number == 3, "{node}");
    }
}
