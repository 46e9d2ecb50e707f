//! Environment variables and where their values come from.

use super::volumes::{self, Volumes};
use crate::kinds::checks::{Checks as _, listed};
use crate::validation::{Errors, FieldError, Path, format};
use k8s_openapi::api::core::v1::{
    Container, EnvFromSource, EnvVar, EnvVarSource, FileKeySelector, ObjectFieldSelector, PodSpec,
    ResourceFieldSelector,
};

/// Fields of a pod that variables may show.
const VARIABLE_FIELDS: &[&str] = &[
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
];

/// Fields of a pod that files of a downward volume may show.
const FILE_FIELDS: &[&str] = &[
    "metadata.annotations",
    "metadata.labels",
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
];

/// Resources that variables and files may show.
const RESOURCES: &[&str] = &[
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
];

/// Finds what is wrong with a container's environment.
pub(super) fn validate(container: &Container, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("env");
    errors.check_items(&field, listed(&container.env), variable);
    let field = path.child("envFrom");
    for (index, source) in container.env_from.iter().flatten().enumerate() {
        from(source, &field, &field.index(index), errors);
    }
}

fn variable(variable: &EnvVar, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("name");
    errors.require_format(&field, &variable.name, format::env_name);
    let Some(source) = &variable.value_from else {
        return;
    };
    let field = path.child("valueFrom");
    sources(source, &field, errors);
    let given = [
        source.field_ref.is_some(),
        source.resource_field_ref.is_some(),
        source.config_map_key_ref.is_some(),
        source.secret_key_ref.is_some(),
        source.file_key_ref.is_some(),
    ];
    let count = given.into_iter().filter(|given| *given).count();
    let value = variable.value.as_deref().unwrap_or("");
    let detail = if count == 0 {
        "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
    } else if !value.is_empty() {
        "may not be specified when `value` is not empty"
    } else if count > 1 {
        "may not have more than one field specified at a time"
    } else {
        return;
    };
    errors.invalid(&field, "", detail);
}

fn sources(source: &EnvVarSource, path: &Path<'_>, errors: &mut Errors) {
    if let Some(field) = &source.field_ref {
        field_selector(field, VARIABLE_FIELDS, &path.child("fieldRef"), errors);
    }
    if let Some(resource) = &source.resource_field_ref {
        resource_selector(resource, false, &path.child("resourceFieldRef"), errors);
    }
    if let Some(reference) = &source.config_map_key_ref {
        key_reference(
            &reference.name,
            &reference.key,
            &path.child("configMapKeyRef"),
            errors,
        );
    }
    if let Some(reference) = &source.secret_key_ref {
        key_reference(
            &reference.name,
            &reference.key,
            &path.child("secretKeyRef"),
            errors,
        );
    }
    if let Some(file) = &source.file_key_ref {
        file_reference(file, &path.child("fileKeyRef"), errors);
    }
}

fn file_reference(file: &FileKeySelector, path: &Path<'_>, errors: &mut Errors) {
    type Rule = fn(&str) -> Vec<String>;
    let inside = |text: &str| match text.split('/').any(|part| part == "..") {
        true => vec!["must not contain '..'".to_owned()],
        false => Vec::new(),
    };
    let rules: [(&str, &str, Rule); 3] = [
        ("key", &file.key, format::env_name),
        ("volumeName", &file.volume_name, format::dns_label),
        ("path", &file.path, inside),
    ];
    for (name, text, rule) in rules {
        let field = path.child(name);
        errors.require_format(&field, text, rule);
    }
}

/// Files that variables come from are written by an init container, so they lie in an emptyDir.
pub(super) fn files(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let volumes = volumes::by_name(spec);
    for (name, list) in super::containers::lists(spec) {
        let field = path.child(name);
        for (index, container) in list.iter().enumerate() {
            let path = field.index(index);
            let field = path.child("env");
            for (index, variable) in container.env.iter().flatten().enumerate() {
                let source = variable.value_from.as_ref();
                if let Some(file) = source.and_then(|source| source.file_key_ref.as_ref()) {
                    let path = field.index(index);
                    let path = path.child("valueFrom");
                    file_volume(
                        &file.volume_name,
                        &volumes,
                        &path.child("fileKeyRef"),
                        errors,
                    );
                }
            }
        }
    }
}

fn file_volume(name: &str, volumes: &Volumes<'_>, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("volumeName");
    match volumes.get(name) {
        None => errors.not_found(&field, name),
        Some(volume) if volume.empty_dir.is_none() => {
            let detail = "referenced volume must be of type emptyDir";
            errors.invalid(&field, name, detail);
        }
        Some(_) => {}
    }
}

fn key_reference(name: &str, key: &str, path: &Path<'_>, errors: &mut Errors) {
    errors.check_format(&path.child("name"), name, format::dns_subdomain);
    let field = path.child("key");
    errors.require_format(&field, key, format::data_key);
}

fn reference(name: &str, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("name");
    errors.require_format(&field, name, format::dns_subdomain);
}

/// Kubernetes leaves the index out where the number of sources is wrong.
fn from(source: &EnvFromSource, list: &Path<'_>, path: &Path<'_>, errors: &mut Errors) {
    if let Some(prefix) = source.prefix.as_deref().filter(|prefix| !prefix.is_empty()) {
        errors.check_format(&path.child("prefix"), prefix, format::env_name);
    }
    if let Some(map) = &source.config_map_ref {
        reference(&map.name, &path.child("configMapRef"), errors);
    }
    if let Some(secret) = &source.secret_ref {
        reference(&secret.name, &path.child("secretRef"), errors);
    }
    let detail = match (&source.config_map_ref, &source.secret_ref) {
        (None, None) => "must specify one of: `configMapRef` or `secretRef`",
        (Some(_), Some(_)) => "may not have more than one field specified at a time",
        _ => return,
    };
    errors.invalid(list, "", detail);
}

/// Fields of a pod that have a name in version 1, whether or not they can be shown.
const KNOWN_FIELDS: &[&str] = &[
    "metadata.annotations",
    "metadata.labels",
    "spec.restartPolicy",
    "spec.schedulerName",
    "status.phase",
];

fn field_selector(
    field: &ObjectFieldSelector,
    known: &[&str],
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let at = path.child("fieldPath");
    let text = field.field_path.as_str();
    let wrong = |detail: String| {
        FieldError::invalid(&at, text, format!("error converting fieldPath: {detail}"))
    };
    let version = field.api_version.as_deref().unwrap_or("");
    if text.is_empty() {
        errors.required(&at, "");
    } else if version != "v1" {
        errors.push(wrong(format!("unsupported pod version: {version}")));
    } else if let Some((map, key)) = subscript(text) {
        let key = match map {
            "metadata.labels" => key.to_owned(),
            "metadata.annotations" => key.to_lowercase(),
            _ => {
                let detail = format!("field label does not support subscript: {text}");
                errors.push(wrong(detail));
                return;
            }
        };
        errors.check_format(path, &key, format::qualified_name);
    } else if known.contains(&text) {
    } else if VARIABLE_FIELDS.contains(&text) || KNOWN_FIELDS.contains(&text) {
        errors.not_supported(&at, text, known);
    } else {
        errors.push(wrong(format!("field label not supported: {text}")));
    }
}

/// `metadata.labels['key']` as its two parts.
fn subscript(text: &str) -> Option<(&str, &str)> {
    let (map, rest) = text.split_once("['")?;
    Some((map, rest.strip_suffix("']")?))
}

fn resource_selector(
    resource: &ResourceFieldSelector,
    named: bool,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let name = resource.resource.as_str();
    let field = path.child("resource");
    let pages = ["requests.hugepages-", "limits.hugepages-"];
    if named && resource.container_name.as_deref().unwrap_or("").is_empty() {
        errors.required(&path.child("containerName"), "");
    } else if name.is_empty() {
        errors.required(&field, "");
    } else if !RESOURCES.contains(&name) && !pages.iter().any(|start| name.starts_with(start)) {
        errors.not_supported(&field, name, RESOURCES);
    }
    divisor(resource, &path.child("divisor"), errors);
}

/// What amounts other than cpu may be counted in.
const UNITS: &[&str] = &[
    "1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei",
];

fn divisor(resource: &ResourceFieldSelector, field: &Path<'_>, errors: &mut Errors) {
    let name = resource.resource.as_str();
    let what = match name.rsplit('.').next().unwrap_or("") {
        "cpu" => "cpu",
        "memory" => "memory",
        "ephemeral-storage" => "local ephemeral storage",
        other if other.starts_with("hugepages-") => "hugepages",
        _ => return,
    };
    let given = resource
        .divisor
        .as_ref()
        .map_or("0", |divisor| divisor.0.as_str());
    let detail = if given == "0" || (what == "cpu" && ["1m", "1"].contains(&given)) {
        return;
    } else if what == "cpu" {
        "only divisor's values 1m and 1 are supported with the cpu resource".to_owned()
    } else if UNITS.contains(&given) {
        return;
    } else {
        let units = UNITS.join(", ");
        format!("only divisor's values {units} are supported with the {what} resource")
    };
    errors.invalid(field, name, detail);
}

/// A file of a downward volume: one source, and a path inside the volume.
pub(super) fn downward_file(
    field: Option<&ObjectFieldSelector>,
    resource: Option<&ResourceFieldSelector>,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    match (field, resource) {
        (Some(field), Some(_)) => {
            field_selector(field, FILE_FIELDS, &path.child("fieldRef"), errors);
            errors.invalid(
                path,
                "resource",
                "fieldRef and resourceFieldRef can not be specified simultaneously",
            );
        }
        (Some(field), None) => field_selector(field, FILE_FIELDS, &path.child("fieldRef"), errors),
        (None, Some(resource)) => {
            resource_selector(resource, true, &path.child("resourceFieldRef"), errors)
        }
        (None, None) => {
            errors.required(path, "one of fieldRef and resourceFieldRef is required");
        }
    }
}
