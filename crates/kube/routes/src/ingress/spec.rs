//! The fields of an Ingress, and which Ingresses Pontoon serves.

use crate::CONTROLLER;
use crate::object::Kind;
use crate::services::PortName;
use crate::store::{Object, Reader};
use serde::Deserialize;
use std::sync::Arc;

/// Served unless an IngressClass gives the name to another controller.
const ADOPTED_CLASSES: [&str; 3] = ["pontoon", "nginx", "traefik"];

pub(super) type Ingress = Object<Spec>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    ingress_class_name: Option<String>,
    pub(super) default_backend: Option<BackendRef>,
    pub(super) tls: Vec<HostTls>,
    pub(super) rules: Vec<HostRule>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct HostTls {
    pub(super) hosts: Vec<String>,
    pub(super) secret_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct HostRule {
    pub(super) host: String,
    pub(super) http: Paths,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Paths {
    pub(super) paths: Vec<PathRule>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PathRule {
    pub(super) path: String,
    pub(super) path_type: String,
    pub(super) backend: BackendRef,
}

#[derive(Default, Deserialize)]
pub(super) struct BackendRef {
    pub(super) service: Option<ServiceRef>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceRef {
    pub(super) name: String,
    pub(super) port: PortName,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ClassSpec {
    controller: String,
}

pub(super) struct Classes(Vec<Arc<Object<ClassSpec>>>);

impl Ingress {
    pub(super) fn class(&self) -> Option<&str> {
        let annotated = self.metadata.annotation("kubernetes.io/ingress.class");
        self.spec
            .ingress_class_name
            .as_deref()
            .or(annotated)
            .filter(|name| !name.is_empty())
    }
}

impl Classes {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        Self(reader.all(Kind::IngressClass))
    }

    pub(super) fn serve(&self, ingress: &Ingress) -> bool {
        let named = ingress.class();
        let class = self.0.iter().rfind(|class| match named {
            Some(name) => class.metadata.name == name,
            None => {
                class
                    .metadata
                    .annotation("ingressclass.kubernetes.io/is-default-class")
                    == Some("true")
            }
        });
        match class {
            Some(class) => class.spec.controller == CONTROLLER,
            None => named.is_none_or(|name| ADOPTED_CLASSES.contains(&name)),
        }
    }
}
