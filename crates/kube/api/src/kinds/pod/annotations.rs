//! The annotations of a pod that have rules. Those of seccomp and AppArmor are older than their fields.

use super::volumes;
use crate::admission::MIRROR;
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, FieldError, Path};
use k8s_openapi::api::core::v1::{AppArmorProfile, Pod, PodSpec, SeccompProfile};
use pontoon_types::internal::container_options::{self, ContainerOptions};
use std::collections::{BTreeMap, BTreeSet};

type Annotations = BTreeMap<String, String>;

/// `type` and `localhostProfile`.
type Profile<'a> = (&'a str, Option<&'a str>);

const PROFILES: &str = "must be runtime/default, unconfined or localhost/NAME";

const COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const POD_SECCOMP: &str = "seccomp.security.alpha.kubernetes.io/pod";

/// The name of a container follows these.
const SECCOMP: &str = "container.seccomp.security.alpha.kubernetes.io/";
const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";

/// Finds what is wrong with the annotations at `path`, of a pod or a template.
pub(in crate::kinds) fn validate(
    all: &Annotations,
    spec: &PodSpec,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let names = std::cell::LazyCell::new(|| {
        let lasting = super::containers::all(spec);
        let ephemeral = spec
            .ephemeral_containers
            .iter()
            .flatten()
            .map(|it| it.name.as_str());
        lasting
            .map(|it| it.name.as_str())
            .chain(ephemeral)
            .collect::<BTreeSet<_>>()
    });
    for (key, value) in all {
        let invalid = |detail| FieldError::invalid(&path.key(key), value, detail);
        if key == MIRROR && spec.node_name.is_none() {
            errors.push(invalid("a mirror pod needs spec.nodeName"));
        } else if key == COST && !value.parse().is_ok_and(|it: i32| it.to_string() == *value) {
            errors.push(invalid("must be a 32bit integer"));
        } else if let Err(why) = ContainerOptions::default().read(key, value) {
            errors.push(FieldError::invalid(&path.key(key), value, why.as_str()));
        } else if key == POD_SECCOMP || key.starts_with(SECCOMP) {
            let field = path.child(key);
            match seccomp(value) {
                Some((_, file)) => volumes::descending(file.unwrap_or(""), &field, errors),
                None => errors.invalid(&field, value, PROFILES),
            }
        } else if let Some(container) = key.strip_prefix(APP_ARMOR) {
            if !names.contains(container) {
                errors.push(invalid("the pod has no container of this name"));
            }
            if !value.is_empty() && profile(value).is_none() {
                errors.push(invalid(PROFILES));
            }
        }
    }
}

/// Finds profiles in the spec at `path` that an annotation contradicts.
pub(in crate::kinds) fn agree(
    all: &Annotations,
    spec: &PodSpec,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    if !all
        .keys()
        .any(|key| key == POD_SECCOMP || key.starts_with(SECCOMP) || key.starts_with(APP_ARMOR))
    {
        return;
    }
    let of_seccomp = |key: &str, field: Option<&SeccompProfile>, path: &Path<'_>| {
        let field = field.map(|it| (it.type_.as_str(), it.localhost_profile.as_deref()))?;
        contradiction(
            seccomp(all.get(key)?),
            field,
            &path.child("securityContext.seccompProfile"),
        )
    };
    let pod = spec.security_context.as_ref();
    errors.extend(of_seccomp(
        POD_SECCOMP,
        pod.and_then(|it| it.seccomp_profile.as_ref()),
        path,
    ));
    for (list, containers) in super::containers::lists(spec) {
        let list = path.child(list);
        for (index, container) in containers.iter().enumerate() {
            let (path, name) = (list.index(index), &container.name);
            let own = container.security_context.as_ref();
            let field = own.and_then(|it| it.seccomp_profile.as_ref());
            errors.extend(of_seccomp(&format!("{SECCOMP}{name}"), field, &path));
            let field = own.and_then(|it| it.app_armor_profile.as_ref());
            if let Some(field) = field.or_else(|| pod?.app_armor_profile.as_ref())
                && let Some(value) = all.get(&format!("{APP_ARMOR}{name}"))
            {
                let field = (field.type_.as_str(), field.localhost_profile.as_deref());
                let path = path.child("securityContext.appArmorProfile");
                errors.extend(contradiction(profile(value), field, &path));
            }
        }
    }
}

/// Finds annotations that an update adds, changes or removes, and may not.
pub(super) fn validate_update(new: &Pod, old: &Pod, errors: &mut Errors) {
    let none = Annotations::new();
    let [new, old] = [new, old].map(|it| it.metadata.annotations.as_ref().unwrap_or(&none));
    let added = new.keys().filter(|key| !old.contains_key(*key));
    for key in old.keys().chain(added) {
        let is_option = container_options::KEYS.contains(&key.as_str());
        if (is_option || key == MIRROR || key.starts_with(APP_ARMOR))
            && new.get(key) != old.get(key)
        {
            let detail = "may not be added, changed or removed";
            errors.forbidden(&Path::new("metadata.annotations").key(key), detail);
        }
    }
}

/// Writes the AppArmor profiles that a new pod has only in annotations into their fields.
pub(super) fn fill_app_armor(pod: &mut Pod) {
    let (Some(all), Some(spec)) = (&pod.metadata.annotations, &mut pod.spec) else {
        return;
    };
    if spec.os.as_ref().is_some_and(|it| it.name == "windows") {
        return;
    }
    let shared = spec
        .security_context
        .as_ref()
        .and_then(|it| it.app_armor_profile.as_ref());
    for container in spec
        .containers
        .iter_mut()
        .chain(spec.init_containers.iter_mut().flatten())
    {
        let value = all.get(&format!("{APP_ARMOR}{}", container.name));
        let Some((kind, file)) = value.and_then(|it| profile(it)) else {
            continue;
        };
        let field = AppArmorProfile {
            type_: kind.to_owned(),
            localhost_profile: file.map(str::to_owned),
        };
        if Some(&field) != shared && file.is_none_or(|it| !it.is_empty() && it.trim() == it) {
            let context = container.security_context.get_or_insert_default();
            context.app_armor_profile.get_or_insert(field);
        }
    }
}

fn profile(annotation: &str) -> Option<Profile<'_>> {
    Some(match annotation {
        "runtime/default" => ("RuntimeDefault", None),
        "unconfined" => ("Unconfined", None),
        other => ("Localhost", Some(other.strip_prefix("localhost/")?)),
    })
}

fn seccomp(annotation: &str) -> Option<Profile<'_>> {
    match annotation {
        "docker/default" => profile("runtime/default"),
        other => profile(other),
    }
}

fn contradiction(
    annotated: Option<Profile<'_>>,
    field: Profile<'_>,
    path: &Path<'_>,
) -> Option<FieldError> {
    let member = match annotated {
        Some((kind, file)) if kind == field.0 && (file.is_none() || file == field.1) => {
            return None;
        }
        Some((kind, _)) if kind == field.0 => "localhostProfile",
        _ => "type",
    };
    Some(FieldError::forbidden(
        &path.child(member),
        "must match the annotation for this profile",
    ))
}
