//! How the backups stand, as the servers tell it.

use crate::{error::OperationError, session::Session};
use pontoon_client::internal::{Backups, messages as wire};
use serde_json::{Value, json};

/// How the backups stand. `None` when the server is too old to have any.
pub async fn status(
    session: &Session,
    namespace: &str,
) -> Result<Option<wire::BackupStatus>, OperationError> {
    let request = wire::BackupStatusRequest {
        namespace: namespace.to_owned(),
    };
    match Backups(&session.client).backup_status(request).await {
        Err(error) if error.reason() == Some("MethodNotAllowed") => Ok(None),
        answer => Ok(Some(answer?)),
    }
}

/// The same as the objects that `why` judges: one for each claim, and one for the cluster.
pub(crate) async fn status_objects(
    session: &Session,
    namespace: &str,
) -> Result<Vec<Value>, OperationError> {
    let Some(status) = status(session, namespace)
        .await?
        .filter(|it| it.target.is_some())
    else {
        return Ok(Vec::new());
    };
    // Servers mark the problem of a host path by repeating it in a note of that host path.
    let of_host_paths = Vec::from_iter(status.problems.iter().filter(|problem| {
        let paths = status.claims.iter().filter(|it| it.name.contains('/'));
        paths
            .flat_map(|it| &it.notes)
            .any(|it| it.ends_with(&problem.summary))
    }));
    let object = |namespace: &str,
                  name: &str,
                  problems: &[wire::BackupProblem],
                  notes: &[String]| {
        let problems = problems
            .iter()
            .map(|it| json!({"summary": it.summary, "next": it.next, "isOfHostPath": of_host_paths.contains(&it)}));
        json!({
            "kind": pontoon_diagnosis::backups::KIND.1, "metadata": {"namespace": namespace, "name": name},
            "problems": Vec::from_iter(problems), "notes": notes,
        })
    };
    let claims = status.claims.iter();
    let claims = claims.map(|it| {
        let mut claim = object(&it.namespace, &it.name, it.problem.as_slice(), &it.notes);
        claim["restorableNode"] = json!(it.restorable_node);
        claim
    });
    let location = status.target.as_ref().map_or("", |it| &it.location);
    let name = pontoon_diagnosis::backups::REHEARSAL;
    let rehearsals = status
        .rehearsals
        .iter()
        .map(|it| object(&it.namespace, name, &it.problems, &[]));
    Ok(claims
        .chain(rehearsals)
        .chain([object("", location, &status.problems, &[])])
        .collect())
}
