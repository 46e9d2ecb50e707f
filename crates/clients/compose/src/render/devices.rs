//! `devices`. The node looks them up, because only it knows a device from a directory of them.

use super::{Draft, Renderer, push, volumes::host_volume};
use crate::Entry;
use crate::node::{Node, Result};
use pontoon_types::internal::container_options::{DEVICES, device};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::Path;

/// Devices that stand for no hardware, and so tie a service to no node.
const VIRTUAL: [&str; 6] = [
    "/dev/fuse",
    "/dev/kmsg",
    "/dev/net/tun",
    "/dev/null",
    "/dev/urandom",
    "/dev/zero",
];

impl Renderer<'_> {
    pub(super) fn devices(&mut self, draft: &mut Draft<'_>) -> Result<()> {
        let mut by_target = BTreeMap::new();
        for node in draft.service.items("devices") {
            let text = short_form(node)?;
            if !text.starts_with('/') && text.contains('=') {
                self.warn(
                    node,
                    format!("the CDI device {text} is ignored; it needs a device plugin"),
                );
                continue;
            }
            let mapping = device(&text).map_err(|why| node.at.says(why))?;
            // A privileged container has whichever devices the node has.
            let is_implied =
                mapping.source == mapping.target && draft.service.flag("privileged")?;
            self.place_at_device(draft, node, &mapping.source, is_implied);
            if is_implied {
                continue;
            }
            by_target.insert(mapping.target, text);
        }
        if !by_target.is_empty() {
            draft.annotations[DEVICES] = json!(Vec::from_iter(by_target.into_values()).join(","));
            // No container mounts it. It shows admission that the pod reaches into the node.
            let volume = host_volume("pontoon-devices", "/dev", "Directory");
            push(&mut draft.pod.volumes, volume);
        }
        Ok(())
    }

    fn place_at_device(
        &mut self,
        draft: &mut Draft<'_>,
        node: &Node,
        path: &str,
        is_implied: bool,
    ) {
        let target = self.target;
        if !VIRTUAL.contains(&path) && draft.node().is_none() && !draft.is_global() {
            // Constraints may name the machine by a label.
            let is_placed = draft.service.get("deploy.placement.constraints").is_some();
            match target.local_node.as_ref().or(target.only_node.as_ref()) {
                _ if is_placed => return,
                Some(name) => draft.pin(name),
                None => self.warn(node, format!("say which node has {path}, with deploy.placement.constraints: [node.hostname == NAME]")),
            }
        }
        let local = target.local_node.as_deref();
        if local.is_some_and(|local| draft.node().is_none_or(|it| it == local))
            && matches!(self.machine.entry(Path::new(path)), Ok(Entry::Missing))
        {
            let effect = if is_implied {
                "starts without"
            } else {
                "waits for"
            };
            self.warn(
                node,
                format!("the device {path} does not exist; the service {effect} it"),
            );
        }
    }
}

fn short_form(node: &Node) -> Result<String> {
    if let Some(text) = node.scalar() {
        return Ok(text.to_owned());
    }
    let source = node.need("source")?.text()?;
    let target = node.get("target").map_or(Ok(source), Node::text)?;
    let access = node.get("permissions").map_or(Ok("rwm"), Node::text)?;
    Ok(format!("{source}:{target}:{access}"))
}
