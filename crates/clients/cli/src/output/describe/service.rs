//! Services.

use super::{
    Related, Sheet, decoded, header, int_or_string, items, or_none, pairs, text, text_or,
    unless_empty,
};
use k8s_openapi::api::core::v1::{Service, ServicePort};
use k8s_openapi::api::discovery::v1::EndpointSlice;

pub(super) fn describe(sheet: &mut Sheet, service: Service, related: &Related) {
    header(sheet, &service.metadata);
    let spec = service.spec.unwrap_or_default();
    let selector = pairs(&spec.selector, "=").join(",");
    sheet.field(0, "Selector", or_none(&selector));
    sheet.field(0, "Type", text(&spec.type_));
    unless_empty(sheet, 0, "IP Family Policy", &spec.ip_family_policy);
    unless_empty(sheet, 0, "External Name", &spec.external_name);
    let families = items(&spec.ip_families).join(",");
    sheet.field(0, "IP Families", or_none(&families));
    sheet.field(0, "IP", or_none(text(&spec.cluster_ip)));
    sheet.field(0, "IPs", or_none(&items(&spec.cluster_ips).join(",")));
    let slices = decoded(&related.slices);
    for port in items(&spec.ports) {
        let name = text_or(&port.name, "<unset>");
        let (number, protocol) = (port.port, text(&port.protocol));
        sheet.line(0, &format!("Port:\t{name}\t{number}/{protocol}"));
        let target = port.target_port.as_ref();
        let target = target.map_or_else(|| number.to_string(), int_or_string);
        sheet.field(0, "TargetPort", &format!("{target}/{protocol}"));
        if let Some(node_port) = port.node_port {
            sheet.line(0, &format!("NodePort:\t{name}\t{node_port}/{protocol}"));
        }
        sheet.field(0, "Endpoints", &endpoints(&slices, port));
    }
    sheet.field(0, "Session Affinity", text(&spec.session_affinity));
    let policy = &spec.internal_traffic_policy;
    unless_empty(sheet, 0, "Internal Traffic Policy", policy);
}

/// The addresses that are ready behind a port: three of them, and how many more.
fn endpoints(slices: &[EndpointSlice], port: &ServicePort) -> String {
    let mut addresses = Vec::new();
    for slice in slices {
        let numbers: Vec<i32> = items(&slice.ports)
            .iter()
            .filter(|found| text(&found.name) == text(&port.name))
            .filter_map(|found| found.port)
            .collect();
        for endpoint in items(&slice.endpoints) {
            let ready = endpoint.conditions.as_ref().and_then(|it| it.ready);
            if ready != Some(false)
                && let Some(address) = endpoint.addresses.first()
            {
                addresses.extend(numbers.iter().map(|number| format!("{address}:{number}")));
            }
        }
    }
    const SHOWN: usize = 3;
    let more = addresses.len().saturating_sub(SHOWN);
    addresses.truncate(SHOWN);
    match (addresses.is_empty(), more) {
        (true, _) => "<none>".to_owned(),
        (false, 0) => addresses.join(","),
        (false, more) => format!("{} + {more} more...", addresses.join(",")),
    }
}
