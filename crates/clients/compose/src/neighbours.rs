//! What stays in the cluster beside a project's next version, and holds its volumes or ports.

use crate::image::IMAGE_UNKNOWN;
use crate::node::{Place, Remark, Result};
use crate::object::{BalancerAddress, Object, Pod};
use crate::render::{PART_LABEL, WRITER_LABEL, WRITES_PATH, peer_label};
use crate::running::writes;
use crate::stored::{has_data_in_container, is_at_rest};
use crate::{Manifests, Model, PROJECT_LABEL, units::label};
use pontoon_types::internal::Command;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// An object of the next version, and the line that asks for it.
type Rendered<'a> = (Object<'a>, &'a Place);

/// The objects of the next version, by what those of the cluster are compared with.
#[derive(Default)]
struct NextVersion<'a> {
    /// Its namespace and name.
    project: Option<(&'a str, &'a str)>,
    parts: BTreeSet<&'a str>,
    names: BTreeSet<Command>,
    /// By the label of the place that they write to.
    writers: BTreeMap<&'a str, Vec<&'a Rendered<'a>>>,
    /// The services whose image is not known.
    unknown_images: BTreeMap<&'a str, &'a Place>,
}

fn project<'a>(Object { metadata, .. }: &Object<'a>) -> Option<(&'a str, &'a str)> {
    Some((metadata.namespace, metadata.labels.get(PROJECT_LABEL)?))
}

fn writer<'a>(workload: &Object<'a>) -> Option<&'a str> {
    workload.spec.template.label(WRITER_LABEL)
}

/// Whether the file of one had the other as a writer of this place. Earlier releases do not ask that.
fn are_peers(old: &Object<'_>, new: &Object<'_>, key: &str) -> bool {
    let (a, b) = (&old.spec.template, &new.spec.template);
    let knows = |one: &Pod<'_>, other: &Pod<'_>| {
        other
            .label(key)
            .is_some_and(|it| one.label(&peer_label(key, it)).is_some())
    };
    writer(old).is_some() && (knows(a, b) || knows(b, a))
}

/// Whether a label that both have means the same data.
fn share_data(old: &Object<'_>, new: &Object<'_>, key: &str) -> bool {
    let (a, b) = (old.spec.template.node(), new.spec.template.node());
    if key.starts_with(WRITES_PATH) {
        a.zip(b).is_none_or(|(a, b)| a == b)
    } else {
        old.metadata.namespace == new.metadata.namespace
    }
}

fn published(Object { spec, .. }: &Object<'_>) -> impl Iterator<Item = (String, u64)> {
    let ports = spec.ports.iter().filter(|_| spec.r#type == "LoadBalancer");
    ports.filter_map(|it| Some((it.protocol.to_owned(), it.port?)))
}

fn addresses<'a>(service: &'a Object<'a>) -> &'a [BalancerAddress<'a>] {
    &service.status.load_balancer.ingress
}

impl Manifests {
    /// Compares the project with the cluster's workloads, Services and Nodes, and gives warnings.
    ///
    /// # Errors
    /// When a service would wait for ever for a volume or a port.
    pub fn fit_among(
        &self,
        model: &Model,
        cluster: &[Value],
        prunes: bool,
    ) -> Result<BTreeSet<Remark>> {
        self.fit_without(None, model, cluster, prunes)
    }

    /// As [`Self::fit_among`], for a `run` of the service `task`. Its pod waits for no writer, and has
    /// none of the service's ports.
    ///
    /// # Errors
    /// When another service would wait for ever.
    #[doc(hidden)]
    pub fn fit_without(
        &self,
        task: Option<&str>,
        model: &Model,
        cluster: &[Value],
        prunes: bool,
    ) -> Result<BTreeSet<Remark>> {
        let (objects, cluster) = (
            self.decoded(),
            &Vec::from_iter(cluster.iter().map(Object::of)),
        );
        let (mut warnings, mut next) = (BTreeSet::new(), NextVersion::of(self, &objects));
        let is_task =
            |it: &Object<'_>| task.is_some() && it.metadata.labels.get(PART_LABEL) == task;
        for writers in next.writers.values_mut() {
            writers.retain(|it| !is_task(&it.0));
        }
        warnings.extend(self.port_warnings(cluster));
        warnings.extend(self.runtime_warnings(cluster));
        let inactive = BTreeSet::from_iter(model.inactive.iter().map(|it| label(it)));
        let nodes = cluster.iter().flat_map(|it| it.status.addresses.iter());
        let nodes = BTreeSet::from_iter(nodes.map(|it| it.address));
        let serving = cluster
            .iter()
            .filter(|it| next.replaces(it) && !addresses(it).is_empty());
        let of_task = objects.iter().map(|it| &it.0).filter(|it| is_task(it));
        let held = BTreeSet::from_iter(serving.chain(of_task).flat_map(published));
        for old in cluster {
            next.spare_container_data(old)?;
            let is_orphan = next.has_project_of(old);
            if next.replaces(old) || is_orphan && prunes {
                continue;
            }
            let (who, cure) = match old.metadata.labels.get(PART_LABEL).filter(|_| is_orphan) {
                Some(name) if inactive.contains(name) => (
                    format!("the service {name}, whose profile is not active,"),
                    "Add its --profile, or --prune to remove it".to_owned(),
                ),
                Some(name) => (
                    format!("the service {name}, which has left the file,"),
                    "Add --prune to remove it".to_owned(),
                ),
                None => (
                    format!(
                        "{} in the namespace {}",
                        old.metadata.name, old.metadata.namespace
                    ),
                    format!("Use another, or first run: {}", old.deletion()),
                ),
            };
            if !is_at_rest(old)
                && let Some((new, at)) = next.rival_of(old)
            {
                let name = new.service().unwrap_or_default();
                let cure = match writer(old) {
                    _ if is_orphan => cure,
                    Some(_) => format!(
                        "Both have the same name and image, so they count as one service. To run both, rename one. To replace the other, first run: {}",
                        old.deletion()
                    ),
                    None => format!(
                        "An earlier release applied that one. To run both, apply its project again. To replace it, first run: {}",
                        old.deletion()
                    ),
                };
                return Err(at.says(format!(
                    "{name} cannot start while {who} writes to the same volume. {cure}"
                )));
            }
            for port in published(old).filter(|it| !held.contains(it)) {
                let Some(at) = self.ports.get(&port) else {
                    continue;
                };
                let remark = at.says(format!("{who} also publishes port {}. {cure}", port.1));
                // With an address from a pool, each has its own ports.
                if addresses(old).iter().any(|it| nodes.contains(it.ip)) {
                    return Err(remark);
                }
                if addresses(old).is_empty() || nodes.is_empty() {
                    warnings.insert(remark);
                }
            }
            if is_orphan && old.service().is_some() && task.is_none() {
                warnings.insert(
                    model
                        .root
                        .at
                        .says(format!("{who} stays in the cluster. {cure}")),
                );
            }
        }
        warnings.extend(self.lost_restarts(cluster));
        Ok(warnings)
    }

    /// For an apply of only these `services`, beside which the project's other workloads stay.
    ///
    /// # Errors
    /// When one of them would wait for ever for a volume.
    #[doc(hidden)]
    pub fn fit_in_part(&self, running: &[Value], services: &BTreeSet<String>) -> Result<()> {
        let is_applied = |it: &Object<'_>| it.service().is_some_and(|name| services.contains(name));
        let objects = self.decoded();
        let mut next = NextVersion::of(self, &objects);
        for writers in next.writers.values_mut() {
            writers.retain(|it| is_applied(&it.0));
        }
        for old in running {
            let old = &Object::of(old);
            if next.replaces(old)
                && !is_applied(old)
                && !is_at_rest(old)
                && let Some((new, at)) = next.rival_of(old)
            {
                let [name, other] = [new, old].map(|it| it.service().unwrap_or_default());
                return Err(at.says(format!(
                    "{name} cannot start while an earlier version of {other} writes to the same volume. Update both: pontoon compose up -d"
                )));
            }
        }
        Ok(())
    }

    fn decoded(&self) -> Vec<Rendered<'_>> {
        self.objects
            .iter()
            .map(|(new, at)| (Object::of(new), at))
            .collect()
    }
}

impl<'a> NextVersion<'a> {
    fn of(manifests: &Manifests, objects: &'a [Rendered<'a>]) -> Self {
        let mut next = Self::default();
        for new in objects.iter().filter(|it| project(&it.0).is_some()) {
            next.project = project(&new.0);
            next.parts.extend(new.0.metadata.labels.get(PART_LABEL));
            next.names.insert(new.0.named());
            let pod = &new.0.spec.template;
            // The apply looks again after a build.
            let image = new.0.service().and_then(|it| manifests.images.get(it));
            if pod.annotation(IMAGE_UNKNOWN).is_some() && image.is_none_or(|it| !it.awaits_build) {
                next.unknown_images
                    .extend(new.0.service().map(|it| (it, new.1)));
            }
            for key in writes(&new.0) {
                next.writers.entry(key).or_default().push(new);
            }
        }
        next
    }

    fn has_project_of(&self, old: &Object<'_>) -> bool {
        self.project.is_some() && project(old) == self.project
    }

    /// Whether an apply changes or deletes `old`, also without `--prune`.
    fn replaces(&self, old: &Object<'_>) -> bool {
        let has_part = old
            .metadata
            .labels
            .get(PART_LABEL)
            .is_some_and(|it| self.parts.contains(it));
        self.has_project_of(old) && (has_part || self.names.contains(&old.named()))
    }

    /// Only the image tells whether a container has the data of a VOLUME.
    fn spare_container_data(&self, old: &Object<'_>) -> Result<()> {
        let at = old.service().and_then(|it| self.unknown_images.get(it));
        match at.filter(|_| self.has_project_of(old) && has_data_in_container(old)) {
            Some(at) => Err(at.says(format!(
                "the image is not known, and the running container may have the only copy of a VOLUME's data. \
                 Apply when a node can read the image, or give that data up with: {}",
                old.deletion()
            ))),
            None => Ok(()),
        }
    }

    /// A new workload that writes where `old` does, and may be its next generation.
    fn rival_of(&self, old: &Object<'_>) -> Option<&'a Rendered<'a>> {
        let succeeds = |new: &Object<'_>| {
            self.has_project_of(old) || writer(old).is_none() || writer(old) == writer(new)
        };
        writes(old).find_map(|key| {
            let mut writers = self.writers.get(key)?.iter().copied();
            writers.find(|it| {
                succeeds(&it.0) && share_data(old, &it.0, key) && !are_peers(old, &it.0, key)
            })
        })
    }
}
