//! Users, rights and namespaces of the kernel.

use super::{Draft, Renderer, deduplicate, keys::unenforced, push};
use crate::node::{Node, Result};
use crate::units::label;
use serde_json::{Value, json};

impl Renderer<'_> {
    pub(super) fn security(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let service = draft.service;
        let mut context = if service.flag("privileged")? {
            json!({"privileged": true})
        } else {
            json!({"seccompProfile": {"type": "RuntimeDefault"}})
        };
        if service.flag("read_only")? {
            context["readOnlyRootFilesystem"] = json!(true);
        }
        for (key, field) in [("cap_add", "add"), ("cap_drop", "drop")] {
            for name in service.words(key)? {
                push(
                    &mut context["capabilities"][field],
                    json!(name.to_uppercase().trim_start_matches("CAP_")),
                );
            }
        }
        deduplicate(&mut context, "/capabilities/add");
        deduplicate(&mut context, "/capabilities/drop");
        for option in service.items("security_opt") {
            self.security_option(option, &mut context)?;
        }
        user(draft, &mut context)?;
        draft.container["securityContext"] = context;
        for group in service.items("group_add") {
            match id(group.text()?) {
                Some(id) => push(
                    &mut draft.pod["securityContext"]["supplementalGroups"],
                    json!(id),
                ),
                None => self.warn(group, "group_add ignores a name; give the group's number"),
            }
        }
        deduplicate(&mut draft.pod, "/securityContext/supplementalGroups");
        for (name, value) in service.entries("sysctls") {
            push(
                &mut draft.pod["securityContext"]["sysctls"],
                json!({"name": name, "value": value.text()?}),
            );
            self.warn(value, format!("sysctls: unless Kubernetes calls it safe, the node needs --allowed-unsafe-sysctls {name}"));
        }
        self.isolation(draft)
    }

    fn security_option(&mut self, option: &Node, context: &mut Value) -> Result<()> {
        let text = option.text()?;
        match text.split_once([':', '=']).unwrap_or((text, "true")) {
            ("no-new-privileges", "true") if context.get("privileged").is_none() => {
                context["allowPrivilegeEscalation"] = json!(false)
            }
            ("no-new-privileges", "false") | ("label", "disable") => {}
            ("seccomp", "unconfined") => context["seccompProfile"] = json!({"type": "Unconfined"}),
            ("apparmor", "unconfined") => {
                context["appArmorProfile"] = json!({"type": "Unconfined"})
            }
            ("apparmor", "docker-default") => {
                context["appArmorProfile"] = json!({"type": "RuntimeDefault"})
            }
            ("apparmor", name) => {
                context["appArmorProfile"] = json!({"type": "Localhost", "localhostProfile": name})
            }
            ("systempaths", "unconfined") => {
                self.warn(option, format!("security_opt {text} is ignored"))
            }
            _ => return unenforced(option, &format!("security_opt {text}")),
        }
        Ok(())
    }

    fn isolation(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let service = draft.service;
        for (key, field) in [("pid", "hostPID"), ("ipc", "hostIPC")] {
            match service.word(key)? {
                "" | "private" | "shareable" => {}
                "host" => draft.pod[field] = json!(true),
                other => self.warn(
                    service.need(key)?,
                    format!("{key}: {other} is ignored; each service has its own"),
                ),
            }
        }
        if service.flag("init")? && service.word("pid")? != "host" {
            draft.pod["shareProcessNamespace"] = json!(true);
        }
        if !matches!(service.word("userns_mode")?, "" | "host") {
            return unenforced(service.need("userns_mode")?, "userns_mode");
        }
        let runtime = service.word("runtime")?;
        if !matches!(runtime, "" | "runc") {
            draft.pod["runtimeClassName"] = json!(label(runtime));
            self.warn(
                service.need("runtime")?,
                format!("runtime needs a RuntimeClass named {}", label(runtime)),
            );
        }
        Ok(())
    }
}

fn id(name: &str) -> Option<u32> {
    if matches!(name, "root" | "") {
        Some(0)
    } else {
        name.parse().ok()
    }
}

fn user(draft: &mut Draft<'_>, context: &mut Value) -> Result<()> {
    let written = draft.service.word("user")?;
    let (user, group) = written.split_once(':').unwrap_or((written, ""));
    match (id(user), id(group)) {
        _ if user.is_empty() && group.is_empty() => {}
        (Some(uid), Some(gid)) => {
            context["runAsUser"] = json!(uid);
            if !group.is_empty() {
                context["runAsGroup"] = json!(gid);
            }
        }
        (uid, _) => {
            draft.annotations["pontoon/user"] = json!(written);
            // A node that does not know the annotation must not fall back to root.
            context["runAsNonRoot"] = json!(uid != Some(0));
        }
    }
    Ok(())
}
