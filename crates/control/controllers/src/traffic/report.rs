//! The ConfigMap from which `cluster check` learns what works only because it is older than the
//! rules. Nothing else reads it, and it exists only while there is something to tell.

use super::{HOST_PORTS, excused, on_gateway_ports};
use crate::controller::{Intent, Plan, PlanError};
use crate::limits::EXCUSES_LISTED;
use pontoon_api::deletion::Options;
use pontoon_objects::routing;
use pontoon_objects::traffic::ports;
use pontoon_routes::tenancy::Excuse;
use pontoon_state::{Key, View};
use serde_json::json;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "pontoon-excused-traffic";

pub(super) fn key() -> Key {
    Key::new("configmaps", NAMESPACE, NAME)
}

pub(super) fn is_key(key: &Key) -> bool {
    (&*key.name, &*key.namespace, &*key.resource) == (NAME, NAMESPACE, "configmaps")
}

pub(super) fn plan(view: &View) -> Result<Plan, PlanError> {
    let compiled = routing::compiled(view);
    let tenancy = &compiled.tenancy;
    let of_ports = tenancy.excuses().filter_map(|it| of_ports(view, it));
    let mut lines: Vec<String> = of_ports.chain(tenancy.notices().iter().cloned()).collect();
    if let more @ 1.. = lines.len().saturating_sub(EXCUSES_LISTED) {
        lines.truncate(EXCUSES_LISTED);
        lines.push(format!("{more} more are listed when these are settled."));
    }
    let (mut plan, data) = (Plan::default(), json!({"uses": lines.join("\n")}));
    match (view.get(&key()), lines.is_empty()) {
        (None, true) => {}
        (None, false) => plan.writes.push(Intent::Create(json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"namespace": NAMESPACE, "name": NAME}, "data": data,
        }))),
        (Some(base), _) if base.meta.deleting => {}
        (Some(base), true) => plan.writes.push(Intent::Delete {
            base: base.clone(),
            options: Options::default(),
        }),
        (Some(base), false) if base.value()?["data"] == data => {}
        (Some(base), false) => plan.edit(base, |object| object["data"] = data)?,
    }
    Ok(plan)
}

fn of_ports(view: &View, excuse: &Excuse) -> Option<String> {
    let (kind, key, port) = match &*excuse.subject {
        HOST_PORTS => {
            let (pod, port) = on_gateway_ports(view, Some(&excuse.name)).next()?;
            ("Pod", pod, port)
        }
        ports::OLDER => {
            let service = excused(view, excuse)?;
            let mut held = ports::held(&service.value().ok()?).into_iter();
            let port = held.find(|port| excuse.uses.contains(&port.to_string()))?;
            ("Service", &service.key, port)
        }
        _ => return None,
    };
    let Key {
        namespace, name, ..
    } = key;
    (!ports::are_open_to(view, namespace)).then(|| {
        format!(
            "{kind} {namespace}/{name} has port {port} of the nodes, and so gets the gateway's requests: give it another port, or allow it with {}.",
            ports::advice(namespace)
        )
    })
}
