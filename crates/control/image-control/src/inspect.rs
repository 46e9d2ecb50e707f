//! Asks a node which image a workload would run.
//!
//! Invariants:
//! - pull secrets go only to nodes that run the workload's pods, or that would take one;
//! - no registry is asked for a pod that admission refuses;
//! - a pinned name is shared only with a digest that an administrator has loaded.

use crate::limits::{IMAGE_CONFIG_BYTES, IMAGE_LOOKUP_PATIENCE};
use crate::pulled::PulledName;
use crate::records::check;
use crate::sharing::Images;
use crate::sharing::share_loaded;
use crate::{loaded, stand_in};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Affinity, Container, Namespace, Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::Resource as _;
use pontoon_objects::internal::OwnStore;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::image_name::{normal, repository};
use pontoon_objects::internal::prefetch::{admit, is_possible_on};
use pontoon_objects::internal::readable;
use pontoon_objects::{Draft, Start, VerbError};
use pontoon_state::View;
use pontoon_successors::internal::limits::PREFETCH_CANDIDATES;
use pontoon_successors::internal::order;
use pontoon_successors::internal::{controller_request, is_transient};
use pontoon_wire::internal::node::v1::InspectTunnel;
use pontoon_wire::internal::pinned_name;
use pontoon_wire::internal::pontoon::v1::{ImageQuery, InspectedImage, RegistryUse};
use serde_json::json;
use std::collections::BTreeSet;
use tokio::time::Instant;

/// The name and uid of the pod in an order.
const POD: &str = "image-inspection";

/// Answers a query whose caller may deploy in its namespace. Only an administrator marks a stand-in.
///
/// # Errors
/// 400 for a malformed query, and 503 with the reason if no node can tell.
pub async fn inspect_image(
    images: &Images,
    query: ImageQuery,
) -> Result<InspectedImage, VerbError> {
    let pod = pod_of(&query)?;
    check(image_of(&pod), None, &[])?;
    let name = normal(image_of(&pod));
    let unchanged = InspectedImage {
        is_current: true,
        ..InspectedImage::default()
    };
    if query.marks_stand_in {
        return stand_in::mark(images, &name).await.map(|()| unchanged);
    }
    // A load may have gone through another server just now.
    let view = images.store.replica.read().await?;
    let is_stand_in = stand_in::is_marked(&view, &name);
    drop(view);
    if is_stand_in {
        let newest = ImageQuery {
            registry: RegistryUse::Always.into(),
            ..query.clone()
        };
        let (registry, has_moved_on) = (query.registry(), query.current.contains('@'));
        if registry == RegistryUse::Download || (has_moved_on && query.keeps) {
            Box::pin(look_up(images, newest, pod.clone())).await?;
            Box::pin(stand_in::retire(images, &name)).await?;
        } else if matches!(registry, RegistryUse::Refresh | RegistryUse::Always) {
            return Box::pin(look_up(images, newest, pod)).await;
        } else if has_moved_on {
            return Ok(unchanged);
        }
    }
    Box::pin(look_up(images, query, pod)).await
}

async fn look_up(
    images: &Images,
    query: ImageQuery,
    mut pod: Box<Pod>,
) -> Result<InspectedImage, VerbError> {
    let name = image_of(&pod).to_owned();
    let (mut registry, mut failures) = (query.registry(), Vec::new());
    let mut refusal = None;
    match Box::pin(admitted(&images.store, &pod)).await {
        Ok(Some(admitted)) => pod = admitted,
        Ok(None) => {}
        Err(error)
            if is_transient(&error)
                || !matches!(registry, RegistryUse::Missing | RegistryUse::Never) =>
        {
            return Err(error);
        }
        Err(error) => {
            registry = RegistryUse::Never;
            pod.spec.get_or_insert_default().image_pull_secrets = None;
            refusal = Some(error);
        }
    }
    let pod = reduced(&pod);
    let (nodes, order) = match plan(&images.store.replica.view(), &query, &pod, registry) {
        Ok(planned) => planned,
        Err(error) => return Err(refusal.unwrap_or(error)),
    };
    let began = Instant::now();
    for node in &nodes {
        if order.registry() != RegistryUse::Never && began.elapsed() > IMAGE_LOOKUP_PATIENCE {
            break;
        }
        let mut image = match images.nodes.inspect(node, order.clone()).await {
            Ok(image) if image.is_current => return Ok(image),
            Ok(image) if is_well_formed(&image) => image,
            Ok(_) => {
                failures.push(format!("node {node}: its answer is malformed or too large"));
                continue;
            }
            Err(why) => {
                failures.push(format!("node {node}: {why}"));
                continue;
            }
        };
        if name.contains('@') {
            image.reference = name;
        } else if image.is_loaded {
            image.reference = pinned_name(&name, &image.digest);
            if query.keeps {
                Box::pin(keep(images, &pod, node, &image.digest)).await?;
            }
        } else {
            image.reference = format!("{name}@{}", image.digest);
        }
        return Ok(image);
    }
    Err(refusal.unwrap_or_else(|| VerbError::Unavailable(failures.join("; "))))
}

/// Admission adds pull secrets, and may confine the pod. `None` while the namespace is missing.
async fn admitted(store: &OwnStore, pod: &Pod) -> Result<Option<Box<Pod>>, VerbError> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let view = store.replica.read().await?;
    if view.of::<Namespace>().find("", namespace).is_none() {
        return Ok(None);
    }
    let mut request = controller_request(&store.world);
    request.dry_run = true;
    let written = store
        .writer
        .write(request, Start::Newest, |draft: &mut Draft<'_>| {
            let target = core_target(Pod::RESOURCE, namespace, "");
            let admitted = serde_json::from_value::<Pod>(admit(draft, &target, json!(pod))?);
            Ok(admitted.ok().map(Box::new))
        });
    Ok(Box::pin(written).await?.result)
}

fn pod_of(query: &ImageQuery) -> Result<Box<Pod>, VerbError> {
    let template: PodTemplateSpec = serde_json::from_slice(&query.template).map_err(|error| {
        VerbError::BadRequest(format!("the pod template is malformed: {error}"))
    })?;
    let metadata = template.metadata.unwrap_or_default();
    Ok(Box::new(Pod {
        metadata: ObjectMeta {
            generate_name: Some(format!("{POD}-")),
            namespace: Some(query.namespace.clone()),
            labels: metadata.labels,
            annotations: metadata.annotations,
            ..ObjectMeta::default()
        },
        spec: template.spec,
        status: None,
    }))
}

fn image_of(pod: &Pod) -> &str {
    let first = pod.spec.as_ref().and_then(|it| it.containers.first());
    first.and_then(|it| it.image.as_deref()).unwrap_or_default()
}

/// Only what decides about the image and its nodes. So it also fits beside its predecessor.
fn reduced(pod: &Pod) -> Box<Pod> {
    let spec = pod.spec.clone().unwrap_or_default();
    let containers = spec.containers.into_iter().take(1).map(|it| Container {
        name: it.name,
        image: it.image,
        image_pull_policy: it.image_pull_policy,
        ..Container::default()
    });
    Box::new(Pod {
        metadata: ObjectMeta {
            name: Some(POD.to_owned()),
            uid: Some(POD.to_owned()),
            namespace: pod.metadata.namespace.clone(),
            ..ObjectMeta::default()
        },
        spec: Some(PodSpec {
            containers: containers.collect(),
            image_pull_secrets: spec.image_pull_secrets,
            runtime_class_name: spec.runtime_class_name,
            node_selector: spec.node_selector,
            tolerations: spec.tolerations,
            affinity: spec.affinity.map(|it| Affinity {
                node_affinity: it.node_affinity,
                ..Affinity::default()
            }),
            ..PodSpec::default()
        }),
        status: None,
    })
}

/// An order about a loaded image. Any node may hold one, so it has no pull secrets.
fn local_order(view: &View, pod: &Pod) -> InspectTunnel {
    let mut pod = pod.clone();
    pod.spec.get_or_insert_default().image_pull_secrets = None;
    InspectTunnel {
        pod: order::message(view, &pod),
        registry: RegistryUse::Never.into(),
        ..InspectTunnel::default()
    }
}

/// The nodes to ask in turn, and their order.
fn plan(
    view: &View,
    query: &ImageQuery,
    pod: &Pod,
    registry: RegistryUse,
) -> Result<(Vec<String>, InspectTunnel), VerbError> {
    let name = normal(image_of(pod));
    let (copies, shared) = (
        loaded::copies(view, &name),
        loaded::shared_digests(view, &name),
    );
    let (own, running) = present_pods(view, query, &name);
    let mut order = local_order(view, pod);
    order.current.clone_from(&query.current);
    let is_ready = |node: &str| is_possible_on(view, node);
    let (mut nodes, lack) = if shared.is_empty() || registry == RegistryUse::Always {
        order.pod = order::message(view, pod);
        order.registry = registry.into();
        let pulled: PulledName = crate::records::stored(view, &name);
        let last = pulled
            .last_pull(&query.current)
            .filter(|_| !name.contains('@'));
        if query.current.is_empty() && !running.is_empty() {
            order.running = running;
        } else if let Some(digest) = last {
            order.running = format!("{}@{digest}", repository(&name));
        }
        let mut nodes = Vec::from_iter(own.iter().filter(|it| is_ready(it)).cloned());
        if nodes.is_empty() && !copies.is_empty() {
            nodes = order::candidates(view, pod, &|node| {
                copies.iter().any(|it| it.0 == node) && is_ready(node)
            });
        }
        if nodes.is_empty()
            && let Some(digest) = last
        {
            // These answer without the registry.
            nodes = order::candidates(view, pod, &|node| {
                pulled.is_on(node, digest) && is_ready(node)
            });
        }
        if nodes.is_empty() {
            nodes = order::candidates(view, pod, &is_ready);
        }
        (nodes, "no ready node would run it")
    } else {
        let holders = copies
            .into_iter()
            .filter(|it| shared.contains(&it.1) && is_ready(&it.0));
        (
            holders.map(|it| it.0).collect(),
            "it is a loaded image that no ready node has",
        )
    };
    if nodes.is_empty() {
        return Err(VerbError::Unavailable(lack.to_owned()));
    }
    // The next query comes to the node that has downloaded the image.
    nodes.sort_by_cached_key(|it| (!own.contains(it), it.clone()));
    nodes.truncate(PREFETCH_CANDIDATES);
    Ok((nodes, order))
}

/// The nodes of the workload's pods, and the exact name of what one of them runs under `name`.
fn present_pods(view: &View, query: &ImageQuery, name: &str) -> (BTreeSet<String>, String) {
    let (mut nodes, mut running) = (BTreeSet::new(), None);
    for stored in view.of::<Pod>().list(Some(&query.namespace)) {
        let meta = stored.meta();
        let mut selector = query.selector.iter();
        if !selector.all(|(key, value)| {
            meta.labels
                .get(key.as_str())
                .is_some_and(|it| **it == **value)
        }) {
            continue;
        }
        nodes.extend(meta.node.as_deref().map(str::to_owned));
        running = running.or_else(|| {
            let pod: Pod = readable(stored.content())?;
            let status = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
            let digest = status.image_id.split_once('@')?.1;
            (normal(image_of(&pod)) == name).then(|| format!("{}@{digest}", repository(name)))
        });
    }
    (nodes, running.unwrap_or_default())
}

fn is_well_formed(image: &InspectedImage) -> bool {
    let hex = image.digest.strip_prefix("sha256:").unwrap_or_default();
    hex.len() == 64
        && hex.bytes().all(|it| it.is_ascii_hexdigit())
        && image.config.len() <= IMAGE_CONFIG_BYTES
}

/// Gives a loaded image its pinned name on its holders, on each architecture. Only `first` must
/// succeed: the others can copy it.
async fn keep(images: &Images, pod: &Pod, first: &str, digest: &str) -> Result<(), VerbError> {
    let (name, view) = (normal(image_of(pod)), images.store.replica.view());
    let (pinned, shared) = (
        pinned_name(&name, digest),
        loaded::shared_digests(&view, &name),
    );
    let mut copies = loaded::copies(&view, &name);
    // A node that lies about the digest must not choose the name of a shared image.
    let is_shared = shared.contains(digest);
    copies.retain(|(node, own)| {
        node != first
            && (own == digest || (is_shared && shared.contains(own)))
            && is_possible_on(&view, node)
    });
    copies.push((first.to_owned(), digest.to_owned()));
    let mut orders = Vec::new();
    for (node, digest) in &copies {
        let order = InspectTunnel {
            keep_as: pinned.clone(),
            keep_digest: digest.clone(),
            ..local_order(&view, pod)
        };
        orders.push(images.nodes.inspect(node, order));
    }
    drop(view);
    let answers = join_all(orders).await;
    for ((node, digest), answer) in copies.into_iter().zip(answers) {
        match answer {
            Ok(_) if is_shared => share_loaded(images, &node, &pinned, digest).await?,
            Ok(_) => {}
            Err(why) if node == first => {
                return Err(VerbError::Unavailable(format!("node {node}: {why}")));
            }
            Err(why) => tracing::warn!(node, image = pinned, %why, "a node lacks a pinned name"),
        }
    }
    Ok(())
}
