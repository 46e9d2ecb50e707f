//! Volumes without a name: those of the file, and each VOLUME of an image.
//!
//! Their PVC is named by service and path, so every version of the service finds it.

use super::{
    Draft, Renderer,
    volumes::{mount_at, volume},
};
use crate::budget::MAP_BYTES;
use crate::node::{Node, Result};
use crate::stored::IMAGE_VOLUMES;
use crate::{Entry, units::unique_label};
use k8s_openapi::api::core::v1::Volume;
use pontoon_types::internal::suggest;
use pontoon_types::internal::volume_annotations::REPLICA_VOLUMES;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The mount of a VOLUME, which `volumes_from` passes on.
#[derive(Clone)]
pub(super) struct ImageVolume {
    path: String,
    claim: String,
    is_read_only: bool,
}

/// The volume and the `subPath` of each mount, by its path in the container.
type Mounted = BTreeMap<String, (Volume, String)>;

fn claim_name(owner: &str, path: &str) -> String {
    unique_label(&format!("{owner}{path}"))
}

fn mounted(draft: &Draft<'_>) -> Mounted {
    let volumes = draft.pod.volumes.iter().flatten();
    let volumes = BTreeMap::from_iter(volumes.map(|it| (&it.name, it)));
    let mounts = draft.container.volume_mounts.iter().flatten();
    mounts
        .filter_map(|it| {
            let volume = Volume::clone(volumes.get(&it.name)?);
            let path = it.mount_path.trim_end_matches('/').to_owned();
            Some((path, (volume, it.sub_path.clone().unwrap_or_default())))
        })
        .collect()
}

impl<'a> Renderer<'a> {
    /// The pod's volume for `path` of the service `owner`.
    pub(super) fn anonymous(
        &mut self,
        draft: &mut Draft<'a>,
        node: &'a Node,
        owner: &str,
        path: &str,
        is_read_only: bool,
    ) -> Result<Volume> {
        let name = claim_name(owner, path);
        if owner == draft.key {
            draft.annotate_with(REPLICA_VOLUMES, &name);
            // Only a Deployment numbers its pods. Swarm too gives each such task a new volume.
            if draft.is_global() || self.is_parallel_job(draft) {
                self.warn(node, format!("each pod of {owner} has its own {path}, which goes with the pod and is in no backup; mount a path of the node there to keep it"));
                return Ok(Volume {
                    empty_dir: Some(Default::default()),
                    ..volume(&name)
                });
            }
        }
        self.add_claim(&node.at.fields(&[]), &name)?;
        Ok(draft.use_claim(node, &name, is_read_only))
    }

    /// Mounts a volume at each VOLUME where the service has no other mount.
    pub(super) fn image_volumes(&mut self, draft: &mut Draft<'a>) -> Result<()> {
        let (service, key, target) = (draft.service, draft.key, self.target);
        let node = service
            .get("image")
            .or(service.get("build"))
            .unwrap_or(service);
        let stored = target.stored.services.get(&draft.name);
        let declared = draft.image.into_iter().flat_map(|it| &it.volumes);
        let kept = stored.into_iter().flat_map(|it| &it.image_volumes);
        let paths = BTreeSet::from_iter(declared.chain(kept).filter(|it| it.as_str() != "/"));
        let (mut mounts, mut own) = (mounted(draft), Vec::new());
        let mut passed_on = self.inherit_image_volumes(draft, &mut mounts)?;
        for path in paths {
            self.budget.pay(&node.at, 4 * MAP_BYTES + path.len())?;
            if mounts.contains_key(path) {
                continue;
            }
            if let Some(outer) = self.outer_mount_with_data(draft, &mounts, path) {
                self.warn(node, format!("the image's VOLUME {path} stays a part of the mount at {outer}, which may have its data; list {path} under volumes to give it a new volume"));
                continue;
            }
            if let Some(stored) = stored
                && draft.image.is_some_and(|it| !it.volumes.contains(path))
            {
                self.warn(node, format!("the image has no VOLUME {path} any more, and {key} keeps its volume there. List {path} under volumes, or to go without it, first run: {}", suggest!("pontoon delete").followed_by(&stored.workload)));
            }
            let volume = self.anonymous(draft, node, key, path, false)?;
            if let Some(source) = &volume.persistent_volume_claim {
                passed_on.push(ImageVolume {
                    path: path.clone(),
                    claim: source.claim_name.clone(),
                    is_read_only: false,
                });
            }
            draft.annotate_with(super::volumes::FILL, &volume.name);
            mounts.insert(path.clone(), (volume.clone(), String::new()));
            draft.attach(volume, "", mount_at(path, false));
            own.push(path);
        }
        draft.annotations[IMAGE_VOLUMES] = json!(json!(own).to_string());
        self.image_mounts.insert(key, passed_on);
        Ok(())
    }

    /// The services of `volumes_from` come earlier in the start order.
    fn inherit_image_volumes(
        &self,
        draft: &mut Draft<'a>,
        mounts: &mut Mounted,
    ) -> Result<Vec<ImageVolume>> {
        let mut inherited = Vec::new();
        for from in draft.service.items("volumes_from").iter().rev() {
            let (name, mode) = from.text()?.split_once(':').unwrap_or((from.text()?, "rw"));
            for mut it in self.image_mounts.get(name).into_iter().flatten().cloned() {
                self.budget.pay(&from.at, 4 * MAP_BYTES + it.path.len())?;
                if mounts.contains_key(&it.path) {
                    continue;
                }
                it.is_read_only |= mode != "rw";
                let volume = draft.use_claim(from, &it.claim, it.is_read_only);
                mounts.insert(it.path.clone(), (volume.clone(), String::new()));
                draft.attach(volume, "", mount_at(&it.path, it.is_read_only));
                inherited.push(it);
            }
        }
        Ok(inherited)
    }

    /// The mount around `path`, if a new volume there could hide what the service has written.
    fn outer_mount_with_data<'m>(
        &self,
        draft: &Draft<'_>,
        mounts: &'m Mounted,
        path: &str,
    ) -> Option<&'m str> {
        let mut around = Path::new(path).ancestors();
        let (outer, (volume, sub_path)) =
            around.find_map(|it| mounts.get_key_value(it.to_str()?))?;
        let claims = &self.target.stored.claims;
        if volume.empty_dir.is_some() || claims.contains_key(&claim_name(draft.key, path)) {
            return None;
        }
        let stored = self.target.stored.services.get(&draft.name);
        let has_data = match (stored, &volume.host_path) {
            (Some(it), _) => it.mount_paths.contains(outer) && !it.mount_paths.contains(path),
            (None, Some(root)) => {
                let within = Path::new(path).strip_prefix(outer).ok()?;
                let place = Path::new(&root.path).join(sub_path).join(within);
                let is_empty = matches!(self.machine.entry(&place), Ok(Entry::Missing))
                    || self.machine.names(&place).is_ok_and(|it| it.is_empty());
                !(is_empty && self.is_local(draft))
            }
            (None, None) => (volume.persistent_volume_claim.as_ref())
                .is_some_and(|it| claims.contains_key(&it.claim_name)),
        };
        has_data.then_some(outer.as_str())
    }
}
