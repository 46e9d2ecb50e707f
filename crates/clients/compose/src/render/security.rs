//! Users, rights, limits and namespaces of the kernel.

use super::{Draft, Renderer, deduplicate, keys::unenforced, push};
use crate::node::{Node, Result};
use crate::units::label;
use k8s_openapi::api::core::v1::{
    AppArmorProfile, Capabilities, SeccompProfile, SecurityContext, Sysctl,
};
use pontoon_types::internal::container_options::{
    self, ALLOW_SYSCTLS, GROUPS, KEEP_WRITABLE_LAYER, PIDS_COUNT, PIDS_LIMIT, ULIMITS,
};
use serde_json::json;

impl Renderer<'_> {
    pub(super) fn security(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let service = draft.service;
        let mut context = SecurityContext::default();
        if service.flag("privileged")? {
            context.privileged = Some(true);
        } else {
            context.seccomp_profile = Some(seccomp("RuntimeDefault"));
        }
        if service.flag("read_only")? {
            context.read_only_root_filesystem = Some(true);
        } else {
            draft.annotations[KEEP_WRITABLE_LAYER] = json!("true");
        }
        let (add, drop) = (
            capabilities(service, "cap_add")?,
            capabilities(service, "cap_drop")?,
        );
        if add.is_some() || drop.is_some() {
            context.capabilities = Some(Capabilities { add, drop });
        }
        for option in service.items("security_opt") {
            self.security_option(option, &mut context)?;
        }
        user(draft, &mut context)?;
        draft.container.security_context = Some(context);
        groups(draft)?;
        sysctls(draft)?;
        ulimits(draft)?;
        pids_limit(draft)?;
        self.isolation(draft)
    }

    fn security_option(&mut self, option: &Node, context: &mut SecurityContext) -> Result<()> {
        let text = option.text()?;
        match text.split_once([':', '=']).unwrap_or((text, "true")) {
            ("no-new-privileges", "true") if context.privileged.is_none() => {
                context.allow_privilege_escalation = Some(false)
            }
            ("no-new-privileges", "false") | ("label", "disable") => {}
            ("seccomp", "unconfined") => context.seccomp_profile = Some(seccomp("Unconfined")),
            ("apparmor", name) => context.app_armor_profile = Some(app_armor(name)),
            ("systempaths", "unconfined") => {
                self.warn(option, format!("security_opt {text} is ignored"))
            }
            _ => return unenforced(option, &format!("security_opt {text}")),
        }
        Ok(())
    }

    fn isolation(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let service = draft.service;
        for (key, field) in [
            ("pid", &mut draft.pod.host_pid),
            ("ipc", &mut draft.pod.host_ipc),
        ] {
            match service.word(key)? {
                "" | "private" | "shareable" => {}
                "host" => *field = Some(true),
                other => self.warn(
                    service.need(key)?,
                    format!("{key}: {other} is ignored; each service has its own"),
                ),
            }
        }
        if service.flag("init")? && service.word("pid")? != "host" {
            draft.pod.share_process_namespace = Some(true);
        }
        if !matches!(service.word("userns_mode")?, "" | "host") {
            return unenforced(service.need("userns_mode")?, "userns_mode");
        }
        let runtime = service.word("runtime")?;
        if !matches!(runtime, "" | "runc") {
            draft.pod.runtime_class_name = Some(label(runtime));
        }
        // The cluster makes the classes of its own runtimes.
        if !matches!(runtime, "" | "runc" | "process" | "containerd" | "docker") {
            self.warn(
                service.need("runtime")?,
                format!("runtime needs a RuntimeClass named {}", label(runtime)),
            );
        }
        Ok(())
    }
}

fn seccomp(kind: &str) -> SeccompProfile {
    SeccompProfile {
        type_: kind.to_owned(),
        localhost_profile: None,
    }
}

fn app_armor(name: &str) -> AppArmorProfile {
    let (kind, localhost_profile) = match name {
        "unconfined" => ("Unconfined", None),
        "docker-default" => ("RuntimeDefault", None),
        _ => ("Localhost", Some(name.to_owned())),
    };
    AppArmorProfile {
        type_: kind.to_owned(),
        localhost_profile,
    }
}

fn capabilities(service: &Node, key: &str) -> Result<Option<Vec<String>>> {
    let mut names = None;
    for name in service.words(key)? {
        let name = name.to_uppercase();
        push(&mut names, name.trim_start_matches("CAP_").to_owned());
    }
    deduplicate(&mut names);
    Ok(names)
}

fn groups(draft: &mut Draft<'_>) -> Result<()> {
    let (mut ids, mut names) = (None, Vec::new());
    for group in draft.service.items("group_add") {
        let text = group.text()?;
        match id(text) {
            Some(id) => push(&mut ids, i64::from(id)),
            None => names.push(container_options::group(text).map_err(|why| group.at.says(why))?),
        }
    }
    deduplicate(&mut ids);
    if ids.is_some() {
        let context = draft.pod.security_context.get_or_insert_default();
        context.supplemental_groups = ids;
    }
    if !names.is_empty() {
        draft.annotations[GROUPS] = json!(names.join(","));
    }
    Ok(())
}

/// Docker permits those of the network and ipc namespaces, unless the container has the node's.
fn sysctls(draft: &mut Draft<'_>) -> Result<()> {
    const OF_IPC: [&str; 4] = ["kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue."];
    let service = draft.service;
    for (name, value) in service.entries("sysctls") {
        let (name, text) = (name.trim(), value.text()?.trim());
        let dotted = name.replace('/', ".");
        let is_own = if dotted.starts_with("net.") {
            service.word("network_mode")? != "host"
        } else {
            OF_IPC.iter().any(|it| dotted.starts_with(it)) && service.word("ipc")? != "host"
        };
        if !is_own {
            return value.refuse(format!(
                "sysctls: {name} cannot be set for this service alone; set it on the node"
            ));
        }
        let context = draft.pod.security_context.get_or_insert_default();
        let (name, value) = (name.to_owned(), text.to_owned());
        push(&mut context.sysctls, Sysctl { name, value });
        draft.annotations[ALLOW_SYSCTLS] = json!("true");
    }
    Ok(())
}

fn ulimits(draft: &mut Draft<'_>) -> Result<()> {
    let Some(section) = draft.service.get("ulimits") else {
        return Ok(());
    };
    let mut items = Vec::new();
    for (name, limit) in section.map()? {
        let item = match limit.scalar() {
            Some(both) => format!("{name}={both}"),
            None => format!(
                "{name}={}:{}",
                limit.need("soft")?.text()?,
                limit.need("hard")?.text()?
            ),
        };
        container_options::ulimit(&item).map_err(|why| limit.at.says(why))?;
        items.push(item);
    }
    if !items.is_empty() {
        draft.annotations[ULIMITS] = json!(items.join(","));
    }
    Ok(())
}

fn pids_limit(draft: &mut Draft<'_>) -> Result<()> {
    let service = draft.service;
    if let Some(limit) = service
        .get("deploy.resources.limits.pids")
        .or(service.get("pids_limit"))
        && let Ok(most @ 1..) = u64::try_from(limit.number::<i64>()?)
    {
        draft.annotations[PIDS_LIMIT] = json!(most.min(PIDS_COUNT).to_string());
    }
    Ok(())
}

fn id(name: &str) -> Option<u32> {
    if matches!(name, "root" | "") {
        Some(0)
    } else {
        name.parse().ok()
    }
}

fn user(draft: &mut Draft<'_>, context: &mut SecurityContext) -> Result<()> {
    let written = draft.service.word("user")?;
    let (user, group) = written.split_once(':').unwrap_or((written, ""));
    // With a group, Docker leaves out the user's memberships in /etc/group.
    if !group.is_empty() {
        let of_pod = draft.pod.security_context.get_or_insert_default();
        of_pod.supplemental_groups_policy = Some("Strict".into());
    }
    match (id(user), id(group)) {
        _ if user.is_empty() && group.is_empty() => {}
        (Some(uid), Some(gid)) => {
            context.run_as_user = Some(uid.into());
            context.run_as_group = (!group.is_empty()).then_some(gid.into());
        }
        (uid, _) => {
            draft.annotations["pontoon/user"] = json!(written);
            // The level `restricted` needs this beside the other two. For any other service it
            // would only forbid `exec --user root`.
            let mut dropped = context
                .capabilities
                .iter()
                .flat_map(|it| &it.drop)
                .flatten();
            if dropped.any(|it| it == "ALL") && context.allow_privilege_escalation == Some(false) {
                context.run_as_non_root = Some(uid != Some(0));
            }
        }
    }
    Ok(())
}
