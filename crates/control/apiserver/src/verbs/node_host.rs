//! What the node service gets of the verb layer.

use super::Verbs;
use crate::authenticate::administrator;
use crate::error::VerbError;
use crate::request::{Caller, Verb};
use crate::services::ServiceAddresses;
use pontoon_node_service::{Host, Readings};
use pontoon_objects::{Request, Writer};
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::Arc;

impl Host for Verbs {
    fn replica(&self) -> Arc<dyn Replica> {
        self.replica.clone()
    }

    fn world(&self) -> World {
        self.world.clone()
    }

    fn addresses(&self) -> ServiceAddresses {
        self.addresses
    }

    fn usage(&self) -> Arc<Readings> {
        self.usage.clone()
    }

    fn writer(&self) -> Writer {
        Self::writer(self)
    }

    fn own_request(&self) -> Request {
        let caller = Caller {
            identity: administrator("system:apiserver"),
            request: None,
        };
        self.request(&caller, Verb::Update, None, false)
    }

    fn too_many(&self, what: &'static str, message: String) -> VerbError {
        crate::gates::too_many(what, message)
    }
}
