//! The released paths of what has moved to other crates.

#[cfg(test)]
mod paths;

pub use pontoon_administration as registrar;
pub use pontoon_node_service as node_service;

pub(crate) mod limits {
    pub use pontoon_administration::limits::{
        AUTHORITIES_ANSWER, AUTHORITIES_GRACE_MAX, AUTHORITIES_IDLE_PERIOD, AUTHORITIES_NAMED,
        AUTHORITIES_PERIOD, AUTHORITIES_REQUEST_BYTES, AUTHORITIES_SETTLE, AUTHORITIES_SILENT_MS,
        CONFLICT_RETRIES, HEARD_RECENTLY_MS, MEMBERS, MEMBERSHIP_POLL, MEMBERSHIP_WAIT,
        REASON_BYTES, REPLACEMENT_MARGIN, REVOCATION_TTL, REVOCATIONS, TOKEN_KEYS, TOKEN_TTL,
        TOKEN_TTL_MAX, TOKENS,
    };
    pub use pontoon_identity::places::{PLACES_PER_FREE_PLACE, SPARE_PLACES};
    pub use pontoon_node_service::limits::{
        ANNOUNCEMENT_BYTES, BACKLOG_BYTES, CUT_OFF, EVENTS_PER_TRANSACTION, FACTS_BYTES, HEARTBEAT,
        LOCATE_DEADLINE, NODE_VOLUMES_FOR_ADOPTION, PATHS_BYTES, PATHS_KEPT, PATHS_PER_NODE,
        REPORTS_PER_TRANSACTION, RETRY_AFTER, ROTATION_BYTES, ROUND_PAUSE, ROUND_PAUSE_PER_SESSION,
        SESSION_MESSAGES, SETTLED_DEADLINE, SIGNS_DEADLINE, SIGNS_PERIOD, STALE_KEYS,
        TOPIC_LOG_BYTES, TUNNEL_FRAMES, TUNNEL_OPEN, TUNNELS_PER_NODE, USAGE_BYTES, USAGE_KEPT,
        USAGE_SHARE_PERIOD, VOLUME_ORDER_PERIOD, WRITING_SESSIONS,
    };
}

impl crate::verbs::Verbs {
    /// Drops the changes that are older than the history is long, if this server leads.
    ///
    /// # Errors
    /// 500, 503 and 504 of the store.
    pub async fn expire_history(&self) -> Result<(), crate::VerbError> {
        match self.runner().current_term() {
            Some(store) => crate::verbs::history::expire(&store, &self.world).await,
            None => Ok(()),
        }
    }
}

/// The gRPC status of a refusal of the administration.
#[must_use]
pub fn registrar_status(error: &registrar::RegistrarError) -> tonic::Status {
    error.clone().into()
}
