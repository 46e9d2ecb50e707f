//! The records that CSI drivers keep: CSIDriver, CSINode, CSIStorageCapacity and VolumeAttachment.

use super::pod::{defaults::set_absent, resources};
use super::typed::{Definition, immutable_fields, spec_and_status};
use super::{label_selector, persistent_volume, storage};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::storage::v1::{CSIDriver, CSINode, CSIStorageCapacity, VolumeAttachment};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Drivers;
pub(super) struct DriverNodes;
pub(super) struct Capacities;
pub(super) struct Attachments;

const BEHAVIOUR: Behaviour = Behaviour {
    needs_version: true,
    ..storage::BEHAVIOUR
};

/// The longest id of a node, from the CSI specification.
const NODE_ID_BYTES: usize = 256;

/// Kubernetes' limits on the status of an attachment.
const ATTACHMENT_BYTES: usize = 256 << 10;
const ERROR_BYTES: usize = 1024;

const fn flag(name: &'static str, description: &'static str) -> Column {
    Column {
        kind: "boolean",
        ..Column::text(name, description)
    }
}

impl Definition for Drivers {
    type Object = CSIDriver;
    const GENERATION: bool = true;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        columns: &[
            Column::NAME,
            flag("AttachRequired", "Whether volumes are attached first."),
            flag("PodInfoOnMount", "Whether the driver learns of the pod."),
            flag("StorageCapacity", "Whether it reports free space."),
            Column::text("TokenRequests", "The audiences of its tokens."),
            flag("RequiresRepublish", "Whether mounts are repeated."),
            Column::text("Modes", "The sorts of volumes that it serves."),
            Column::AGE,
        ],
        ..Descriptor::of::<CSIDriver>("csidriver")
    };
    const BEHAVIOUR: Behaviour = BEHAVIOUR;

    fn default(object: &mut CSIDriver) {
        let spec = &mut object.spec;
        spec.attach_required.get_or_insert(true);
        spec.pod_info_on_mount.get_or_insert(false);
        spec.storage_capacity.get_or_insert(false);
        spec.requires_republish.get_or_insert(false);
        spec.se_linux_mount.get_or_insert(false);
        set_absent(&mut spec.fs_group_policy, "ReadWriteOnceWithFSType");
        spec.volume_lifecycle_modes
            .get_or_insert_with(|| vec!["Persistent".to_owned()]);
    }

    /// Kubernetes begins to count with the first change.
    fn prepare_create(object: &mut CSIDriver) {
        object.metadata.generation = None;
    }

    fn spec_changed(new: &CSIDriver, old: &CSIDriver) -> bool {
        new.spec != old.spec
    }

    fn validate(object: &CSIDriver, errors: &mut Errors) {
        let (spec, path) = (&object.spec, Path::new("spec"));
        let known = ["File", "None", "ReadWriteOnceWithFSType"];
        errors.check_optional_choice(
            &path.child("fsGroupPolicy"),
            spec.fs_group_policy.as_deref(),
            &known,
        );
        let field = path.child("tokenRequests");
        let mut audiences = BTreeSet::new();
        for (index, request) in spec.token_requests.iter().flatten().enumerate() {
            let (path, seconds) = (field.index(index), request.expiration_seconds);
            if !audiences.insert(&request.audience) {
                errors.duplicate(&path.child("audience"), &request.audience);
            } else if seconds.is_some_and(|seconds| !(600..=1 << 32).contains(&seconds)) {
                let detail = "must be between 10 minutes and 2^32 seconds";
                errors.invalid(&path.child("expirationSeconds"), seconds, detail);
            }
        }
        if spec.service_account_token_in_secrets.is_some() && spec.token_requests.is_none() {
            errors.invalid(
                &path.child("serviceAccountTokenInSecrets"),
                spec.service_account_token_in_secrets,
                "needs tokenRequests",
            );
        }
        for mode in spec.volume_lifecycle_modes.iter().flatten() {
            let field = path.child("volumeLifecycleModes");
            errors.check_choice(&field, mode, &["Ephemeral", "Persistent"]);
        }
        if let Some(seconds @ ..10) = spec.node_allocatable_update_period_seconds {
            let field = path.child("nodeAllocatableUpdatePeriodSeconds");
            errors.invalid(&field, seconds, "must be at least 10 seconds");
        }
    }

    fn validate_update(new: &CSIDriver, old: &CSIDriver, _: Part, errors: &mut Errors) {
        let (new, old) = (&new.spec, &old.spec);
        immutable_fields!(new, old, errors;
            // Kubernetes misspells this path.
            "spec.attachedRequired" => attach_required,
            "spec.volumeLifecycleModes" => volume_lifecycle_modes,
        );
    }

    fn cells(object: &CSIDriver) -> Vec<Value> {
        let spec = object.spec.clone();
        let audiences = spec.token_requests.map(|requests| {
            let audiences = requests.into_iter().map(|request| request.audience);
            audiences.collect::<Vec<_>>().join(",")
        });
        vec![
            spec.attach_required.into(),
            spec.pod_info_on_mount.into(),
            spec.storage_capacity.into(),
            storage::or_unset(audiences.as_deref()),
            spec.requires_republish.into(),
            spec.volume_lifecycle_modes
                .unwrap_or_default()
                .join(",")
                .into(),
        ]
    }
}

impl Definition for DriverNodes {
    type Object = CSINode;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        columns: &[
            Column::NAME,
            Column::integer("Drivers", "How many drivers the node has."),
            Column::AGE,
        ],
        ..Descriptor::of::<CSINode>("csinode")
    };
    const BEHAVIOUR: Behaviour = BEHAVIOUR;

    fn default(object: &mut CSINode) {
        for driver in &mut object.spec.drivers {
            driver.topology_keys.get_or_insert_default();
        }
    }

    fn validate(object: &CSINode, errors: &mut Errors) {
        let field = Path::new("spec.drivers");
        let mut names = BTreeSet::new();
        for (index, driver) in object.spec.drivers.iter().enumerate() {
            let path = field.index(index);
            storage::driver_name(&driver.name, &path.child("name"), errors);
            errors.require_text(&path.child("nodeID"), &driver.node_id);
            errors.check_length(&path.child("nodeID"), &driver.node_id, NODE_ID_BYTES);
            if let Some(count) = driver.allocatable.as_ref().and_then(|most| most.count) {
                validation::non_negative(errors, &path.child("allocatable.count"), count.into());
            }
            errors.check_unique(&path.child("name"), &driver.name, &mut names);
            let mut keys = BTreeSet::new();
            for key in driver.topology_keys.iter().flatten() {
                errors.check_unique(&path, key, &mut keys);
                errors.check_format(&path, key, format::qualified_name);
            }
        }
    }

    fn validate_update(new: &CSINode, old: &CSINode, _: Part, errors: &mut Errors) {
        let known: BTreeMap<_, _> = old
            .spec
            .drivers
            .iter()
            .map(|old| (&old.name, old))
            .collect();
        for new in &new.spec.drivers {
            if let Some(old) = known.get(&new.name)
                && (old.node_id != new.node_id || old.topology_keys != new.topology_keys)
            {
                errors.invalid(&Path::new("spec.drivers"), new, validation::IMMUTABLE);
            }
        }
    }

    fn cells(object: &CSINode) -> Vec<Value> {
        vec![object.spec.drivers.len().into()]
    }
}

impl Definition for Capacities {
    type Object = CSIStorageCapacity;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        columns: &[
            Column::NAME,
            Column::text("StorageClassName", "The class that it is about."),
            Column::text("Capacity", "The free space."),
        ],
        ..Descriptor::of::<CSIStorageCapacity>("csistoragecapacity")
    };
    const BEHAVIOUR: Behaviour = Behaviour {
        answers_deleted: false,
        ..BEHAVIOUR
    };

    fn validate(object: &Self::Object, errors: &mut Errors) {
        if let Some(selector) = &object.node_topology {
            label_selector::validate(selector, &Path::new("nodeTopology"), errors);
        }
        let class = &object.storage_class_name;
        errors.check_format(&Path::new("storageClassName"), class, format::dns_subdomain);
        if let Some(size) = &object.capacity {
            validation::non_negative(
                errors,
                &Path::new("capacity"),
                resources::amount(size).units(),
            );
        }
    }

    fn validate_update(new: &Self::Object, old: &Self::Object, _: Part, errors: &mut Errors) {
        immutable_fields!(new, old, errors;
            "nodeTopology" => node_topology,
            "storageClassName" => storage_class_name,
        );
    }

    fn cells(object: &Self::Object) -> Vec<Value> {
        vec![
            object.storage_class_name.clone().into(),
            storage::or_unset(object.capacity.as_ref().map(|size| size.0.as_str())),
        ]
    }
}

impl Definition for Attachments {
    type Object = VolumeAttachment;
    const STATUS_KEEPS_METADATA: bool = true;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        subresources: &[Subresource::status("VolumeAttachment")],
        columns: &[
            Column::NAME,
            Column {
                format: "name",
                ..Column::text("Attacher", "The CSI driver.")
            },
            Column::text("PV", "The volume."),
            Column::text("Node", "The node."),
            flag("Attached", "Whether the driver has attached it."),
            Column::AGE,
        ],
        ..Descriptor::of::<VolumeAttachment>("volumeattachment")
    };
    const BEHAVIOUR: Behaviour = BEHAVIOUR;

    spec_and_status!();

    fn validate_status(object: &VolumeAttachment, errors: &mut Errors) {
        let Some(status) = &object.status else { return };
        let entries = status.attachment_metadata.iter().flatten();
        if entries
            .map(|(key, value)| key.len() + value.len())
            .sum::<usize>()
            > ATTACHMENT_BYTES
        {
            errors.too_long(&Path::new("status.attachmentMetadata"), ATTACHMENT_BYTES);
        }
        for (name, error) in [
            ("status.attachError", &status.attach_error),
            ("status.detachError", &status.detach_error),
        ] {
            let (path, Some(error)) = (Path::new(name), error) else {
                continue;
            };
            let message = error.message.as_deref().unwrap_or("");
            errors.check_length(&path.child("message"), message, ERROR_BYTES);
            super::workload::non_negative(&path, &[("errorCode", error.error_code)], errors);
        }
    }

    fn validate(object: &VolumeAttachment, errors: &mut Errors) {
        let (spec, path) = (&object.spec, Path::new("spec"));
        storage::driver_name(&spec.attacher, &path.child("attacher"), errors);
        let field = path.child("source");
        let detail = "must specify exactly one of inlineVolumeSpec and persistentVolumeName";
        match (
            &spec.source.persistent_volume_name,
            &spec.source.inline_volume_spec,
        ) {
            (None, None) => errors.required(&field, detail),
            (Some(_), Some(_)) => errors.forbidden(&field, detail),
            (Some(name), None) => {
                let field = field.child("persistentVolumeName");
                errors.check_format(&field, name, format::dns_subdomain);
            }
            (None, Some(inline)) => {
                persistent_volume::validate_inline(
                    inline,
                    &field.child("inlineVolumeSpec"),
                    errors,
                );
            }
        }
        let node = &spec.node_name;
        errors.check_format(&path.child("nodeName"), node, format::dns_subdomain);
    }

    fn validate_update(new: &Self::Object, old: &Self::Object, _: Part, errors: &mut Errors) {
        validation::immutable(errors, &Path::new("spec"), &new.spec, &old.spec);
    }

    fn cells(object: &VolumeAttachment) -> Vec<Value> {
        let spec = object.spec.clone();
        vec![
            spec.attacher.into(),
            spec.source
                .persistent_volume_name
                .unwrap_or_default()
                .into(),
            spec.node_name.into(),
            object
                .status
                .as_ref()
                .is_some_and(|status| status.attached)
                .into(),
        ]
    }
}
