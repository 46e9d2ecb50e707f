//! Pods that share a network namespace, as with compose's `network_mode: service:`.
//!
//! The policies of the owner isolate them all. They have one address, so a peer's rule that selects
//! any of them admits them all.

use super::endpoint;
use crate::error::CliError;
use k8s_openapi::api::core::v1::Pod;
use pontoon_operations::internal::Session;
use pontoon_policy::Endpoint;
use pontoon_types::internal::traffic::{NETWORK_OF, SHARE_NETWORK};

pub(super) struct SharedNetwork {
    pub(super) owner_name: String,
    pub(super) owner: Endpoint,
    pub(super) joined: Vec<Endpoint>,
}

impl SharedNetwork {
    /// None for a pod that neither shares its network nor uses that of another.
    pub(super) async fn of(session: &Session, pod: &Pod) -> Result<Option<Self>, CliError> {
        let Some(name) = network_name(pod) else {
            return Ok(None);
        };
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        let node = pod.spec.as_ref().and_then(|it| it.node_name.as_deref());
        let fields = node
            .map(|it| format!("spec.nodeName={it}"))
            .unwrap_or_default();
        let (mut owners, mut joined) = (Vec::new(), Vec::new());
        for found in session.select("pods", namespace, "", &fields).await? {
            let other: Pod = found.typed()?;
            if network_name(&other) == Some(name)
                && let Some(end) = endpoint(&found.value)
            {
                match annotation(&other, NETWORK_OF) {
                    Some(_) => joined.push(end),
                    None => owners.push((other, end)),
                }
            }
        }
        // A rollout can leave two owners on a node.
        let owner = owners
            .into_iter()
            .max_by_key(|it| address(&it.0) == address(pod));
        let Some((owning_pod, owner)) = owner else {
            let pod = pod.metadata.name.as_deref().unwrap_or_default();
            return Err(CliError::usage(format!(
                "pod {pod} uses the network of {name}, which does not run on its node"
            )));
        };
        joined.retain(|it| it.address.is_none() || it.address == owner.address);
        let owner_name = owning_pod.metadata.name.unwrap_or_default();
        Ok(Some(Self {
            owner_name,
            owner,
            joined,
        }))
    }
}

fn network_name(pod: &Pod) -> Option<&str> {
    annotation(pod, NETWORK_OF).or_else(|| annotation(pod, SHARE_NETWORK))
}

fn annotation<'a>(pod: &'a Pod, key: &str) -> Option<&'a str> {
    pod.metadata
        .annotations
        .as_ref()?
        .get(key)
        .map(String::as_str)
}

fn address(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.pod_ip.as_deref()
}
