//! Lets a node mount a volume of one of its pods.
//!
//! One transaction requires the attachment and marks the volume as in use on the Node. Detaching
//! requires a Node without that mark. So only one of the two can succeed.

use super::{Used, read, refused};
use crate::reports::Reporter;
use k8s_openapi::api::core::v1::{
    CSIPersistentVolumeSource, Node, PersistentVolumeSpec, Secret, SecretReference,
};
use k8s_openapi::api::storage::v1::{CSIDriver, CSIDriverSpec, VolumeAttachment};
use pontoon_administration::accounts::OfPod;
use pontoon_api::Resource as _;
use pontoon_csi::notes::{Grant, Pairs, PodVolume, unique_name};
use pontoon_objects::internal::core_target;
use pontoon_objects::{Draft, Stop, VerbError};
use pontoon_state::{Key, ObjectRef, View};
use pontoon_wire::internal::node::v1::AccountTokenRequest;
use serde_json::json;
use sha2::{Digest as _, Sha256};

/// The label that the controller gives to all attachments of one volume.
const SAME_VOLUME: &str = "pontoon/volume";
/// The prefix of the attributes that describe a pod. Drivers trust them.
const ABOUT_POD: &str = "csi.storage.k8s.io/";
/// Kubernetes' default for the life of a token.
const TOKEN_SECONDS: i64 = 3_600;

impl Reporter {
    pub(super) async fn grant_volume(
        &self,
        node: &str,
        asked: &PodVolume,
    ) -> Result<Grant, VerbError> {
        let written = self.write(|draft| {
            let used = Used::find(draft.view, node, asked)?;
            let (spec, source) = used
                .as_persistent()
                .ok_or_else(|| refused("it is not a CSI volume".to_owned()))?;
            let driver = used.driver(draft.view, &source.driver)?;
            let mut grant = describe(draft.view, &spec, &source, &driver)?;
            if used.bound.is_some() && driver.attach_required != Some(false) {
                grant.attachment = Some(hold_attachment(draft, node, &spec, &source)?);
            }
            Ok((grant, driver, Box::new(used)))
        });
        let (mut grant, driver, used) = written.await?.result;
        let account = used
            .pod
            .spec
            .as_ref()
            .and_then(|spec| spec.service_account_name.as_deref());
        let account = account.unwrap_or("default");
        if driver.pod_info_on_mount == Some(true) {
            let about = [
                ("pod.name", asked.pod.clone()),
                ("pod.namespace", asked.namespace.clone()),
                ("pod.uid", asked.uid.clone()),
                ("serviceAccount.name", account.to_owned()),
                ("ephemeral", used.bound.is_none().to_string()),
            ];
            grant.pod_attributes = about
                .map(|(name, value)| (format!("{ABOUT_POD}{name}"), value))
                .into();
        }
        if let Some(tokens) = self.driver_tokens(asked, account, &driver).await? {
            let place = match driver.service_account_token_in_secrets {
                Some(true) => &mut grant.publish_secrets,
                _ => &mut grant.pod_attributes,
            };
            place.insert(format!("{ABOUT_POD}serviceAccount.tokens"), tokens);
        }
        Ok(grant)
    }

    /// The tokens of the pod that the driver asks for, as JSON by audience.
    async fn driver_tokens(
        &self,
        asked: &PodVolume,
        account: &str,
        driver: &CSIDriverSpec,
    ) -> Result<Option<String>, VerbError> {
        let mut tokens = serde_json::Map::new();
        for request in driver.token_requests.as_deref().unwrap_or_default() {
            let of_pod = OfPod::from(AccountTokenRequest {
                namespace: asked.namespace.clone(),
                pod: asked.pod.clone(),
                uid: asked.uid.clone(),
                audience: request.audience.clone(),
                expiration_seconds: request.expiration_seconds.unwrap_or(TOKEN_SECONDS),
            });
            let wanted = of_pod.wanted();
            let granted = self
                .accounts
                .issue(&asked.namespace, account, &wanted)
                .await?;
            tokens.insert(
                request.audience.clone(),
                granted.answer(&wanted)["status"].take(),
            );
        }
        Ok((!tokens.is_empty()).then(|| json!(tokens).to_string()))
    }
}

impl Used {
    /// An inline volume counts as a ReadWriteOnce one with a secret of the pod's namespace.
    fn as_persistent(&self) -> Option<(PersistentVolumeSpec, CSIPersistentVolumeSource)> {
        if let Some((_, volume)) = &self.bound {
            let mut spec = volume.spec.clone()?;
            return spec.csi.take().map(|source| (spec, source));
        }
        let inline = self.source.csi.clone()?;
        let source = CSIPersistentVolumeSource {
            driver: inline.driver,
            fs_type: inline.fs_type,
            volume_attributes: inline.volume_attributes,
            node_publish_secret_ref: inline
                .node_publish_secret_ref
                .map(|secret| SecretReference {
                    name: Some(secret.name),
                    namespace: self.pod.metadata.namespace.clone(),
                }),
            ..Default::default()
        };
        let access_modes = Some(vec!["ReadWriteOnce".to_owned()]);
        Some((
            PersistentVolumeSpec {
                access_modes,
                ..Default::default()
            },
            source,
        ))
    }

    /// The driver's settings, if they allow this use. A driver need not have a CSIDriver.
    fn driver(&self, view: &View, name: &str) -> Result<CSIDriverSpec, VerbError> {
        let found = view.read(&ObjectRef::<CSIDriver>::new("", name))?;
        let spec = found.unwrap_or_default().spec;
        let mode = if self.bound.is_some() {
            "Persistent"
        } else {
            "Ephemeral"
        };
        let modes = spec.volume_lifecycle_modes.as_ref();
        if modes.map_or(self.bound.is_some(), |modes| {
            modes.iter().any(|it| it == mode)
        }) {
            return Ok(spec);
        }
        Err(refused(format!(
            "the volume needs a CSIDriver {name:?} with {mode} in spec.volumeLifecycleModes"
        )))
    }
}

fn describe(
    view: &View,
    spec: &PersistentVolumeSpec,
    source: &CSIPersistentVolumeSource,
    driver: &CSIDriverSpec,
) -> Result<Grant, VerbError> {
    let modes = spec.access_modes.as_deref().unwrap_or_default();
    let fs_type = source.fs_type.clone().unwrap_or_default();
    Ok(Grant {
        attributes: source.volume_attributes.clone().unwrap_or_default(),
        access_mode: modes.first().cloned().unwrap_or_default(),
        mount_options: spec.mount_options.clone().unwrap_or_default(),
        stage_secrets: secret(view, source.node_stage_secret_ref.as_ref())?,
        publish_secrets: secret(view, source.node_publish_secret_ref.as_ref())?,
        expand_secrets: secret(view, source.node_expand_secret_ref.as_ref()).unwrap_or_default(),
        changes_group: match driver.fs_group_policy.as_deref() {
            Some("File") => true,
            Some("None") => false,
            _ => !fs_type.is_empty() && modes.iter().any(|mode| mode.starts_with("ReadWriteOnce")),
        },
        republishes: driver.requires_republish == Some(true),
        fs_type,
        ..Grant::default()
    })
}

fn secret(view: &View, reference: Option<&SecretReference>) -> Result<Pairs, VerbError> {
    let Some(SecretReference { namespace, name }) = reference else {
        return Ok(Pairs::new());
    };
    let [namespace, name] = [namespace, name].map(|text| text.as_deref().unwrap_or(""));
    let key = ObjectRef::<Secret>::new(namespace, name);
    let data = read(view, &key)?.data.unwrap_or_default();
    data.into_iter()
        .map(|(member, bytes)| match String::from_utf8(bytes.0) {
            Ok(text) => Ok((member, text)),
            Err(_) => Err(refused(format!(
                "{}: CSI takes only text, and {member:?} is not UTF-8",
                *key
            ))),
        })
        .collect()
}

/// Marks an attached volume as in use. Gives what the attacher has noted for the node.
fn hold_attachment(
    draft: &mut Draft<'_>,
    node: &str,
    spec: &PersistentVolumeSpec,
    source: &CSIPersistentVolumeSource,
) -> Result<Pairs, Stop> {
    let (view, driver, handle) = (draft.view, &source.driver, &source.volume_handle);
    let waiting = |why: &str| {
        refused(format!(
            "the volume is not attached to node {node:?}: {why}"
        ))
    };
    let name = format!(
        "csi-{}",
        hex::encode(Sha256::digest(format!("{handle}{driver}{node}")))
    );
    let attachment = view
        .get(&Key::of::<VolumeAttachment>("", &name))
        .filter(|it| !it.meta.deleting);
    let attachment = attachment.ok_or_else(|| waiting("see the event FailedAttachVolume"))?;
    let status = attachment
        .decode::<VolumeAttachment>()?
        .status
        .unwrap_or_default();
    if !status.attached {
        let error = status.attach_error.and_then(|error| error.message);
        let why = error.unwrap_or_else(|| format!("check that the attacher of {driver} runs"));
        return Err(waiting(&why).into());
    }
    let target = core_target(Node::RESOURCE, "", node).part("status");
    let current = draft.current(&target)?;
    let mut in_use = current.value["status"]["volumesInUse"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let unique = json!(unique_name(driver, handle));
    if !in_use.contains(&unique) {
        let is_shared = spec
            .access_modes
            .iter()
            .flatten()
            .any(|mode| mode.ends_with("Many"));
        let label = attachment.meta.labels.get(SAME_VOLUME);
        // Two PersistentVolumes with one handle can be attached in the same moment.
        if !is_shared
            && label.is_some_and(|it| {
                view.of::<VolumeAttachment>()
                    .labelled(None, SAME_VOLUME, it)
                    .count()
                    > 1
            })
        {
            return Err(waiting("another node has it").into());
        }
        in_use.push(unique);
        let mut object = current.value.clone();
        object["status"]["volumesInUse"] = json!(in_use);
        draft.require(attachment);
        draft.amend(&target, &current, object)?;
    }
    Ok(status.attachment_metadata.unwrap_or_default())
}
