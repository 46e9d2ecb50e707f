//! A command with another user, directory or environment than the container's program.

use super::TERMINAL;
use crate::pods::Pods;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::internal::{container_spec, security};
use pontoon_runtime::internal::{AccountFiles, ExecOverrides, ExecUser};
use pontoon_runtime::{ContainerId, ContainerState, ExecSession, ExecSpec, Runtime, RuntimeError};
use pontoon_types::internal::container_options::ContainerOptions;
use pontoon_wire::internal::node::v1::ExecWithTunnel;
use std::io;
use std::path::PathBuf;
use tokio::task::JoinError;

/// Why a command does not start.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExecError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Panicked(#[from] JoinError),
    #[error("pod {uid} is not on this node")]
    NoPod { uid: String },
    #[error("container {container:?} has not started")]
    NotStarted { container: String },
    #[error("container {id} has no running process")]
    NoProcess { id: ContainerId },
    #[error("the users of the container cannot be read: {error}")]
    Accounts { error: io::Error },
    #[error("the pod has no such container")]
    NoContainer,
    #[error("user {name:?} is root, and container {container} has runAsNonRoot")]
    Root { name: String, container: String },
    /// The words of the parser of the annotations.
    #[error("{0}")]
    Annotation(String),
    /// The words of the reader of the container's accounts.
    #[error("{0}")]
    UnknownAccount(String),
}

pub(super) async fn start(pods: &Pods, order: ExecWithTunnel) -> Result<ExecSession, ExecError> {
    let exec = order.exec.unwrap_or_default();
    let (uid, container) = (&exec.pod_uid, &exec.container);
    pods.unpaused(uid).await;
    let found = pods.view(uid).zip(pods.pod_object(uid));
    let (view, pod) = found.ok_or_else(|| ExecError::NoPod {
        uid: uid.to_owned(),
    })?;
    let attempt = view.attempt(container);
    let attempt = attempt.ok_or_else(|| ExecError::NotStarted {
        container: container.to_owned(),
    })?;
    let mut overrides = ExecOverrides::default();
    if !order.working_dir.is_empty() {
        overrides.working_dir = Some(order.working_dir.into());
    }
    if !order.user.is_empty() {
        let files = account_files(&*view.runtime, &attempt.id).await?;
        overrides.user = Some(user(files, &order.user, &pod, container)?);
    }
    let spec = ExecSpec {
        command: exec.command,
        terminal: exec.tty.then_some(TERMINAL),
        stdin: exec.stdin,
        env: order.env.into_iter().collect(),
    };
    Ok(view
        .runtime
        .exec_with(&attempt.id, &spec, &overrides)
        .await?)
}

/// Those of the running container, because entry points add users and change their ids.
async fn account_files(runtime: &dyn Runtime, id: &ContainerId) -> Result<AccountFiles, ExecError> {
    let state = runtime.container_status(id).await?.state;
    let ContainerState::Running { pid: Some(pid), .. } = state else {
        return Err(ExecError::NoProcess { id: id.clone() });
    };
    let root = PathBuf::from(format!("/proc/{pid}/root"));
    let read = tokio::task::spawn_blocking(move || AccountFiles::read(&root)).await?;
    read.map_err(|error| ExecError::Accounts { error })
}

/// Resolves `USER[:GROUP]` within the pod's security context.
fn user(
    files: AccountFiles,
    name: &str,
    pod: &Pod,
    container: &str,
) -> Result<ExecUser, ExecError> {
    let all = security(pod).cloned().unwrap_or_default();
    let own = container_spec(pod, container).ok_or(ExecError::NoContainer)?;
    let non_root = own
        .security_context
        .as_ref()
        .and_then(|it| it.run_as_non_root);
    let mut regular = pod.spec.iter().flat_map(|it| &it.containers);
    let mut groups = Vec::new();
    if regular.any(|it| it.name == container) {
        let asked = ContainerOptions::of(pod.metadata.annotations.as_ref())
            .map_err(ExecError::Annotation)?;
        groups = files
            .gids(&asked.groups)
            .map_err(ExecError::UnknownAccount)?;
    }
    let mut user = files.user(name).map_err(ExecError::UnknownAccount)?;
    if user.uid == 0 && non_root.or(all.run_as_non_root) == Some(true) {
        return Err(ExecError::Root {
            name: name.to_owned(),
            container: container.to_owned(),
        });
    }
    if all.supplemental_groups_policy.as_deref() == Some("Strict") {
        user.memberships.clear();
    }
    let numbered = all
        .supplemental_groups
        .into_iter()
        .flatten()
        .chain(all.fs_group);
    groups.extend(numbered.filter_map(|it| u32::try_from(it).ok()));
    user.pod_groups = groups;
    Ok(user)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn no_spelling_of_root_gets_around_run_as_non_root() {
        let files = json!({"users": "root:x:0:0\ntoor:x:0:0\nweb:x:33:33\n", "groups": ""});
        let files: AccountFiles = serde_json::from_value(files).unwrap();
        let exempt = json!({"name": "b", "securityContext": {"runAsNonRoot": false}});
        let spec = json!({"securityContext": {"runAsNonRoot": true, "fsGroup": 7}, "containers": [{"name": "a"}, exempt]});
        let pod: Pod = serde_json::from_value(json!({"spec": spec})).unwrap();
        for name in ["root", "toor", "0", "+0", ":5", "4294967295", "4294967296"] {
            assert!(user(files.clone(), name, &pod, "a").is_err(), "{name}");
        }
        assert_eq!(
            user(files.clone(), "web", &pod, "a").unwrap().pod_groups,
            [7]
        );
        assert_eq!(user(files, "root", &pod, "b").unwrap().uid, 0);
    }
}
