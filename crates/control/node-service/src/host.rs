//! The port to the API server.

use crate::usage::Readings;
use pontoon_objects::services::ServiceAddresses;
use pontoon_objects::{Request, VerbError, Writer};
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::Arc;

/// What the API server gives this service.
pub trait Host: Send + Sync + 'static {
    /// The store.
    fn replica(&self) -> Arc<dyn Replica>;
    /// Clock and random numbers.
    fn world(&self) -> World;
    /// Where services get their addresses.
    fn addresses(&self) -> ServiceAddresses;
    /// Where the usage of nodes is kept for the API.
    fn usage(&self) -> Arc<Readings>;
    /// The one way to write.
    fn writer(&self) -> Writer;
    /// A request of the server itself, with all rights.
    fn own_request(&self) -> Request;
    /// Counts a refusal of `what`, and gives its 429.
    fn too_many(&self, what: &'static str, message: String) -> VerbError;
}
