//! The forms of 0.1.0 and 0.2.0. A receiver upgrades a message when it arrives, and a sender
//! downgrades one for a peer that lacks a capability. All other code sees only the current form.

pub(crate) mod notes;

use crate::POD_ROUTES;
use crate::current::node::v1::open_tunnel::Request;
use crate::current::node::v1::{
    Capabilities, ForwardTunnel, Hello, MoveTunnel, PastTunnel, RelayOpen,
};
use crate::outage::Outage;
use prost::Message;
use tonic::Status;
use tonic::metadata::{MetadataMap, MetadataValue};

/// The metadata of a `Tunnel` call whose agent says how each tunnel ends.
pub const TUNNEL_ENDS: &str = "pontoon-tunnel-ends";

/// The metadata of a `Session` call with the digests of the node's services.
pub const SERVICE_DIGESTS: &str = "pontoon-services-2-bin";

/// In the place of a pod's uid, it opens the tunnel of a move.
pub const MOVE_TUNNEL: &str = "/move";

/// In the place of a pod's uid, it opens the tunnel of a question.
pub const PAST_TUNNEL: &str = "/past";

/// These words are in every refusal of a server that reaches no majority.
pub const NO_MAJORITY: &str = "no majority of the servers answers";

/// These words are in every refusal that lasts until somebody frees space on a server's disk.
pub const NO_ROOM: &str = "free some space on that server";

/// The words of refusals that a quick repetition does not change. They are part of the protocol:
/// released servers and clients pass a reason on as text, and know no code for these.
pub const LASTING: [&str; 2] = [NO_MAJORITY, NO_ROOM];

/// The metadata in which a server says whom a relayed tunnel counts for.
const HOLDER: &str = "pontoon-tunnel-holder";

/// The outage that a refusal without a code names.
#[must_use]
pub fn outage_in_words(message: &str) -> Option<Outage> {
    let known = [(NO_MAJORITY, Outage::NoQuorum), (NO_ROOM, Outage::DiskFull)];
    known
        .into_iter()
        .find_map(|(words, outage)| message.contains(words).then_some(outage))
}

/// A message as a program of another release reads it.
///
/// # Errors
/// If the two types are not forms of one message.
pub fn transcode<T: Message + Default>(message: &impl Message) -> Result<T, Status> {
    T::decode(&*message.encode_to_vec()).map_err(|error| Status::internal(error.to_string()))
}

/// Moves what an older agent says in the metadata of its session into its Hello.
pub fn upgrade_hello(hello: &mut Hello, call: &MetadataMap) {
    if hello.capabilities.is_some() {
        return;
    }
    let routes = call.get(POD_ROUTES);
    hello.capabilities = Some(Capabilities {
        shared_pod_routes: routes.is_some(),
        ..Capabilities::default()
    });
    hello.pod_routes_digest = routes.and_then(|it| it.to_str().ok()?.parse().ok());
    hello.service_digests = call
        .get_bin(SERVICE_DIGESTS)
        .map(|it| it.to_bytes().unwrap_or_default());
}

/// An older server expects this capability in the metadata of each tunnel.
pub fn declare_tunnel_ends(call: &mut MetadataMap, server: Capabilities) {
    if !server.tunnel_ends {
        call.insert(TUNNEL_ENDS, MetadataValue::from_static("1"));
    }
}

/// An older agent declares it there.
#[must_use]
pub fn declares_tunnel_ends(call: &MetadataMap) -> bool {
    call.contains_key(TUNNEL_ENDS)
}

/// The request in a form that `peer` reads.
#[must_use]
pub fn downgrade_tunnel(request: Request, peer: Capabilities) -> Request {
    let uid = match request {
        Request::Move(_) if !peer.typed_tunnels => MOVE_TUNNEL,
        Request::Past(_) if !peer.typed_tunnels => PAST_TUNNEL,
        other => return other,
    };
    Request::Forward(ForwardTunnel {
        pod_uid: uid.to_owned(),
        port: 0,
    })
}

/// What an older server means by a request.
#[must_use]
pub fn upgrade_tunnel(request: Request) -> Request {
    match request {
        Request::Forward(it) if it.pod_uid == MOVE_TUNNEL => Request::Move(MoveTunnel {}),
        Request::Forward(it) if it.pod_uid == PAST_TUNNEL => Request::Past(PastTunnel {}),
        other => other,
    }
}

/// Whether this error is that of a 0.1.0 agent, which has looked for a pod with such a uid.
#[must_use]
pub fn is_unknown_tunnel(error: &str) -> bool {
    [MOVE_TUNNEL, PAST_TUNNEL]
        .iter()
        .any(|uid| error.starts_with(&format!("pod {uid} ")))
}

/// Puts the first frame of a relayed tunnel into a form that `server` reads.
pub fn downgrade_relay(open: &mut RelayOpen, call: &mut MetadataMap, server: Capabilities) {
    if server.typed_tunnels {
        return;
    }
    if let Some(holder) = open.holder.take().and_then(|it| it.parse().ok()) {
        call.insert(HOLDER, holder);
    }
    if let Some(tunnel) = &mut open.request {
        tunnel.request = tunnel.request.take().map(|it| downgrade_tunnel(it, server));
    }
}

/// The reverse of [`downgrade_relay`].
pub fn upgrade_relay(open: &mut RelayOpen, call: &MetadataMap) {
    if let Some(holder) = call.get(HOLDER).and_then(|it| it.to_str().ok()) {
        open.holder = Some(holder.to_owned());
    }
    if let Some(tunnel) = &mut open.request {
        tunnel.request = tunnel.request.take().map(upgrade_tunnel);
    }
}
