//! The mounts of a service, and named volumes.

use super::{Draft, Renderer, WRITES_CLAIM, external, push, tmpfs};
use crate::node::{Node, Result};
use crate::units::{label, unique_label};
use k8s_openapi::api::core::v1::{
    HostPathVolumeSource, ImageVolumeSource, PersistentVolumeClaimVolumeSource, Volume, VolumeMount,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Lists the volumes that get the image's files while they are empty.
pub(super) const FILL: &str = "pontoon/fill-volumes";

/// An entry of `volumes`, also one that `volumes_from` brings.
#[derive(Clone, Copy)]
pub(super) struct Mount<'a> {
    pub node: &'a Node,
    owner: &'a str,
    pub is_read_only: bool,
}

impl<'a> Draft<'a> {
    /// Adds to an annotation that is a list with commas.
    pub(super) fn annotate_with(&mut self, key: &str, item: &str) {
        match &mut self.annotations[key] {
            Value::String(list) => list.extend([",", item]),
            other => *other = json!(item),
        }
    }

    /// The pod's volume for a claim.
    pub(super) fn use_claim(&mut self, from: &'a Node, name: &str, is_read_only: bool) -> Volume {
        self.claims.insert(name.to_owned());
        if !is_read_only {
            self.writes.insert(format!("{WRITES_CLAIM}{name}"), from);
        }
        claim_volume(name, name)
    }

    /// Shows a volume, or the part of it at `sub_path`, as `mount` says.
    pub(super) fn attach(&mut self, volume: Volume, sub_path: &str, mut mount: VolumeMount) {
        mount.name.clone_from(&volume.name);
        mount.sub_path = (!sub_path.is_empty()).then(|| sub_path.to_owned());
        push(&mut self.pod.volumes, volume);
        push(&mut self.container.volume_mounts, mount);
    }
}

impl<'a> Renderer<'a> {
    pub(super) fn volumes(&mut self, draft: &mut Draft<'a>) -> Result<()> {
        let (mounts, mut filled) = (self.mounts(draft)?, BTreeSet::new());
        for (target, &mount) in &mounts {
            let (node, source) = (mount.node, mount.node.word("source")?);
            if let Some(option) = node.get("x-unknown").and_then(Node::scalar) {
                let access = if mount.is_read_only {
                    "read-only"
                } else {
                    "writable"
                };
                self.warn(node, format!("{option:?} is not an option of a volume, and is ignored: {target} is {access}"));
            }
            let (volume, sub_path) = match node.need("type")?.text()? {
                "bind" if self.omits_docker_socket(draft, node) => continue,
                "bind" => self.bind(draft, mount)?,
                "tmpfs" => (tmpfs::volume(draft, target, node)?, String::new()),
                "image" => {
                    let image = Some(ImageVolumeSource {
                        reference: Some(source.to_owned()),
                        pull_policy: None,
                    });
                    let volume = Volume {
                        image,
                        ..volume(&unique_label(source))
                    };
                    (volume, node.word("image.subpath")?.to_owned())
                }
                "volume" => {
                    let volume = self.named(draft, mount)?;
                    if !node.flag("volume.nocopy")? {
                        filled.insert(volume.name.clone());
                    }
                    (volume, node.word("volume.subpath")?.to_owned())
                }
                other => {
                    return node.refuse(format!("a volume of the type {other} is not supported"));
                }
            };
            let mut entry = mount_at(target, mount.is_read_only);
            match node.word("bind.propagation")?.trim_start_matches('r') {
                "shared" if draft.service.flag("privileged")? => {
                    entry.mount_propagation = Some("Bidirectional".into())
                }
                "shared" => {
                    return node
                        .refuse("shared propagation needs privileged: true; rslave does not");
                }
                "slave" => entry.mount_propagation = Some("HostToContainer".into()),
                _ => {}
            }
            draft.attach(volume, &sub_path, entry);
        }
        if !filled.is_empty() {
            draft.annotations[FILL] = json!(Vec::from_iter(filled).join(","));
        }
        if let Some(limit) = draft
            .service
            .get("shm_size")
            .filter(|_| !mounts.contains_key("/dev/shm"))
        {
            tmpfs::shared_memory(draft, limit)?;
        }
        draft
            .service
            .items("tmpfs")
            .iter()
            .try_for_each(|it| self.tmpfs(draft, it))?;
        Ok(())
    }

    /// By their targets. A service's own hide those of others.
    fn mounts(&self, draft: &Draft<'a>) -> Result<BTreeMap<&'a str, Mount<'a>>> {
        let (mut all, mut seen) = (BTreeMap::new(), BTreeSet::new());
        let mut owners = vec![(draft.key, draft.service, false)];
        while let Some((owner, service, is_read_only)) = owners.pop() {
            for node in service.items("volumes") {
                self.budget.pay_for_copy(&draft.service.at, node, 0)?;
                let is_read_only = is_read_only || node.flag("read_only")?;
                all.entry(node.word("target")?).or_insert(Mount {
                    node,
                    owner,
                    is_read_only,
                });
            }
            for from in service.items("volumes_from") {
                self.budget.pay_for_copy(&draft.service.at, from, 0)?;
                let (name, mode) = from.text()?.split_once(':').unwrap_or((from.text()?, "rw"));
                if seen.insert(name) {
                    owners.push((
                        name,
                        self.defined("services", name, from)?,
                        is_read_only || mode != "rw",
                    ));
                }
            }
        }
        Ok(all)
    }

    fn named(&mut self, draft: &mut Draft<'a>, mount: Mount<'a>) -> Result<Volume> {
        let (node, key) = (mount.node, mount.node.word("source")?);
        if key.is_empty() {
            let target = node.word("target")?;
            return self.anonymous(draft, node, mount.owner, target, mount.is_read_only);
        }
        let volume = self.used("volumes", key, node)?;
        if let Some(name) = external(key, volume)? {
            let name = self.external_claim(key, volume, name)?;
            self.check_unshared(key, volume, &name)?;
            return Ok(mount.claim(draft, &name));
        }
        if !matches!(volume.word("driver")?, "" | "local") {
            return volume.need("driver")?.refuse("volume drivers are not supported; name a storage class with x-pontoon: {class: NAME}");
        }
        if let Some(options) = volume.get("driver_opts") {
            let (device, flags) = (options.word("device")?, options.word("o")?);
            if matches!(flags, "bind" | "rbind" | "bind,rw" | "rw,bind") && device.starts_with('/')
            {
                return self.host_path(draft, mount, &label(key), device, "Directory");
            }
            return options.refuse("driver_opts can only bind a path, with o: bind; make a PVC for this storage, and set external: true");
        }
        let name = self.claim_name(key, volume)?;
        self.check_unshared(key, volume, &name)?;
        if volume.get("x-pontoon").is_none() && !self.target.claims.contains(&name) {
            self.warn(self.model.root.need("volumes")?, "a volume without a size cannot be frozen for backups; give that of a database x-pontoon: {size: 10g}");
        }
        if let Some(given) = volume.get("name") {
            self.note_named(&name, given.text()?, given, false);
        }
        if let Some(size) = self.add_named_claim(key, volume, &name)? {
            // The node needs all pods of the volume to stop.
            draft.inputs += &size;
        }
        Ok(mount.claim(draft, &name))
    }
}

impl<'a> Mount<'a> {
    pub(super) fn claim(self, draft: &mut Draft<'a>, name: &str) -> Volume {
        draft.use_claim(self.node, name, self.is_read_only)
    }
}

/// A volume that still needs its source.
pub(super) fn volume(name: &str) -> Volume {
    Volume {
        name: name.to_owned(),
        ..Default::default()
    }
}

pub(super) fn claim_volume(name: &str, claim: &str) -> Volume {
    Volume {
        persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
            claim_name: claim.to_owned(),
            read_only: None,
        }),
        ..volume(name)
    }
}

pub(super) fn host_volume(name: &str, path: &str, kind: &str) -> Volume {
    let (path, type_) = (path.to_owned(), Some(kind.to_owned()));
    Volume {
        host_path: Some(HostPathVolumeSource { path, type_ }),
        ..volume(name)
    }
}

/// For [`Draft::attach`], which adds the volume's name.
pub(super) fn mount_at(path: &str, is_read_only: bool) -> VolumeMount {
    VolumeMount {
        mount_path: path.to_owned(),
        read_only: is_read_only.then_some(true),
        ..Default::default()
    }
}
