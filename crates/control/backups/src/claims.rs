//! Claims as backups see them. Pure.
//!
//! The leader learns what to back up only from [`subjects`], [`find`] and [`uid`]. To add a kind of
//! subject, extend these, and `series_of` in `groups.rs` if pods write to it.

use crate::error::readable;
use crate::host_paths;
use crate::images;
use crate::records::Outcome;
use crate::restore::belongs_to;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use pontoon_api::volume::{self, local};
use pontoon_api::{Resource as _, kinds};
use pontoon_objects::Target;
use pontoon_state::{Key, Object, View};

pub(crate) use pontoon_objects::internal::operation::{claim_key as key, split};

/// The annotation of a claim that, with the value `false`, keeps its volume out of backups.
const WANTED: &str = "backup.pontoon/enabled";

/// A claim that has data.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Subject {
    /// `NAMESPACE/CLAIM`.
    pub(crate) path: String,
    pub(crate) uid: String,
    /// Where its data is, or the outcome of a backup that cannot or need not copy it.
    pub(crate) place: Result<Place, Outcome>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Place {
    pub(crate) node: String,
    pub(crate) volume: String,
}

impl Subject {
    pub(crate) fn node(&self) -> Option<&str> {
        Some(&self.place.as_ref().ok()?.node)
    }

    pub(crate) const fn is_covered(&self) -> bool {
        !matches!(self.place, Err(Outcome::NotCovered(_)))
    }
}

/// All that a backup lists.
pub(crate) fn subjects(view: &View) -> impl Iterator<Item = Subject> {
    let claims = view.list(PersistentVolumeClaim::RESOURCE, None);
    let volumes = claims.filter_map(move |claim| subject(view, claim));
    volumes
        .chain(host_paths::subjects(view, None))
        .chain(images::subjects(view))
}

/// The subject of a series.
pub(crate) fn find(view: &View, path: &str) -> Option<Subject> {
    if host_paths::name_of(path).is_some() {
        return host_paths::find(view, path);
    }
    if images::is_image(path) {
        return images::find(view, path);
    }
    subject(view, view.get(&key(path))?)
}

/// The uid of the present owner of a series, also while that has no data.
pub(crate) fn uid<'a>(view: &'a View, path: &str) -> Option<&'a str> {
    if host_paths::name_of(path).is_some() {
        return host_paths::uid(view, path);
    }
    if images::is_image(path) {
        return images::exists(view, path).then_some(images::UID);
    }
    Some(&*view.get(&key(path))?.meta.uid)
}

/// `None` for a claim that has no volume yet, or that goes with its pod or its rehearsal.
pub(crate) fn subject(view: &View, object: &Object) -> Option<Subject> {
    if object.controller().is_some_and(|it| &*it.kind == "Pod")
        || pontoon_objects::internal::scratch::is_scratch(&object.key.namespace)
    {
        return None;
    }
    let subject = |place| Subject {
        path: object.key.path(),
        uid: object.meta.uid.to_string(),
        place,
    };
    let claim: PersistentVolumeClaim = match object.content() {
        Ok(claim) => claim,
        Err(error) => return Some(subject(Err(Outcome::Failed(error.to_string())))),
    };
    let phase = claim.status.as_ref()?.phase.as_deref();
    if !matches!(phase, Some("Bound" | "Lost")) {
        return None;
    }
    let place = match volume_of(view, &claim).filter(|it| belongs_to(it, object)) {
        _ if volume::annotation(&claim.metadata, WANTED) == Some("false") => {
            Err(Outcome::NotCovered(format!("it has {WANTED}: false")))
        }
        Some(volume) if phase == Some("Bound") => place(&volume).ok_or_else(|| {
            Outcome::NotCovered(format!(
                "it is {}, not a volume of the built-in provisioner",
                kind(&volume)
            ))
        }),
        _ => Err(Outcome::Failed("it has lost its volume".into())),
    };
    Some(subject(place))
}

/// `None` unless it is a volume of the built-in provisioner.
pub(crate) fn place(volume: &PersistentVolume) -> Option<Place> {
    let node = volume.metadata.labels.as_ref()?.get(local::NODE)?;
    local::is_local(volume).then(|| Place {
        node: node.clone(),
        volume: volume.metadata.name.clone().unwrap_or_default(),
    })
}

fn kind(volume: &PersistentVolume) -> String {
    match &volume.spec {
        Some(spec) if let Some(csi) = &spec.csi => format!("a volume of {}", csi.driver),
        Some(spec) if spec.nfs.is_some() => "an nfs share".into(),
        _ => "a path or device of its node".into(),
    }
}

/// The volume that a claim names.
pub(crate) fn volume_of(view: &View, claim: &PersistentVolumeClaim) -> Option<PersistentVolume> {
    volume_named(view, claim.spec.as_ref()?.volume_name.as_ref()?)
}

pub(crate) fn volume_named(view: &View, name: &str) -> Option<PersistentVolume> {
    readable(view.of::<PersistentVolume>().find("", name)?.content())
}

pub(crate) fn node_key(name: &str) -> Key {
    Key::of::<Node>("", name)
}

/// The object of the core group under a key.
pub(crate) fn target(key: &Key) -> Target {
    let kind =
        kinds::by_plural("", "v1", &key.resource).expect("only keys of core kinds are given");
    Target::new(kind, &key.namespace, &key.name)
}
