//! A server's way to the API of another server with the same cluster CA.

use pontoon_client::{Transport, transport};
use pontoon_identity::authority::generations::Generations;
use pontoon_identity::{Presented, tls};
use pontoon_world::World;

/// With an administrator's certificate that is made for this transport.
pub(crate) fn dial_as_administrator(
    url: &str,
    authorities: &Generations,
    world: &World,
) -> anyhow::Result<Transport> {
    let held = authorities.held();
    let presented = Presented::new(&held.for_clients().cluster.administrator(world.now())?)?;
    let roots = authorities.client_roots();
    Ok(Transport::new(&transport::Config {
        servers: vec![url.to_owned()],
        server_name: None,
        tls: tls::client(roots, Some(presented), tls::GRPC_PROTOCOLS, world)?,
        user_agent: concat!("pontoon-server/", env!("CARGO_PKG_VERSION")).into(),
    })?)
}
