//! From a container of a pod to what a runtime is asked for. Pure but for the volumes' paths and
//! the node's own name.

use crate::pods::privileges;
use k8s_openapi::api::core::v1::{Container, Pod, ResourceRequirements};
use pontoon_lifecycle::internal::{self as environment, ConfigError, Facts};
use pontoon_lifecycle::qos;
use pontoon_runtime::{ContainerSpec, ImageUser, PullPolicy, ResourceLimits, RunAs};
use pontoon_types::pod::{Amounts, demand, is_sidecar, limited, requested};
use pontoon_types::quantity::Quantity;
use pontoon_volumes::internal::mounts;
use pontoon_volumes::internal::mounts::mount_path;
use std::path::{Path, PathBuf};

/// The hostname of a pod: its own, or its name, cut to what a kernel takes. A pod in the node's
/// network has the node's.
pub(crate) fn hostname(pod: &Pod) -> String {
    let spec = pod.spec.as_ref();
    if spec.and_then(|s| s.host_network) == Some(true)
        && let Ok(node) = std::fs::read_to_string("/proc/sys/kernel/hostname")
    {
        return node.trim().to_owned();
    }
    let own = spec.and_then(|s| s.hostname_override.clone().or_else(|| s.hostname.clone()));
    let name = own
        .or_else(|| pod.metadata.name.clone())
        .unwrap_or_default();
    let cut: String = name.chars().take(63).collect();
    cut.trim_end_matches(['-', '.']).to_owned()
}

/// When to fetch: the API has set the default.
pub(crate) fn pull_policy(word: Option<&str>) -> PullPolicy {
    match word {
        Some("Always") => PullPolicy::Always,
        Some("Never") => PullPolicy::Never,
        _ => PullPolicy::IfNotPresent,
    }
}

fn amount(
    requirements: Option<&ResourceRequirements>,
    limit: bool,
    name: &str,
) -> Option<Quantity> {
    let requirements = requirements?;
    let list = if limit {
        requirements.limits.as_ref()
    } else {
        requirements.requests.as_ref()
    };
    let quantity: Quantity = list?.get(name)?.0.parse().ok()?;
    (!quantity.is_zero()).then_some(quantity)
}

/// What a pod asks for as a whole.
pub(crate) fn whole(pod: &Pod) -> Option<&ResourceRequirements> {
    pontoon_types::pod::whole(pod.spec.as_ref()?)
}

/// A container's bounds, within those of its pod. Programs size their heaps and pools by what their
/// own control group says.
pub(crate) fn limits(pod: &Pod, container: &Container) -> ResourceLimits {
    let (own, whole) = (bounds(container.resources.as_ref()), bounds(whole(pod)));
    let least = |own: Option<u64>, whole: Option<u64>| own.into_iter().chain(whole).min();
    ResourceLimits {
        cpu_request_millis: own.cpu_request_millis.or(whole.cpu_limit_millis),
        cpu_limit_millis: least(own.cpu_limit_millis, whole.cpu_limit_millis),
        memory_limit_bytes: least(own.memory_limit_bytes, whole.memory_limit_bytes),
        pids_limit: None,
    }
}

/// A request that is not set is the limit. A limit of zero is none, as under kubelet.
fn bounds(requirements: Option<&ResourceRequirements>) -> ResourceLimits {
    let millis = |q: Quantity| u64::try_from(q.millis()).ok();
    let bytes = |q: Quantity| u64::try_from(q.units()).ok();
    let cpu_limit = amount(requirements, true, "cpu")
        .and_then(millis)
        .filter(|it| *it > 0);
    ResourceLimits {
        cpu_request_millis: amount(requirements, false, "cpu")
            .and_then(millis)
            .or(cpu_limit),
        cpu_limit_millis: cpu_limit,
        memory_limit_bytes: amount(requirements, true, "memory")
            .and_then(bytes)
            .filter(|it| *it > 0),
        pids_limit: None,
    }
}

/// The pod's bounds: its own with the overhead, or else those of its containers.
pub(crate) fn pod_limits(pod: &Pod) -> ResourceLimits {
    let (sums, own) = (sums(pod), bounds(whole(pod)));
    let overhead = bounds(Some(&ResourceRequirements {
        limits: pod.spec.as_ref().and_then(|spec| spec.overhead.clone()),
        ..ResourceRequirements::default()
    }));
    let pick = |of: fn(&ResourceLimits) -> Option<u64>| match of(&own) {
        Some(own) => Some(own.saturating_add(of(&overhead).unwrap_or(0))),
        None => of(&sums),
    };
    ResourceLimits {
        cpu_request_millis: pick(|it| it.cpu_request_millis),
        cpu_limit_millis: pick(|it| it.cpu_limit_millis),
        memory_limit_bytes: pick(|it| it.memory_limit_bytes),
        pids_limit: None,
    }
}

/// Whether the containers together could pass the pod's own limits, each within its [`limits`].
pub(crate) fn shares_limits(pod: &Pod) -> bool {
    let Some((spec, whole)) = pod.spec.as_ref().zip(whole(pod)) else {
        return false;
    };
    let mut most = limited(Some(whole));
    most.retain(|name, it| matches!(&**name, "cpu" | "memory") && !it.is_zero());
    let own = |container: &Container| {
        let within = most.iter().map(|(name, most)| {
            let own = amount(container.resources.as_ref(), true, name);
            (name.clone(), own.unwrap_or(*most).min(*most))
        });
        within.collect()
    };
    let together = demand(spec, own, Amounts::new());
    together.iter().any(|(name, sum)| *sum > most[name])
}

/// Each container's part of the memory that only the pod as a whole requests, in bytes.
fn spare_memory(pod: &Pod) -> Option<i64> {
    let (spec, all) = (pod.spec.as_ref()?, amount(whole(pod), false, "memory")?);
    let asked = demand(spec, |it| requested(it.resources.as_ref()), Amounts::new());
    let spare = all.minus(asked.get("memory").unwrap_or(&Quantity::ZERO));
    let count = spec.containers.len() + spec.init_containers.iter().flatten().count();
    spare.units().max(0).checked_div(count.try_into().ok()?)
}

/// Sums over a pod's containers, where each has a bound.
fn sums(pod: &Pod) -> ResourceLimits {
    let spec = pod.spec.as_ref();
    let init = || spec.iter().flat_map(|s| s.init_containers.iter().flatten());
    let own: Vec<ResourceLimits> = (spec.iter().flat_map(|s| &s.containers))
        .chain(init().filter(|it| is_sidecar(it)))
        .map(|it| bounds(it.resources.as_ref()))
        .collect();
    let sum = |of: fn(&ResourceLimits) -> Option<u64>| -> Option<u64> {
        own.iter()
            .map(of)
            .try_fold(0_u64, |sum, one| Some(sum.saturating_add(one?)))
    };
    // Init containers run before the others and may be larger: a bound that they exceed would be
    // wrong.
    let init = init().next().is_some();
    ResourceLimits {
        cpu_request_millis: sum(|l| Some(l.cpu_request_millis.unwrap_or(0))).filter(|n| *n > 0),
        cpu_limit_millis: sum(|l| l.cpu_limit_millis).filter(|_| !init),
        memory_limit_bytes: sum(|l| l.memory_limit_bytes).filter(|_| !init),
        pids_limit: None,
    }
}

/// Kubelet's choice of who goes first when memory runs out (`pkg/kubelet/qos/policy.go`).
pub(crate) fn oom_score_adj(pod: &Pod, container: &Container, memory_capacity: i64) -> i32 {
    match qos::class(pod).as_str() {
        "Guaranteed" => -997,
        "BestEffort" => 1000,
        _ => {
            let requirements = container.resources.as_ref();
            let request = amount(requirements, false, "memory").map_or(0, |q| q.units());
            let request = request.saturating_add(spare_memory(pod).unwrap_or(0));
            let share = i128::from(request) * 1000 / i128::from(memory_capacity.max(1));
            let score = 1000 - i32::try_from(share).unwrap_or(1000);
            score.clamp(3, 999)
        }
    }
}

fn id(value: i64, what: &str) -> Result<u32, ConfigError> {
    u32::try_from(value).map_err(|_| ConfigError {
        message: format!("{what} {value} is not a valid user or group id"),
    })
}

/// The user: the container's security context over the pod's, over the image's.
fn run_as(
    pod: &Pod,
    container: &Container,
    image_user: &ImageUser,
) -> Result<Option<RunAs>, ConfigError> {
    let all = pod.spec.as_ref().and_then(|s| s.security_context.as_ref());
    let own = container.security_context.as_ref();
    let user = own
        .and_then(|c| c.run_as_user)
        .or(all.and_then(|c| c.run_as_user));
    let group = own
        .and_then(|c| c.run_as_group)
        .or(all.and_then(|c| c.run_as_group));
    let non_root = own
        .and_then(|c| c.run_as_non_root)
        .or(all.and_then(|c| c.run_as_non_root));
    let breach = match (non_root, user) {
        (Some(true), Some(0)) => Some("container's runAsUser breaks non-root policy".to_owned()),
        (Some(true), None) => match image_user {
            ImageUser::Id(0) => {
                Some("container has runAsNonRoot and image will run as root".to_owned())
            }
            ImageUser::Name(name) => Some(format!(
                "container has runAsNonRoot and image has non-numeric user ({name}), cannot verify user is non-root"
            )),
            ImageUser::Id(_) | ImageUser::Unknown => None,
        },
        _ => None,
    };
    if let Some(breach) = breach {
        return Err(ConfigError {
            message: format!(
                "{breach} (pod: \"{}\", container: {})",
                pod.metadata.name.as_deref().unwrap_or_default(),
                container.name
            ),
        });
    }
    let mut groups = Vec::new();
    let extra = all
        .into_iter()
        .flat_map(|c| c.supplemental_groups.iter().flatten());
    for group in extra.copied().chain(all.and_then(|c| c.fs_group)) {
        groups.push(id(group, "supplementary group")?);
    }
    let policy = all.and_then(|c| c.supplemental_groups_policy.as_deref());
    let strict = policy == Some("Strict");
    // Groups alone are for the image's user.
    let has_groups = group.is_some() || !groups.is_empty() || strict;
    let image_user = match image_user {
        ImageUser::Id(id) if has_groups => Some(i64::from(*id)),
        ImageUser::Name(_) if has_groups => Some(i64::from(RunAs::IMAGE_USER)),
        _ => None,
    };
    let Some(user) = user.or(image_user) else {
        return Ok(None);
    };
    Ok(Some(RunAs {
        uid: id(user, "runAsUser")?,
        gid: group.map(|group| id(group, "runAsGroup")).transpose()?,
        groups,
        strict,
    }))
}

/// Where things of one attempt are.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Places<'a> {
    /// `None` when the pod has no volumes on the node.
    pub(crate) volumes: Option<&'a Path>,
    pub(crate) logs: &'a Path,
    /// Where the node keeps profiles of system calls.
    pub(crate) profiles: &'a Path,
}

/// The log file of one attempt.
pub(crate) fn log_path(logs: &Path, container: &str, attempt: u32) -> PathBuf {
    logs.join(container).join(format!("{attempt}.log"))
}

/// What a runtime is asked for.
///
/// # Errors
/// [`ConfigError`] when something the container needs is not there.
pub(crate) fn spec(
    facts: &Facts<'_>,
    container: &Container,
    attempt: u32,
    memory_capacity: i64,
    image_user: &ImageUser,
    places: Places<'_>,
) -> Result<ContainerSpec, ConfigError> {
    let mut env = vec![("HOSTNAME".to_owned(), hostname(facts.pod))];
    env.extend(environment::build(facts, container)?);
    let expanded = |words: Option<&Vec<String>>| -> Vec<String> {
        let words = words.into_iter().flatten();
        words.map(|word| environment::expand(word, &env)).collect()
    };
    let mut mounts = match places.volumes {
        Some(volumes) => mounts::mounts(volumes, facts.pod, container, &env)?,
        None => Vec::new(),
    };
    for mount in &mut mounts {
        mount.container_path = mount_path(&mount.container_path);
    }
    mounts::sort(&mut mounts);
    Ok(ContainerSpec {
        name: container.name.clone(),
        attempt,
        image: container.image.clone().unwrap_or_default(),
        command: expanded(container.command.as_ref()),
        args: expanded(container.args.as_ref()),
        working_dir: container
            .working_dir
            .as_ref()
            .filter(|path| !path.is_empty())
            .map(PathBuf::from),
        mounts,
        limits: limits(facts.pod, container),
        oom_score_adj: oom_score_adj(facts.pod, container, memory_capacity),
        tty: container.tty.unwrap_or(false),
        stdin: container.stdin.unwrap_or(false),
        stdin_once: container.stdin_once.unwrap_or(false),
        log_path: log_path(places.logs, &container.name, attempt),
        run_as: run_as(facts.pod, container, image_user)?,
        privileges: privileges::of(facts.pod, container, places.profiles),
        env,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn pod(spec: serde_json::Value) -> Pod {
        pontoon_fixtures::typed(
            json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": spec}),
        )
    }

    #[test]
    fn a_mount_path_counts_from_the_root() {
        for written in [
            "data",
            "./data",
            "/data/",
            "/a/../data",
            "../../data",
            "//data/.",
        ] {
            assert_eq!(mount_path(written).to_str(), Some("/data"), "{written}");
        }
    }

    #[test]
    fn limits_are_read_and_requests_default_to_them() {
        let pod = pod(json!({"containers": [
            {"name": "a", "resources": {"limits": {"cpu": "500m", "memory": "64Mi"}}},
            {"name": "b", "resources": {"requests": {"cpu": "1"}, "limits": {"memory": "1Gi"}}}]}));
        let containers = &pod.spec.as_ref().unwrap().containers;
        let first = limits(&pod, &containers[0]);
        assert_eq!(
            (first.cpu_request_millis, first.cpu_limit_millis),
            (Some(500), Some(500))
        );
        assert_eq!(first.memory_limit_bytes, Some(64 << 20));
        let whole = pod_limits(&pod);
        assert_eq!(whole.cpu_request_millis, Some(1500));
        assert_eq!(whole.cpu_limit_millis, None);
        assert_eq!(whole.memory_limit_bytes, Some((64 << 20) + (1 << 30)));
        let score = oom_score_adj(&pod, &containers[0], 1 << 30);
        assert!((3..=999).contains(&score));
    }

    #[test]
    fn the_containers_security_context_stands_over_the_pods() {
        let pod = pod(
            json!({"securityContext": {"runAsUser": 1, "fsGroup": 7, "supplementalGroups": [8]},
            "containers": [{"name": "a", "securityContext": {"runAsUser": 2, "runAsGroup": 3}},
                {"name": "b", "securityContext": {"runAsNonRoot": true, "runAsUser": 0}}]}),
        );
        let containers = &pod.spec.as_ref().unwrap().containers;
        let user = run_as(&pod, &containers[0], &ImageUser::Id(0))
            .unwrap()
            .unwrap();
        assert_eq!((user.uid, user.gid, user.groups), (2, Some(3), vec![8, 7]));
        let refused = run_as(&pod, &containers[1], &ImageUser::Unknown)
            .unwrap_err()
            .message;
        assert!(refused.contains("breaks non-root policy"), "{refused}");
    }

    #[test]
    fn a_pod_that_must_not_run_as_root_does_not_by_default_either() {
        let strict = pod(
            json!({"securityContext": {"runAsNonRoot": true, "runAsGroup": 3},
            "containers": [{"name": "a"}]}),
        );
        let container = &strict.spec.as_ref().unwrap().containers[0];
        let user = |image_user: ImageUser| run_as(&strict, container, &image_user);
        assert_eq!(
            user(ImageUser::Id(0)).unwrap_err().message,
            "container has runAsNonRoot and image will run as root (pod: \"web\", container: a)"
        );
        let allowed = user(ImageUser::Id(9)).unwrap().unwrap();
        assert_eq!((allowed.uid, allowed.gid), (9, Some(3)));
        assert_eq!(user(ImageUser::Unknown).unwrap(), None);
        let named = user(ImageUser::Name("web".to_owned())).unwrap_err();
        assert!(
            named.message.contains("non-numeric user (web)"),
            "{named:?}"
        );
    }

    #[test]
    fn the_pods_groups_are_for_the_images_user_too() {
        let shared = pod(
            json!({"securityContext": {"fsGroup": 7, "supplementalGroupsPolicy": "Strict"},
            "containers": [{"name": "a"}]}),
        );
        let container = &shared.spec.as_ref().unwrap().containers[0];
        let user = run_as(&shared, container, &ImageUser::Id(0))
            .unwrap()
            .unwrap();
        assert_eq!((user.uid, user.gid, user.groups), (0, None, vec![7]));
        assert!(user.strict);
        let named = ImageUser::Name("web".to_owned());
        let user = run_as(&shared, container, &named).unwrap().unwrap();
        assert_eq!((user.uid, user.groups), (RunAs::IMAGE_USER, vec![7]));
        let plain = pod(json!({"containers": [{"name": "a"}]}));
        assert_eq!(run_as(&plain, container, &ImageUser::Id(0)).unwrap(), None);
    }

    #[test]
    fn a_hostname_is_the_pods_own_or_its_name() {
        assert_eq!(hostname(&pod(json!({"containers": []}))), "web");
        assert_eq!(
            hostname(&pod(json!({"containers": [], "hostname": "db-0"}))),
            "db-0"
        );
        let in_the_nodes = pod(json!({"containers": [], "hostNetwork": true, "hostname": "db-0"}));
        let node = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
        assert_eq!(hostname(&in_the_nodes), node.trim());
    }

    #[test]
    fn a_limit_of_zero_is_no_limit() {
        let resources = json!({"limits": {"cpu": "0", "memory": "0"}});
        let pod = pod(json!({"containers": [{"name": "a", "resources": resources}]}));
        for limits in [
            pod_limits(&pod),
            limits(&pod, &pod.spec.as_ref().unwrap().containers[0]),
        ] {
            assert_eq!(
                (limits.cpu_limit_millis, limits.memory_limit_bytes),
                (None, None)
            );
        }
    }

    #[test]
    fn the_limits_of_a_whole_pod_bound_it_and_each_container() {
        let memory = |amount| json!({"requests": {"memory": amount}, "limits": {"memory": amount}});
        let with = |second: serde_json::Value| {
            pod(
                json!({"resources": memory("400"), "overhead": {"memory": "7"}, "initContainers": [{"name": "i"}],
                "containers": [{"name": "a", "resources": memory("100")}, {"name": "b", "resources": second}]}),
            )
        };
        let pod = with(json!({}));
        let containers = &pod.spec.as_ref().unwrap().containers;
        assert_eq!(pod_limits(&pod).memory_limit_bytes, Some(407));
        for (container, (limit, score)) in containers.iter().zip([(100, 800), (400, 900)]) {
            assert_eq!(limits(&pod, container).memory_limit_bytes, Some(limit));
            assert_eq!(oom_score_adj(&pod, container, 1000), score);
        }
        assert!(shares_limits(&pod) && !shares_limits(&with(memory("300"))));
    }
}
