//! Pulls the images of a pod that is yet to come, and keeps them from being removed as unused.

use super::container::pull_policy;
use super::driver::pulls::cause_with_secrets;
use super::{BadAssignment, Pods, assignment};
use crate::limits::{PREFETCH_HOLD, PREFETCH_HOLDS_COUNT};
use crate::sharing::pulls;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::internal::{containers, volumes};
use pontoon_runtime::{ImageRequest, PullPolicy, RuntimeError};
use pontoon_wire::internal::node::v1::Assign;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Why the images of a pod are not all on the node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrefetchError {
    #[error(transparent)]
    Assignment(#[from] BadAssignment),
    #[error(
        "failed to pull image {image:?}: {}",
        cause_with_secrets(error, missing_secrets)
    )]
    Pull {
        image: String,
        error: RuntimeError,
        missing_secrets: Vec<String>,
    },
}

/// Until when each prefetched image counts as used.
#[derive(Default)]
pub(super) struct Holds(BTreeMap<String, Instant>);

impl Holds {
    fn renew(&mut self, pod: &Pod) {
        let now = Instant::now();
        self.0.retain(|_, until| *until > now);
        for (image, _) in images(pod) {
            if self.0.len() < PREFETCH_HOLDS_COUNT || self.0.contains_key(image) {
                self.0.insert(image.to_owned(), now + PREFETCH_HOLD);
            }
        }
    }

    /// A pod has come, and keeps its images itself.
    pub(super) fn release(&mut self, pod: &Pod) {
        for (image, _) in images(pod) {
            self.0.remove(image);
        }
    }

    fn images(&self) -> Vec<String> {
        let held = self.0.iter().filter(|it| *it.1 > Instant::now());
        held.map(|it| it.0.clone()).collect()
    }
}

impl Pods {
    /// # Errors
    /// A message for the person who waits.
    pub(crate) async fn prefetch(&self, order: Assign) -> Result<(), PrefetchError> {
        let order = Box::new(assignment(order, false)?);
        let (pod, runtime) = (&order.pod, self.runtime_for(&order, None));
        for (image, policy) in images(pod) {
            self.state.lock().holds.renew(pod);
            let request = ImageRequest {
                image: image.to_owned(),
                policy,
                logins: order.references.logins(pod),
            };
            let pull = pulls::pull(&self.node.cluster, &*runtime, &request, None);
            if let Err(error) = Box::pin(pull).await {
                let missing = order.references.missing_pull_secrets(pod);
                let missing_secrets = missing.into_iter().map(str::to_owned).collect();
                return Err(PrefetchError::Pull {
                    image: request.image,
                    error,
                    missing_secrets,
                });
            }
        }
        self.state.lock().holds.renew(pod);
        Ok(())
    }

    /// The images that wait for their pods.
    pub(crate) fn prefetched_images(&self) -> Vec<String> {
        self.state.lock().holds.images()
    }
}

pub(super) fn images(pod: &Pod) -> Vec<(&str, PullPolicy)> {
    let own = containers(pod).map(|it| (&it.image, &it.image_pull_policy));
    let mounted = volumes(pod).filter_map(|it| it.image.as_ref());
    own.chain(mounted.map(|it| (&it.reference, &it.pull_policy)))
        .filter_map(|(image, policy)| Some((image.as_deref()?, pull_policy(policy.as_deref()))))
        .filter(|it| it.0 != "host")
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_image_is_held_until_its_pod_comes_or_the_time_is_over() {
        let pod = serde_json::json!({"spec": {
            "initContainers": [{"name": "a", "image": "a"}],
            "containers": [{"name": "b", "image": "b"}, {"name": "h", "image": "host"}],
            "volumes": [{"name": "c", "image": {"reference": "c"}}],
        }});
        let pod: Pod = serde_json::from_value(pod).expect("it is a pod");
        let mut holds = Holds::default();
        holds.renew(&pod);
        assert_eq!(holds.images(), ["a", "b", "c"]);
        holds.release(&pod);
        assert!(holds.images().is_empty());
        holds.renew(&pod);
        tokio::time::advance(PREFETCH_HOLD).await;
        assert!(holds.images().is_empty());
    }
}
