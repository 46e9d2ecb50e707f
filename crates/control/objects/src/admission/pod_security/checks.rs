//! The Pod Security Standards, with the versions of Kubernetes that changed them
//! (`k8s.io/pod-security-admission/policy`).
//!
//! Two rules differ. `image: host` shows the node's files, so it counts as a host path. And a pod
//! gets no relief for `os.name: windows` or `hostUsers: false`, because neither confines it here.

use super::{Level, Standard};
use crate::json::items;
use serde_json::Value;

const CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// Safe sysctls, and the minor version since which each is allowed.
const SYSCTLS: [(&str, u32); 12] = [
    ("kernel.shm_rmid_forced", 0),
    ("net.ipv4.ip_local_port_range", 0),
    ("net.ipv4.tcp_syncookies", 0),
    ("net.ipv4.ping_group_range", 0),
    ("net.ipv4.ip_unprivileged_port_start", 0),
    ("net.ipv4.ip_local_reserved_ports", 27),
    ("net.ipv4.tcp_keepalive_time", 29),
    ("net.ipv4.tcp_fin_timeout", 29),
    ("net.ipv4.tcp_keepalive_intvl", 29),
    ("net.ipv4.tcp_keepalive_probes", 29),
    ("net.ipv4.tcp_rmem", 32),
    ("net.ipv4.tcp_wmem", 32),
];

const SELINUX_TYPES: [(&str, u32); 4] = [
    ("container_t", 0),
    ("container_init_t", 0),
    ("container_kvm_t", 0),
    ("container_engine_t", 31),
];

const RESTRICTED_VOLUMES: [&str; 9] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

const HANDLERS: [&str; 5] = [
    "/livenessProbe",
    "/readinessProbe",
    "/startupProbe",
    "/lifecycle/postStart",
    "/lifecycle/preStop",
];

struct Checks<'a> {
    pod: &'a Value,
    minor: u32,
    found: Vec<(&'static str, String)>,
}

/// Each rule that a pod or a template breaks: Kubernetes' name for it, and what to change.
pub(super) fn violations(standard: Standard, pod: &Value) -> Vec<(&'static str, String)> {
    let mut checks = Checks {
        pod,
        minor: standard.minor,
        found: Vec::new(),
    };
    if standard.level >= Level::Baseline {
        checks.host();
        checks.privileges();
        checks.profiles();
    }
    if standard.level == Level::Restricted {
        checks.restricted();
    }
    checks.found
}

pub(in crate::admission) fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    ["initContainers", "containers", "ephemeralContainers"]
        .into_iter()
        .flat_map(|list| items(&pod["spec"][list]))
}

impl Checks<'_> {
    fn host(&mut self) {
        let spec = &self.pod["spec"];
        let shared = ["hostNetwork", "hostPID", "hostIPC"]
            .into_iter()
            .filter(|field| spec[field] == true);
        self.note(
            "host namespaces",
            "must not be true",
            shared.map(str::to_owned),
        );
        self.volumes("hostPath volumes", "must not use hostPath", |volume| {
            volume["hostPath"].is_object()
        });
        self.containers(
            "host image",
            "must not use the image \"host\"",
            |container| container["image"] == "host",
        );
        self.containers("hostPort", "must not set ports[].hostPort", |container| {
            items(&container["ports"]).any(|port| port["hostPort"].as_i64().unwrap_or(0) != 0)
        });
        if self.minor >= 34 {
            self.containers(
                "probe or lifecycle host",
                "must not set host in probes and hooks",
                |container| {
                    let mut handlers = HANDLERS.iter().filter_map(|at| container.pointer(at));
                    handlers.any(|handler| {
                        is_set(&handler["httpGet"]["host"]) || is_set(&handler["tcpSocket"]["host"])
                    })
                },
            );
        }
    }

    fn privileges(&mut self) {
        self.contexts(
            "privileged",
            "must not set securityContext.privileged=true",
            |context| context["privileged"] == true,
        );
        let allowed = format!("may add only {}", CAPABILITIES.join(", "));
        self.contexts("non-default capabilities", &allowed, |context| {
            items(&context["capabilities"]["add"])
                .any(|added| CAPABILITIES.iter().all(|known| added != known))
        });
        self.contexts(
            "procMount",
            "must not set securityContext.procMount",
            |context| is_set(&context["procMount"]) && context["procMount"] != "Default",
        );
        self.contexts(
            "hostProcess",
            "must not set securityContext.windowsOptions.hostProcess=true",
            |context| context["windowsOptions"]["hostProcess"] == true,
        );
        let (minor, sysctls) = (
            self.minor,
            items(&self.pod["spec"]["securityContext"]["sysctls"]),
        );
        let forbidden = sysctls.filter(|sysctl| !is_listed(&SYSCTLS, minor, &sysctl["name"]));
        self.note(
            "forbidden sysctls",
            "must not be set",
            named("sysctl", forbidden),
        );
    }

    fn profiles(&mut self) {
        let minor = self.minor;
        let apparmor = "forbidden AppArmor profile";
        self.contexts(
            apparmor,
            "must not set securityContext.appArmorProfile.type to \"Unconfined\"",
            |context| context["appArmorProfile"]["type"] == "Unconfined",
        );
        self.annotations(apparmor, "container.apparmor.security.beta.kubernetes.io/");
        self.contexts(
            "seLinuxOptions",
            "may set only a level and a container type in securityContext.seLinuxOptions",
            |context| {
                let options = &context["seLinuxOptions"];
                is_set(&options["user"])
                    || is_set(&options["role"])
                    || (is_set(&options["type"])
                        && !is_listed(&SELINUX_TYPES, minor, &options["type"]))
            },
        );
        if minor >= 19 {
            self.contexts(
                "seccompProfile",
                "must not set securityContext.seccompProfile.type to \"Unconfined\"",
                |context| context["seccompProfile"]["type"] == "Unconfined",
            );
        } else {
            self.annotations("seccompProfile", "seccomp.security.alpha.kubernetes.io/");
        }
    }

    fn restricted(&mut self) {
        let shared = &self.pod["spec"]["securityContext"];
        let lacks = |container: &Value, field: &str| {
            shared[field].is_null() && container["securityContext"][field].is_null()
        };
        if self.minor >= 8 {
            self.containers(
                "allowPrivilegeEscalation != false",
                "must set securityContext.allowPrivilegeEscalation=false",
                |container| container["securityContext"]["allowPrivilegeEscalation"] != false,
            );
        }
        if self.minor >= 22 {
            let rule = "must set securityContext.capabilities.drop=[\"ALL\"] and add at most NET_BIND_SERVICE";
            self.containers("unrestricted capabilities", rule, |container| {
                let capabilities = &container["securityContext"]["capabilities"];
                items(&capabilities["drop"]).all(|dropped| dropped != "ALL")
                    || items(&capabilities["add"]).any(|added| added != "NET_BIND_SERVICE")
            });
        }
        let allowed = format!("must use one of {}", RESTRICTED_VOLUMES.join(", "));
        self.volumes("restricted volume types", &allowed, |volume| {
            RESTRICTED_VOLUMES
                .iter()
                .all(|source| volume[source].is_null())
        });
        let root = "runAsNonRoot != true";
        self.contexts(
            root,
            "must not set securityContext.runAsNonRoot=false",
            |context| context["runAsNonRoot"] == false,
        );
        self.containers(
            root,
            "or the pod must set securityContext.runAsNonRoot=true",
            |container| lacks(container, "runAsNonRoot"),
        );
        if self.minor >= 23 {
            self.contexts(
                "runAsUser=0",
                "must not set securityContext.runAsUser=0",
                |context| context["runAsUser"] == 0,
            );
        }
        if self.minor >= 19 {
            let rule = "or the pod must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"";
            self.containers("seccompProfile", rule, |container| {
                lacks(container, "seccompProfile")
            });
        }
    }

    fn containers(&mut self, reason: &'static str, rule: &str, breaks: impl Fn(&Value) -> bool) {
        self.note(
            reason,
            rule,
            named(
                "container",
                containers(self.pod).filter(|container| breaks(container)),
            ),
        );
    }

    /// Checks the security contexts of the pod and of its containers.
    fn contexts(&mut self, reason: &'static str, rule: &str, breaks: impl Fn(&Value) -> bool) {
        let pod = breaks(&self.pod["spec"]["securityContext"]).then(|| "pod".to_owned());
        let others = containers(self.pod).filter(|container| breaks(&container["securityContext"]));
        self.note(
            reason,
            rule,
            pod.into_iter().chain(named("container", others)),
        );
    }

    fn volumes(&mut self, reason: &'static str, rule: &str, breaks: impl Fn(&Value) -> bool) {
        let volumes = items(&self.pod["spec"]["volumes"]);
        self.note(
            reason,
            rule,
            named("volume", volumes.filter(|volume| breaks(volume))),
        );
    }

    /// Checks the annotations that chose a profile before there was a field for it.
    fn annotations(&mut self, reason: &'static str, domain: &str) {
        let annotations = self.pod["metadata"]["annotations"]
            .as_object()
            .into_iter()
            .flatten();
        let unconfined = annotations.filter(|(key, profile)| {
            let profile = profile.as_str().unwrap_or("");
            key.contains(domain)
                && !matches!(profile, "" | "runtime/default" | "docker/default")
                && !profile.starts_with("localhost/")
        });
        self.note(
            reason,
            "must be runtime/default or localhost/NAME",
            unconfined.map(|(key, _)| format!("annotation {key}")),
        );
    }

    fn note(&mut self, reason: &'static str, rule: &str, offenders: impl Iterator<Item = String>) {
        let offenders: Vec<_> = offenders.take(crate::limits::OFFENDERS_NAMED).collect();
        if !offenders.is_empty() {
            self.found
                .push((reason, format!("{} {rule}", offenders.join(", "))));
        }
    }
}

fn named<'a>(noun: &str, things: impl Iterator<Item = &'a Value>) -> impl Iterator<Item = String> {
    things.map(move |thing| format!("{noun} {}", thing["name"]))
}

fn is_set(text: &Value) -> bool {
    text.as_str().is_some_and(|text| !text.is_empty())
}

fn is_listed(list: &[(&str, u32)], minor: u32, name: &Value) -> bool {
    list.iter()
        .any(|(known, since)| name == known && minor >= *since)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn reasons(level: Level, minor: u32, spec: &Value) -> Vec<&'static str> {
        let found = violations(Standard { level, minor }, &json!({"spec": spec}));
        found.into_iter().map(|(reason, _)| reason).collect()
    }

    #[test]
    fn each_baseline_rule_refuses_what_it_names() {
        let context = |context: Value| json!({"initContainers": [{"securityContext": context}]});
        for (reason, spec) in [
            ("host namespaces", json!({"hostPID": true})),
            ("host image", json!({"containers": [{"image": "host"}]})),
            ("procMount", context(json!({"procMount": "Unmasked"}))),
            (
                "hostProcess",
                context(json!({"windowsOptions": {"hostProcess": true}})),
            ),
            (
                "seLinuxOptions",
                context(json!({"seLinuxOptions": {"type": "spc_t"}})),
            ),
            (
                "seccompProfile",
                context(json!({"seccompProfile": {"type": "Unconfined"}})),
            ),
            (
                "forbidden AppArmor profile",
                context(json!({"appArmorProfile": {"type": "Unconfined"}})),
            ),
        ] {
            assert_eq!(reasons(Level::Baseline, 36, &spec), [reason]);
            assert!(reasons(Level::Privileged, 36, &spec).is_empty());
        }
    }

    #[test]
    fn versions_allow_and_forbid_what_their_release_did() {
        let spec = json!({
            "securityContext": {"sysctls": [{"name": "net.ipv4.tcp_rmem"}]},
            "containers": [{"livenessProbe": {"tcpSocket": {"host": "example.com"}}}],
        });
        assert_eq!(reasons(Level::Baseline, 31, &spec), ["forbidden sysctls"]);
        assert!(reasons(Level::Baseline, 32, &spec).is_empty());
        assert_eq!(
            reasons(Level::Baseline, 34, &spec),
            ["probe or lifecycle host"]
        );
    }
}
