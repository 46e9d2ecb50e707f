//! StatefulSet: numbered pods that keep their names and their claims.
//!
//! Unlike Kubernetes, it lets a claim template ask for more storage than before.

use super::typed::{Definition, spec_and_status};
use super::without_effect::Patterns;
use super::{pod, volume_claim, workload};
use crate::kind::{Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::rollout;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec, StatefulSetUpdateStrategy};
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimVolumeSource, PodTemplateSpec, Volume,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::Value;

pub(super) struct StatefulSets;

static DESCRIPTOR: Descriptor = Descriptor {
    categories: &["all"],
    short_names: &["sts"],
    subresources: &[Subresource::SCALE, Subresource::status("StatefulSet")],
    columns: &[
        Column::NAME,
        Column::text("Ready", "How many are ready, of how many."),
        Column::AGE,
        workload::CONTAINERS,
        workload::IMAGES,
    ],
    ..Descriptor::of::<StatefulSet>("statefulset")
};

impl Definition for StatefulSets {
    type Object = StatefulSet;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("spec.template.spec", pod::WITHOUT_EFFECT)];

    spec_and_status!();

    fn name(name: &str) -> Vec<String> {
        format::dns_label(name)
    }

    /// Kubernetes does not read what kind a claim template says that it is.
    fn repaired(body: &Value) -> Option<Value> {
        const CLAIMS: &str = "/spec/volumeClaimTemplates";
        let own = [("apiVersion", "v1"), ("kind", "PersistentVolumeClaim")];
        let is_odd = |claim: &Value| {
            own.iter()
                .any(|(field, text)| claim[field].is_string() && claim[field] != *text)
        };
        let mut body = body
            .pointer(CLAIMS)?
            .as_array()?
            .iter()
            .any(is_odd)
            .then(|| body.clone())?;
        let claims = body.pointer_mut(CLAIMS)?.as_array_mut()?;
        for claim in claims.iter_mut().filter_map(Value::as_object_mut) {
            claim.extend(own.map(|(field, text)| (field.to_owned(), Value::from(text))));
        }
        Some(body)
    }

    fn default(object: &mut StatefulSet) {
        let spec = object.spec.get_or_insert_default();
        pod::defaults::template(&mut spec.template);
        pod::defaults::set(&mut spec.pod_management_policy, "OrderedReady");
        spec.replicas.get_or_insert(1);
        spec.revision_history_limit.get_or_insert(10);
        spec.service_name.get_or_insert_default();
        if let Some(ordinals) = &mut spec.ordinals {
            ordinals.start.get_or_insert(0);
        }
        let strategy = spec.update_strategy.get_or_insert_default();
        if strategy.type_.as_deref().unwrap_or("").is_empty() {
            strategy.type_ = Some("RollingUpdate".to_owned());
            strategy.rolling_update.get_or_insert_default();
        }
        if let Some(rolling) = &mut strategy.rolling_update {
            rolling.partition.get_or_insert(0);
        }
        let retention = spec
            .persistent_volume_claim_retention_policy
            .get_or_insert_default();
        pod::defaults::set(&mut retention.when_deleted, "Retain");
        pod::defaults::set(&mut retention.when_scaled, "Retain");
        for claim in spec.volume_claim_templates.iter_mut().flatten() {
            volume_claim::default_spec(claim.spec.get_or_insert_default());
            pod::defaults::set(&mut claim.status.get_or_insert_default().phase, "Pending");
        }
    }

    /// Kubernetes writes this number even when it is zero.
    fn complete(object: &mut StatefulSet, _old: Option<&StatefulSet>) -> Errors {
        object
            .status
            .get_or_insert_default()
            .available_replicas
            .get_or_insert(0);
        Errors::new()
    }

    fn validate(object: &StatefulSet, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        rollout::Policy::read(&object.metadata, errors);
        let policy = spec.pod_management_policy.as_deref();
        if !matches!(policy, Some("OrderedReady" | "Parallel")) {
            errors.invalid(
                &path.child("podManagementPolicy"),
                policy,
                "must be 'OrderedReady' or 'Parallel'",
            );
        }
        if let Some(strategy) = &spec.update_strategy {
            self::strategy(strategy, &path.child("updateStrategy"), errors);
        }
        if let Some(retention) = &spec.persistent_volume_claim_retention_policy {
            let path = path.child("persistentVolumeClaimRetentionPolicy");
            for (name, value) in [
                ("whenDeleted", &retention.when_deleted),
                ("whenScaled", &retention.when_scaled),
            ] {
                workload::choice(
                    value.as_deref(),
                    &path.child(name),
                    &["Retain", "Delete"],
                    errors,
                );
            }
        }
        let numbers = [
            ("replicas", spec.replicas),
            ("minReadySeconds", spec.min_ready_seconds),
            (
                "ordinals.start",
                spec.ordinals.as_ref().and_then(|ordinals| ordinals.start),
            ),
        ];
        workload::non_negative(&path, &numbers, errors);
        workload::selector(&spec.selector, "statefulset", errors);
        workload::lasting_template(
            &spec.selector,
            Some(&with_claims(spec)),
            "StatefulSet",
            errors,
        );
    }

    /// An update cannot change these, beside a claim's size.
    fn validate_create(object: &StatefulSet, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let field = Path::new("spec.volumeClaimTemplates");
        let claims = spec.volume_claim_templates.iter().flatten();
        for (index, claim) in claims.filter_map(|claim| claim.spec.as_ref()).enumerate() {
            volume_claim::validate_spec(claim, &field.index(index).child("spec"), errors);
        }
        if let Some(name) = spec.service_name.as_deref().filter(|name| !name.is_empty()) {
            let field = Path::new("spec.serviceName");
            errors.check_format(&field, name, format::dns_label);
        }
    }

    fn validate_status(object: &StatefulSet, errors: &mut Errors) {
        if let Some(status) = &object.status {
            let others = [
                ("currentReplicas", status.current_replicas),
                ("updatedReplicas", status.updated_replicas),
            ];
            workload::counters(
                status.observed_generation,
                &[("collisionCount", status.collision_count)],
                errors,
            );
            workload::counts(
                status.replicas,
                status.ready_replicas,
                status.available_replicas,
                &others,
                errors,
            );
        }
    }

    fn warnings(object: &StatefulSet) -> Vec<String> {
        let mut warnings = workload::warnings(object.spec.as_ref().map(|spec| &spec.template));
        warnings.extend(rollout::only_for_deployments(&object.metadata));
        warnings
    }

    fn validate_update(new: &StatefulSet, old: &StatefulSet, _part: Part, errors: &mut Errors) {
        workload::collisions(
            [new, old].map(|it| it.status.as_ref()?.collision_count),
            errors,
        );
        let (Some(new), Some(old)) = (&new.spec, &old.spec) else {
            return;
        };
        if new.selector != old.selector
            || new.service_name != old.service_name
            || new.pod_management_policy != old.pod_management_policy
            || !claims_only_grow(new, old)
        {
            let detail = "updates to statefulset spec for fields other than 'replicas', 'ordinals', \
                'template', 'updateStrategy', 'revisionHistoryLimit', \
                'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden; \
                'volumeClaimTemplates' may only request more storage";
            errors.forbidden(&Path::new("spec"), detail);
        }
    }

    fn cells(object: &StatefulSet) -> Vec<Value> {
        let ready = object
            .status
            .as_ref()
            .and_then(|status| status.ready_replicas)
            .unwrap_or(0);
        let spec = object.spec.as_ref();
        let desired = spec.and_then(|spec| spec.replicas).unwrap_or(0);
        let (names, images) = workload::containers(spec.map(|spec| &spec.template));
        vec![
            format!("{ready}/{desired}").into(),
            names.into(),
            images.into(),
        ]
    }
}

/// The template as its pods will have it: containers may mount the claims.
fn with_claims(spec: &StatefulSetSpec) -> PodTemplateSpec {
    let mut template = spec.template.clone();
    let pod = template.spec.get_or_insert_default();
    (pod.hostname, pod.subdomain) = (None, None);
    let claims = spec.volume_claim_templates.iter().flatten();
    let names: std::collections::BTreeSet<String> = claims
        .map(|claim| claim.metadata.name.clone().unwrap_or_default())
        .collect();
    let volumes = pod.volumes.get_or_insert_default();
    volumes.retain(|volume| !names.contains(&volume.name));
    volumes.extend(names.into_iter().map(|name| Volume {
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: name.clone(),
            read_only: None,
        }),
        name,
        ..Volume::default()
    }));
    template
}

fn claims_only_grow(new: &StatefulSetSpec, old: &StatefulSetSpec) -> bool {
    fn take_size(claim: &mut PersistentVolumeClaim) -> Option<Quantity> {
        claim
            .spec
            .as_mut()?
            .resources
            .as_mut()?
            .requests
            .as_mut()?
            .remove("storage")
    }
    let size = |claim: &mut PersistentVolumeClaim| {
        take_size(claim).map(|size| pod::resources::amount(&size).nanos())
    };
    let [mut new, mut old] =
        [new, old].map(|spec| spec.volume_claim_templates.clone().unwrap_or_default());
    new.iter_mut()
        .zip(&mut old)
        .all(|(new, old)| size(new) >= size(old))
        && new == old
}

fn strategy(strategy: &StatefulSetUpdateStrategy, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("rollingUpdate");
    match (strategy.type_.as_deref(), &strategy.rolling_update) {
        (Some("OnDelete" | "RollingUpdate"), None) => {}
        (Some("OnDelete"), Some(rolling)) => errors.invalid(
            &field,
            rolling,
            "only allowed for updateStrategy 'RollingUpdate'",
        ),
        (Some("RollingUpdate"), Some(rolling)) => {
            workload::non_negative(&field, &[("partition", rolling.partition)], errors);
            if let Some(unavailable) = &rolling.max_unavailable {
                let field = field.child("maxUnavailable");
                workload::portion(unavailable, &field, errors);
                if workload::is_zero(unavailable) {
                    errors.invalid(&field, unavailable, "cannot be 0");
                }
            }
        }
        _ => errors.invalid(path, strategy, "must be 'RollingUpdate' or 'OnDelete'"),
    }
}
