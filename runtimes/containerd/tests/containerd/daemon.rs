//! A containerd of the tests' own: its files, its socket, its end. The machine's is never touched.

use pontoon_fixtures::eventually_within;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

/// One containerd with a directory of its own. Dropping it ends it and checks that nothing is left.
#[derive(Debug)]
pub struct Daemon {
    child: Mutex<Child>,
    directory: Option<tempfile::TempDir>,
}

static SHARED: Mutex<Weak<Daemon>> = Mutex::new(Weak::new());

impl Daemon {
    /// One for all tests that run at the same time.
    pub fn shared() -> Arc<Self> {
        let mut shared = SHARED.lock().unwrap();
        shared.upgrade().unwrap_or_else(|| {
            let daemon = Arc::new(Self::start());
            *shared = Arc::downgrade(&daemon);
            daemon
        })
    }

    pub fn start() -> Self {
        let directory = tempfile::Builder::new()
            .prefix("pontoon-containerd-")
            .tempdir()
            .unwrap();
        let path = directory.path().display();
        let config = format!(
            "version = 2\nroot = \"{path}/root\"\nstate = \"{path}/state\"\n\
             disabled_plugins = [\"io.containerd.grpc.v1.cri\", \"io.containerd.internal.v1.opt\"]\n\
             [grpc]\naddress = \"{path}/socket\"\n[ttrpc]\naddress = \"{path}/ttrpc\"\n"
        );
        fs::write(directory.path().join("config.toml"), config).unwrap();
        let child = Mutex::new(run(directory.path()));
        let daemon = Self {
            child,
            directory: Some(directory),
        };
        daemon.await_answer();
        daemon
    }

    pub fn directory(&self) -> &Path {
        self.directory.as_ref().unwrap().path()
    }

    pub fn socket(&self) -> PathBuf {
        self.directory().join("socket")
    }

    pub fn pid(&self) -> i32 {
        self.child.lock().unwrap().id() as i32
    }

    /// Kills the daemon without warning. Its shims live on.
    pub fn kill(&self) {
        let mut child = self.child.lock().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Starts it again after [`Daemon::kill`].
    pub fn start_again(&self) {
        *self.child.lock().unwrap() = run(self.directory());
    }

    /// What containerd's own client says.
    pub fn ctr(&self, namespace: &str, args: &[&str]) -> String {
        let output = Command::new("ctr")
            .arg("--address")
            .arg(self.socket())
            .args(["--namespace", namespace])
            .args(args)
            .output()
            .expect("package containerd is needed");
        let told = String::from_utf8_lossy(&output.stdout).into_owned();
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "ctr {args:?}: {complaint}{}",
            self.log()
        );
        told
    }

    fn await_answer(&self) {
        eventually_within(Duration::from_secs(30), "containerd starts", || {
            let mut ctr = Command::new("ctr");
            ctr.arg("--address").arg(self.socket()).arg("version");
            let output = ctr.output().expect("package containerd is needed");
            output.status.success().then_some(()).ok_or(self.log())
        });
    }

    fn log(&self) -> String {
        fs::read_to_string(self.directory().join("log")).unwrap_or_default()
    }

    /// Everything of this daemon that is left on the machine.
    fn leftovers(&self) -> Vec<String> {
        let path = self.directory().to_str().unwrap();
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        let mounts = mounts.lines().filter(|line| line.contains(path));
        let mut found: Vec<String> = mounts.map(str::to_owned).collect();
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let line = fs::read(process.path().join("cmdline")).unwrap_or_default();
            let line = String::from_utf8_lossy(&line).replace('\0', " ");
            if line.contains(path) {
                found.push(format!("{:?} {line}", process.file_name()));
            }
        }
        found
    }
}

fn run(directory: &Path) -> Child {
    let log = File::options()
        .create(true)
        .append(true)
        .open(directory.join("log"))
        .unwrap();
    Command::new("containerd")
        .arg("--config")
        .arg(directory.join("config.toml"))
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .expect("packages containerd and runc are needed")
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.kill();
        // A shim whose task was deleted ends by itself a moment later.
        let patience = Instant::now() + Duration::from_secs(10);
        while !self.leftovers().is_empty() && Instant::now() < patience {
            std::thread::sleep(Duration::from_millis(20));
        }
        let left = self.leftovers();
        if !left.is_empty() {
            // Kept for whoever looks for the cause.
            let kept = self.directory.take().unwrap().keep();
            if !std::thread::panicking() {
                panic!("left of {}: {left:#?}", kept.display());
            }
        }
    }
}
