//! Reads the history for findings, so that they name the change after which they began.

use crate::{limits, session::Session};
use jiff::Timestamp;
use pontoon_client::internal::{
    History,
    messages::{HistoryChange, HistoryObject, HistoryRequest},
};
use pontoon_diagnosis::internal::{Action, Change, ChangedObject, Finding, Inquiry, Survey};
use pontoon_types::internal::changes::{FieldChange, Relations};

pub(super) async fn explain_survey(session: &Session, inquiry: &Inquiry, survey: &mut Survey) {
    let causes = survey.causes.iter_mut().map(|it| &mut it.0).collect();
    explain(session, inquiry, causes).await;
}

/// A finding holds without its change, so a history that cannot be read is no failure.
pub(super) async fn explain(session: &Session, inquiry: &Inquiry, findings: Vec<&mut Finding>) {
    let Some(since) = inquiry.since() else {
        return;
    };
    let request = HistoryRequest {
        limit: limits::WHY_CHANGES,
        objects: limits::WHY_CHANGED_OBJECTS,
        details: true,
        namespaces: inquiry.namespaces(),
        max_age_seconds: session.now().duration_since(since).as_secs().max(1),
        ..HistoryRequest::default()
    };
    let read = Box::pin(History(&session.client).list(request));
    if let Ok(Ok(history)) = tokio::time::timeout(limits::WHY_HISTORY_WAIT, read).await {
        let changes = history
            .changes
            .into_iter()
            .map(|it| change(it, history.crowded_out));
        inquiry.explain(&Vec::from_iter(changes), findings);
    }
}

fn change(change: HistoryChange, crowded_out: i64) -> Change {
    Change {
        revision: change.revision,
        user: change.user,
        undoes: change.undoes,
        is_complete: change.objects.len() as u64 == change.object_count,
        // A dropped change may conflict with it.
        may_undo: change.may_undo && change.time > crowded_out,
        objects: change.objects.into_iter().map(object).collect(),
    }
}

/// An older server sends no kind, so no finding depends on its objects.
fn object(object: HistoryObject) -> ChangedObject {
    let action = match object.action.as_str() {
        "created" => Action::Created,
        "deleted" => Action::Deleted,
        "cascaded" => Action::Cascaded,
        _ => Action::Changed,
    };
    let time = Timestamp::from_millisecond(object.time).unwrap_or_default();
    let mut changed = ChangedObject::new(
        [&object.kind, &object.namespace, &object.name],
        action,
        time,
    );
    changed.fields = changed_fields(&object);
    changed.relations = Relations {
        pod_labels: object.pod_labels,
        pod_selector: object.pod_selector,
        accounts: object.accounts,
    };
    changed
}

/// The fields that a change wrote.
pub fn changed_fields(object: &HistoryObject) -> Vec<FieldChange> {
    let fields = object.fields.iter().map(|it| FieldChange {
        path: it.path.clone(),
        before: it.before.clone(),
        after: it.after.clone(),
    });
    fields.collect()
}
