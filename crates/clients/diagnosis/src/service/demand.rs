//! Whether anybody depends on a Service, on one of its ports, or on the ports of a pod.

use crate::{
    collection::Key,
    listeners,
    lookup::Lookup,
    object::{Body, Ingress, Items as _, Kind as _, Object, Pod, Service, Text as _, gateway},
};
use k8s_openapi::api::core::v1::ServicePort;

const ROUTES: [&str; 5] = ["HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"];

pub(super) fn is_used(look: &Lookup<'_>, service: &Service) -> bool {
    look.is_called(service)
        || service
            .spec
            .ports
            .items()
            .any(|it| is_port_used(look, service, it))
}

/// Whether calls to it have failed, or a route leads to it.
pub(super) fn is_port_used(look: &Lookup<'_>, service: &Service, port: &ServicePort) -> bool {
    look.is_port_called(service, port.port) || is_routed(look, service, port)
}

pub(super) fn is_routed(look: &Lookup<'_>, service: &Service, port: &ServicePort) -> bool {
    let keys = [port.port.to_string(), port.name.text().to_owned()]
        .map(|port| Key::Backend(service.namespace.clone(), service.name.clone(), port));
    let kinds = ROUTES.map(|kind| (gateway::VERSION, kind));
    let kinds = [Ingress::NAME].into_iter().chain(kinds);
    let mut lists = kinds.filter_map(|kind| look.separate().list(kind, &service.namespace, ""));
    lists.any(|all| keys.iter().any(|it| all.objects(it).len() > 0))
}

/// Whether a host port or a Service's address leads to a pod. Who may not read Services must assume so.
pub(crate) fn is_exposed(look: &Lookup<'_>, pod: &Pod) -> bool {
    let Some(all) = look.separate().list(Service::NAME, &pod.namespace, "") else {
        return true;
    };
    let mut services = pod.labels.iter().flat_map(|(label, value)| {
        all.by::<Service>(&Key::Selecting(
            pod.namespace.clone(),
            label.clone(),
            value.clone(),
        ))
    });
    listeners::declared(pod).any(|it| it.host_port.is_some())
        || services.any(|it| !it.is_headless() && it.selector.matches_map(&pod.labels))
}

/// The ports that a route leads to. Only its own namespace counts, as anybody can name another.
pub(crate) fn backend_keys(route: &Object) -> Vec<Key> {
    let head = route.head();
    let key = |name: &str, port| Key::Backend(head.namespace.clone(), name.to_owned(), port);
    match &route.0 {
        Body::Ingress(it) => {
            let paths = it
                .spec
                .rules
                .items()
                .flat_map(|it| &it.http)
                .flat_map(|it| &it.paths);
            let backends = paths.map(|it| &it.backend).chain(&it.spec.default_backend);
            Vec::from_iter(backends.flat_map(|it| &it.service).filter_map(|it| {
                let port = it.port.as_ref()?;
                let number = port.number.filter(|it| *it > 0).map(|it| it.to_string());
                Some(key(&it.name, number.or_else(|| port.name.clone())?))
            }))
        }
        Body::Route(it) => {
            let backends = it.spec.rules.iter().flat_map(|it| &it.backend_refs);
            let own =
                backends.filter(|it| it.resolve(head).0 == head.namespace && it.weight != Some(0));
            own.filter_map(|it| Some(key(&it.name, it.port?.to_string())))
                .collect()
        }
        _ => Vec::new(),
    }
}
