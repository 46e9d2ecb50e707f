//! The ports of nodes that no Service gets. Without them, nobody could undo a mistake.

use k8s_openapi::api::core::v1::Endpoints;
use pontoon_state::{DecodeError, Stored, View};

/// Where outside load balancers probe a node. Only a namespace that may have host ports can take it.
pub const HEALTH: i32 = 10_256;

/// The number, protocol and use of each port.
///
/// # Errors
/// The Endpoints of the API cannot be read.
pub fn of(view: &View) -> Result<Vec<(i32, &'static str, &'static str)>, DecodeError> {
    let mut all = vec![
        (22, "TCP", "SSH"),
        (4_789, "UDP", "the network of pods"),
        (51_830, "UDP", "WireGuard between nodes"),
        // A service there would get the tokens of those who read the nodes' metrics.
        (10_250, "TCP", "the nodes' metrics"),
    ];
    let api = view.of::<Endpoints>().find("default", "kubernetes");
    let subsets = api
        .map(Stored::content)
        .transpose()?
        .and_then(|it| it.subsets);
    let of_api = subsets
        .iter()
        .flatten()
        .flat_map(|it| it.ports.iter().flatten());
    for port in of_api.map(|it| it.port).chain([6_443]) {
        all.extend([port, port + 1].map(|port| (port, "TCP", "the servers")));
    }
    Ok(all)
}
