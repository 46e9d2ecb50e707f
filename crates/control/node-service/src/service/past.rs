//! Searches of logs, and the history of usage. The caller has checked the rights.

use super::NodeService;
use crate::past::Past;
use futures::stream::BoxStream;
use pontoon_objects::VerbError;
use pontoon_state::Object;
use pontoon_wire::internal::pontoon::v1::{
    FoundLines, SearchLogRangeRequest, SearchLogsRequest, UsageHistoryResponse,
};
use std::sync::Arc;

impl NodeService {
    /// The lines that match in this Namespace, the oldest first. The caller has checked the rights.
    ///
    /// # Errors
    /// 400 for a wrong selector or a long text, 429 when the holder has its share of searches.
    pub fn search_logs(
        &self,
        namespace: &Object,
        search: SearchLogsRequest,
    ) -> Result<BoxStream<'static, FoundLines>, VerbError> {
        self.past().search_logs(namespace, search)
    }

    /// As [`Self::search_logs`], within a time range.
    #[doc(hidden)]
    pub fn search_log_range(
        &self,
        namespace: &Object,
        range: SearchLogRangeRequest,
    ) -> Result<BoxStream<'static, FoundLines>, VerbError> {
        self.past().search_log_range(namespace, range)
    }

    /// As [`Self::usage_history`], with the message as `proto/` has it.
    #[doc(hidden)]
    pub async fn usage_history_with_errors(
        &self,
        kind: &str,
        object: &Arc<Object>,
        seconds: u64,
    ) -> Result<UsageHistoryResponse, VerbError> {
        self.past().usage_history(kind, object, seconds).await
    }

    fn past(&self) -> Past {
        Past {
            holder: self.holder,
            ..self.inner.past.clone()
        }
    }
}
