//! What a pod of a rehearsal must not have: anything that leads out of its scratch namespace.
//!
//! The leader confines templates, so that it can report the changes. Admission confines each pod
//! again, after webhooks have had their say.

use crate::json::items;
use k8s_openapi::api::core::v1::Namespace;
use pontoon_api::Resource as _;
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub use pontoon_types::internal::scratch::{ORIGINAL, is_scratch, scratch_name};

/// The sources of volumes that a pod keeps, beside restored PVCs.
const SOURCES: [&str; 6] = [
    "configMap",
    "downwardAPI",
    "emptyDir",
    "image",
    "projected",
    "secret",
];

/// Those of Pod Security's baseline, and two that reach no further than the pod.
const CAPABILITIES: [&str; 15] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "IPC_LOCK",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// The node makes their connections, so no policy stops one to another `host`.
const HANDLERS: [&str; 5] = [
    "/livenessProbe",
    "/readinessProbe",
    "/startupProbe",
    "/lifecycle/postStart",
    "/lifecycle/preStop",
];

/// What [`confine`] has changed and found.
#[derive(Debug, Default)]
pub struct Changes {
    /// The volumes that have become empty directories, and may have had the pod's data.
    pub emptied: BTreeSet<String>,
    /// Rights, devices and mounts.
    pub removed: BTreeSet<String>,
    /// Such a container has the files of its node all the same.
    pub has_host_image: bool,
}

/// Whether the cluster has a scratch namespace.
#[must_use]
pub fn any_exists(view: &View) -> bool {
    struct Exists(bool);
    let known = view.derived(&[Namespace::RESOURCE], |view, _| {
        let mut all = view.of::<Namespace>().list(None);
        Exists(all.any(|it| is_scratch(&it.key().name)))
    });
    known.0
}

/// Confines the spec of a pod. It keeps only the PVCs that `is_restored`.
pub fn confine(spec: &mut Value, is_restored: &dyn Fn(&str) -> bool) -> Changes {
    let mut changes = Changes::default();
    if !spec.is_object() {
        return changes;
    }
    for member in ["hostNetwork", "hostPID", "hostIPC", "resourceClaims"] {
        changes.remove(spec, "", member);
    }
    changes.remove(spec, "/dnsConfig", "nameservers");
    spec["dnsPolicy"] = "ClusterFirst".into();
    spec["terminationGracePeriodSeconds"] = 1.into();
    let mut replaced = Vec::new();
    for volume in list(spec, "/volumes") {
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
        if !claim.is_some_and(is_restored) && SOURCES.iter().all(|it| volume[*it].is_null()) {
            let empty = json!({"name": volume["name"], "emptyDir": {}});
            replaced.push(std::mem::replace(volume, empty));
        }
    }
    for pointer in ["/initContainers", "/containers"] {
        for container in list(spec, pointer) {
            changes.confine_mounts(container, &replaced);
            changes.confine_rights(container);
        }
    }
    changes
}

/// Takes a member from the object at a JSON pointer.
pub fn take(value: &mut Value, pointer: &str, member: &str) -> Option<Value> {
    value.pointer_mut(pointer)?.as_object_mut()?.remove(member)
}

/// Keeps some members of the object at a JSON pointer.
pub fn retain(value: &mut Value, pointer: &str, mut stays: impl FnMut(&str) -> bool) {
    if let Some(Value::Object(members)) = value.pointer_mut(pointer) {
        members.retain(|name, _| stays(name));
    }
}

/// The items of the list at a JSON pointer.
pub fn list<'a>(value: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    match value.pointer_mut(pointer) {
        Some(Value::Array(items)) => items,
        _ => &mut [],
    }
}

impl Changes {
    fn remove(&mut self, value: &mut Value, pointer: &str, member: &str) {
        if take(value, pointer, member).is_some_and(|it| it != false && !it.is_null()) {
            self.removed.insert(member.to_owned());
        }
    }

    fn confine_mounts(&mut self, container: &mut Value, replaced: &[Value]) {
        let is_host = container["image"] == "host";
        self.has_host_image |= is_host;
        let Some(Value::Array(mounts)) = container.get_mut("volumeMounts") else {
            return;
        };
        mounts.retain_mut(|mount| {
            take(mount, "", "mountPropagation");
            let Some(volume) = replaced.iter().find(|it| it["name"] == mount["name"]) else {
                return true;
            };
            let (name, path) = (volume["name"].as_str().unwrap_or(""), &volume["hostPath"]);
            // A directory cannot be mounted over a file, such as /etc/localtime.
            let may_be_file = match path["type"].as_str().unwrap_or("") {
                "" => path.is_object() && mount["readOnly"] == true,
                kind => !kind.starts_with("Directory"),
            };
            if may_be_file && !is_host {
                self.removed.insert(format!("volume {name}"));
                return false;
            }
            if volume["ephemeral"].is_null() {
                self.emptied.insert(name.to_owned());
            }
            true
        });
    }

    fn confine_rights(&mut self, container: &mut Value) {
        self.remove(container, "/securityContext", "privileged");
        self.remove(container, "", "volumeDevices");
        take(container, "/securityContext", "procMount");
        take(container, "/resources", "claims");
        for port in list(container, "/ports") {
            self.remove(port, "", "hostPort");
            take(port, "", "hostIP");
        }
        for handler in HANDLERS {
            for action in ["httpGet", "tcpSocket"] {
                take(container, &format!("{handler}/{action}"), "host");
            }
        }
        let mut keep_if = |stays: bool, name: &str| {
            self.removed.extend((!stays).then(|| name.to_owned()));
            stays
        };
        for pointer in ["/resources/requests", "/resources/limits"] {
            // The names of devices have a domain.
            retain(container, pointer, |name| {
                keep_if(!name.contains('/'), name)
            });
        }
        if let Some(added) = container.pointer_mut("/securityContext/capabilities/add") {
            let names = items(added).filter_map(Value::as_str);
            let kept = names
                .filter(|it| keep_if(CAPABILITIES.contains(&it.trim_start_matches("CAP_")), it));
            *added = kept.collect();
        }
    }
}
