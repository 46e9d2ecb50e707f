//! `cluster enable-gateway-api`: the definitions of Gateway API, a class, and roles.

use crate::limits::ESTABLISHED_TIMEOUT;
use crate::verbs::{apply::transaction, written};
use crate::{console::Console, error::CliError, exit, manifests};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, Subject, watching};
use serde_json::Value;

const DEFINITIONS: &[u8] = include_bytes!("../../../data/gateway-api.yaml.gz");
const CLASS: &str = include_str!("../../../data/gateway-class.yaml");
const SOURCE: &str = "Gateway API";

/// Creates what is missing. A definition that exists may be newer, and ours would drop fields.
pub(super) async fn enable(session: &Session, console: &mut Console) -> Result<u8, CliError> {
    let definitions = std::io::read_to_string(flate2::read::GzDecoder::new(DEFINITIONS))
        .expect("the built-in file is gzip");
    let values = manifests::objects(SOURCE, format!("{definitions}---\n{CLASS}").as_bytes())?;
    let mut missing = Vec::new();
    for manifest in manifests::place_all(session, values).await? {
        match session
            .find_in(&manifest.resource, "", manifest.name())
            .await?
        {
            Some(_) => console.line(&format!(
                "{} {} exists and stays as it is",
                manifest.resource.kind,
                manifest.name()
            ))?,
            None => missing.push(manifest),
        }
    }
    if !missing.is_empty() {
        let applied =
            transaction::send(session, console, &missing, session.write_options(false)).await?;
        written::report_applied(console, None, &applied, written::DryRun::None)?;
        for (created, _) in applied
            .iter()
            .filter(|it| it.0.resource.kind == "CustomResourceDefinition")
        {
            Box::pin(await_established(created, session)).await?;
        }
    }
    Ok(exit::OK)
}

/// The next command may use the new kind.
async fn await_established(definition: &Found, session: &Session) -> Result<(), CliError> {
    let decide = |now: Option<&Value>| {
        let condition = now.and_then(|it| fields::condition(it, "Established"));
        Ok::<_, CliError>(
            condition
                .filter(|it| fields::text(it, "/status") == "True")
                .map(drop),
        )
    };
    let subject = Subject::from(definition);
    let established = watching::until(session, &subject, Some(ESTABLISHED_TIMEOUT), decide).await?;
    established.ok_or_else(|| {
        CliError::hinted(
            format!("the CRD {} is not established", subject.name),
            "see `pontoon why`",
        )
    })
}
