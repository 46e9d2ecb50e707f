//! The topics in the forms that agents up to 0.2.0 read.

use super::Kind;
use super::ingress::{self, Form, Sites};
use pontoon_wire::internal::node::v1 as wire;

struct ReleasedTable;

impl Form for ReleasedTable {
    fn encode(entry: &pontoon_routes::internal::Entry) -> Vec<u8> {
        pontoon_routes::Entry::from(entry).encode()
    }
}

static RELEASED_ROUTES: Kind = Kind {
    open: |node| Box::new(Sites::<ReleasedTable>::new(node)),
    ..ingress::KIND
};

/// The topic in a form that the agent reads.
pub(crate) fn downgrade_topic(kind: &'static Kind, agent: wire::Capabilities) -> &'static Kind {
    if kind.name == RELEASED_ROUTES.name && !agent.route_steps {
        &RELEASED_ROUTES
    } else {
        kind
    }
}
