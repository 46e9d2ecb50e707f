//! APIService: who serves a group and version, the cluster itself or a service in it.

use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::{
    APIService, APIServiceCondition, APIServiceSpec, APIServiceStatus,
};
use serde_json::Value;

pub(super) struct ApiServices;

static DESCRIPTOR: Descriptor = Descriptor {
    categories: &["api-extensions"],
    subresources: &[Subresource::status("APIService")],
    columns: &[
        Column::NAME,
        Column::text("Service", "The service that answers, or Local."),
        Column::text("Available", "Whether it can be reached."),
        Column::AGE,
    ],
    ..Descriptor::of::<APIService>("apiservice")
};

impl Definition for ApiServices {
    type Object = APIService;
    const STATUS_KEEPS_METADATA: bool = true;
    const BEHAVIOUR: Behaviour = Behaviour {
        needs_version: true,
        ..Behaviour::USUAL
    };

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const FINALIZER_DOMAINS: bool = false;

    fn prepare_create(object: &mut APIService) {
        let is_local = object
            .spec
            .as_ref()
            .is_none_or(|spec| spec.service.is_none());
        let available = APIServiceCondition {
            type_: "Available".into(),
            status: "True".into(),
            reason: Some("Local".into()),
            message: Some("Local APIServices are always available".into()),
            last_transition_time: object.metadata.creation_timestamp.clone(),
        };
        object.status = Some(APIServiceStatus {
            conditions: is_local.then(|| vec![available]),
        });
    }

    fn prepare_update(object: &mut APIService, old: &APIService, part: Part) {
        match part {
            Part::Status => object.spec.clone_from(&old.spec),
            _ => object.status.clone_from(&old.status),
        }
    }

    fn name(name: &str) -> Vec<String> {
        format::path_segment(name)
    }

    fn default(object: &mut APIService) {
        if let Some(service) = &mut object.spec.get_or_insert_default().service {
            service.port.get_or_insert(443);
        }
    }

    fn validate(object: &APIService, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        let (group, version) = (
            spec.group.as_deref().unwrap_or(""),
            spec.version.as_deref().unwrap_or(""),
        );
        let name = format!("{version}.{group}");
        if let Some(prefix) = &object.metadata.generate_name {
            errors.invalid(
                &Path::new("metadata.generateName"),
                prefix,
                "the name follows from the spec",
            );
        }
        if object.metadata.name.as_ref() != Some(&name) {
            let detail = format!("must be spec.version and spec.group: {name:?}");
            errors.invalid(&Path::new("metadata.name"), &object.metadata.name, detail);
        }
        if !group.is_empty() {
            errors.check_format(&path.child("group"), group, format::dns_subdomain);
        } else if version != "v1" {
            errors.required(&path.child("group"), "only v1 may have an empty group");
        }
        errors.check_format(&path.child("version"), version, format::dns1035_label);
        for (member, priority, most) in [
            ("groupPriorityMinimum", spec.group_priority_minimum, 20_000),
            ("versionPriority", spec.version_priority, 1000),
        ] {
            if !(1..=most).contains(&priority) {
                errors.invalid(
                    &path.child(member),
                    priority,
                    format!("must be between 1 and {most}"),
                );
            }
        }
        service(spec, &path, errors);
    }

    fn validate_status(object: &APIService, errors: &mut Errors) {
        let conditions = object
            .status
            .iter()
            .flat_map(|it| it.conditions.iter().flatten());
        let (list, known) = (Path::new("status.conditions"), ["False", "True", "Unknown"]);
        for (index, it) in conditions.enumerate() {
            errors.check_choice(&list.index(index).child("status"), &it.status, &known);
        }
    }

    fn warnings(object: &APIService) -> Vec<String> {
        let service = object.spec.iter().flat_map(|spec| &spec.service);
        let text = "spec.groupPriorityMinimum and spec.versionPriority have no effect: discovery sorts by name";
        service.map(|_| text.to_owned()).collect()
    }

    fn cells(object: &APIService) -> Vec<Value> {
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        let service = match object.spec.as_ref().and_then(|spec| spec.service.as_ref()) {
            Some(service) => format!("{}/{}", text(&service.namespace), text(&service.name)),
            None => "Local".to_owned(),
        };
        let mut conditions = object
            .status
            .iter()
            .flat_map(|status| &status.conditions)
            .flatten();
        let available = match conditions.find(|condition| condition.type_ == "Available") {
            Some(found) if found.status == "True" => found.status.clone(),
            Some(found) => format!("{} ({})", found.status, text(&found.reason)),
            None => "Unknown".to_owned(),
        };
        vec![service.into(), available.into()]
    }
}

fn service(spec: &APIServiceSpec, path: &Path<'_>, errors: &mut Errors) {
    let has_bundle = spec
        .ca_bundle
        .as_ref()
        .is_some_and(|bundle| !bundle.0.is_empty());
    if spec.insecure_skip_tls_verify == Some(true) && (has_bundle || spec.service.is_none()) {
        errors.invalid(
            &path.child("insecureSkipTLSVerify"),
            true,
            "needs a service and no caBundle",
        );
    }
    let Some(service) = &spec.service else {
        if has_bundle {
            errors.invalid(&path.child("caBundle"), "", "needs a service");
        }
        return;
    };
    let path = path.child("service");
    for (member, value) in [("namespace", &service.namespace), ("name", &service.name)] {
        if value.as_deref().is_none_or(str::is_empty) {
            errors.required(&path.child(member), "");
        }
    }
    errors.check_port(&path.child("port"), service.port.unwrap_or(0));
}
