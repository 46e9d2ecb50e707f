//! The PVC of a volume. One that exists keeps its class and does not shrink.

use super::Renderer;
use crate::footprint::{docker_name, docker_volume_name};
use crate::named_volumes::{NamedVolume, VOLUME_NAME};
use crate::node::{Node, Result};
use crate::object::annotate;
use crate::stored::StoredClaim;
use crate::units::{label, size};
use pontoon_replication::internal::CLASS;
use pontoon_types::internal::suggest;
use pontoon_types::internal::volume_annotations::{ENFORCED_SIZE, bytes};
use serde_json::json;

/// Like Docker's volumes, those of this class reserve nothing and have no limit.
pub(super) const DIRECTORY_CLASS: &str = "pontoon-directory";

fn usual_name(key: &str, volume: &Node) -> Result<String> {
    Ok(label(volume.get("name").map_or(Ok(key), Node::text)?))
}

impl Renderer<'_> {
    /// In Docker, the key `data` and `name: PROJECT_data` are one volume, so each finds the other's PVC.
    pub(super) fn claim_name(&self, key: &str, volume: &Node) -> Result<String> {
        let (usual, claims) = (usual_name(key, volume)?, &self.target.claims);
        let prefix = format!("{}_", docker_name(self.model));
        let earlier = match volume.get("name") {
            Some(name) => name.text()?.strip_prefix(prefix.as_str()).map(label),
            None => Some(label(&format!("{prefix}{key}"))),
        };
        let Some(earlier) = earlier.filter(|it| claims.contains(it) && !claims.contains(&usual))
        else {
            return Ok(usual);
        };
        for (key, other) in self.model.root.entries("volumes") {
            if usual_name(key, other)? == earlier {
                return volume.refuse(format!(
                    "the PVC {earlier} may have the data of this volume or of {key}; give the new one another name"
                ));
            }
        }
        Ok(earlier)
    }

    /// `usual`, unless the volume names one that the project made under its key.
    pub(super) fn external_claim(
        &mut self,
        key: &str,
        volume: &Node,
        usual: String,
    ) -> Result<String> {
        let (written, claims) = (
            docker_volume_name(self.model, key, volume)?,
            &self.target.claims,
        );
        let own = written.strip_prefix(&format!("{}_", docker_name(self.model)));
        let own = own
            .map(label)
            .filter(|it| claims.contains(it) && !claims.contains(&usual));
        let name = own.unwrap_or(usual);
        self.note_named(&name, &written, volume, true);
        Ok(name)
    }

    /// Refuses one PVC for two of Docker's volumes, such as `shared_db` and `shared-db`.
    pub(super) fn check_unshared(&mut self, key: &str, volume: &Node, claim: &str) -> Result<()> {
        let name = docker_volume_name(self.model, key, volume)?;
        let first = self.docker_volumes.entry(claim.to_owned());
        let first = first.or_insert_with(|| name.clone());
        if *first != name {
            return volume.refuse(format!(
                "the volumes {first} and {name} would both be the PVC {claim}; rename one, or mount the same one twice"
            ));
        }
        Ok(())
    }

    pub(super) fn note_named(&mut self, claim: &str, name: &str, from: &Node, is_external: bool) {
        if !self.target.claims.contains(claim) {
            let (name, at) = (name.to_owned(), from.at.clone());
            let volume = NamedVolume {
                name,
                at,
                is_external,
            };
            self.out.named_volumes.insert(claim.to_owned(), volume);
        }
    }

    /// As [`Self::add_claim`], for a volume of the top-level section.
    pub(super) fn add_named_claim(
        &mut self,
        key: &str,
        volume: &Node,
        name: &str,
    ) -> Result<Option<String>> {
        let written = docker_volume_name(self.model, key, volume)?;
        self.add_claim_as(volume, name, Some(&written))
    }

    fn class_refusal(
        &self,
        name: &str,
        stored: &StoredClaim,
        chosen: &str,
        size: Option<&str>,
    ) -> Option<String> {
        let (class, namespace) = (stored.class.as_str(), &self.namespace);
        if chosen == class {
            None
        } else if chosen == CLASS && stored.is_bound {
            let mut command = suggest!("pontoon volume replicate {}", name);
            if class == DIRECTORY_CLASS {
                command = suggest!(command => "--size {}", size.unwrap_or("10Gi"));
            }
            let command = suggest!(command => "-n {}", namespace);
            Some(format!(
                "the PVC {name} exists and is not replicated; to convert it with its data, run `{command}`, and apply again"
            ))
        } else {
            (!class.is_empty()).then(|| format!("the PVC {name} has the class {class}, which cannot change; copy its data to a volume of another name"))
        }
    }

    /// Gives the size that the node puts on a plain directory when no pod uses it.
    pub(super) fn add_claim(&mut self, volume: &Node, name: &str) -> Result<Option<String>> {
        self.add_claim_as(volume, name, None)
    }

    fn add_claim_as(
        &mut self,
        volume: &Node,
        name: &str,
        in_docker: Option<&str>,
    ) -> Result<Option<String>> {
        let limit = volume.get("x-pontoon.size").map(size).transpose()?;
        if limit
            .as_deref()
            .and_then(bytes)
            .is_some_and(|it| it < 1 << 20)
        {
            self.warn(
                volume.need("x-pontoon.size")?,
                "this size is less than 1m; a number without a unit counts bytes",
            );
        }
        let chosen = volume.get("x-pontoon.class").map(Node::text).transpose()?;
        let mut request = limit.as_deref().unwrap_or("1Gi");
        let mut class = chosen.or(limit.is_none().then_some(DIRECTORY_CLASS));
        let (target, mut enforced) = (self.target, None);
        if let Some(stored) = target.stored.claims.get(name) {
            // A PVC that was converted has its first class.
            let chosen = chosen.filter(|it| *it != CLASS || !stored.is_replicated);
            if let Some(refusal) =
                chosen.and_then(|it| self.class_refusal(name, stored, it, limit.as_deref()))
            {
                return volume.need("x-pontoon.class")?.refuse(refusal);
            }
            if chosen.is_none() {
                class = (stored.class == DIRECTORY_CLASS).then_some(DIRECTORY_CLASS);
                enforced = class.and(limit.clone());
            }
            if stored.is_replicated && !stored.class.is_empty() {
                class = Some(stored.class.as_str());
            }
            let (new, old) = (bytes(request), bytes(&stored.request));
            let is_too_early = new > old && !stored.is_bound;
            if limit.is_some() && is_too_early {
                enforced = None;
                self.warn(volume, format!("the PVC {name} is not bound yet; apply again after that to give it its size"));
            } else if limit.is_some() && new < old && enforced.is_none() {
                self.warn(
                    volume,
                    format!(
                        "the PVC {name} keeps its {}, because volumes do not shrink",
                        stored.request
                    ),
                );
            }
            if limit.is_none() || new < old || is_too_early {
                request = &stored.request;
            }
        } else if chosen == Some(CLASS) && limit.is_none() {
            self.warn(volume, "a replicated volume without a size holds 1g; add one to x-pontoon, such as size: 10g");
        }
        let mut claim = json!({"spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": request}},
        }});
        if let Some(class) = class {
            claim["spec"]["storageClassName"] = json!(class);
        }
        if let Some(size) = &enforced {
            annotate(&mut claim, ENFORCED_SIZE, size);
        }
        if let Some(name) = in_docker {
            annotate(&mut claim, VOLUME_NAME, name);
        }
        self.add(volume, "PersistentVolumeClaim", name, claim)?;
        Ok(enforced)
    }
}
