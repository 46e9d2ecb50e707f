//! `cluster acme`: names an authority from which Ingresses and Gateways get certificates.

use crate::{console::Console, error::CliError, exit};
use pontoon_acme::{AUTHORITY, NAMESPACE, Settings};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Session, files};
use std::path::PathBuf;

/// The name of the authority that has no other name.
pub(super) const DEFAULT: &str = "default";

/// Arguments of `cluster acme`.
#[derive(Debug, Default, clap::Args)]
pub struct AcmeArgs {
    /// The name by which objects refer to this ACME server.
    #[arg(default_value = DEFAULT)]
    name: String,
    /// letsencrypt, letsencrypt-staging, or the URL of a directory. You agree to its terms of service.
    #[arg(long, value_name = "URL")]
    directory: String,
    /// Where the ACME server reaches you.
    #[arg(long, value_name = "ADDRESS")]
    email: Option<String>,
    /// The roots of the directory's own certificate in PEM [default: the system's].
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Of http-01, tls-alpn-01 and dns-01, tried in turn [default: dns-01 with --dns-server or Cloudflare, else the other two].
    #[arg(long, value_name = "LIST")]
    challenges: Option<String>,
    /// Order only for these domains and the names below them.
    #[arg(long, value_name = "LIST")]
    domains: Option<String>,
    /// Order only for objects of these namespaces.
    #[arg(long, value_name = "LIST")]
    namespaces: Option<String>,
    /// The key id for external account binding.
    #[arg(long, value_name = "ID")]
    eab_id: Option<String>,
    /// Its key in base64url.
    #[arg(long, value_name = "FILE")]
    eab_key_file: Option<PathBuf>,
    /// The DNS server that takes updates (RFC 2136), for dns-01.
    #[arg(long, value_name = "HOST[:PORT]")]
    dns_server: Option<String>,
    /// How long all DNS servers need to get a record [default: 60].
    #[arg(long, value_name = "N")]
    dns_wait_seconds: Option<String>,
    /// The name of the key that signs updates.
    #[arg(long, value_name = "NAME")]
    tsig_name: Option<String>,
    /// Its algorithm [default: hmac-sha256].
    #[arg(long, value_name = "NAME")]
    tsig_algorithm: Option<String>,
    /// Its secret in base64.
    #[arg(long, value_name = "FILE")]
    tsig_key_file: Option<PathBuf>,
    /// An API token of Cloudflare, for dns-01 instead of --dns-server.
    #[arg(long, value_name = "FILE")]
    cloudflare_token_file: Option<PathBuf>,
    /// Where that API is [default: Cloudflare's own].
    #[arg(long, value_name = "URL")]
    cloudflare_url: Option<String>,
}

// The flags of `cluster init` that name the default authority.
#[derive(Debug, clap::Args)]
pub(super) struct FirstAuthority {
    /// Get HTTPS certificates from letsencrypt, letsencrypt-staging, or the URL of an ACME directory. You agree to its terms of service.
    #[arg(long, value_name = "AUTHORITY")]
    acme: Option<String>,
    /// Where that ACME server reaches you.
    #[arg(long, value_name = "ADDRESS", requires = "acme")]
    acme_email: Option<String>,
    /// The roots of the directory's own certificate in PEM [default: the system's].
    #[arg(long, value_name = "FILE", requires = "acme")]
    acme_ca_file: Option<PathBuf>,
}

impl FirstAuthority {
    /// Reads and checks the flags, so that a mistake shows before the machine is changed.
    pub(super) fn settings(self) -> Result<Option<Settings>, CliError> {
        let args = self.acme.map(|directory| AcmeArgs {
            directory,
            email: self.acme_email,
            ca_file: self.acme_ca_file,
            ..AcmeArgs::default()
        });
        args.map(AcmeArgs::settings).transpose()
    }
}

impl AcmeArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let name = self.name.clone();
        let settings = self.settings()?;
        store(&name, &settings, session, console).await?;
        console.note(&format!(
            "An Ingress or a Gateway asks with the annotation `{AUTHORITY}: {name}`."
        ));
        Ok(exit::OK)
    }

    fn settings(self) -> Result<Settings, CliError> {
        let read = |path: PathBuf| files::read_text(&path);
        let all = [
            ("directory", Some(self.directory)),
            ("email", self.email),
            ("ca", self.ca_file.map(read).transpose()?),
            ("challenges", self.challenges),
            ("domains", self.domains),
            ("namespaces", self.namespaces),
            ("eab-id", self.eab_id),
            ("eab-key", self.eab_key_file.map(read).transpose()?),
            ("dns-server", self.dns_server),
            ("dns-wait-seconds", self.dns_wait_seconds),
            ("tsig-name", self.tsig_name),
            ("tsig-algorithm", self.tsig_algorithm),
            ("tsig-key", self.tsig_key_file.map(read).transpose()?),
            (
                "cloudflare-token",
                self.cloudflare_token_file.map(read).transpose()?,
            ),
            ("cloudflare-url", self.cloudflare_url),
        ];
        let given = all
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?)));
        let settings = Settings(given.collect());
        settings
            .check()
            .map_err(|error| CliError::usage(error.to_string()))?;
        Ok(settings)
    }
}

/// Makes or replaces the Secret of an authority.
pub(super) async fn store(
    name: &str,
    settings: &Settings,
    session: &Session,
    console: &mut Console,
) -> Result<(), CliError> {
    let (secret, secrets) = (settings.to_secret(name), session.builtin("secrets"));
    let (body, options) = (secret.to_string().into(), session.write_options(false));
    let stored = fields::name(&secret);
    match session.find_in(&secrets, NAMESPACE, stored).await? {
        Some(_) => {
            session
                .client
                .update(secrets.target(NAMESPACE, stored), body, options)
                .await?
        }
        None => {
            session
                .client
                .create(secrets.target(NAMESPACE, ""), body, options)
                .await?
        }
    };
    console.line(&format!("secret/{stored} configured in {NAMESPACE}"))?;
    Ok(())
}
