//! The runtime for Docker as a subject of the conformance suite.

use async_trait::async_trait;
use parking_lot::Mutex;
use pontoon_docker::{DockerConfig, DockerRuntime};
use pontoon_runtime::conformance::attempts::volume;
use pontoon_runtime::conformance::case::in_time;
use pontoon_runtime::conformance::{Subject, images, sample};
use pontoon_runtime::oci::capabilities::CapabilitySet;
use pontoon_runtime::{ContainerId, Mount, PullPolicy, Runtime};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use crate::engines::Engines;

/// Daemons that no test uses. A test has one for itself, because Docker has one set of images.
static IDLE: Mutex<Vec<Engines>> = Mutex::new(Vec::new());

pub struct DockerSubject {
    runtime: Option<Arc<DockerRuntime>>,
    engines: Option<Engines>,
    directory: tempfile::TempDir,
    version: String,
}

impl DockerSubject {
    pub async fn new() -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let idle = IDLE.lock().pop();
        let mut subject = Self {
            runtime: None,
            engines: Some(idle.unwrap_or_else(|| Engines::start(&root))),
            directory: tempfile::tempdir().unwrap(),
            version: String::new(),
        };
        // Programs of other users reach their fifos and volumes.
        fs::set_permissions(subject.directory(), fs::Permissions::from_mode(0o755)).unwrap();
        subject.restart().await;
        let runtime = subject.runtime();
        subject.version = runtime.version().await.unwrap().version;
        if runtime
            .ensure_image(sample::TALKATIVE, PullPolicy::Never)
            .await
            .is_err()
        {
            images::load(&*runtime).await;
        }
        subject
    }

    pub fn engines(&mut self) -> &mut Engines {
        self.engines.as_mut().unwrap()
    }

    /// Drops the runtime without making another.
    pub fn close(&mut self) {
        self.runtime = None;
    }

    /// Waits until the runtime has heard of Docker.
    pub async fn await_docker(&self) {
        let runtime = self.runtime();
        in_time("a list", async { while runtime.list().await.is_err() {} }).await;
    }
}

impl Drop for DockerSubject {
    fn drop(&mut self) {
        self.close();
        let engines = self.engines.take().unwrap();
        if std::thread::panicking() {
            return;
        }
        let left = ["ps --all --quiet", "volume ls --quiet"].map(|words| engines.docker(words));
        assert_eq!(left, ["", ""], "left in Docker");
        let records = fs::read_dir(self.directory().join("state/sandboxes"));
        assert_eq!(records.unwrap().count(), 0, "left in the state directory");
        IDLE.lock().push(engines);
    }
}

#[async_trait]
impl Subject for DockerSubject {
    fn runtime(&self) -> Arc<dyn Runtime> {
        self.runtime.clone().unwrap()
    }

    async fn restart(&mut self) {
        self.close();
        let config = DockerConfig {
            socket: self.engines().socket("docker").into(),
            instance: "test".to_owned(),
            state_dir: self.directory().join("state"),
            logins: None,
        };
        self.runtime = Some(Arc::new(DockerRuntime::open(config).await.unwrap()));
        self.await_docker().await;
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

    fn sizes_terminals_late(&self) -> bool {
        self.version.starts_with("20.")
    }

    fn runs_privileged(&self) -> bool {
        let last = fs::read_to_string("/proc/sys/kernel/cap_last_cap").unwrap();
        let all = CapabilitySet::up_to(last.trim().parse().unwrap());
        CapabilitySet::of_process("self") == Some(all)
    }

    /// Docker reports a killed shim as a killed program (see `faults.rs`). An end is unknown only
    /// when Docker has lost the container while no agent ran.
    async fn kill_supervisor(&mut self, id: &ContainerId) -> bool {
        self.close();
        self.engines().docker(&format!("rm --force {id}"));
        self.restart().await;
        true
    }
}
