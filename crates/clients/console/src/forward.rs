//! A port on the user's own machine that leads to a pod.

use crate::cache::{Task, task};
use crate::{
    index::by_labels, limits, problem::Problem, references, route::Address, row::links, user::User,
};
use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::{ContainerPort, Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use pontoon_api::decode::typed;
use pontoon_client::{Client, messages::Target};
use pontoon_diagnosis::fields;
use serde_json::Value;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::TcpListener;

pub struct Forward {
    pub address: Address,
    pub port: u16,
    pub local: SocketAddr,
    _task: Task,
}

/// The port to offer for a pod, a workload or a service.
pub fn first_port(object: &Value) -> Option<i32> {
    let named = container_ports(object).next().map(|it| it.container_port);
    named.or_else(|| service_ports(object).next().map(|it| it.port))
}

/// The ports that the containers of a pod or a workload name.
fn container_ports(object: &Value) -> impl Iterator<Item = ContainerPort> {
    let containers = references::template(object)
        .spec
        .unwrap_or_default()
        .containers;
    containers.into_iter().filter_map(|it| it.ports).flatten()
}

fn service_ports(object: &Value) -> impl Iterator<Item = ServicePort> {
    let service = typed::<Service>(object).ok();
    service.and_then(|it| it.spec?.ports).into_iter().flatten()
}

/// Listens on loopback for a port of a pod, a workload or a service.
pub async fn start(user: &User, address: &Address, port: u16) -> Result<SocketAddr, Problem> {
    let (client, (_, object)) = (user.cluster.client().clone(), user.read(address).await?);
    destination(&client, &object, port).await?;
    let failed = |error: std::io::Error| format!("No port can be opened: {error}");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
        .await
        .map_err(failed)?;
    let local = listener.local_addr().map_err(failed)?;
    let mut forwards = user.forwards.borrow_mut();
    if let Some(open) = forwards
        .iter()
        .find(|it| it.address == *address && it.port == port)
    {
        return Ok(open.local);
    }
    if forwards.len() >= limits::FORWARDS {
        return Err("Too many ports are forwarded. Stop one first.".into());
    }
    forwards.push(Forward {
        address: address.clone(),
        port,
        local,
        _task: task(serve(listener, client, object, port)),
    });
    Ok(local)
}

async fn serve(listener: TcpListener, client: Client, object: Value, port: u16) {
    let (client, object) = (&client, &object);
    let connections = stream::poll_fn(|context| listener.poll_accept(context).map(Some));
    let served =
        connections.for_each_concurrent(limits::FORWARD_CONNECTIONS, |accepted| async move {
            let Ok((socket, _)) = accepted else {
                return tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            };
            // Each connection looks for a pod, so the port outlasts a rollout. A failure closes it.
            if let Ok((pod, port)) = destination(client, object, port).await
                && let Ok(remote) =
                    Box::pin(client.port_forward(fields::namespace(object), &pod, port)).await
            {
                let _ = Box::pin(remote.relay(socket)).await;
            }
        });
    served.await;
}

async fn destination(client: &Client, object: &Value, port: u16) -> Result<(String, u16), Problem> {
    if fields::built_in_kind(object) == "Pod" {
        return Ok((fields::name(object).to_owned(), port));
    }
    let selection = by_labels(
        links::selector(object)
            .ok_or("It selects no pods.")?
            .to_string(),
    );
    let target = Target {
        version: "v1".to_owned(),
        resource: "pods".to_owned(),
        namespace: fields::namespace(object).to_owned(),
        ..Target::default()
    };
    let page = Box::pin(client.list_page(&target, &selection, "")).await?;
    let mut pods = page
        .items
        .iter()
        .filter_map(|it| serde_json::from_slice::<Value>(&it.json).ok());
    let serves = |pod: &Value| {
        fields::pod_ready(pod).is_some() && pod.pointer("/metadata/deletionTimestamp").is_none()
    };
    let pod = pods.find(serves).ok_or("None of its pods is ready.")?;
    let port =
        target_port(object, &pod, port).ok_or("The service leads nowhere from this port.")?;
    Ok((fields::name(&pod).to_owned(), port))
}

fn target_port(object: &Value, pod: &Value, port: u16) -> Option<u16> {
    if fields::built_in_kind(object) != "Service" {
        return Some(port);
    }
    let number = match service_ports(object)
        .find(|it| it.port == i32::from(port))?
        .target_port?
    {
        IntOrString::Int(number) => number,
        IntOrString::String(name) => {
            container_ports(pod)
                .find(|it| it.name.as_ref() == Some(&name))?
                .container_port
        }
    };
    number.try_into().ok()
}
