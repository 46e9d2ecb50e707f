//! The runtime for containerd as a subject of the conformance suite, with this very test binary as
//! its logger.

use async_trait::async_trait;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use pontoon_containerd::{ContainerdConfig, ContainerdRuntime};
use pontoon_images::ImageSettings;
use pontoon_runtime::conformance::Subject;
use pontoon_runtime::conformance::attempts::volume;
use pontoon_runtime::conformance::images;
use pontoon_runtime::{ContainerId, Mount, Runtime};
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::daemon::Daemon;

/// Runs before main, in a process with one thread, so that the test binary can be its own logger.
/// libtest's main would take the logger's arguments for filters and start threads.
extern "C" fn be_the_logger_if_asked() {
    let mut args = std::env::args_os().skip(1);
    if args.next().is_some_and(|first| first == "__container-log") {
        let failed = pontoon_containerd::log_main(args) != std::process::ExitCode::SUCCESS;
        std::process::exit(i32::from(failed));
    }
}

#[used]
#[unsafe(link_section = ".init_array")]
static LOGGER_ENTRY: extern "C" fn() = be_the_logger_if_asked;

static SUBJECTS: AtomicU64 = AtomicU64::new(0);

pub struct ContainerdSubject {
    runtime: Option<Arc<ContainerdRuntime>>,
    config: ContainerdConfig,
    directory: tempfile::TempDir,
    /// Dropped last.
    daemon: Arc<Daemon>,
}

impl ContainerdSubject {
    pub async fn new(daemon: Arc<Daemon>) -> Self {
        let directory = tempfile::Builder::new()
            .tempdir_in(daemon.directory())
            .unwrap();
        // Programs of other users reach their fifos and volumes.
        for path in [daemon.directory(), directory.path()] {
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let number = SUBJECTS.fetch_add(1, Ordering::Relaxed);
        let config = ContainerdConfig {
            socket: daemon.socket(),
            namespace: format!("test-{number}"),
            state_dir: directory.path().join("state"),
            snapshotter: "overlayfs".to_owned(),
            cgroup_parent: PathBuf::from(format!(
                "pontoon-test-containerd-{}-{number}",
                std::process::id()
            )),
            log_command: [
                std::env::current_exe().unwrap().into_os_string(),
                OsString::from("__container-log"),
            ],
            images: ImageSettings {
                registries: directory.path().join("registries"),
                logins: None,
                state: directory.path().join("images"),
            },
        };
        let runtime = Arc::new(ContainerdRuntime::open(config.clone()).await.unwrap());
        images::load(&*runtime).await;
        Self {
            runtime: Some(runtime),
            config,
            directory,
            daemon,
        }
    }

    pub fn daemon(&self) -> &Daemon {
        &self.daemon
    }

    /// What containerd's own client says of this subject's namespace.
    pub fn ctr(&self, args: &[&str]) -> String {
        self.daemon.ctr(&self.config.namespace, args)
    }

    pub fn config(&self) -> &ContainerdConfig {
        &self.config
    }

    /// The runtime by its own type.
    pub fn containerd(&self) -> &ContainerdRuntime {
        self.runtime.as_ref().unwrap()
    }

    /// Drops the runtime without making another.
    pub fn close(&mut self) {
        self.runtime = None;
    }

    /// Processes whose command line has all of these words.
    pub fn processes(words: &[&str]) -> Vec<Pid> {
        let all = fs::read_dir("/proc").unwrap().flatten();
        let matching = all.filter(|process| {
            let line = fs::read(process.path().join("cmdline")).unwrap_or_default();
            let line = String::from_utf8_lossy(&line).into_owned();
            words.iter().all(|word| line.contains(word))
        });
        matching
            .filter_map(|process| process.file_name().to_str()?.parse().ok())
            .map(Pid::from_raw)
            .collect()
    }
}

impl Drop for ContainerdSubject {
    fn drop(&mut self) {
        self.runtime = None;
        let namespace = &self.config.namespace;
        if std::thread::panicking() {
            // Ends what a failed case has left, so that the others can be judged.
            let own = self.config.state_dir.to_str().unwrap();
            for words in [
                ["containerd-shim", namespace.as_str()],
                ["__container-log", own],
            ] {
                for pid in Self::processes(&words) {
                    let _ = kill(pid, Signal::SIGKILL);
                }
            }
            return;
        }
        let left = ["tasks", "containers"].map(|kind| self.ctr(&[kind, "ls", "-q"]));
        assert_eq!(left, ["", ""], "left in containerd");
        let snapshots = self.ctr(&["snapshots", "ls"]);
        assert!(
            !snapshots.contains("Active"),
            "left in containerd: {snapshots}"
        );
        for hierarchy in fs::read_dir("/sys/fs/cgroup").unwrap().flatten() {
            let group = hierarchy.path().join(&self.config.cgroup_parent);
            assert!(!group.exists(), "{} is left", group.display());
        }
    }
}

#[async_trait]
impl Subject for ContainerdSubject {
    fn runtime(&self) -> Arc<dyn Runtime> {
        self.runtime.clone().unwrap()
    }

    async fn restart(&mut self) {
        self.runtime = None;
        let config = self.config.clone();
        self.runtime = Some(Arc::new(ContainerdRuntime::open(config).await.unwrap()));
    }

    fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn mounts(&self) -> Vec<Mount> {
        vec![volume(self.directory(), self.directory())]
    }

    fn has_images(&self) -> bool {
        true
    }

    async fn kill_supervisor(&mut self, id: &ContainerId) -> bool {
        let shims = Self::processes(&["containerd-shim", id.as_str()]);
        !shims.is_empty()
            && shims
                .into_iter()
                .all(|shim| kill(shim, Signal::SIGKILL).is_ok())
    }
}
