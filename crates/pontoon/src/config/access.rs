//! The settings of sign-in and of the audit log.

use super::{ConfigError, Values};
use anyhow::Context as _;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::audit::{AuditLog, Policy};
use pontoon_apiserver::authenticate::oidc::Oidc;
use pontoon_identity::id_token::Provider;

/// How people sign in, and where their requests are recorded.
#[derive(Debug, Clone)]
pub struct Access {
    provider: Option<Provider>,
    authorities: Option<String>,
    audit_log: Option<String>,
    audit_policy: Option<String>,
}

impl Access {
    pub(super) fn read(values: &Values) -> Result<Self, ConfigError> {
        let given = |name: &str| values.given(name);
        let text = |name| given(name).unwrap_or_default();
        let named = values.pair::<String>("oidc-issuer-url", "oidc-client-id")?;
        let provider = named.map(|(issuer, client)| Provider {
            // These defaults are Kubernetes'.
            user_prefix: match given("oidc-username-prefix") {
                Some(prefix) if prefix != "-" => prefix,
                None if text("oidc-username-claim") != "email" => format!("{issuer}#"),
                _ => String::new(),
            },
            issuer,
            client,
            user_claim: text("oidc-username-claim"),
            groups_claim: text("oidc-groups-claim"),
            groups_prefix: text("oidc-groups-prefix"),
        });
        if given("audit-policy-file").is_some() && given("audit-log-path").is_none() {
            return Err(values.wrong("audit-policy-file", "needs audit-log-path too"));
        }
        Ok(Self {
            provider,
            authorities: given("oidc-ca-file"),
            audit_log: given("audit-log-path"),
            audit_policy: given("audit-policy-file"),
        })
    }

    /// The provider as the console asks it.
    pub(crate) fn console_provider(&self) -> anyhow::Result<Option<pontoon_console::Provider>> {
        let Some(Provider { issuer, client, .. }) = self.provider.clone() else {
            return Ok(None);
        };
        let authorities = self.authorities.as_ref().map(std::fs::read).transpose();
        let authorities = authorities.context("oidc-ca-file cannot be read")?;
        Ok(Some(pontoon_console::Provider::new(
            issuer,
            client,
            authorities,
        )))
    }

    /// Opens the files that the settings name, and sets the server up before it serves.
    pub(crate) fn install(&self, api: &ApiServer) -> anyhow::Result<()> {
        if let Some(provider) = &self.provider {
            let read = |path: &String| {
                std::fs::read(path).with_context(|| format!("oidc-ca-file {path} cannot be read"))
            };
            let authorities = self.authorities.as_ref().map(read).transpose()?;
            let oidc = Oidc::new(provider.clone(), authorities.as_deref());
            api.sign_in_with(oidc.context("oidc-issuer-url or oidc-ca-file cannot be used")?);
        }
        if let Some(path) = &self.audit_log {
            let mut log = AuditLog::open(path.as_ref())
                .with_context(|| format!("audit-log-path {path} cannot be written"))?;
            if let Some(path) = &self.audit_policy {
                let read = || anyhow::Ok(Policy::parse(&std::fs::read(path)?)?);
                let policy =
                    read().with_context(|| format!("audit-policy-file {path} cannot be used"));
                log = log.with_policy(policy?);
            }
            api.audit_to(log);
        }
        Ok(())
    }
}
