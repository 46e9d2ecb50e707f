//! `cluster certificates` and `cluster revoke`.

use crate::{
    console::Console,
    error::CliError,
    exit,
    output::{json, or_none, table},
};
use pontoon_client::messages::{AuthorityInfo, Revocation, RevokeCertificatesRequest};
use pontoon_identity::kubeconfig::Profile;
use pontoon_identity::{CertificateSummary, pem};
use pontoon_operations::internal::{Session, files};
use pontoon_types::internal::suggest;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// What there is to do with certificates.
#[derive(Debug, clap::Subcommand)]
pub enum Certificates {
    /// List the certificate authorities and the revoked certificates.
    List(super::OutputArgs),
    /// Show the owner and the serial number of the certificate in a file.
    Show(ShowArgs),
    /// Revoke one certificate.
    #[command(hide = true)]
    Revoke(RevokeOneArgs),
}

/// Arguments of `cluster certificates show`.
#[derive(Debug, clap::Args)]
pub struct ShowArgs {
    /// A kubeconfig, or certificates as PEM.
    pub file: PathBuf,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

/// Arguments of `cluster revoke`.
#[derive(Debug, clap::Args)]
pub struct RevokeOneArgs {
    /// node/NAME or user/NAME for all their certificates. For one, serial/HEX as the servers' logs print it, or sha256/HEX.
    #[arg(
        value_name = "TARGET",
        required_unless_present = "filename",
        conflicts_with = "filename"
    )]
    pub serial: Option<String>,
    /// A kubeconfig or PEM file with the certificate.
    #[arg(short, long, value_name = "FILE")]
    pub filename: Option<PathBuf>,
    /// The reason, which `certificates list` shows.
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

/// Arguments of `cluster revoke` in the released list of verbs.
#[derive(Debug, clap::Args)]
pub struct RevokeArgs {
    /// node/NAME or user/NAME for all their certificates, serial/HEX or sha256/HEX for one.
    pub target: String,
    /// The reason, which `certificates list` shows.
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

impl Certificates {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::List(args) => list(&args, session, console).await?,
            Self::Show(args) => show(&args, console)?,
            Self::Revoke(args) => return args.run(session, console).await,
        }
        Ok(exit::OK)
    }
}

impl RevokeOneArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (target, expires) = match (&self.serial, &self.filename) {
            (_, Some(file)) => {
                let summary = summary(file)?;
                let expires = summary.validity.not_after.to_string();
                (format!("serial/{}", summary.serial), expires)
            }
            (Some(target), None) if target.starts_with("member/") => {
                return Err(CliError::hinted(
                    "the certificates of a server cannot be revoked: remove the server",
                    "pontoon cluster remove NAME",
                ));
            }
            (Some(serial), None) if serial.contains('/') => (serial.clone(), String::new()),
            (Some(serial), None) => (format!("serial/{serial}"), String::new()),
            (None, None) => return Err(CliError::usage("give a serial number, or a file with -f")),
        };
        let wanted = RevokeCertificatesRequest {
            target,
            reason: self.reason,
            expires,
        };
        revoke(wanted, self.output.is_some(), session, console).await
    }
}

async fn revoke(
    wanted: RevokeCertificatesRequest,
    as_json: bool,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    let revoked = session.client.revoke_certificates(wanted).await?;
    if as_json {
        console.print(&json::pretty(&shown(&revoked)))?;
        return Ok(exit::OK);
    }
    console.line(&format!("{} revoked", revoked.target))?;
    if let Some(node) = revoked.target.strip_prefix("node/") {
        console.note(&format!(
            "The pods of the node keep running. To let the node join again: {command}",
            command =
                suggest!(session.program() => "cluster token create --role agent --node {}", node)
        ));
    }
    Ok(exit::OK)
}

async fn list(
    args: &super::OutputArgs,
    session: &Session,
    console: &mut Console,
) -> Result<(), CliError> {
    let known = session.client.list_certificates().await?;
    if args.output.is_some() {
        let authorities: Vec<Value> = known.authorities.iter().map(authority).collect();
        let revocations: Vec<Value> = known.revocations.iter().map(shown).collect();
        let all = json!({"authorities": authorities, "revocations": revocations});
        return Ok(console.print(&json::pretty(&all))?);
    }
    let rows = known.authorities.iter().map(authority_row);
    let headings = ["AUTHORITY", "EXPIRES", "STATE", "SHA256"];
    console.print(&table::headed(&headings, rows))?;
    if known.revocations.is_empty() {
        return Ok(());
    }
    console.line("")?;
    let row = |revocation: &Revocation| {
        let reason = or_none(&revocation.reason);
        vec![
            revocation.target.clone(),
            revocation.revoked.clone(),
            revocation.until.clone(),
            revocation.by.clone(),
            reason.to_owned(),
        ]
    };
    let rows = known.revocations.iter().map(row);
    let headings = ["REVOKED", "AT", "KEPT-UNTIL", "BY", "REASON"];
    Ok(console.print(&table::headed(&headings, rows))?)
}

fn authority_row(authority: &AuthorityInfo) -> Vec<String> {
    let state = if authority.due {
        "expires soon"
    } else {
        "good"
    };
    vec![
        authority.name.clone(),
        authority.expires.clone(),
        state.to_owned(),
        authority.fingerprint.clone(),
    ]
}

fn show(args: &ShowArgs, console: &mut Console) -> Result<(), CliError> {
    let summary = summary(&args.file)?;
    if args.output.is_some() {
        let shown = json!({
            "subject": summary.user,
            "serial": summary.serial,
            "sha256": summary.fingerprint,
            "notBefore": summary.validity.not_before.to_string(),
            "notAfter": summary.validity.not_after.to_string(),
            "issuer": summary.issuer,
        });
        return Ok(console.print(&json::pretty(&shown))?);
    }
    for (name, text) in [
        ("Subject", summary.user),
        ("Serial", summary.serial),
        ("SHA-256", summary.fingerprint),
        ("Valid from", summary.validity.not_before.to_string()),
        ("Valid until", summary.validity.not_after.to_string()),
        ("Signed by", summary.issuer),
    ] {
        console.line(&format!("{:<13} {text}", format!("{name}:")))?;
    }
    Ok(())
}

/// Whose the client's certificate of a kubeconfig is, or the first of a PEM file.
fn summary(file: &Path) -> Result<CertificateSummary, CliError> {
    let origin = file.display().to_string();
    let bytes = files::bytes(file)?;
    let text = files::text(&origin, &bytes)?;
    let nothing = || CliError::usage(format!("{origin} holds no certificate"));
    let certificate = if text.contains("-----BEGIN CERTIFICATE") {
        pem::certificates(&origin, text.as_bytes())
            .map_err(|_| nothing())?
            .swap_remove(0)
    } else {
        let credentials = Profile::parse(file, &bytes, None)?.base.credentials;
        credentials.ok_or_else(nothing)?.chain()[0].clone()
    };
    CertificateSummary::of(&certificate).map_err(|_| nothing())
}

fn authority(info: &AuthorityInfo) -> Value {
    json!({
        "name": info.name,
        "sha256": info.fingerprint,
        "expires": info.expires,
        "due": info.due,
    })
}

fn shown(revocation: &Revocation) -> Value {
    json!({
        "target": revocation.target,
        "revoked": revocation.revoked,
        "until": revocation.until,
        "by": revocation.by,
        "reason": revocation.reason,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::harness::Harness;
    use pontoon_identity::Authorities;
    use pontoon_world::manual;

    #[tokio::test]
    async fn certificates_are_shown_revoked_and_listed() {
        let at = Harness::new().await;
        let (directory, world) = (
            tempfile::tempdir().unwrap(),
            manual::world("2026-01-02T03:04:05Z".parse().unwrap(), 2).0,
        );
        let authorities = Authorities::open(directory.path(), &world).unwrap();
        let issued = authorities.cluster.administrator(world.now()).unwrap();
        let summary = CertificateSummary::of(&issued.chain()[0]).unwrap();
        let file = directory.path().join("leaked.kubeconfig");
        let server = "https://127.0.0.1:1";
        pontoon_identity::Kubeconfig::write(
            &file,
            server,
            &[],
            authorities.cluster.certificate_pem(),
            "x",
            &issued,
        )
        .unwrap();
        let file = file.display();
        let told = at
            .run(&format!("cluster certificates show {file}"))
            .await
            .fine();
        assert!(
            told.contains("pontoon-admin") && told.contains(&summary.serial),
            "{told}"
        );

        let line = format!("cluster certificates revoke -f {file} --reason 'left on a train'");
        let told = at.run(&line).await.fine();
        assert_eq!(told, format!("serial/{} revoked\n", summary.serial));
        let listed = at.run("cluster certificates list -o json").await.fine();
        let listed: Value = serde_json::from_str(&listed).unwrap();
        // Clocks may be wrong by a day.
        let until = summary.validity.not_after + jiff::SignedDuration::from_hours(24);
        assert_eq!(listed["revocations"][0]["until"], until.to_string());

        let done = at.run("cluster revoke node/edge-1").await;
        assert!(done.errors.contains("--node edge-1"), "{}", done.errors);
        assert_eq!(done.succeeded().output, "node/edge-1 revoked\n");
        let refused = at.run("cluster revoke member/2").await.failed();
        assert!(refused.contains("cluster remove"), "{refused}");

        let listed = at.run("cluster certificates list").await.fine();
        for words in ["good", "left on a train", "node/edge-1", "REVOKED"] {
            assert!(listed.contains(words), "{words:?} is to be in {listed}");
        }
        let listed = at.run("cluster certificates list -o json").await.fine();
        let listed: Value = serde_json::from_str(&listed).unwrap();
        let revocations = listed["revocations"].as_array().unwrap();
        assert!(
            revocations
                .iter()
                .any(|revocation| revocation["target"] == "node/edge-1")
        );
        assert_eq!(listed["authorities"][0]["due"], false);
    }

    #[test]
    fn an_authority_that_is_due_expires_soon() {
        let info = AuthorityInfo {
            due: true,
            ..AuthorityInfo::default()
        };
        assert_eq!(authority_row(&info)[2], "expires soon");
        assert_eq!(authority(&info)["due"], true);
    }
}
