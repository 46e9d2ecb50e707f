//! The Pod Security Standards, with the versions of Kubernetes that changed them
//! (`k8s.io/pod-security-admission/policy`).
//!
//! Two rules differ. `image: host` shows the node's files, so it counts as a host path. And a pod
//! gets no relief for `os.name: windows` or `hostUsers: false`, because neither confines it here.
//! The rule about ulimits is Pontoon's own, as is their annotation.

use super::{Level, Standard};
use crate::admission::pod_view::{ContainerView, PodView};
use k8s_openapi::api::core::v1::{SELinuxOptions, SecurityContext, Volume};
use pontoon_types::internal::container_options::{ULIMITS, ulimit};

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

/// Linux's defaults. More stands in for a capability that `baseline` forbids.
const ULIMIT_CEILINGS: [(&str, u64); 4] = [
    ("memlock", 8 << 20),
    ("msgqueue", 819_200),
    ("nice", 0),
    ("rtprio", 0),
];

const SELINUX_TYPES: [(&str, u32); 4] = [
    ("container_t", 0),
    ("container_init_t", 0),
    ("container_kvm_t", 0),
    ("container_engine_t", 31),
];

type HasSource = fn(&Volume) -> bool;

const RESTRICTED_VOLUMES: [(&str, HasSource); 9] = [
    ("configMap", |it| it.config_map.is_some()),
    ("csi", |it| it.csi.is_some()),
    ("downwardAPI", |it| it.downward_api.is_some()),
    ("emptyDir", |it| it.empty_dir.is_some()),
    ("ephemeral", |it| it.ephemeral.is_some()),
    ("image", |it| it.image.is_some()),
    ("persistentVolumeClaim", |it| {
        it.persistent_volume_claim.is_some()
    }),
    ("projected", |it| it.projected.is_some()),
    ("secret", |it| it.secret.is_some()),
];

struct Checks<'a> {
    pod: PodView<'a>,
    /// The security context of the pod, in the type that containers have.
    shared: SecurityContext,
    minor: u32,
    found: Vec<(&'static str, String)>,
}

/// Each rule that a pod or a template breaks: Kubernetes' name for it, and what to change.
pub(super) fn violations(standard: Standard, pod: PodView<'_>) -> Vec<(&'static str, String)> {
    let mut checks = Checks {
        pod,
        shared: shared_context(pod).unwrap_or_default(),
        minor: standard.minor,
        found: Vec::new(),
    };
    if standard.level >= Level::Baseline {
        checks.host();
        checks.privileges();
        checks.profiles();
        checks.ulimits();
    }
    if standard.level == Level::Restricted {
        checks.restricted();
    }
    checks.found
}

fn shared_context(pod: PodView<'_>) -> Option<SecurityContext> {
    let context = pod.spec.security_context.as_ref()?;
    Some(SecurityContext {
        app_armor_profile: context.app_armor_profile.clone(),
        run_as_non_root: context.run_as_non_root,
        run_as_user: context.run_as_user,
        se_linux_options: context.se_linux_options.clone(),
        seccomp_profile: context.seccomp_profile.clone(),
        windows_options: context.windows_options.clone(),
        ..SecurityContext::default()
    })
}

impl Checks<'_> {
    fn host(&mut self) {
        let spec = self.pod.spec;
        let shared = [
            ("hostNetwork", spec.host_network),
            ("hostPID", spec.host_pid),
            ("hostIPC", spec.host_ipc),
        ];
        let shared = shared.into_iter().filter(|(_, flag)| *flag == Some(true));
        self.note(
            "host namespaces",
            "must not be true",
            shared.map(|(field, _)| field.to_owned()),
        );
        self.volumes("hostPath volumes", "must not use hostPath", |volume| {
            volume.host_path.is_some()
        });
        self.containers(
            "host image",
            "must not use the image \"host\"",
            |container| container.image == Some("host"),
        );
        self.containers("hostPort", "must not set ports[].hostPort", |container| {
            container
                .ports
                .iter()
                .any(|port| port.host_port.unwrap_or(0) != 0)
        });
        if self.minor >= 34 {
            self.containers(
                "probe or lifecycle host",
                "must not set host in probes and hooks",
                names_a_host,
            );
        }
    }

    fn privileges(&mut self) {
        self.contexts(
            "privileged",
            "must not set securityContext.privileged=true",
            |context| context.privileged == Some(true),
        );
        let allowed = format!("may add only {}", CAPABILITIES.join(", "));
        self.contexts("non-default capabilities", &allowed, |context| {
            added(context).any(|it| !CAPABILITIES.contains(&it))
        });
        self.contexts(
            "procMount",
            "must not set securityContext.procMount",
            |context| non_empty(&context.proc_mount).is_some_and(|it| it != "Default"),
        );
        self.contexts(
            "hostProcess",
            "must not set securityContext.windowsOptions.hostProcess=true",
            |context| {
                context
                    .windows_options
                    .as_ref()
                    .and_then(|it| it.host_process)
                    == Some(true)
            },
        );
        let (minor, context) = (self.minor, &self.pod.spec.security_context);
        let sysctls = context
            .iter()
            .flat_map(|it| &it.sysctls)
            .flatten()
            .map(|it| it.name.as_str());
        let forbidden = sysctls.filter(|name| !is_listed(&SYSCTLS, minor, name));
        self.note(
            "forbidden sysctls",
            "must not be set",
            named("sysctl", forbidden),
        );
    }

    fn ulimits(&mut self) {
        let text = self.pod.annotations().and_then(|all| all.get(ULIMITS));
        let items = text.into_iter().flat_map(|it| it.split(','));
        let raised = items.filter_map(|item| {
            let (name, limit) = ulimit(item.trim()).ok()?;
            let (_, most) = ULIMIT_CEILINGS.iter().find(|it| it.0 == name)?;
            (limit.hard > *most).then(|| format!("{name} above {most}"))
        });
        self.note("forbidden ulimits", "must not be set", raised);
    }

    fn profiles(&mut self) {
        let minor = self.minor;
        let apparmor = "forbidden AppArmor profile";
        self.contexts(
            apparmor,
            "must not set securityContext.appArmorProfile.type to \"Unconfined\"",
            |context| {
                context
                    .app_armor_profile
                    .as_ref()
                    .is_some_and(|it| it.type_ == "Unconfined")
            },
        );
        self.annotations(apparmor, "container.apparmor.security.beta.kubernetes.io/");
        self.contexts(
            "seLinuxOptions",
            "may set only a level and a container type in securityContext.seLinuxOptions",
            |context| {
                context
                    .se_linux_options
                    .as_ref()
                    .is_some_and(|it| breaks_selinux(it, minor))
            },
        );
        if minor >= 19 {
            self.contexts(
                "seccompProfile",
                "must not set securityContext.seccompProfile.type to \"Unconfined\"",
                |context| {
                    context
                        .seccomp_profile
                        .as_ref()
                        .is_some_and(|it| it.type_ == "Unconfined")
                },
            );
        } else {
            self.annotations("seccompProfile", "seccomp.security.alpha.kubernetes.io/");
        }
    }

    fn restricted(&mut self) {
        if self.minor >= 8 {
            self.containers(
                "allowPrivilegeEscalation != false",
                "must set securityContext.allowPrivilegeEscalation=false",
                |container| {
                    container
                        .security_context
                        .and_then(|it| it.allow_privilege_escalation)
                        != Some(false)
                },
            );
        }
        if self.minor >= 22 {
            let rule = "must set securityContext.capabilities.drop=[\"ALL\"] and add at most NET_BIND_SERVICE";
            self.containers("unrestricted capabilities", rule, |container| {
                container.security_context.is_none_or(|context| {
                    let mut dropped = context
                        .capabilities
                        .iter()
                        .flat_map(|it| &it.drop)
                        .flatten();
                    dropped.all(|it| it != "ALL")
                        || added(context).any(|it| it != "NET_BIND_SERVICE")
                })
            });
        }
        let allowed = format!(
            "must use one of {}",
            RESTRICTED_VOLUMES.map(|(name, _)| name).join(", ")
        );
        self.volumes("restricted volume types", &allowed, |volume| {
            RESTRICTED_VOLUMES.iter().all(|(_, has)| !has(volume))
        });
        let root = "runAsNonRoot != true";
        self.contexts(
            root,
            "must not set securityContext.runAsNonRoot=false",
            |context| context.run_as_non_root == Some(false),
        );
        self.required(
            root,
            "or the pod must set securityContext.runAsNonRoot=true",
            |context| context.run_as_non_root.is_some(),
        );
        if self.minor >= 23 {
            self.contexts(
                "runAsUser=0",
                "must not set securityContext.runAsUser=0",
                |context| context.run_as_user == Some(0),
            );
        }
        if self.minor >= 19 {
            let rule = "or the pod must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"";
            self.required("seccompProfile", rule, |context| {
                context.seccomp_profile.is_some()
            });
        }
    }

    fn containers(
        &mut self,
        reason: &'static str,
        rule: &str,
        breaks: impl Fn(&ContainerView<'_>) -> bool,
    ) {
        let names = self.pod.containers().filter(breaks).map(|it| it.name);
        self.note(reason, rule, named("container", names));
    }

    /// Checks the security contexts of the pod and of its containers.
    fn contexts(
        &mut self,
        reason: &'static str,
        rule: &str,
        breaks: impl Fn(&SecurityContext) -> bool,
    ) {
        let pod = breaks(&self.shared).then(|| "pod".to_owned());
        let others = self
            .pod
            .containers()
            .filter(|it| it.security_context.is_some_and(&breaks));
        let others = named("container", others.map(|it| it.name));
        self.note(reason, rule, pod.into_iter().chain(others));
    }

    /// Checks a field that the pod or else each container must set.
    fn required(
        &mut self,
        reason: &'static str,
        rule: &str,
        has: impl Fn(&SecurityContext) -> bool,
    ) {
        if !has(&self.shared) {
            self.containers(reason, rule, |it| !it.security_context.is_some_and(&has));
        }
    }

    fn volumes(&mut self, reason: &'static str, rule: &str, breaks: impl Fn(&Volume) -> bool) {
        let volumes = self.pod.spec.volumes.iter().flatten();
        let names = volumes.filter(|it| breaks(it)).map(|it| it.name.as_str());
        self.note(reason, rule, named("volume", names));
    }

    /// Checks the annotations that chose a profile before there was a field for it.
    fn annotations(&mut self, reason: &'static str, domain: &str) {
        let annotations = self.pod.annotations().into_iter().flatten();
        let unconfined = annotations.filter(|(key, profile)| {
            let profile = profile.as_str();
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

fn named<'a>(noun: &str, names: impl Iterator<Item = &'a str>) -> impl Iterator<Item = String> {
    names.map(move |name| format!("{noun} {name:?}"))
}

fn names_a_host(container: &ContainerView<'_>) -> bool {
    let probes = container.probes.into_iter().flatten();
    let hooks = container
        .lifecycle
        .into_iter()
        .flat_map(|it| [&it.post_start, &it.pre_stop])
        .flatten();
    let mut handlers = probes
        .map(|it| (&it.http_get, &it.tcp_socket))
        .chain(hooks.map(|it| (&it.http_get, &it.tcp_socket)));
    handlers.any(|(http, tcp)| {
        http.as_ref().and_then(|it| non_empty(&it.host)).is_some()
            || tcp.as_ref().and_then(|it| non_empty(&it.host)).is_some()
    })
}

fn breaks_selinux(options: &SELinuxOptions, minor: u32) -> bool {
    non_empty(&options.user).is_some()
        || non_empty(&options.role).is_some()
        || non_empty(&options.type_).is_some_and(|it| !is_listed(&SELINUX_TYPES, minor, it))
}

/// The capabilities that a context adds.
fn added(context: &SecurityContext) -> impl Iterator<Item = &str> {
    let lists = context.capabilities.iter().flat_map(|it| &it.add);
    lists.flatten().map(String::as_str)
}

fn non_empty(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.is_empty())
}

fn is_listed(list: &[(&str, u32)], minor: u32, name: &str) -> bool {
    list.iter()
        .any(|(known, since)| name == *known && minor >= *since)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, json};

    fn reasons(level: Level, minor: u32, spec: &Value) -> Vec<&'static str> {
        let template = pontoon_api::decode::typed(&json!({"spec": spec})).unwrap();
        let found = violations(
            Standard { level, minor },
            PodView::of_template(&template).unwrap(),
        );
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
    fn the_pod_and_every_sort_of_container_are_held_to_the_restricted_rules() {
        let shared = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
        let own = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        for list in ["initContainers", "containers", "ephemeralContainers"] {
            let found = |spec: &Value| reasons(Level::Restricted, 36, spec);
            assert_eq!(found(&json!({list: [{}]})).len(), 4);
            let good = json!({"securityContext": shared, list: [{"securityContext": own}]});
            assert!(found(&good).is_empty());
            for (field, value) in [
                ("runAsUser", json!(0)),
                ("runAsNonRoot", json!(false)),
                ("seccompProfile", json!({"type": "Unconfined"})),
                ("appArmorProfile", json!({"type": "Unconfined"})),
                ("seLinuxOptions", json!({"user": "u"})),
                ("windowsOptions", json!({"hostProcess": true})),
            ] {
                let (mut pod, mut container) = (good.clone(), good.clone());
                pod["securityContext"][field] = value.clone();
                container[list][0]["securityContext"][field] = value;
                assert_eq!(found(&pod).len(), 1, "{field}");
                assert_eq!(found(&pod), found(&container));
            }
        }
    }

    #[test]
    fn baseline_forbids_ulimits_that_stand_in_for_capabilities() {
        for (ulimits, count) in [
            ("nofile=65536,nice=0", 0),
            ("core=0, rtprio=0:9", 1),
            ("memlock=-1", 1),
        ] {
            let pod = json!({"metadata": {"annotations": {ULIMITS: ulimits}}, "spec": {}});
            let template = pontoon_api::decode::typed(&pod).unwrap();
            let standard = Standard {
                level: Level::Baseline,
                minor: 36,
            };
            let found = violations(standard, PodView::of_template(&template).unwrap());
            assert_eq!(found.len(), count, "{ulimits}");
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
