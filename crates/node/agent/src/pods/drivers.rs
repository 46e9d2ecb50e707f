//! The pods as other subjects and storage see them.

use super::Pods;
use crate::pods::driver::Driver;
use crate::pods::task::Message;
use crate::pods::view::Stage;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::Input;
use pontoon_network::upkeep::Upkeep;
use pontoon_runtime::cgroup::Group;
use pontoon_runtime::{ContainerId, Runtime};
use pontoon_volumes::internal::{RunningPod, Workloads};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

impl Pods {
    fn runtime(&self, handler: &str) -> io::Result<Arc<dyn Runtime>> {
        let runtime = self.node.host.handlers().remove(handler);
        runtime.ok_or_else(|| io::Error::other("it has no runtime"))
    }

    pub(crate) fn drivers(&self, stage: Stage) -> Vec<Arc<Driver>> {
        let state = self.state.lock();
        let found = state
            .driven
            .values()
            .filter(|it| *it.view.stage.borrow() == stage);
        found.map(|it| Arc::clone(&it.driver)).collect()
    }

    /// The pods that may have processes.
    pub(crate) fn active(&self) -> Vec<Arc<Driver>> {
        [self.drivers(Stage::Live), self.drivers(Stage::Ending)].concat()
    }

    /// A pod that has lost its network starts again in a new sandbox. A new link gets its settings.
    pub(crate) async fn follow_repairs(self: Arc<Self>, upkeep: Upkeep) {
        for driver in self.active() {
            let uid = &driver.view.pod.uid;
            if upkeep.lost.iter().any(|lost| lost.as_str() == uid) {
                let sandbox = driver.sandbox.lock().clone();
                if let Some(id) = sandbox {
                    self.send(uid, Message::SandboxLost(id)).await;
                }
            } else if upkeep.relinked.iter().any(|it| it.as_str() == uid) {
                driver.configure_link().await;
            }
        }
    }

    /// Waits while a backup has paused a pod. runc refuses commands in a frozen container.
    pub(crate) async fn unpaused(&self, uid: &str) {
        let objects = (self.state.lock().driven.get(uid)).map(|it| it.driver.snapshot());
        if let Some(objects) = objects {
            self.node.storage.pauses.wait(&objects).await;
        }
    }

    /// The object of a pod that the node drives.
    pub(crate) fn pod_object(&self, uid: &str) -> Option<Arc<Pod>> {
        Some(self.state.lock().driven.get(uid)?.driver.snapshot().pod)
    }

    /// A pod with the node's own status, which is newer than the assigned one.
    pub(crate) async fn pod_with_status(&self, uid: &str) -> Option<Pod> {
        let (ask, answer) = tokio::sync::oneshot::channel();
        self.send(uid, Message::Status(ask)).await;
        let own = answer.await.ok().flatten();
        let mut pod = Arc::unwrap_or_clone(self.pod_object(uid)?);
        pod.status = own.or(pod.status);
        Some(pod)
    }

    /// The machine's directory of logs, if the agent publishes those of containers there.
    pub(crate) fn log_root(&self) -> Option<PathBuf> {
        self.node.log_root.clone()
    }

    /// Gives a pod's machine an input, unless the pod is gone.
    pub(crate) async fn tell(&self, uid: &str, input: Input) {
        self.send(uid, Message::Input(Box::new(input))).await;
    }
}

impl Workloads for Pods {
    fn runtimes(&self) -> Vec<Arc<dyn Runtime>> {
        self.node.host.runtimes.values().cloned().collect()
    }

    fn pods(&self) -> Vec<RunningPod> {
        let all = self.active().into_iter().map(|driver| {
            let running = driver.view.attempts().into_iter().filter(|it| it.1.running);
            let is_ending = *driver.view.stage.borrow() != Stage::Live;
            RunningPod {
                id: driver.view.pod.clone(),
                objects: driver.snapshot(),
                is_ending,
                handler: driver.view.runtime.handler().to_owned(),
                containers: running.map(|(name, it)| (name, it.id)).collect(),
            }
        });
        all.collect()
    }

    fn exec<'a>(
        &'a self,
        handler: &'a str,
        container: &'a ContainerId,
        command: Vec<String>,
    ) -> BoxFuture<'a, io::Result<(i32, String)>> {
        Box::pin(async move {
            let ended = super::probes::exec(&self.runtime(handler)?, container, command).await;
            ended.map_err(|error| io::Error::other(error.to_string()))
        })
    }

    fn cgroup(&self, handler: &str, id: &ContainerId) -> Option<Group> {
        self.runtime(handler).ok()?.container_group(id)
    }

    fn kill<'a>(&'a self, handler: &'a str, id: &'a ContainerId) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let runtime = self.runtime(handler)?;
            let stopped = runtime.stop_container(id, Duration::ZERO).await;
            stopped.map(drop).map_err(io::Error::other)
        })
    }
}
