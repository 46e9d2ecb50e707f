//! [`DeviceEdits`] in the description of a container.

use oci_spec::runtime::{self as oci, LinuxDevice, LinuxDeviceType, Spec};
use std::os::unix::fs::MetadataExt;

use crate::runc::account::Account;
use crate::{ContainerSpec, Device, DeviceEdits, Hook, Mount, Stage};

pub(super) fn apply(
    description: &mut Spec,
    spec: &ContainerSpec,
    edits: &DeviceEdits,
    account: &Account,
) {
    let files = spec.mounts.iter().filter_map(|it| file(it, edits, account));
    for file in files {
        if let Some(mounts) = description.mounts_mut() {
            mounts.retain(|it| it.destination() != file.path());
        }
        if let Some(linux) = description.linux_mut() {
            let all = linux.devices_mut().get_or_insert_default();
            all.retain(|it| it.path() != file.path());
            all.push(file);
        }
    }
    for mount in description.mounts_mut().iter_mut().flatten() {
        for (option, paths) in [
            ("nosuid", &edits.no_set_id),
            ("noexec", &edits.no_execution),
        ] {
            if paths.contains(mount.destination()) {
                mount
                    .options_mut()
                    .get_or_insert_default()
                    .push(option.to_owned());
            }
        }
    }
    if !edits.hooks.is_empty() {
        let of = |stage| {
            Some(
                edits
                    .hooks
                    .iter()
                    .filter(|it| it.stage == stage)
                    .map(hook)
                    .collect(),
            )
        };
        description
            .hooks_mut()
            .get_or_insert_default()
            .set_create_runtime(of(Stage::CreateRuntime))
            .set_create_container(of(Stage::CreateContainer))
            .set_start_container(of(Stage::StartContainer))
            .set_poststart(of(Stage::Poststart))
            .set_poststop(of(Stage::Poststop));
    }
}

fn file(mount: &Mount, edits: &DeviceEdits, account: &Account) -> Option<LinuxDevice> {
    let (owner, device) = (edits.files.get(&mount.container_path)?, Device::of(mount)?);
    let mode = owner
        .mode
        .unwrap_or(mount.host_path.metadata().ok()?.mode());
    let mut file = LinuxDevice::default();
    file.set_path(mount.container_path.clone())
        .set_typ(if device.kind == 'b' {
            LinuxDeviceType::B
        } else {
            LinuxDeviceType::C
        })
        .set_major(device.major.cast_signed())
        .set_minor(device.minor.cast_signed())
        .set_file_mode(Some(mode & 0o777))
        .set_uid(owner.uid.or(Some(account.uid)))
        .set_gid(owner.gid.or(Some(account.gid)));
    Some(file)
}

fn hook(hook: &Hook) -> oci::Hook {
    let mut described = oci::Hook::default();
    described
        .set_path(hook.path.clone())
        .set_args(Some(hook.args.clone()))
        .set_env(Some(hook.env.clone()))
        .set_timeout(Some(hook.seconds().into()));
    described
}
