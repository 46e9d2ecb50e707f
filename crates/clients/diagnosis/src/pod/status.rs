//! Questions about the status of a pod and its containers.

use crate::{
    command::Command,
    object::{Items as _, Pod, Text as _, time},
    wording::Evidence,
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    Container, ContainerStateTerminated, ContainerStateWaiting, ContainerStatus,
};
use pontoon_types::internal::restart::{HOLD, Hold, Outcome, RESTART, STOPPED};
use pontoon_types::internal::suggest;

impl Pod {
    /// Empty while it has none.
    pub(crate) fn node(&self) -> &str {
        self.spec.node_name.text()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.holds("Ready").is_some() && !self.has_ended()
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.status.phase.text(), "Succeeded" | "Failed")
    }

    /// How its containers have exited for good, in a pod that stays in their place.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        // A held pod may have no node, and the status lags behind a hold that was lifted.
        let hold = self.annotation(RESTART).and(self.annotation(HOLD));
        match hold.and_then(Hold::parse) {
            Some(hold) => (!self.statuses().any(Status::is_running)).then_some(hold.outcome),
            None => Outcome::from_reason(self.reason("Ready")).filter(|it| *it != Outcome::Stopped),
        }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.outcome() == Some(Outcome::Stopped)
    }

    /// Whether it has completed, or was stopped on request.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.outcome().is_some_and(|it| it != Outcome::Failed)
    }

    /// Those of init containers come first.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = &ContainerStatus> {
        let init = self.status.init_container_statuses.items();
        init.chain(self.status.container_statuses.items())
    }

    pub(crate) fn container(&self, name: &str) -> Option<&Container> {
        let init = self.spec.init_containers.items();
        init.chain(&self.spec.containers).find(|it| it.name == name)
    }

    /// A container that has stopped and will be started again.
    pub(crate) fn crashed(&self) -> Option<&ContainerStatus> {
        let restarts = self.spec.restart_policy.text() != "Never" && self.outcome().is_none();
        self.statuses()
            .find(|it| it.is_backing_off() || (restarts && it.failure().is_some()))
    }

    pub(crate) fn runs_to_completion(&self) -> bool {
        matches!(self.spec.restart_policy.text(), "Never" | "OnFailure")
    }

    /// The init container that the others wait for. A sidecar that has started holds up none.
    pub(crate) fn initializing(&self) -> Option<&ContainerStatus> {
        self.status.init_container_statuses.items().rfind(|it| {
            let is_sidecar = self
                .container(&it.name)
                .is_some_and(pontoon_api::pod::is_sidecar);
            it.is_running() && !(is_sidecar && it.started == Some(true))
        })
    }

    pub(super) fn logs(&self, container: &str) -> Command {
        self.command(suggest!("pontoon logs {} -c {}", self.name, container))
    }
}

/// The status of a container.
pub(crate) trait Status {
    fn is_running(&self) -> bool;
    fn started_at(&self) -> Option<Timestamp>;
    fn waiting(&self) -> Option<&ContainerStateWaiting>;
    /// Its present state, if that is an exit with an error.
    fn failure(&self) -> Option<&ContainerStateTerminated>;
    /// How it last ended.
    fn last_exit(&self) -> Option<&ContainerStateTerminated>;
    fn pull_error(&self) -> Option<Evidence>;

    fn waiting_reason(&self) -> &str {
        self.waiting().map_or("", |it| it.reason.text())
    }

    fn waiting_message(&self) -> &str {
        self.waiting().map_or("", |it| it.message.text())
    }

    fn has_completed(&self) -> bool {
        !self.is_running()
            && self.waiting().is_none()
            && self.last_exit().is_some_and(|it| it.exit_code == 0)
    }

    fn is_backing_off(&self) -> bool {
        self.waiting_reason() == "CrashLoopBackOff"
    }

    /// Whether it waits for more than its turn.
    fn cannot_start(&self) -> bool {
        ![
            "",
            "ContainerCreating",
            "PodInitializing",
            "Waiting",
            STOPPED,
        ]
        .contains(&self.waiting_reason())
    }

    /// The image that is being pulled for it, and how far that has come.
    fn pull(&self) -> Option<(&str, &str)> {
        crate::upstream::pull(self.waiting_message())
    }
}

impl Status for ContainerStatus {
    fn is_running(&self) -> bool {
        self.state.as_ref().is_some_and(|it| it.running.is_some())
    }

    fn started_at(&self) -> Option<Timestamp> {
        time(&self.state.as_ref()?.running.as_ref()?.started_at)
    }

    fn waiting(&self) -> Option<&ContainerStateWaiting> {
        self.state.as_ref()?.waiting.as_ref()
    }

    fn failure(&self) -> Option<&ContainerStateTerminated> {
        let ended = self.state.as_ref()?.terminated.as_ref();
        ended.filter(|it| it.exit_code != 0 && it.reason.text() != STOPPED)
    }

    fn last_exit(&self) -> Option<&ContainerStateTerminated> {
        let mut states = self.state.iter().chain(&self.last_state);
        states.find_map(|it| it.terminated.as_ref())
    }

    fn pull_error(&self) -> Option<Evidence> {
        let reason = self.waiting_reason();
        matches!(
            reason,
            "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull"
        )
        .then(|| Evidence::pull_error(&self.image, reason, self.waiting_message()))
    }
}
