//! Whether a cluster is a trial restore.

use crate::limits::TRIAL_NOTICE_TIMEOUT;
use pontoon_diagnosis::internal::Check;
use pontoon_operations::internal::Session;
use pontoon_types::internal::reports::{TRIAL_NOTICE, TRIAL_ORIGINAL};

/// What a trial holds back. `None` for a real cluster, and for a user who may not read `kube-system`.
pub(crate) async fn notice(session: &Session) -> Option<Check> {
    let (maps, (namespace, name)) = (session.builtin("configmaps"), TRIAL_NOTICE);
    let found = tokio::time::timeout(
        TRIAL_NOTICE_TIMEOUT,
        session.find_in(&maps, namespace, name),
    );
    let found = found.await.ok()?.ok()??;
    found.value["data"][TRIAL_ORIGINAL]
        .as_str()
        .map(Check::trial_restore)
}
