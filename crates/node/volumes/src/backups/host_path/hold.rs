//! Holds a pod back from a host path that is missing while a backup has it. A database would begin
//! empty, and its backups would replace the good ones in time.

use super::{Occupancy, STAGING, occupancy};
use crate::error::{VolumeError, of_volume};
use crate::files::blocking;
use crate::limits::BACKUP_REPORT_TIMEOUT;
use crate::ports::Servers;
use k8s_openapi::api::core::v1::Pod;
use pontoon_types::volume::host_paths::{self, Coverage, overlap};
use pontoon_wire::internal::node::v1::backups_client::BackupsClient;
use pontoon_wire::internal::node::v1::{HostPathCopy, ListHostPathCopies};
use std::path::PathBuf;
use tokio::time::timeout;
use tonic::{Code, Status};

/// It asks no server for a pod whose host paths all have files.
pub(crate) async fn check(servers: &dyn Servers, pod: &Pod) -> Result<(), VolumeError> {
    let (mounts, mut answer) = (Vec::from_iter(host_paths::of(pod)), None);
    for mount in mounts {
        let (path, held) = (&mount.path, of_volume::<String>(&mount.volume));
        let found = look(path).await;
        if found == Occupancy::Occupied {
            continue;
        } else if found == Occupancy::Staged {
            return Err(held(format!(
                "the restore of host path {path} has not finished, and has files in {STAGING}. If it has failed, empty the path and restore again"
            )));
        }
        let copies = match answer.take() {
            Some(known) => known,
            None => Box::pin(ask(servers, pod)).await,
        };
        match &copies {
            Ok(copies) => {
                for copy in copies {
                    if overlap(&copy.path, path)
                        && let Some(why) = reason(copy, look(&copy.path).await)
                    {
                        return Err(held(why));
                    }
                }
            }
            Err(status) if mount.coverage == Coverage::Included && found == Occupancy::Missing => {
                return Err(held(format!(
                    "host path {path} is missing, and no server says whether a backup has it: {}",
                    status.message()
                )));
            }
            Err(_) => {}
        }
        answer = Some(copies);
    }
    Ok(())
}

/// An empty directory may be so by design, as a queue is.
fn reason(copy: &HostPathCopy, found: Occupancy) -> Option<String> {
    let HostPathCopy { path, command, .. } = copy;
    match found {
        _ if copy.is_restoring => Some(format!("host path {path} is being restored")),
        Occupancy::Missing => Some(format!(
            "host path {path} is missing, and a backup has it: run `{command}`, or create the directory to start without data"
        )),
        _ => None,
    }
}

async fn look(path: &str) -> Occupancy {
    let path = PathBuf::from(path);
    blocking(move || Ok(occupancy(&path)))
        .await
        .unwrap_or(Occupancy::Missing)
}

async fn ask(servers: &dyn Servers, pod: &Pod) -> Result<Vec<HostPathCopy>, Status> {
    let session = servers.session().borrow().clone();
    let mut client =
        BackupsClient::new(session.ok_or_else(|| Status::unavailable("none is connected"))?);
    let asked = ListHostPathCopies {
        namespace: pod.metadata.namespace.clone().unwrap_or_default(),
        pod: pod.metadata.name.clone().unwrap_or_default(),
    };
    match timeout(BACKUP_REPORT_TIMEOUT, client.host_paths(asked)).await {
        Ok(Err(status)) if status.code() == Code::Unimplemented => Ok(Vec::new()),
        Ok(answer) => Ok(answer?.into_inner().copies),
        Err(_) => Err(Status::unavailable("it does not answer in time")),
    }
}
