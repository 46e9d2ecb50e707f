//! Bind mounts. A path is mounted where the node has it, and copied where it does not.

use super::{Draft, Renderer, WRITES_PATH, volumes::Mount};
use crate::node::{Node, Result};
use crate::{Entry, machine::join, units::unique_label};
use serde_json::{Value, json};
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
    ) -> Result<(Value, String)> {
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
        let is_written = self
            .binds()
            .any(|(other, it)| path.starts_with(other) && it.flag("read_only") != Ok(true));
        // A copy leaves the pod free to move. A file that is too large for one is mounted.
        if is_ours
            && is_file
            && !is_written
            && let Ok(files) = self.gather(node, path)
        {
            return self.copy(draft, node, &self.volume_name(path), files);
        }
        let mut kind = "";
        if source.ends_with("/docker.sock") {
            self.warn(node, "docker.sock needs Docker on the node, and does not show or control the services of this project");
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
        let before = draft.writes.clone();
        let host_path = self.host_path(draft, mount, source, kind)?;
        if is_file {
            // People leave `:ro` away from configuration, so replicas may share a single file.
            let has_replicas = draft
                .service
                .get("deploy.replicas")
                .or(draft.service.get("scale"))
                .is_some_and(|it| it.scalar() != Some("1"));
            if has_replicas {
                draft.writes = before;
            }
        } else if !mount.is_read_only && !is_system(source) {
            self.warn(
                node,
                format!("{source} is in no backup of the cluster; a named volume would be"),
            );
        }
        Ok((
            json!({"name": self.volume_name(path), "hostPath": host_path}),
            String::new(),
        ))
    }

    /// Ties the service to the node that has the path.
    pub(super) fn host_path(
        &self,
        draft: &mut Draft<'a>,
        mount: Mount<'a>,
        path: &str,
        kind: &str,
    ) -> Result<Value> {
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
        Ok(json!({"path": path, "type": kind}))
    }

    fn is_local(&self, draft: &Draft<'_>) -> bool {
        let local = self.target.local_node.as_deref();
        !draft.is_global() && local.is_some_and(|local| draft.node().is_none_or(|it| it == local))
    }

    fn binds(&self) -> impl Iterator<Item = (&'a Path, &'a Node)> + use<'a> {
        let all = self.services().flat_map(|(_, it)| it.items("volumes"));
        all.filter(|it| it.word("type") == Ok("bind"))
            .filter_map(|it| Some((Path::new(it.word("source").ok()?), it)))
    }

    /// The same wherever the project's directory is.
    fn volume_name(&self, path: &Path) -> String {
        let mut parents = self
            .model
            .directory
            .ancestors()
            .filter(|it| it.parent().is_some())
            .enumerate();
        let is_relative = self
            .binds()
            .any(|(other, it)| other == path && it.get("x-relative").is_some());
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
    ) -> Result<(Value, String)> {
        let (node, files) = (mount.node, self.gather(mount.node, path)?);
        if !files.is_empty() {
            if !mount.is_read_only {
                self.warn(node, format!("{} is copied to the cluster, and is read-only there; add :ro, or use a named volume for data", path.display()));
            }
            return self.copy(draft, node, &self.volume_name(path), files);
        }
        // Mounts of a directory and of a part of it must show the same files.
        let around = self
            .binds()
            .filter(|(other, it)| it.get("x-relative").is_some() && path.starts_with(other));
        let empty = around
            .map(|it| it.0)
            .filter(|it| self.gather(node, it).is_ok_and(|all| all.is_empty()));
        let root = empty.min().unwrap_or(path);
        let name = self.volume_name(root);
        self.warn(
            node,
            format!(
                "{} has no files here; the claim {name} takes its place, and is empty at first",
                path.display()
            ),
        );
        self.add_claim(node, &name)?;
        let within = path.strip_prefix(root).unwrap_or(path);
        Ok((mount.claim(draft, &name), within.display().to_string()))
    }
}
