//! Which ReplicaSet is which version, and which old ones are kept.

use super::{DESIRED, MAX, REVISION, Rollout, Set, TEMPLATE_HASH};
use crate::controller::{Intent, Plan, PlanError};
use crate::start_order::STARTED_REVISION;
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use pontoon_api::internal::rollout::{FAILED, FAILING_DURING, GOOD};
use pontoon_api::rollout::{CONFIG, PROMOTE, ROLLED_BACK, STANDING};
use pontoon_api::schema::Schema;
use pontoon_api::volume::annotation;
use pontoon_state::{Object, View};
use pontoon_types::internal::restart::EXITED_REPLICAS;
use serde_json::{Value, json};
use std::sync::Arc;

/// The alphabet of generated names (Kubernetes' `rand.SafeEncodeString`): no vowels, no
/// look-alikes.
const SAFE: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";

/// The revisions that a ReplicaSet had before it was gone back to.
const REVISION_HISTORY: &str = "deployment.kubernetes.io/revision-history";

/// Letters of those that are kept: `maxRevHistoryLengthInChars`.
const REVISION_HISTORY_LETTERS: usize = 2_000;

/// The annotations of a Deployment that its ReplicaSets do not take over.
const NOT_COPIED: [&str; 13] = [
    pontoon_types::internal::ACKNOWLEDGED,
    "kubectl.kubernetes.io/last-applied-configuration",
    REVISION,
    REVISION_HISTORY,
    DESIRED,
    MAX,
    CONFIG,
    PROMOTE,
    ROLLED_BACK,
    STANDING,
    FAILING_DURING,
    EXITED_REPLICAS,
    STARTED_REVISION,
];

/// The sets of a Deployment by what they are to it.
pub(crate) struct Revisions<'a> {
    /// The one that is to have the pods, if it exists: that with the present template, or the good
    /// one after a rollback.
    pub(crate) new: Option<&'a Set>,
    /// The one with the present template, while it stays rolled back. It is among the old.
    pub(crate) failed: Option<&'a Set>,
    /// All others, oldest first.
    pub(crate) old: Vec<&'a Set>,
}

impl<'a> Revisions<'a> {
    pub(crate) fn of(rollout: &'a Rollout<'_>) -> Self {
        let template = without_hash(&rollout.spec.template);
        let find = |same: &dyn Fn(PodTemplateSpec) -> bool| {
            rollout.sets.iter().find(|set| {
                let found = set.template();
                found.is_some_and(|found| same(without_hash(found)))
            })
        };
        let new = find(&|found| found == template)
            .or_else(|| find(&|found| without_zeros(&found) == without_zeros(&template)));
        // A failed set that returns after another revision gets a new trial.
        let good = rollout.sets.iter().find(|set| set.is_good());
        let failed = new.filter(|new| {
            new.has_failed()
                && good.is_some()
                && rollout
                    .sets
                    .iter()
                    .all(|set| set.revision() <= new.revision())
                && rollout.trial_policy().rolls_back
        });
        let new = failed.and(good).or(new);
        let old = rollout
            .sets
            .iter()
            .filter(|set| new.is_none_or(|new| new.object.key != set.object.key))
            .collect();
        Self { new, failed, old }
    }

    /// The one with the present template.
    pub(crate) fn present(&self) -> Option<&'a Set> {
        self.failed.or(self.new)
    }

    /// The new set and the old ones.
    pub(crate) fn all(&self) -> impl Iterator<Item = &'a Set> + '_ {
        self.old.iter().copied().chain(self.new)
    }
}

/// The label [`TEMPLATE_HASH`] of the pods that a Deployment is to have, once it has their set.
pub(crate) fn present_hash(
    view: &View,
    deployment: &Object,
) -> Result<Option<Arc<str>>, PlanError> {
    let plain = |template: PodTemplateSpec| without_zeros(&without_hash(&template));
    let wanted = deployment
        .content::<Deployment>()?
        .spec
        .map(|it| plain(it.template));
    let (mut present, mut good) = (None, None);
    for stored in view.of::<ReplicaSet>().owned_by(&deployment.meta.uid) {
        let (set, hash) = (stored.content()?, stored.meta().labels.get(TEMPLATE_HASH));
        let standing = annotation(&set.metadata, STANDING);
        good = good.or(hash.filter(|_| standing == Some(GOOD)));
        let has_failed = standing == Some(FAILED);
        if present.is_none() && set.spec.and_then(|it| it.template).map(plain) == wanted {
            if !has_failed {
                return Ok(hash.cloned());
            }
            present = hash;
        }
    }
    Ok(present.and(good).cloned())
}

/// An earlier version stored some zero values, and the next write of an object drops them. That
/// must not start a rollout.
fn without_zeros(template: &PodTemplateSpec) -> Value {
    let mut template = json!({"template": template});
    Schema::by_name("PodTemplate").drop_zeros(&mut template);
    template
}

/// A history with one more revision; the oldest go when it is too long.
fn with_revision(history: &str, revision: &str) -> String {
    let mut revisions: Vec<&str> = history.split(',').filter(|one| !one.is_empty()).collect();
    revisions.push(revision);
    let mut letters: usize = revisions.iter().map(|one| one.len() + 1).sum();
    let too_many = revisions.iter().take_while(|one| {
        let goes = letters > REVISION_HISTORY_LETTERS;
        letters -= one.len() + 1;
        goes
    });
    let too_many = too_many.count();
    revisions[too_many..].join(",")
}

fn without_hash(template: &PodTemplateSpec) -> PodTemplateSpec {
    let mut template = template.clone();
    if let Some(labels) = template
        .metadata
        .as_mut()
        .and_then(|metadata| metadata.labels.as_mut())
    {
        labels.remove(TEMPLATE_HASH);
    }
    template
}

/// FNV-1a, 32 bits: what Kubernetes hashes templates with (Fowler, Noll, Vo; offset and prime of
/// the 32-bit variant).
fn fnv1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    })
}

/// The label and name part that stands for a template; `collisions` makes another one of the same
/// template.
pub(crate) fn template_hash(
    template: &PodTemplateSpec,
    collisions: Option<i32>,
) -> Result<String, PlanError> {
    let mut bytes = serde_json::to_vec(&without_hash(template))?;
    if let Some(collisions) = collisions {
        bytes.extend_from_slice(&collisions.to_le_bytes());
    }
    let digits = fnv1a(&bytes).to_string();
    Ok(digits
        .bytes()
        .map(|digit| char::from(SAFE[usize::from(digit) % SAFE.len()]))
        .collect())
}

impl Rollout<'_> {
    /// The revision a new set gets, or the new set should have: one above the old ones.
    pub(super) fn next_revision(&self, revisions: &Revisions<'_>) -> i64 {
        revisions
            .old
            .iter()
            .map(|set| set.revision())
            .max()
            .unwrap_or(0)
            + 1
    }

    /// Makes the new set if it does not exist, or gives it the revision and annotations it should
    /// have. True when the rollout can go on with it.
    pub(crate) fn ensure_new(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
        replicas: i32,
    ) -> Result<bool, PlanError> {
        match revisions.new {
            Some(_) if revisions.failed.is_some() => Ok(true),
            Some(set) => self.keep_new(plan, set, revisions),
            None => {
                self.create_new(plan, revisions, replicas)?;
                Ok(false)
            }
        }
    }

    fn keep_new(
        &self,
        plan: &mut Plan,
        set: &Set,
        revisions: &Revisions<'_>,
    ) -> Result<bool, PlanError> {
        let wanted = self.next_revision(revisions).max(set.revision());
        let mut value: Value = set.object.content()?;
        let before = value.clone();
        if set.revision() < wanted {
            if let Some(revision) = set.annotation(REVISION) {
                let history = set.annotation(REVISION_HISTORY).unwrap_or_default();
                value["metadata"]["annotations"][REVISION_HISTORY] =
                    with_revision(history, revision).into();
            }
            value["metadata"]["annotations"][REVISION] = wanted.to_string().into();
        }
        self.copy_annotations(&mut value);
        if let Some(seconds) = self.spec.min_ready_seconds {
            value["spec"]["minReadySeconds"] = seconds.into();
        }
        if value == before {
            return Ok(true);
        }
        plan.writes.push(Intent::update(&set.object, value));
        if set.revision() < wanted {
            self.restart_deadline(plan, &set.object.key.name)?;
        }
        Ok(false)
    }

    fn copy_annotations(&self, set: &mut Value) {
        for (name, value) in self.deployment.metadata.annotations.iter().flatten() {
            if !NOT_COPIED.contains(&name.as_str()) {
                set["metadata"]["annotations"][name] = value.as_str().into();
            }
        }
    }

    fn create_new(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
        replicas: i32,
    ) -> Result<(), PlanError> {
        let collisions = self
            .deployment
            .status
            .as_ref()
            .and_then(|status| status.collision_count);
        let hash = template_hash(&self.spec.template, collisions)?;
        let name = format!("{}-{hash}", self.owner.object.key.name);
        let sets = self.view.of::<ReplicaSet>();
        if sets.find(&self.owner.object.key.namespace, &name).is_some() {
            return self.count_collision(plan, collisions);
        }
        let with_hash = |value: &mut Value| value[TEMPLATE_HASH] = hash.as_str().into();
        let mut template = serde_json::to_value(&self.spec.template)?;
        with_hash(&mut template["metadata"]["labels"]);
        let mut selector = serde_json::to_value(&self.spec.selector)?;
        with_hash(&mut selector["matchLabels"]);
        let mut set = json!({
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": {
                "name": name,
                "namespace": &*self.owner.object.key.namespace,
                "labels": template["metadata"]["labels"],
                "annotations": {REVISION: self.next_revision(revisions).to_string()},
                "ownerReferences": [self.owner.reference()],
            },
            "spec": {
                "replicas": replicas,
                "minReadySeconds": self.spec.min_ready_seconds.unwrap_or(0),
                "selector": selector,
                "template": template,
            },
        });
        self.copy_annotations(&mut set);
        self.annotate_size(&mut set);
        plan.writes.push(Intent::Create(set));
        self.restart_deadline(plan, &name)?;
        if replicas > 0 {
            plan.tell(
                self.owner.object,
                "ScalingReplicaSet",
                format!("Scaled up replica set {name} from 0 to {replicas}"),
            );
        }
        Ok(())
    }

    /// Another ReplicaSet has the name: the next try hashes with a count.
    fn count_collision(&self, plan: &mut Plan, collisions: Option<i32>) -> Result<(), PlanError> {
        let mut value: Value = self.owner.object.content()?;
        value["status"]["collisionCount"] = (collisions.unwrap_or(0) + 1).into();
        plan.writes
            .push(Intent::update_status(self.owner.object, value));
        Ok(())
    }

    /// The revision that the Deployment should name and does not yet.
    pub(crate) fn unwritten_revision<'r>(&self, revisions: &Revisions<'r>) -> Option<&'r str> {
        let revision = revisions.present()?.annotation(REVISION)?;
        (annotation(&self.deployment.metadata, REVISION) != Some(revision)).then_some(revision)
    }

    /// Deletes old sets beyond the history limit, oldest revision first, if nothing of them runs.
    ///
    /// After a rollback, those between the good and the failed revision go too. None of them passed
    /// its trial, and `kubectl rollout undo` would choose the last one.
    pub(crate) fn clean_up(
        &self,
        plan: &mut Plan,
        revisions: &Revisions<'_>,
    ) -> Result<(), PlanError> {
        let limit = usize::try_from(self.spec.revision_history_limit.unwrap_or(10)).unwrap_or(0);
        let mut old: Vec<&&Set> = revisions
            .old
            .iter()
            .filter(|set| !set.object.meta.deleting && !set.is_good())
            .filter(|set| {
                revisions
                    .failed
                    .is_none_or(|it| it.object.key != set.object.key)
            })
            .collect();
        old.sort_by_key(|set| (set.revision(), set.created()));
        let good = revisions.failed.and(revisions.new);
        let proven = good.map_or(old.len(), |good| {
            old.partition_point(|set| set.revision() < good.revision())
        });
        let surplus = proven.saturating_sub(limit);
        for set in old[..surplus].iter().chain(&old[proven..]) {
            let observed = set
                .set
                .status
                .as_ref()
                .and_then(|status| status.observed_generation)
                >= set.set.metadata.generation;
            if set.actual() == 0 && set.desired() == 0 && observed {
                plan.writes.push(Intent::delete(&set.object));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_of_revisions_loses_the_oldest_when_it_is_long() {
        assert_eq!(with_revision("", "1"), "1");
        assert_eq!(with_revision("1,3", "5"), "1,3,5");
        let long = vec!["1234"; 400].join(",");
        let longer = with_revision(&long, "9999");
        assert!(longer.len() <= REVISION_HISTORY_LETTERS && longer.ends_with("1234,9999"));
    }

    #[test]
    fn the_hash_is_that_of_the_published_test_vectors() {
        // From the FNV specification's vectors for the 32-bit FNV-1a.
        assert_eq!(fnv1a(b""), 0x811c_9dc5);
        assert_eq!(fnv1a(b"a"), 0xe40c_292c);
        assert_eq!(fnv1a(b"foobar"), 0xbf9c_f968);
    }
}
