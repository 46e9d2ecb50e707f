//! The campaign's cluster: servers, a node with a small disk, an S3 mock and four database pods.

use super::Plan;
use crate::background::spawn;
use crate::cli::{Cli, both_outputs};
use crate::membership::{kubeconfig_names, voters};
use pontoon_fixtures::KillOnDrop;
use pontoon_fixtures::eventually;
use pontoon_tests::{AgentProcess, Commits, Database, Output, Servers, Workload, binary, testdata};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The nearly full disk stays above this threshold, so no pod is evicted.
const EVICTION: &str = "--eviction-hard=nodefs.available<8Mi,imagefs.available<8Mi";
/// In the cluster's own network namespace.
const S3_PORT: &str = "9000";
/// A command that takes longer hangs.
const COMMAND_SECONDS: &str = "400";

pub(super) struct Stage {
    /// It ends before the servers unmount its disk.
    pub(super) agent: AgentProcess,
    pub(super) servers: Servers,
    pub(super) databases: Vec<Database>,
    /// The time of the latest backup without a fault.
    pub(super) usual_backup_time: Duration,
    /// For each database.
    known_starts: Vec<usize>,
    _s3: KillOnDrop,
}

impl Stage {
    pub(super) fn start(plan: &Plan) -> Self {
        let servers = start_servers(plan.servers);
        let mut databases = Vec::new();
        for workload in [Workload::Postgres, Workload::Sqlite] {
            databases.extend(
                Database::CLASSES.map(|class| Database::new(servers.directory(), workload, class)),
            );
        }
        let mut s3 = servers.namespace().command("python3");
        let home = servers.directory().join("s3");
        fs::create_dir(&home).unwrap();
        s3.arg(testdata("backups/s3.py")).arg(home).arg(S3_PORT);
        let stage = Self {
            _s3: spawn(&mut s3),
            agent: start_agent(&servers),
            servers,
            known_starts: vec![1; databases.len()],
            databases,
            usual_backup_time: Duration::from_secs(2),
        };
        stage.set_target();
        for database in &stage.databases {
            let manifest = database.manifest(plan.freeze_timeout, plan.probe_seconds);
            stage.servers.submit(manifest);
        }
        stage.await_commits();
        stage
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.servers.directory().join(name)
    }

    /// The CLI with a time limit. It does not borrow the servers, so a fault can kill one meanwhile.
    pub(super) fn command(&self, words: &str) -> Command {
        let mut command = self.servers.namespace().command("timeout");
        command
            .arg(COMMAND_SECONDS)
            .arg(binary())
            .args(words.split_whitespace())
            .env("HOME", self.servers.directory())
            .env("KUBECONFIG", self.servers.kubeconfig(1))
            .env("NO_PROXY", "*")
            .stdin(Stdio::null());
        command
    }

    pub(super) fn try_run(&self, words: &str) -> Result<String, String> {
        succeed(self.command(words))
    }

    #[track_caller]
    pub(super) fn run(&self, words: &str) -> String {
        finish(self.command(words)).ok()
    }

    pub(super) fn commits(&self) -> Vec<Commits> {
        self.databases.iter().map(Database::commits).collect()
    }

    #[track_caller]
    pub(super) fn await_commits(&self) {
        for (database, before) in self.databases.iter().zip(self.commits()) {
            database.await_commits_after(before);
        }
    }

    pub(super) fn restart_agent(&mut self) {
        self.agent.run(&self.servers, &[EVICTION]);
    }

    /// Describes the pods that have restarted since the last call.
    pub(super) fn new_restarts(&mut self) -> Vec<String> {
        let mut restarts = Vec::new();
        for (database, known) in self.databases.iter().zip(&mut self.known_starts) {
            let starts = database.starts();
            if std::mem::replace(known, starts) < starts {
                restarts.push(format!(
                    "{} has restarted\n{}",
                    database.name,
                    database.log("live")
                ));
            }
        }
        if !restarts.is_empty() {
            restarts.push(self.run("get events -n live --field-selector type=Warning"));
        }
        restarts
    }

    fn set_target(&self) {
        eventually("the S3 mock listens", || {
            fs::read(self.path("s3/ready")).map_err(|it| it.to_string())
        });
        let (keys, passphrase) = (self.path("keys"), self.path("passphrase"));
        fs::write(
            &keys,
            "AWS_ACCESS_KEY_ID=mock\nAWS_SECRET_ACCESS_KEY=mock\n",
        )
        .unwrap();
        fs::write(&passphrase, "correct horse battery\n").unwrap();
        self.run(&format!(
            "backup target s3://bucket/prod --endpoint http://127.0.0.1:{S3_PORT} --keep-last 3 \
             --credentials-file {} --passphrase-file {}",
            keys.display(),
            passphrase.display()
        ));
        // A new target gets a backup at once. It must end before the databases start.
        self.run("backup now --wait");
    }
}

pub(super) fn finish(mut command: Command) -> Output {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    Output {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        command: format!("{command:?}"),
    }
}

pub(super) fn succeed(command: Command) -> Result<String, String> {
    let output = finish(command);
    let (command, said) = (&output.command, both_outputs(&output));
    match output.code {
        0 => Ok(output.stdout),
        code => Err(format!("{command} exited with {code}\n{said}")),
    }
}

fn start_servers(count: u8) -> Servers {
    let mut servers = Servers::new();
    servers.install(&binary());
    servers.start(1, &[]);
    if count > 1 {
        (2..=count).for_each(|number| servers.join(number));
        voters(&servers, 1, 3);
        kubeconfig_names(&servers, 1, &[Servers::url(count)]);
    }
    servers
}

/// Its data directory is a file system in a sparse file.
fn start_agent(servers: &Servers) -> AgentProcess {
    let mut agent = AgentProcess::new(servers, "one");
    let script =
        r#"mkdir -p "$1"; truncate -s 1G "$0"; mkfs.ext4 -q -m0 "$0"; mount -o loop "$0" "$1""#;
    let mut mount = Command::new("sh");
    mount
        .args(["-ec", script])
        .arg(servers.directory().join("disk"))
        .arg(agent.data_dir());
    let _ = finish(mount).ok();
    let (url, token) = (Servers::url(1), servers.token(1, "agent"));
    agent.run(servers, &["--server", &url, "--token", &token, EVICTION]);
    agent
}
