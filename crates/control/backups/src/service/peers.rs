//! Tries a target from every server. Each must find a file that the first has just written, so two
//! directories with the same path do not pass as one.

use crate::Error;
use crate::context::{Context, blocking};
use crate::error::unless_locked;
use crate::limits::PROBE;
use bytes::Bytes;
use pontoon_repository::{FileKind, StoreError, Target};
use pontoon_wire::internal::pontoon::v1::backup_probes_client::BackupProbesClient;
use pontoon_wire::internal::pontoon::v1::backup_probes_server::BackupProbes;
use pontoon_wire::internal::pontoon::v1::{BackupProbeRequest, BackupProbeResponse};
use sha2::{Digest as _, Sha256};
use tonic::{Code, Request, Response, Status};

pub(super) struct ForPeers;

#[tonic::async_trait]
impl BackupProbes for ForPeers {
    async fn probe(
        &self,
        request: Request<BackupProbeRequest>,
    ) -> Result<Response<BackupProbeResponse>, Status> {
        let asked = request.into_inner();
        let target: Target = serde_json::from_slice(&asked.target)
            .map_err(|_| Status::invalid_argument("the target cannot be read"))?;
        blocking(move |_| {
            target.probe()?;
            match target
                .store(&asked.repository)?
                .read(FileKind::Key, &asked.file, None)
            {
                Err(StoreError::NotFound(_)) => {
                    Err(Error::Refused("it has another place of that name".into()))
                }
                read => Ok(read.map(drop)?),
            }
        })
        .await?;
        Ok(Response::new(BackupProbeResponse {}))
    }
}

/// Gives warnings. A server that is down is one for S3, and an error for a directory.
pub(crate) async fn probe(context: &Context, target: &Target) -> Result<Vec<String>, Error> {
    let nonce = context.world.entropy().uuid().to_string();
    let digest = Sha256::digest(&nonce);
    let asked = BackupProbeRequest {
        target: serde_json::to_vec(target).expect("a target is text").into(),
        repository: format!("probe-{nonce}"),
        file: digest.iter().map(|byte| format!("{byte:02x}")).collect(),
    };
    let (own, file) = (target.clone(), asked.clone());
    let written = blocking(move |_| {
        own.prepare()?;
        let warnings = pontoon_repository::internal::probe(&own)?;
        let store = own.store(&file.repository)?;
        store.write(FileKind::Key, &file.file, Bytes::from(nonce))?;
        Ok(warnings.iter().map(ToString::to_string).collect::<Vec<_>>())
    });
    let mut warnings = written
        .await
        .map_err(|error| refusal("the server", target, &error.to_string()))?;
    let calls = context
        .server
        .peers()
        .await
        .into_iter()
        .map(|(member, channel)| {
            let asked = asked.clone();
            let call = async move { BackupProbesClient::new(channel?).probe(asked).await };
            async move {
                let late = Status::deadline_exceeded("it did not answer in time");
                (
                    member,
                    tokio::time::timeout(PROBE, call).await.unwrap_or(Err(late)),
                )
            }
        });
    let answers = futures::future::join_all(calls).await;
    let own = target.clone();
    unless_locked(blocking(move |_| Ok(own.remove_repository(&asked.repository)?)).await)?;
    for (member, status) in answers
        .into_iter()
        .filter_map(|(member, it)| Some((member, it.err()?)))
    {
        let why = status.message();
        if status.code() == Code::FailedPrecondition || !target.is_s3() {
            return Err(refusal(&format!("member {member}"), target, why));
        }
        warnings.push(format!("member {member} has not tried the target: {why}"));
    }
    Ok(warnings)
}

fn refusal(who: &str, target: &Target, why: &str) -> Error {
    let mut text = format!("{who} cannot use {target}: {}", why.trim_end_matches('.'));
    if !target.is_s3() {
        text += ". All servers need the same directory, such as a share, and the right to write \
                 there; under systemd, add it to ReadWritePaths of pontoon-server";
    }
    Error::Refused(text)
}
