//! The PVCs that a take-over fills, and their directories on this node.
//!
//! A node makes a volume for a pod, and mounts it only while a pod has it. So a pod holds the PVCs
//! during the copy. Its image does not exist, and it never runs.

use super::limits::{POLL_PERIOD, VOLUME_WAIT};
use crate::error::ComposeError;
use crate::project::{Project, namespace};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::{decode::typed, volume::local};
use pontoon_client::{DeleteOptions, api::Patch};
use pontoon_compose::PROJECT_LABEL;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, Subject, metadata, watching};
use pontoon_types::volume::annotation;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub(super) const KIND: &str = "persistentvolumeclaims";
/// An annotation: [`PARTIAL`], and then the time at which the copy was verified.
pub(super) const MARK: &str = "compose.pontoon/take-over";
const PARTIAL: &str = "copying";
const NO_IMAGE: &str = "compose.invalid/take-over:none";

pub(super) struct Claims<'a> {
    pub session: &'a Session,
    pub project: &'a Project,
    pub names: BTreeSet<&'a str>,
    /// For the PVC of each replica, that of the first.
    pub patterns: BTreeMap<&'a str, &'a str>,
    pub holder: String,
}

pub(super) fn is_partial(claim: &Value) -> bool {
    annotation(&metadata(claim), MARK) == Some(PARTIAL)
}

pub(super) fn filled_at(claim: &Value) -> Option<Timestamp> {
    let claim = metadata(claim);
    let mark = annotation(&claim, MARK);
    mark.and_then(|it| it.parse().ok())
        .or_else(|| Some(claim.creation_timestamp.as_ref()?.0))
}

pub(super) fn holder_name(project: &str) -> String {
    format!("{}-take-over", project.replace('_', "-"))
}

impl Claims<'_> {
    /// Creates the missing PVCs with their mark, and the pod that holds them.
    pub(super) async fn hold(&self) -> Result<(), ComposeError> {
        let (session, space) = (self.session, &self.project.namespace);
        if *space == self.project.name {
            Box::pin(namespace::create(session, space)).await?;
        }
        for name in &self.names {
            if Box::pin(session.find_in(&session.builtin(KIND), space, name))
                .await?
                .is_none()
            {
                Box::pin(namespace::apply(session, space, "", &self.manifest(name))).await?;
            }
        }
        self.remove_earlier_holder().await?;
        self.create("pods", &self.pod()).await
    }

    /// Waits until the node has mounted the volume of a PVC.
    pub(super) async fn directory(&self, name: &str) -> Result<PathBuf, ComposeError> {
        let (session, namespace) = (self.session, &self.project.namespace);
        let late = || ComposeError::NoVolume {
            claim: name.to_owned(),
            namespace: namespace.clone(),
            holder: self.holder.clone(),
        };
        let claim = Subject::new(&session.builtin(KIND), namespace, name);
        let bound = watching::until(session, &claim, Some(VOLUME_WAIT), |claim| {
            Ok::<_, ComposeError>(claim.and_then(bound_volume))
        });
        let volume = Box::pin(bound).await?.ok_or_else(late)?;
        let volume = Subject::new(&session.builtin("persistentvolumes"), "", &volume);
        let mounted = watching::until_polled::<_, ComposeError>(
            session,
            &volume,
            Some(VOLUME_WAIT),
            Some(POLL_PERIOD),
            async |volume| volume.map_or(Ok(None), |it| mounted_at(name, it)),
        );
        Box::pin(mounted).await?.ok_or_else(late)
    }

    /// Refuses unless each PVC still has its mark, and no other pod.
    pub(super) async fn check_unused(&self) -> Result<(), ComposeError> {
        let namespace = &self.project.namespace;
        for name in &self.names {
            let claim = self
                .session
                .get_in(&self.session.builtin(KIND), namespace, name)
                .await?;
            if !is_partial(&claim.value) {
                return Err(ComposeError::ClaimFilled {
                    claim: name.to_string(),
                });
            }
        }
        for pod in self.session.all("pods", namespace).await? {
            let user = fields::name(&pod.value);
            let volumes = pod.typed::<Pod>()?.spec.and_then(|it| it.volumes);
            for claim in volumes
                .into_iter()
                .flatten()
                .filter_map(|it| it.persistent_volume_claim)
            {
                let name = claim.claim_name.as_str();
                if user != self.holder && self.names.contains(name) {
                    return Err(in_use(user, name));
                }
            }
        }
        Ok(())
    }

    /// A workload that waits for a PVC would start as soon as that exists.
    pub(super) fn check_unawaited(&self) -> Result<(), ComposeError> {
        for workload in &self.project.running {
            for volume in fields::list(workload, "/spec/template/spec/volumes") {
                let name = fields::text(volume, "/persistentVolumeClaim/claimName");
                if self.names.contains(name) {
                    return Err(in_use(fields::name(workload), name));
                }
            }
        }
        Ok(())
    }

    pub(super) async fn mark_verified(&self) -> Result<(), ComposeError> {
        let session = self.session;
        let body = json!({"metadata": {"annotations": {MARK: session.now().to_string()}}});
        // Apply looks at the first replica's PVC, so that comes last.
        for name in self.names.iter().rev() {
            let target = session.builtin(KIND).target(&self.project.namespace, name);
            let patch = Patch::Merge(body.to_string().into());
            Box::pin(
                session
                    .client
                    .patch(target, patch, session.write_options(false)),
            )
            .await?;
        }
        Ok(())
    }

    /// Deletes the pod. It does not wait, because the project is down meanwhile.
    pub(super) async fn release(&self) -> Result<(), ComposeError> {
        let (session, namespace) = (self.session, &self.project.namespace);
        let pods = session.builtin("pods");
        let Some(pod) = Box::pin(session.find_in(&pods, namespace, &self.holder)).await? else {
            return Ok(());
        };
        let containers = pod.typed::<Pod>()?.spec.unwrap_or_default().containers;
        if containers.first().and_then(|it| it.image.as_deref()) != Some(NO_IMAGE) {
            return Err(ComposeError::ForeignHolder {
                pod: self.holder.clone(),
            });
        }
        let target = pods.target(namespace, &self.holder);
        match Box::pin(session.client.delete(target, DeleteOptions::default())).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }

    async fn remove_earlier_holder(&self) -> Result<(), ComposeError> {
        self.release().await?;
        let session = self.session;
        let pod = Subject::new(
            &session.builtin("pods"),
            &self.project.namespace,
            &self.holder,
        );
        if Box::pin(watching::until_gone(session, &pod, "", Some(VOLUME_WAIT))).await? {
            return Ok(());
        }
        Err(ComposeError::HolderStays {
            pod: self.holder.clone(),
        })
    }

    /// An object that exists stays as it is.
    async fn create(&self, kind: &str, object: &Value) -> Result<(), ComposeError> {
        let session = self.session;
        let target = session.builtin(kind).target(fields::namespace(object), "");
        let sent = session.client.create(
            target,
            object.to_string().into(),
            session.write_options(false),
        );
        match Box::pin(sent).await {
            Err(error) if error.reason() != Some("AlreadyExists") => Err(error.into()),
            _ => Ok(()),
        }
    }

    fn manifest(&self, name: &str) -> Value {
        let rendered = |name: &str| {
            let mut all = self.project.of_kind("PersistentVolumeClaim");
            all.find(|it| fields::name(&it.0) == name)
                .map(|it| it.0.clone())
        };
        let mut claim = match rendered(self.patterns.get(name).copied().unwrap_or(name)) {
            Some(claim) => claim,
            // An external volume belongs to no project.
            None => json!({
                "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "metadata": {"namespace": self.project.namespace},
                "spec": {
                    "accessModes": ["ReadWriteOnce"], "storageClassName": "pontoon-directory",
                    "resources": {"requests": {"storage": "1Gi"}},
                },
            }),
        };
        claim["metadata"]["name"] = json!(name);
        claim["metadata"]["annotations"][MARK] = json!(PARTIAL);
        claim
    }

    /// It passes the Pod Security level `restricted`, and quotas that ask for limits.
    fn pod(&self) -> Value {
        let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
        for (position, claim) in self.names.iter().enumerate() {
            let name = format!("volume-{position}");
            volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": claim}}));
            mounts.push(
                json!({"name": name, "mountPath": format!("/volumes/{name}"), "readOnly": true}),
            );
        }
        let container = json!({
            "name": "holder", "image": NO_IMAGE, "imagePullPolicy": "Never",
            "volumeMounts": mounts,
            "resources": {"limits": {"cpu": "10m", "memory": "16Mi"}},
            "securityContext": {
                "runAsNonRoot": true, "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
            },
        });
        let project = self.project;
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": self.holder, "namespace": project.namespace, "labels": {PROJECT_LABEL: project.name}},
            "spec": {
                "nodeSelector": {"kubernetes.io/hostname": project.target.local_node},
                "automountServiceAccountToken": false, "volumes": volumes, "containers": [container],
            },
        })
    }
}

fn in_use(user: &str, claim: &str) -> ComposeError {
    ComposeError::ClaimInUse {
        user: user.to_owned(),
        claim: claim.to_owned(),
    }
}

fn bound_volume(claim: &Value) -> Option<String> {
    let claim: PersistentVolumeClaim = typed(claim).ok()?;
    let name = claim.spec?.volume_name.unwrap_or_default();
    (claim.status?.phase? == "Bound").then_some(name)
}

fn mounted_at(claim: &str, volume: &Value) -> Result<Option<PathBuf>, ComposeError> {
    let volume: PersistentVolume = typed(volume).unwrap_or_default();
    let source = volume.spec.and_then(|it| it.csi);
    if source.is_none_or(|it| it.driver != local::DRIVER) {
        return Err(ComposeError::VolumeNotLocal {
            claim: claim.to_owned(),
        });
    }
    let Some(path) = annotation(&volume.metadata, local::DIRECTORY).map(PathBuf::from) else {
        return Ok(None);
    };
    // The copy empties this directory as root, so the annotation alone is not trusted.
    let home = PathBuf::from("volumes").join(volume.metadata.name.unwrap_or_default());
    if !["data", "mount/data"]
        .iter()
        .any(|it| path.ends_with(home.join(it)))
    {
        return Err(ComposeError::WrongDirectory {
            path,
            claim: claim.to_owned(),
        });
    }
    Ok(path.is_dir().then_some(path))
}
