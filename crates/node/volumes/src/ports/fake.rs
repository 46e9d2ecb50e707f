//! The containers of a node, for unit tests.

use super::{RunningPod, Workloads};
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;
use pontoon_lifecycle::internal::PodObjects;
use pontoon_runtime::{ContainerId, PodIdentity, cgroup::Group};
use std::io;
use std::sync::Arc;

/// A node that runs only the pod `shop/db`.
pub(crate) struct OnePod {
    pub(crate) running: Mutex<RunningPod>,
    /// The cgroup of its containers, if its runtime knows that.
    pub(crate) cgroup: Option<Group>,
    /// Without this, a kill fails the test.
    pub(crate) may_be_killed: bool,
}

impl OnePod {
    /// Its container `db` runs.
    pub(crate) fn new(pod: serde_json::Value) -> Self {
        let running = RunningPod {
            id: PodIdentity {
                namespace: "shop".into(),
                name: "db".into(),
                uid: "db".into(),
            },
            objects: PodObjects {
                pod: Arc::new(pontoon_fixtures::typed(pod)),
                references: Arc::default(),
            },
            is_ending: false,
            handler: "fake".into(),
            containers: [("db".to_owned(), ContainerId::new("db"))].into(),
        };
        Self {
            running: running.into(),
            cgroup: None,
            may_be_killed: false,
        }
    }

    pub(crate) fn objects(&self) -> PodObjects {
        self.running.lock().objects.clone()
    }
}

impl Workloads for OnePod {
    fn pods(&self) -> Vec<RunningPod> {
        vec![self.running.lock().clone()]
    }

    fn exec<'a>(
        &'a self,
        _: &'a str,
        _: &'a ContainerId,
        _: Vec<String>,
    ) -> BoxFuture<'a, io::Result<(i32, String)>> {
        unreachable!("it has no hooks")
    }

    fn cgroup(&self, _: &str, _: &ContainerId) -> Option<Group> {
        self.cgroup.clone()
    }

    fn kill<'a>(&'a self, _: &'a str, id: &'a ContainerId) -> BoxFuture<'a, io::Result<()>> {
        assert!(self.may_be_killed, "{id} is killed");
        self.running.lock().containers.retain(|_, it| *it != *id);
        Box::pin(ready(Ok(())))
    }
}
