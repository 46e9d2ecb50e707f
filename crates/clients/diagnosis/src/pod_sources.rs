//! The ConfigMaps, Secrets and ServiceAccount without which a pod cannot start.

use crate::{
    Subject,
    collection::Key,
    finding::Level,
    kinds::KEYS_ONLY,
    lookup::Lookup,
    object::{Body, Items as _, Object, Pod, Text as _},
    verdict::Verdict,
    wording::{Evidence, State},
};
use k8s_openapi::api::core::v1::PodSpec;
use std::collections::BTreeSet;

/// A kind, a name, and a key or nothing.
type Source<'a> = (&'static str, &'a str, &'a str);

/// Adds what the next pod or container of a working object would lack.
pub(crate) fn missing(look: &Lookup<'_>, mut verdict: Verdict, object: &Object) -> Verdict {
    let Some(spec) = next_pod(object).filter(|_| !verdict.is_unhealthy()) else {
        return verdict;
    };
    let (look, namespace) = (look.separate(), &object.head().namespace);
    let find = |kind: &str, name: &str| {
        if !look.pass.is_survey() {
            return look.object(("v1", kind), namespace, name);
        }
        let all = look.list(("v1", kind), namespace, KEYS_ONLY)?;
        Some(
            all.objects(&Key::Name(namespace.clone(), name.to_owned()))
                .next(),
        )
    };
    let (mut sources, account) = (required(spec), spec.service_account_name.text());
    // A namespace without its default account is being made or removed.
    if !matches!(account, "" | "default") && find("ServiceAccount", "default").flatten().is_some() {
        sources.insert(("ServiceAccount", account, ""));
    }
    for (kind, name, key) in sources {
        let evidence = match find(kind, name) {
            Some(None) => Evidence::required_object_missing(kind, name),
            Some(Some(it)) if lacks(it, key) => Evidence::required_key_missing(kind, name, key),
            _ => continue,
        };
        verdict = verdict
            .raise(Level::AtRisk, State::next_start_fails(kind, name))
            .because(evidence)
            .involving(Subject::new(kind, namespace, name));
    }
    verdict
}

/// Points at the sources that a node's message names.
pub(crate) fn named(verdict: Verdict, pod: &Pod, message: &str) -> Verdict {
    let all = required(&pod.spec).into_iter();
    all.filter(|it| message.split([' ', '"', '/']).any(|word| word == it.1))
        .map(|(kind, name, _)| Subject::new(kind, &pod.namespace, name))
        .fold(verdict, Verdict::involving)
}

fn next_pod(object: &Object) -> Option<&PodSpec> {
    let template = match &object.0 {
        _ if object.head().is_deleted() => return None,
        Body::Pod(it) if it.controller().is_none() && it.is_ready() && !it.runs_to_completion() => {
            return Some(&it.spec);
        }
        _ if object.has_failed_template() => return None,
        Body::Deployment(it) if it.status.ready_replicas > Some(0) => &it.spec.template,
        Body::StatefulSet(it) if it.status.ready_replicas > Some(0) => &it.spec.template,
        Body::DaemonSet(it) if it.status.number_ready > 0 => &it.spec.template,
        Body::CronJob(it) if it.spec.suspend != Some(true) => {
            &it.spec.job_template.spec.as_ref()?.template
        }
        _ => return None,
    };
    template.spec.as_ref()
}

fn lacks(object: &Object, key: &str) -> bool {
    match &object.0 {
        _ if key.is_empty() => false,
        Body::Secret(it) => !it.spec.data.iter().any(|it| it.contains_key(key)),
        Body::ConfigMap(it) => !it.spec.data.iter().any(|it| it.contains_key(key)),
        _ => false,
    }
}

fn required(spec: &PodSpec) -> BTreeSet<Source<'_>> {
    let mut all: Vec<Option<(Source<'_>, Option<bool>)>> = Vec::new();
    // Each place has a type of its own for a reference.
    macro_rules! add {
        ($kind:literal, $reference:expr, $it:ident => $name:expr, $key:expr) => {
            all.push(
                $reference
                    .as_ref()
                    .map(|$it| (($kind, $name, $key), $it.optional)),
            )
        };
    }
    for container in spec.init_containers.items().chain(&spec.containers) {
        for from in container.env_from.items() {
            add!("ConfigMap", from.config_map_ref, it => it.name.as_str(), "");
            add!("Secret", from.secret_ref, it => it.name.as_str(), "");
        }
        for from in container.env.items().flat_map(|it| &it.value_from) {
            add!("ConfigMap", from.config_map_key_ref, it => it.name.as_str(), it.key.as_str());
            add!("Secret", from.secret_key_ref, it => it.name.as_str(), it.key.as_str());
        }
    }
    let containers = spec.init_containers.items().chain(&spec.containers);
    let mounted = BTreeSet::from_iter(
        containers
            .flat_map(|it| it.volume_mounts.items())
            .map(|it| &it.name),
    );
    for volume in spec.volumes.items().filter(|it| mounted.contains(&it.name)) {
        add!("ConfigMap", volume.config_map, it => it.name.as_str(), "");
        add!("Secret", volume.secret, it => it.secret_name.text(), "");
        for from in volume.projected.iter().flat_map(|it| it.sources.items()) {
            add!("ConfigMap", from.config_map, it => it.name.as_str(), "");
            add!("Secret", from.secret, it => it.name.as_str(), "");
        }
    }
    let needed = all.into_iter().flatten().filter(|it| it.1 != Some(true));
    // A controller puts the cluster CA back.
    needed
        .map(|it| it.0)
        .filter(|it| it.1 != "kube-root-ca.crt")
        .collect()
}
