//! Earlier releases left a VOLUME's data in the container. An apply replaces such a container only
//! after it has seen that no file is there.

use super::{Project, refused};
use crate::{error::CliError, fields, limits, session::Session};
use pontoon_client::{messages::ExecStart, streams::Said};
use pontoon_compose::{Remark, internal::ContainerData};
use serde_json::Value;
use std::collections::BTreeSet;

impl Project {
    /// Gives a warning for each service that may go on.
    pub(super) async fn spare_container_data(
        &self,
        session: &Session,
    ) -> Result<Vec<Remark>, CliError> {
        let mut warnings = Vec::new();
        for mut data in self.target.stored.container_data(&self.manifests) {
            let paths = std::mem::take(&mut data.paths);
            for path in &paths {
                if !Box::pin(self.has_no_files(session, &data, path)).await {
                    data.paths.push(path.clone());
                }
            }
            if !data.paths.is_empty() {
                return Err(refused(data.refusal()));
            }
            warnings.push(data.at.says(format!(
                "{} gets a volume at {}. Its container has no files there now, and what it writes there until it stops is not kept",
                data.service,
                paths.join(" and ")
            )));
        }
        Ok(warnings)
    }

    /// A workload that cannot be read may be of an earlier release.
    pub(super) fn spare_unread_workloads(&self) -> Result<(), CliError> {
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

    /// False also if that cannot be seen.
    async fn has_no_files(&self, session: &Session, data: &ContainerData, path: &str) -> bool {
        let mut has_pod = false;
        for pod in &self.pods {
            if pod["metadata"]["labels"]["compose.pontoon/service"] != data.service.as_str() {
                continue;
            }
            has_pod = true;
            if matches!(
                fields::text(pod, "/status/phase"),
                "Pending" | "Succeeded" | "Failed"
            ) {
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
        has_pod
    }
}

/// The command that prints the files below `path` that are in none of `mounts`.
fn list_files(path: &str, mounts: &BTreeSet<String>) -> Vec<String> {
    let mut words = vec![
        "sh",
        "-c",
        r#"test ! -e "$1" || exec find "$@""#,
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

async fn succeeds_silently(session: &Session, pod: &Value, command: Vec<String>) -> bool {
    let start = ExecStart {
        namespace: fields::namespace(pod).to_owned(),
        pod: fields::name(pod).to_owned(),
        container: fields::text(pod, "/spec/containers/0/name").to_owned(),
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
    }
}
