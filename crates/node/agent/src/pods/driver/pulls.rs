//! The images that a container needs, and what its pod is told while they are pulled.
//!
//! Progress becomes part of the pod's status, so each report is a write to the cluster's log. A
//! short pull has none. The pause between reports grows with the age of the pull, and with the
//! number of pulls on the node.

mod compose;

use super::{Answer, Driver, options};
use crate::limits::{PULL_PAUSE_AGE_DIVISOR, PULL_PAUSE_FIRST, PULL_PAUSE_MAX};
use crate::metrics::Operation;
use crate::pods::container;
use crate::sharing;
use pontoon_lifecycle::internal::container_spec;
use pontoon_lifecycle::{Input, PullStep};
use pontoon_runtime::progress::{self, Observer, Progress};
use pontoon_runtime::{ImageRequest, ImageStatus, PullPolicy, RuntimeError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Counts the pulls that the containers of a node wait for: each holds a clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pulls(Arc<()>);

/// Tells a pod's task the steps of one pull.
struct Steps<'a> {
    container: &'a str,
    image: &'a str,
    answers: &'a mpsc::Sender<Answer>,
    has_begun: bool,
}

impl Pulls {
    /// The pause before the next report of a pull of this age.
    fn pause(&self, age: Duration) -> Duration {
        // The node itself has one.
        let count = u32::try_from(Arc::strong_count(&self.0) - 1).unwrap_or(u32::MAX);
        let pause = (PULL_PAUSE_FIRST * count).max(age / PULL_PAUSE_AGE_DIVISOR);
        pause.min(PULL_PAUSE_MAX)
    }
}

impl Steps<'_> {
    async fn tell(&self, step: PullStep) {
        let answer = Answer::Pull {
            container: self.container.to_owned(),
            image: self.image.to_owned(),
            step,
        };
        // The task may be over: then nobody needs to know.
        let _ = self.answers.send(answer).await;
    }

    async fn begin(&mut self) {
        if !self.has_begun {
            self.tell(PullStep::Began).await;
            self.has_begun = true;
        }
    }
}

impl Driver {
    pub(super) async fn ensure_image(
        &self,
        container: String,
        answers: &mpsc::Sender<Answer>,
    ) -> Input {
        let pod = self.snapshot().pod;
        let Some(spec) = container_spec(&pod, &container) else {
            return Input::Tick;
        };
        let request = |image: &Option<String>, policy: &Option<String>| ImageRequest {
            image: image.clone().unwrap_or_default(),
            policy: container::pull_policy(policy.as_deref()),
            logins: self.snapshot().references.logins(&pod),
        };
        let explain = |error: &RuntimeError| {
            let missing = self.snapshot().references.missing_pull_secrets(&pod);
            cause_with_secrets(error, &missing)
        };
        for (volume, source) in options::images(&pod, &spec) {
            let request = request(&source.reference, &source.pull_policy);
            if let Err(error) = self.pull(&container, &request, answers).await {
                let (image, cause) = (&request.image, explain(&error));
                return Input::ImageFailed {
                    container,
                    reason: reason(request.policy, &error).to_owned(),
                    message: format!("its volume {volume} needs image {image:?}: {cause}"),
                };
            }
        }
        let request = request(&spec.image, &spec.image_pull_policy);
        match self.pull(&container, &request, answers).await {
            Ok(status) => {
                let earlier = self
                    .image_users
                    .lock()
                    .insert(container.clone(), status.user);
                if earlier.is_none() {
                    self.follow_tag(&pod, request);
                }
                Input::ImageReady {
                    container,
                    image_id: status.id,
                }
            }
            Err(error) => Input::ImageFailed {
                container,
                reason: reason(request.policy, &error).to_owned(),
                message: explain(&error),
            },
        }
    }

    async fn pull(
        &self,
        container: &str,
        request: &ImageRequest,
        answers: &mpsc::Sender<Answer>,
    ) -> Result<ImageStatus, RuntimeError> {
        let mut steps = Steps {
            container,
            image: &request.image,
            answers,
            has_begun: false,
        };
        let began = self.node.host.monotonic();
        let age = || self.node.host.monotonic().saturating_sub(began);
        let operation = Operation::begin();
        let (pull, observer) = progress::observe(async {
            let runtime = &*self.view.runtime;
            // A registry may have another image of the name, so a restored one comes first.
            if request.policy != PullPolicy::Always {
                Box::pin(
                    self.node
                        .images
                        .restore(runtime, &self.view.pod, &request.image),
                )
                .await?;
            }
            let key = (container.to_owned(), request.image.clone());
            let last_id = self.image_ids.lock().get(&key).cloned();
            let last_id = last_id.or_else(|| self.reported_image_id(container));
            let pull =
                sharing::pulls::pull(&self.node.cluster, runtime, request, last_id.as_deref());
            Box::pin(pull).await.inspect(|status| {
                self.image_ids.lock().insert(key, status.id.clone());
            })
        });
        let pulled = tokio::select! {
            biased;
            pulled = pull => pulled,
            never = self.follow(&mut steps, observer.clone(), age) => never,
        };
        let Some(last) = *observer.borrow() else {
            operation.end_of_runtime("image_status", &pulled);
            return pulled;
        };
        operation.end_of_runtime("pull_image", &pulled);
        steps.begin().await;
        if pulled.is_ok() {
            let size_bytes = match last {
                Progress::Pulled { size_bytes } => Some(size_bytes),
                _ => None,
            };
            let took = age();
            steps.tell(PullStep::Done { took, size_bytes }).await;
        }
        pulled
    }

    /// The image that a container ran before the agent started.
    fn reported_image_id(&self, container: &str) -> Option<String> {
        let status = self.snapshot().pod.status.clone()?;
        [status.container_statuses, status.init_container_statuses]
            .into_iter()
            .flat_map(Option::unwrap_or_default)
            .find(|it| it.name == container && !it.image_id.is_empty())
            .map(|it| it.image_id)
    }

    /// Tells the beginning and the progress of a pull, until it is dropped.
    async fn follow<T>(
        &self,
        steps: &mut Steps<'_>,
        mut observer: Observer,
        age: impl Fn() -> Duration,
    ) -> T {
        if observer.wait_for(Option::is_some).await.is_err() {
            return std::future::pending().await;
        }
        let pulls: Pulls = self.node.pulls.clone();
        steps.begin().await;
        tokio::time::sleep(PULL_PAUSE_FIRST).await;
        loop {
            let step = match *observer.borrow() {
                None | Some(Progress::Resolving) => PullStep::Waiting,
                Some(progress) => PullStep::Arriving(progress.to_string()),
            };
            steps.tell(step).await;
            tokio::time::sleep(pulls.pause(age())).await;
        }
    }
}

fn reason(policy: PullPolicy, error: &RuntimeError) -> &'static str {
    match error {
        RuntimeError::ImageNotFound { .. } if policy == PullPolicy::Never => "ErrImageNeverPull",
        RuntimeError::InvalidImageName { .. } => "InvalidImageName",
        _ => "ErrImagePull",
    }
}

/// Why a pull failed, without the name of the image. A failure of the network is
/// [`RuntimeError::Unavailable`] too, so the runtime is not blamed.
pub(crate) fn cause(error: &RuntimeError) -> String {
    match error {
        RuntimeError::InvalidImageName { message, .. }
        | RuntimeError::ImageNotFound { message, .. }
        | RuntimeError::Unavailable { message } => message.clone(),
        other => other.to_string(),
    }
}

/// The cause of a failed pull, with the pull secrets that do not exist.
pub(crate) fn cause_with_secrets(error: &RuntimeError, missing: &[impl AsRef<str>]) -> String {
    missing
        .iter()
        .map(AsRef::as_ref)
        .fold(cause(error), |cause, name| {
            format!("{cause}; the pull secret {name:?} does not exist")
        })
}
