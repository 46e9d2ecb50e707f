//! `expose`: a Service in front of an object's pods.

use super::create::{self, WritingArgs, bare};
use crate::{console::Console, error::CliError, exit, manifests::FileArgs, subjects::SubjectArgs};
use k8s_openapi::api::core::v1::{Container, PodTemplateSpec, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_api::internal::lenient;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use serde_json::{Value, json};

/// Arguments of `expose`.
#[derive(Debug, clap::Args)]
pub struct ExposeArgs {
    /// TYPE NAME or TYPE/NAME of a pod, Deployment, ReplicaSet or Service.
    #[arg(value_name = "TYPE[/NAME]")]
    pub resources: Vec<String>,
    /// The files to read.
    #[command(flatten)]
    pub files: FileArgs,
    /// The name of the Service [default: the object's name].
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// The port of the Service [default: the ports of the containers].
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
    /// The port of the pods, a number or a name [default: the same as --port].
    #[arg(long, value_name = "PORT")]
    pub target_port: Option<String>,
    /// The protocol.
    #[arg(long, default_value = "TCP", value_parser = ["TCP", "UDP", "SCTP"])]
    pub protocol: String,
    /// ClusterIP for clients in the cluster, NodePort for clients outside of it, too.
    #[arg(long = "type", default_value = "ClusterIP", value_parser = ["ClusterIP", "NodePort", "LoadBalancer"])]
    pub kind: String,
    /// The IP address of the Service, or None for a headless Service.
    #[arg(long, value_name = "ADDRESS")]
    pub cluster_ip: Option<String>,
    /// The labels of the pods [default: the object's selector].
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',')]
    pub selector: Vec<String>,
    /// The labels of the Service [default: the object's labels].
    #[arg(short, long, value_name = "KEY=VALUE", value_delimiter = ',')]
    pub labels: Vec<String>,
    /// How to write the objects.
    #[command(flatten)]
    pub writing: WritingArgs,
}

impl ExposeArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let subjects = SubjectArgs {
            resources: std::mem::take(&mut self.resources),
            files: std::mem::take(&mut self.files),
            ..SubjectArgs::default()
        };
        for subject in subjects.find(session, console).await? {
            let found = subject.get(session).await?;
            let mut manifest = create::placed(session, self.service(&found)?).await?;
            if !subject.namespace.is_empty() {
                manifest.value["metadata"]["namespace"] = subject.namespace.clone().into();
            }
            create::create(session, console, &manifest, &self.writing, "exposed").await?;
        }
        Ok(exit::OK)
    }

    fn service(&self, found: &Found) -> Result<Value, CliError> {
        let object = &found.value;
        let name = self.name.as_deref().unwrap_or(fields::name(object));
        let mut service = bare("v1", "Service", name);
        let labels = match self.labels.as_slice() {
            [] => object.pointer("/metadata/labels").cloned(),
            given => Some(Value::Object(create::pairs(given)?)),
        };
        if let Some(labels) = labels {
            service["metadata"]["labels"] = labels;
        }
        let selector = match self.selector.as_slice() {
            [] => selected(found)?,
            given => Value::Object(create::pairs(given)?),
        };
        service["spec"] = json!({
            "type": self.kind,
            "selector": selector,
            "ports": self.ports(object)?,
        });
        if let Some(address) = &self.cluster_ip {
            service["spec"]["clusterIP"] = address.clone().into();
        }
        Ok(service)
    }

    fn ports(&self, object: &Value) -> Result<Vec<ServicePort>, CliError> {
        let declared = match self.port {
            Some(port) => vec![(port.into(), self.protocol.clone())],
            None => declared(object),
        };
        if declared.is_empty() {
            return Err(CliError::hinted(
                "couldn't find port via --port flag or introspection",
                "give the port with --port: the containers of the object name none",
            ));
        }
        let several = declared.len() > 1;
        let port = |(index, (port, protocol)): (usize, (i32, String))| {
            let target = match &self.target_port {
                None => IntOrString::Int(port),
                Some(text) => match text.parse::<u16>() {
                    Ok(number) => IntOrString::Int(number.into()),
                    Err(_) => IntOrString::String(text.clone()),
                },
            };
            ServicePort {
                name: several.then(|| format!("port-{}", index + 1)),
                port,
                protocol: Some(protocol),
                target_port: Some(target),
                ..ServicePort::default()
            }
        };
        Ok(declared.into_iter().enumerate().map(port).collect())
    }
}

/// The labels that find the object's pods: a Service knows no expressions.
fn selected(found: &Found) -> Result<Value, CliError> {
    let object = &found.value;
    let pointer = match found.resource.kind.as_str() {
        "Pod" => "/metadata/labels",
        "Service" | "ReplicationController" => "/spec/selector",
        "Deployment" | "ReplicaSet" | "StatefulSet" | "DaemonSet" => "/spec/selector/matchLabels",
        _ => {
            return Err(CliError::hinted(
                format!("cannot expose a {}", found.resource.kind),
                "a pod, a Deployment, a ReplicaSet or a Service can be exposed",
            ));
        }
    };
    let labels = object.pointer(pointer).filter(|labels| {
        let expressions = fields::list(object, "/spec/selector/matchExpressions");
        expressions.is_empty() && labels.as_object().is_some_and(|labels| !labels.is_empty())
    });
    labels.cloned().ok_or_else(|| {
        CliError::hinted(
            format!(
                "{}/{} does not select its pods by labels alone, which a Service needs",
                found.resource.qualified_kind(),
                fields::name(object)
            ),
            "give the labels of the pods with --selector",
        )
    })
}

/// The parts of a pod, a workload or a Service that declare ports.
#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Exposed {
    spec: ExposedSpec,
}

#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct ExposedSpec {
    template: PodTemplateSpec,
    containers: Vec<Container>,
    ports: Vec<ServicePort>,
}

/// Ports and protocols that a Service has, or that containers declare; each once.
fn declared(object: &Value) -> Vec<(i32, String)> {
    let Exposed { spec } = lenient(object);
    let of_template = spec.template.spec.unwrap_or_default().containers;
    let containers = of_template.into_iter().chain(spec.containers);
    let of_containers = containers.flat_map(|it| it.ports.unwrap_or_default());
    let of_containers = of_containers.map(|it| (it.container_port, it.protocol));
    let of_service = spec.ports.into_iter().map(|it| (it.port, it.protocol));
    let mut declared = Vec::new();
    for (number, protocol) in of_containers.chain(of_service).filter(|it| it.0 != 0) {
        let protocol = protocol.filter(|it| !it.is_empty());
        let found = (number, protocol.unwrap_or_else(|| "TCP".to_owned()));
        if !declared.contains(&found) {
            declared.push(found);
        }
    }
    declared
}
