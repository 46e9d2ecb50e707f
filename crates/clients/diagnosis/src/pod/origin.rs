//! Settings that explain a failure, and that the pod's template does not show.

use super::{Status as _, crash};
use crate::{
    collection::Key,
    limits::NAMED_COUNT,
    lookup::Lookup,
    object::{
        ConfigMap, Head, Items as _, Kind as _, Object, Pod, Service, StatefulSet, Text as _,
    },
    upstream,
    verdict::Verdict,
    wording::Evidence,
    workload,
};
use k8s_openapi::api::core::v1::Container;
use pontoon_api::start_order::{self, START_AFTER};
use std::{collections::HashMap, path::Path};

/// The names of the workloads that it starts after. Compose gives their Services the same names.
pub(crate) fn awaited_names(look: &Lookup<'_>, pod: &Pod) -> Vec<String> {
    let owner = look.owners(pod).pop().map_or(&pod.head, Object::head);
    let order = owner
        .annotation(START_AFTER)
        .or(pod.annotation(START_AFTER));
    let all = order.and_then(|it| start_order::parse(it).ok());
    all.into_iter().flatten().map(|it| it.name).collect()
}

/// Why a container has ended.
pub(crate) fn of_exit(look: &Lookup<'_>, pod: &Pod) -> Option<Evidence> {
    let look = &look.separate();
    let mut failed = pod
        .statuses()
        .filter(|it| it.last_exit().is_some_and(|it| it.exit_code != 0));
    failed.find_map(|it| match crash::memory_limit(pod, it) {
        Some(_) => default_limit(look, pod, &it.name),
        None => crlf_script(look, pod, pod.container(&it.name)?),
    })
}

fn default_limit(look: &Lookup<'_>, pod: &Pod, container: &str) -> Option<Evidence> {
    upstream::has_default_memory_limit(pod, container).then(|| {
        let key = Key::Within(pod.namespace.clone());
        let all = look.list(("v1", "LimitRange"), &pod.namespace, "");
        let ranges = all
            .into_iter()
            .flat_map(|it| it.objects(&key))
            .take(NAMED_COUNT);
        Evidence::limit_from_range(Vec::from_iter(ranges.map(|it| it.head().name.clone())))
    })
}

fn crlf_script(look: &Lookup<'_>, pod: &Pod, container: &Container) -> Option<Evidence> {
    let mut words = container.command.items().chain(container.args.items());
    let program = words.next()?;
    // Most other interpreters accept CRLF.
    let is_shell = matches!(
        program.rsplit('/').next(),
        Some("sh" | "ash" | "bash" | "dash")
    );
    let script = match is_shell {
        true => words.find(|it| !it.starts_with('-'))?,
        false => program,
    };
    let mounts = container.volume_mounts.items();
    let (mount, rest) = mounts
        .filter_map(|it| Some((it, Path::new(script).strip_prefix(&it.mount_path).ok()?)))
        .max_by_key(|it| it.0.mount_path.len())?;
    let file = Path::new(mount.sub_path.text()).join(rest);
    let volume = pod.spec.volumes.items().find(|it| it.name == mount.name)?;
    let source = volume.config_map.as_ref()?;
    let key = match source
        .items
        .items()
        .find(|it| file.as_path() == Path::new(&it.path))
    {
        Some(item) => item.key.as_str(),
        None => file.file_name()?.to_str()?,
    };
    let map = look.get_alone::<ConfigMap>(&pod.namespace, &source.name)?;
    let (first, _) = map.spec.data.as_ref()?.get(key)?.split_once('\n')?;
    first
        .ends_with('\r')
        .then(|| Evidence::script_has_crlf(&source.name, key))
}

/// Adds why the calls that a verdict tells of miss their Service.
pub(crate) fn of_calls(look: &Lookup<'_>, mut verdict: Verdict, object: &Head) -> Verdict {
    let look = &look.separate();
    let has = |test: fn(&Evidence) -> bool| verdict.evidence.iter().any(test);
    let lacks_record = has(|it| matches!(it, Evidence::HeadlessNames { .. }));
    let fails_requests =
        verdict.is_unhealthy() && has(|it| matches!(it, Evidence::RecentRequests { .. }));
    if !lacks_record && !fails_requests {
        return verdict;
    }
    let involved = verdict
        .involved
        .iter()
        .filter(|it| it.kind == Service::NAME.1);
    let services = involved.filter_map(|it| look.get::<Service>(&it.namespace, &it.name)?);
    let owners = Vec::from_iter(
        services
            .take(NAMED_COUNT)
            .map(|it| &it.head)
            .chain([object]),
    );
    for owner in owners.into_iter().filter(|it| !it.selector.is_empty()) {
        if lacks_record && owner.kind == Service::NAME.1 {
            verdict = verdict.because(other_service_name(look, owner));
        }
        let pods = look.selected::<Pod>(owner).unwrap_or_default();
        if let Some(pod) = pods.into_iter().max_by_key(|it| it.created) {
            let mut containers = pod.spec.containers.iter().take(NAMED_COUNT);
            verdict = verdict.because(containers.find_map(|it| overridden_address(look, pod, it)));
        }
    }
    verdict
}

fn other_service_name(look: &Lookup<'_>, service: &Head) -> Option<Evidence> {
    let set = StatefulSet::of(workload::behind(look, service)?)?;
    let own = set.spec.service_name.text();
    (own != service.name).then(|| Evidence::other_service_name(&set.name, own, &service.name))
}

/// A variable that names a Service until a later source sets it again. Other overrides are routine.
fn overridden_address(look: &Lookup<'_>, pod: &Pod, container: &Container) -> Option<Evidence> {
    let mut all: Vec<(String, &str, String)> = Vec::new();
    // The last sources decide.
    for from in container.env_from.items().rev().take(NAMED_COUNT).rev() {
        if let Some(source) = &from.config_map_ref {
            let map = look.get_alone::<ConfigMap>(&pod.namespace, &source.name);
            for (key, value) in map.into_iter().flat_map(|it| &it.spec.data).flatten() {
                all.push((
                    format!("{}{key}", from.prefix.text()),
                    value.as_str(),
                    format!("ConfigMap {}", source.name),
                ));
            }
        }
    }
    for (at, it) in container.env.items().enumerate() {
        if let Some(value) = &it.value {
            all.push((it.name.clone(), value.as_str(), format!("env[{at}]")));
        }
    }
    let names_service = |value: &str| {
        let mut words = value.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
        look.list(Service::NAME, &pod.namespace, "")
            .is_some_and(|list| words.any(|it| list.named::<Service>(&pod.namespace, it).is_some()))
    };
    let last: HashMap<_, _> = all.iter().map(|it| (&it.0, it)).collect();
    all.iter().find_map(|(name, value, source)| {
        let used = last.get(name)?;
        (used.1 != *value && names_service(value) && !names_service(used.1))
            .then(|| Evidence::address_overridden(&pod.name, name, source, &used.2))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Subject,
        lookup::Pass,
        snapshot::{Answer, Snapshot},
        tests::answers::{matching, resolve},
    };
    use serde_json::{Value, json};

    fn object(kind: &str, name: &str, field: &str, value: Value) -> Value {
        let version = if kind == "StatefulSet" {
            "apps/v1"
        } else {
            "v1"
        };
        json!({"apiVersion": version, "kind": kind, field: value,
            "metadata": {"namespace": "shop", "name": name, "labels": {"app": "web"}}})
    }

    /// What is said of the first object.
    fn told(all: &[Value], given: Evidence) -> String {
        let first = Object::from(&all[0]);
        let verdict = Verdict::open()
            .because(given)
            .involving(Subject::new("Service", "shop", "web"));
        let judge = |known: &Snapshot| {
            let (verdict, queries) = Pass::run(known, jiff::Timestamp::default(), None, |look| {
                of_calls(look, verdict.clone(), first.head())
                    .because(Pod::of(&first).and_then(|it| of_exit(look, it)))
            });
            queries.is_empty().then_some(verdict).ok_or(queries)
        };
        let answer = |query: &_| Answer::Objects(matching(all, query));
        let verdict = resolve(Snapshot::default(), judge, answer);
        verdict.evidence.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_exit_is_traced_to_a_limit_range_or_to_line_ends() {
        let mut pod = object(
            "Pod",
            "web",
            "spec",
            json!({"volumes": [{"name": "a", "configMap": {"name": "scripts"}}],
            "containers": [{"name": "main", "command": ["/a/start"], "volumeMounts": [{"name": "a", "mountPath": "/a"}],
                "resources": {"limits": {"memory": "16Mi"}}}]}),
        );
        for (reason, default, script, expected) in [
            ("OOMKilled", "cpu, memory limit", "", [true, false]),
            ("OOMKilled", "memory request", "", [false, false]),
            ("StartError", "memory limit", "#!/bin/sh\r\n", [false, true]),
            ("StartError", "memory limit", "#!/bin/sh\n", [false, false]),
        ] {
            pod["metadata"]["annotations"]["kubernetes.io/limit-ranger"] =
                format!("LimitRanger plugin set: {default} for container main").into();
            pod["status"] = json!({"containerStatuses": [{"name": "main", "lastState": {"terminated": {"exitCode": 128, "reason": reason}}}]});
            let all = [
                pod.clone(),
                object("ConfigMap", "scripts", "data", json!({"start": script})),
                object("LimitRange", "small", "spec", json!({})),
            ];
            let text = told(&all, Evidence::NoPods);
            assert_eq!(
                ["LimitRange: small", "CRLF"].map(|it| text.contains(it)),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn failed_calls_are_traced_to_an_override_or_a_service_name() {
        for (name, is_wrong) in [("other", true), ("web", false)] {
            let sources = ["base", "dev"].map(|it| json!({"configMapRef": {"name": it}}));
            let pod = json!({"containers": [{"name": "main", "envFrom": sources}]});
            let service = json!({"selector": {"app": "web"}});
            let set = json!({"serviceName": name, "selector": {}, "template": {"metadata": {"labels": {"app": "web"}}}});
            let all = [
                object("Pod", "web", "spec", pod),
                object("Service", "web", "spec", service),
                object("ConfigMap", "base", "data", json!({"PEER": "web:80"})),
                object("ConfigMap", "dev", "data", json!({"PEER": name})),
                object("StatefulSet", "web", "spec", set),
            ];
            let text = told(&all, Evidence::headless_names("web"));
            for words in ["ConfigMap dev overrides", "has the serviceName"] {
                assert_eq!(text.contains(words), is_wrong, "{text}");
            }
        }
    }
}
