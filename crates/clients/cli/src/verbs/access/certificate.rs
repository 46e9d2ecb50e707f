//! Gets a client certificate signed, with a CertificateSigningRequest as kubectl's users do.

use crate::{error::CliError, limits::SIGNING_TIMEOUT};
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::{
    CertificateSigningRequest as Request, CertificateSigningRequestSpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_client::{api::Patch, target};
use pontoon_identity::{Credentials, authority::key_request};
use pontoon_operations::internal::{Session, Subject, watching};
use serde_json::{Value, json};
use std::time::Duration;

const SIGNER: &str = "kubernetes.io/kube-apiserver-client";

/// The key never leaves this process. The cluster deletes the settled request by itself.
pub(super) async fn issue(
    user: &str,
    life: Duration,
    session: &Session,
) -> Result<Credentials, CliError> {
    let (key, request) = key_request(user).map_err(|error| CliError::usage(error.to_string()))?;
    let request = Request {
        metadata: ObjectMeta {
            generate_name: Some("pontoon-access-".to_owned()),
            ..ObjectMeta::default()
        },
        spec: CertificateSigningRequestSpec {
            request: ByteString(request.into_bytes()),
            signer_name: SIGNER.to_owned(),
            usages: Some(vec!["client auth".to_owned()]),
            expiration_seconds: life.as_secs().try_into().ok(),
            ..CertificateSigningRequestSpec::default()
        },
        status: None,
    };
    let created = Box::pin(session.client.cluster_wide::<Request>().create(&request)).await?;
    let name = created.metadata.name.unwrap_or_default();
    let approval = json!({
        "metadata": {"uid": created.metadata.uid},
        "status": {"conditions": [{"type": "Approved", "status": "True", "reason": "PontoonAccessGrant"}]},
    });
    let approved = target::subresource(target::named::<Request>("", &name), "approval");
    let patch = Patch::Merge(approval.to_string().into());
    Box::pin(
        session
            .client
            .patch(approved, patch, session.write_options(false)),
    )
    .await?;
    let watched = Subject::new(&session.builtin("certificatesigningrequests"), "", &name);
    let signed = Box::pin(watching::until(
        session,
        &watched,
        Some(SIGNING_TIMEOUT),
        certificate,
    ))
    .await?;
    let signed = signed.ok_or_else(|| {
        CliError::hinted(
            "the cluster has not signed the certificate",
            "see `pontoon why`",
        )
    })?;
    Credentials::from_pem("the new certificate", signed, key)
        .map_err(|error| CliError::usage(error.to_string()))
}

/// `None` while the signer has not answered.
fn certificate(request: Option<&Value>) -> Result<Option<String>, CliError> {
    let request = request.and_then(|it| serde_json::from_value::<Request>(it.clone()).ok());
    let status = request.and_then(|it| it.status).unwrap_or_default();
    if let Some(refusal) = status
        .conditions
        .into_iter()
        .flatten()
        .find(|it| it.type_ != "Approved")
    {
        let reason = refusal.message.unwrap_or(refusal.type_);
        return Err(CliError::usage(format!(
            "the cluster does not sign the certificate: {reason}"
        )));
    }
    Ok(status
        .certificate
        .map(|it| String::from_utf8_lossy(&it.0).into_owned()))
}
