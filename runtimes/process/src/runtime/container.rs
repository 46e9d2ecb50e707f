//! What this runtime keeps of one attempt of one container.

use parking_lot::Mutex;
use pontoon_runtime::ContainerStatus;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use super::driver;
use crate::layout::ContainerDirectory;

pub(super) type Container = driver::Container<Attempt>;

/// The shim of a running container.
#[derive(Debug)]
pub(super) struct Shim {
    /// Readable once it has ended; signals reach exactly this process.
    pub pidfd: OwnedFd,
}

/// Where the files and processes of an attempt are.
pub struct Attempt {
    pub(super) directory: ContainerDirectory,
    /// Name of its control group below the sandbox's.
    pub(super) group: String,
    /// Set while a task waits for the shim and all its processes to end.
    pub(super) shim: Mutex<Option<Arc<Shim>>>,
}

impl Attempt {
    pub(super) fn new(directory: ContainerDirectory, status: &ContainerStatus) -> Self {
        Self {
            directory,
            group: format!("{}-{}", status.name, status.attempt),
            shim: Mutex::default(),
        }
    }
}
