//! Bind mounts. A path is mounted where the node has it, and copied where it does not.

use super::{
    Draft, Renderer, WRITES_PATH,
    volumes::{Mount, host_volume},
};
use crate::node::Result;
use crate::{Entry, machine::join, units::unique_label};
use k8s_openapi::api::core::v1::Volume;
use pontoon_types::volume::host_paths::INCLUDE;
use std::path::Path;

/// Whether a path is a part of every node's system, and holds no application's data.
fn is_system(path: &str) -> bool {
    const ROOTS: &str = "/dev /proc /sys /run /var/run /lib/modules /etc/localtime /etc/timezone";
    ROOTS
        .split(' ')
        .any(|root| Path::new(path).starts_with(root))
        && !path.contains("/media/")
}

impl<'a> Renderer<'a> {
    /// The volume, and the path within it.
    pub(super) fn bind(
        &mut self,
        draft: &mut Draft<'a>,
        mount: Mount<'a>,
    ) -> Result<(Volume, String)> {
        let (node, source) = (mount.node, mount.node.word("source")?);
        let path = Path::new(source);
        let is_ours = node.flag("x-relative")?
            || self.model.directory.parent().is_some() && path.starts_with(&self.model.directory);
        let may_create =
            node.get("bind.create_host_path").is_none() || node.flag("bind.create_host_path")?;
        let is_local = self.is_local(draft);
        let entry = match self.machine.entry(path) {
            Err(error) if is_ours && !is_local => {
                return node.refuse(format!("{source} cannot be read: {error}"));
            }
            entry => entry
                .ok()
                .filter(|_| is_ours || is_local && !is_system(source)),
        };
        if entry == Some(Entry::Missing) && !may_create {
            return node.refuse(format!("{source} does not exist"));
        }
        if is_ours && !is_local {
            return self.carry(draft, mount, path);
        }
        let is_file = matches!(entry, Some(Entry::File | Entry::Program));
        let is_written = |it: &Path| self.index.written_binds.contains(it);
        let (name, stored) = (self.volume_name(path), &self.target.stored.services);
        let is_copied = stored
            .get(&draft.name)
            .is_some_and(|it| it.copies.contains(&name));
        // A service keeps the copy that it has, so that an apply from its node restarts nothing.
        if is_ours
            && is_file
            && (is_copied || self.target.forbids_host_paths)
            && !path.ancestors().any(is_written)
            && let Ok(files) = self.gather(node, path)
        {
            return self.copy(draft, node, &name, &name, files);
        }
        if is_ours {
            self.find_bridge_in_mount(node, path);
        }
        let mut kind = "";
        if super::socket::is_docker_socket(source) {
            kind = "Socket";
        } else if entry == Some(Entry::Missing) {
            self.warn(
                node,
                format!("{source} does not exist, and starts as an empty directory"),
            );
        } else if !is_local && !is_system(source) {
            self.warn(
                node,
                format!("{source} is a path of the node, and not of this machine"),
            );
        }
        // People leave `:ro` away from configuration, which must not keep replicas from rolling.
        let mut counted = mount;
        counted.is_read_only |= is_file && draft.has_several_replicas();
        let volume = self.host_path(draft, counted, &name, source, kind)?;
        let mut annotations = draft.service.entries("annotations");
        let has_chosen = annotations.any(|(key, _)| key == INCLUDE);
        if !is_file && !mount.is_read_only && !is_system(source) && !has_chosen {
            self.warn(
                node,
                format!("{source} is in no backup of the cluster; a named volume would be, or add annotations: {{{INCLUDE}: '*'}}"),
            );
        }
        Ok((volume, String::new()))
    }

    /// The volume `name` for a path. It ties the service to the node that has the path.
    pub(super) fn host_path(
        &self,
        draft: &mut Draft<'a>,
        mount: Mount<'a>,
        name: &str,
        path: &str,
        kind: &str,
    ) -> Result<Volume> {
        if !is_system(path) {
            if !mount.is_read_only {
                let name = unique_label(&join(Path::new("/"), path).to_string_lossy());
                draft
                    .writes
                    .insert(format!("{WRITES_PATH}{name}"), mount.node);
            }
            if draft.node().is_none() && !draft.is_global() {
                let Some(node) = self
                    .target
                    .local_node
                    .as_ref()
                    .or(self.target.only_node.as_ref())
                else {
                    return mount.node.refuse(format!("say which node has {path}, with deploy.placement.constraints: [node.hostname == NAME], or use a named volume"));
                };
                draft.pin(node);
            }
        }
        Ok(host_volume(name, path, kind))
    }

    pub(super) fn is_local(&self, draft: &Draft<'_>) -> bool {
        let local = self.target.local_node.as_deref();
        !draft.is_global() && local.is_some_and(|local| draft.node().is_none_or(|it| it == local))
    }

    /// The same wherever the project's directory is.
    pub(super) fn volume_name(&self, path: &Path) -> String {
        let mut parents = self
            .model
            .directory
            .ancestors()
            .filter(|it| it.parent().is_some())
            .enumerate();
        let is_relative = self.index.relative_binds.contains(path);
        let found = parents.find_map(|(up, it)| Some((up, path.strip_prefix(it).ok()?)));
        match found.filter(|(up, _)| *up == 0 || is_relative) {
            Some((up, rest)) => unique_label(&format!("{}{}", "../".repeat(up), rest.display())),
            None => unique_label(&path.to_string_lossy()),
        }
    }

    /// Brings a path of this machine to a node that does not have it.
    fn carry(
        &mut self,
        draft: &mut Draft<'a>,
        mount: Mount<'a>,
        path: &Path,
    ) -> Result<(Volume, String)> {
        let (node, files) = (mount.node, self.gather(mount.node, path)?);
        if !files.is_empty() {
            if !mount.is_read_only {
                self.warn(node, format!("{} is copied to the cluster, and is read-only there; add :ro, or use a named volume for data", path.display()));
            }
            let name = self.volume_name(path);
            return self.copy(draft, node, &name, &name, files);
        }
        // Mounts of a directory and of a part of it must show the same files.
        let around = path
            .ancestors()
            .filter(|it| self.index.relative_binds.contains(*it));
        let empty = around.filter(|it| self.gather(node, it).is_ok_and(|all| all.is_empty()));
        let root = empty.min().unwrap_or(path);
        let name = self.volume_name(root);
        self.warn(
            node,
            format!(
                "{} has no files here; the PVC {name} takes its place, and is empty at first",
                path.display()
            ),
        );
        self.add_claim(node, &name)?;
        let within = path.strip_prefix(root).unwrap_or(path);
        Ok((mount.claim(draft, &name), within.display().to_string()))
    }
}
