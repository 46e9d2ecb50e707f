//! Earlier releases left a VOLUME's data in the container. An apply replaces or removes such a
//! container only after it has seen that no file is there.

use super::{Project, refused};
use crate::{error::ComposeError, limits};
use k8s_openapi::api::core::v1::Pod;
use pontoon_client::internal::inspect_image;
use pontoon_client::internal::messages::{ImageQuery, RegistryUse};
use pontoon_client::{messages::ExecStart, streams::Said};
use pontoon_compose::internal::{ContainerData, ImageConfig, unchecked_services};
use pontoon_compose::{PROJECT_LABEL, Remark};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{OperationError, Session};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const SERVICE_LABEL: &str = "compose.pontoon/service";

impl Project {
    /// Gives a warning for each service that may go on.
    pub(super) async fn spare_container_data(
        &self,
        session: &Session,
        prunes: bool,
    ) -> Result<Vec<Remark>, ComposeError> {
        let former = Box::pin(self.former_volumes(session, prunes)).await?;
        let (stored, mut warnings) = (&self.target.stored, Vec::new());
        for mut data in stored.container_data(&self.model, &self.manifests, &former) {
            let pods = self.pods_of_service(&data.service)?;
            let paths = std::mem::take(&mut data.paths);
            for path in &paths {
                if !Box::pin(has_no_files(session, &pods, &data, path)).await {
                    data.paths.push(path.clone());
                }
            }
            if !data.paths.is_empty() {
                let running = pods.iter().filter(|it| may_run(it));
                let names = Vec::from_iter(running.filter_map(|it| it.metadata.name.as_deref()));
                return Err(refused(data.refusal(&names)));
            }
            warnings.push(data.at.says(format!(
                "{} has a VOLUME at {}. Its container has no files there now, and what it writes there until it stops is not kept",
                data.service,
                paths.join(" and ")
            )));
        }
        Ok(warnings)
    }

    /// A workload that cannot be read may be of an earlier release.
    pub(super) fn spare_unread_workloads(&self) -> Result<(), ComposeError> {
        for (object, at) in self.objects() {
            let (kind, name) = (fields::text(object, "/kind"), fields::name(object));
            let image = self.target.image_configs.get(name);
            if image.is_none_or(|it| !it.volumes.is_empty())
                && self.unread.contains(&(kind.to_owned(), name.to_owned()))
            {
                return Err(refused(at.says(format!(
                    "you may not get the {kind} {name}, which apply must read to keep the data of a VOLUME"
                ))));
            }
        }
        Ok(())
    }

    /// Each VOLUME of the running services that get another image or are pruned.
    async fn former_volumes(
        &self,
        session: &Session,
        prunes: bool,
    ) -> Result<BTreeMap<String, BTreeSet<String>>, ComposeError> {
        let (graph, stored) = (self.graph(), &self.target.stored);
        let (active, mut volumes) = (graph.choose(&[]).unwrap_or_default(), BTreeMap::new());
        for service in unchecked_services(&self.running, &self.pods) {
            let may_prune = prunes && (self.prunes_inactive || !graph.has(service));
            if !may_prune && !active.contains(service) {
                continue;
            }
            let Some((template, workload)) = stored.former_template(service, &self.manifests)
            else {
                continue;
            };
            let query = ImageQuery {
                namespace: self.namespace.clone(),
                template: template.to_string().into(),
                selector: BTreeMap::from([
                    (PROJECT_LABEL.to_owned(), self.name.clone()),
                    (SERVICE_LABEL.to_owned(), service.to_owned()),
                ]),
                registry: RegistryUse::Never.into(),
                ..ImageQuery::default()
            };
            let unknown = |why: String| ComposeError::UnknownFormerImage {
                service: service.to_owned(),
                workload: workload.clone(),
                why,
            };
            let answer = Box::pin(inspect_image(&session.client, query)).await;
            let image = answer.map_err(|it| unknown(it.to_string()))?;
            let config: Value =
                serde_json::from_slice(&image.config).map_err(|it| unknown(it.to_string()))?;
            volumes.insert(service.to_owned(), ImageConfig::declared(&config).volumes);
        }
        Ok(volumes)
    }

    fn pods_of_service(&self, service: &str) -> Result<Vec<Pod>, ComposeError> {
        let mut pods = Vec::new();
        for value in &self.pods {
            let pod: Pod =
                pontoon_api::decode::typed(value).map_err(|error| OperationError::Unreadable {
                    kind: "Pod".to_owned(),
                    error,
                })?;
            let labels = pod.metadata.labels.as_ref();
            if labels
                .and_then(|it| it.get(SERVICE_LABEL))
                .is_some_and(|it| it == service)
            {
                pods.push(pod);
            }
        }
        Ok(pods)
    }
}

pub(super) fn may_run(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    !matches!(phase, Some("Pending" | "Succeeded" | "Failed"))
}

/// False also if that cannot be seen.
async fn has_no_files(session: &Session, pods: &[Pod], data: &ContainerData, path: &str) -> bool {
    for pod in pods {
        if !may_run(pod) {
            continue;
        }
        let search = Box::pin(succeeds_silently(
            session,
            pod,
            list_files(path, &data.mounts),
        ));
        if tokio::time::timeout(limits::CONTAINER_SEARCH, search).await != Ok(true) {
            return false;
        }
    }
    !pods.is_empty()
}

/// The command that prints the files below `path` that are in none of `mounts`.
fn list_files(path: &str, mounts: &BTreeSet<String>) -> Vec<String> {
    let mut words = vec![
        "sh",
        "-c",
        r#"test ! -e "$1" || exec find -H "$@""#,
        "sh",
        path,
    ];
    // As a pattern, such a path could match other files.
    for mount in mounts
        .iter()
        .filter(|it| !it.contains(['*', '?', '[', '\\']))
    {
        words.extend(["-path", mount.as_str(), "-prune", "-o"]);
    }
    words.extend(["!", "-type", "d", "-print"]);
    words.into_iter().map(str::to_owned).collect()
}

async fn succeeds_silently(session: &Session, pod: &Pod, command: Vec<String>) -> bool {
    let container = pod.spec.as_ref().and_then(|it| it.containers.first());
    let start = ExecStart {
        namespace: pod.metadata.namespace.clone().unwrap_or_default(),
        pod: pod.metadata.name.clone().unwrap_or_default(),
        container: container.map(|it| it.name.clone()).unwrap_or_default(),
        command,
        stdout: true,
        ..ExecStart::default()
    };
    let Ok(mut exec) = session.client.exec(start).await else {
        return false;
    };
    matches!(exec.output.next().await, Ok(Some(Said::Exit(0))))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::{fs, process::Command};

    #[test]
    fn only_files_outside_of_mounts_count() {
        let root = tempfile::tempdir().unwrap();
        let path = format!("{}/my data", root.path().display());
        let words = list_files(&path, &BTreeSet::from([format!("{path}/mount")]));
        let is_empty = || {
            let output = Command::new(&words[0]).args(&words[1..]).output().unwrap();
            output.status.success() && output.stdout.is_empty()
        };
        assert!(is_empty());
        fs::create_dir_all(format!("{path}/mount")).unwrap();
        fs::write(format!("{path}/mount/row"), "1").unwrap();
        assert!(is_empty());
        fs::write(format!("{path}/.row"), "1").unwrap();
        assert!(!is_empty());

        let target = root.path().join("target");
        fs::rename(&path, &target).unwrap();
        std::os::unix::fs::symlink(&target, &path).unwrap();
        assert!(!is_empty());
        fs::remove_file(target.join(".row")).unwrap();
        assert!(is_empty());
    }
}
