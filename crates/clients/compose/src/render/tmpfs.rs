//! Mounts in memory. Each is an `emptyDir`, with its mount options in an annotation.

use super::{
    Draft, Renderer,
    volumes::{self, mount_at},
};
use crate::budget::NODE_BYTES;
use crate::node::{Node, Result};
use crate::units::{size, unique_label};
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Volume};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pontoon_types::internal::container_options::{TMPFS, tmpfs_option};
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl Renderer<'_> {
    /// An item of the key `tmpfs`. Of two options about one thing, the later counts.
    pub(super) fn tmpfs(&mut self, draft: &mut Draft<'_>, node: &Node) -> Result<()> {
        let (target, written) = node.text()?.split_once(':').unwrap_or((node.text()?, ""));
        let mut options = BTreeMap::from([("exec", "noexec"), ("suid", "nosuid")]);
        let (mut limit, mut mount) = (None, mount_at(target, false));
        for option in written.split(',') {
            self.budget.pay(&node.at, NODE_BYTES)?;
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            match name {
                "" | "defaults" | "nodev" | "relatime" => {}
                "size" => limit = Some(node.at.text(value)),
                "ro" | "rw" => mount.read_only = Some(name == "ro"),
                "exec" | "suid" => {
                    options.remove(name);
                }
                "noexec" | "nosuid" | "mode" | "uid" | "gid" => {
                    tmpfs_option(option).map_err(|why| node.at.says(why))?;
                    options.insert(name.trim_start_matches("no"), option);
                }
                _ => self.warn(node, format!("the tmpfs option {option} is ignored")),
            }
        }
        annotate(
            draft,
            target,
            &Vec::from_iter(options.into_values()).join(","),
        );
        draft.attach(memory(target, limit.as_ref())?, "", mount);
        Ok(())
    }
}

/// The volume for an entry of `volumes` with the type `tmpfs`.
pub(super) fn volume(draft: &mut Draft<'_>, target: &str, node: &Node) -> Result<Volume> {
    let mut options = "noexec,nosuid".to_owned();
    if let Some(mode) = node.get("tmpfs.mode") {
        // It is a number of YAML, so only a leading zero makes it octal.
        let text = mode.text()?;
        let radix = if text.starts_with('0') { 8 } else { 10 };
        match u32::from_str_radix(text.trim_start_matches("0o"), radix) {
            Ok(0) => {}
            Ok(bits @ 1..=0o7777) => options += &format!(",mode={bits:o}"),
            _ => return mode.refuse("mode is an octal number such as 01777"),
        }
    }
    annotate(draft, target, &options);
    memory(target, node.get("tmpfs.size"))
}

/// The mount for `shm_size`.
pub(super) fn shared_memory(draft: &mut Draft<'_>, limit: &Node) -> Result<()> {
    let target = "/dev/shm";
    let volume = memory(target, Some(limit))?;
    annotate(draft, target, "noexec,nosuid");
    draft.attach(volume, "", mount_at(target, false));
    Ok(())
}

fn memory(target: &str, limit: Option<&Node>) -> Result<Volume> {
    let source = EmptyDirVolumeSource {
        medium: Some("Memory".into()),
        size_limit: limit.map(size).transpose()?.map(Quantity),
    };
    Ok(Volume {
        empty_dir: Some(source),
        ..volumes::volume(&volume_name(target))
    })
}

fn volume_name(target: &str) -> String {
    unique_label(&format!("tmpfs{target}"))
}

fn annotate(draft: &mut Draft<'_>, target: &str, options: &str) {
    let item = format!("{}:{options}", volume_name(target));
    match &mut draft.annotations[TMPFS] {
        Value::String(items) => items.extend([";", item.as_str()]),
        none => *none = json!(item),
    }
}
