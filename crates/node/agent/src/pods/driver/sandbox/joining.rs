//! A sandbox in the network namespace of another pod.

use super::SandboxError;
use crate::metrics::runtime_call;
use crate::pods::driver::{Driver, is_host_network};
use crate::pods::protections;
use crate::pods::shared_network::{Membership, inode, joined_by, shared_by};
use crate::pods::view::PodAddresses;
use k8s_openapi::api::core::v1::Pod;
use pontoon_runtime::{Capability, ContainerSpec, Mount};
use pontoon_volumes::internal::mounts;
use std::path::Path;
use std::{fs, io};

impl Driver {
    /// The owner's link has its policies and limits already.
    pub(super) async fn join_network(
        &self,
        pod: &Pod,
        attempt: u32,
        name: &str,
    ) -> Result<PodAddresses, SandboxError> {
        if is_host_network(pod) || protections::has_own_users(pod) {
            return Err(SandboxError::JoinExcluded);
        }
        let (node, own, runtime) = (&*self.node, &self.view.pod, &self.view.runtime);
        let failed = |error: io::Error| SandboxError::Join {
            name: name.to_owned(),
            error,
        };
        let missing = || SandboxError::NothingToJoin {
            name: name.to_owned(),
        };
        Membership::remove(node, &own.uid).map_err(failed)?;
        // An earlier try may have joined another owner.
        *self.sandbox.lock() = None;
        self.remove_sandboxes(None).await?;
        let owner = node.network_owners.find(&own.namespace, name);
        let owner = owner.ok_or_else(|| SandboxError::OwnerAbsent {
            name: name.to_owned(),
        })?;
        let netns = owner.place.read().netns.clone();
        let membership = Membership {
            owner_uid: owner.pod.uid.clone(),
            inode: netns.as_deref().and_then(inode).ok_or_else(missing)?,
        };
        let place = membership.place(node).ok_or_else(missing)?;
        self.make_logs().await.map_err(failed)?;
        let spec = self.sandbox_spec(pod, attempt, &place);
        let id = runtime_call("run_podsandbox", runtime.create_sandbox(&spec)).await?;
        let entered = runtime.own_network(&id);
        *self.sandbox.lock() = Some(id);
        if entered.is_some_and(|it| inode(&it) != Some(membership.inode)) {
            return Err(SandboxError::RuntimeCannotJoin {
                name: name.to_owned(),
            });
        }
        membership.write(node, &own.uid).map_err(failed)?;
        // The owner may have left before the file was there.
        membership.place(node).ok_or_else(missing)
    }

    /// Gives all containers of a shared namespace one /etc/resolv.conf. A VPN client writes its own
    /// DNS server there, and blocks the others.
    pub(in crate::pods::driver) fn share_resolv_conf(
        &self,
        pod: &Pod,
        spec: &mut ContainerSpec,
    ) -> io::Result<()> {
        let (uid, runtime) = (&self.view.pod.uid, &self.view.runtime);
        let owner_uid = match (joined_by(pod), shared_by(pod)) {
            (None, None) => return Ok(()),
            (None, Some(_)) => uid.clone(),
            (Some(_), _) => {
                Membership::read(&self.node, uid)
                    .ok_or(io::ErrorKind::NotFound)?
                    .owner_uid
            }
        };
        if !runtime.uses_files() || !runtime.capabilities().has(Capability::MountNamespace) {
            return Ok(());
        }
        let directory = self.node.host.pod_directory(&owner_uid);
        let (file, inside) = (
            directory.join("shared-resolv.conf"),
            Path::new("/etc/resolv.conf"),
        );
        if owner_uid == *uid && !file.exists() {
            let text = self.resolv_conf(pod, is_host_network(pod)).render();
            fs::create_dir_all(&directory)?;
            pontoon_runtime::records::write_whole(&file, text.as_bytes(), 0o644)?;
        }
        if spec.mounts.iter().all(|it| it.container_path != inside) {
            spec.mounts.push(Mount {
                host_path: file,
                container_path: inside.to_owned(),
                read_only: spec.privileges.read_only_root,
            });
            mounts::sort(&mut spec.mounts);
        }
        Ok(())
    }
}
