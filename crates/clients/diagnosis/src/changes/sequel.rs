//! What the history means for the other hints of a finding.

use super::Change;
use crate::{
    Subject,
    finding::{Finding, Level, Next},
    wording::Evidence,
};
use pontoon_types::internal::suggest;

pub(super) fn amend(history: &[Change], finding: &mut Finding) {
    // The namesake of a Service that was deleted is somebody else's.
    finding.evidence.retain(|it| {
        let Evidence::ServiceHostName { namespace, name } = it else {
            return true;
        };
        let own = Subject::new("Service", &finding.subject.namespace, name);
        *namespace == own.namespace
            || !history
                .iter()
                .flat_map(|it| &it.objects)
                .any(|it| it.is_deletion() && it.subject == own)
    });
    for evidence in &finding.evidence {
        // A restart may interrupt what still works.
        if let Evidence::ChangeNotRead { workload, .. } = evidence
            && finding.level == Some(Level::Failing)
            && matches!(&*workload.kind, "Deployment" | "StatefulSet" | "DaemonSet")
        {
            let name = format!("{}/{}", workload.kind.to_lowercase(), workload.name);
            let restart = Next::Command(suggest!(
                "pontoon rollout restart {} -n {}",
                name,
                workload.namespace
            ));
            if !finding.next.contains(&restart) {
                finding.next.push(restart);
            }
        }
    }
}
