//! How a node gets its certificate, and another before that one expires.

use super::authorities::not_while_replacing;
use super::{ATTEMPTS, Registrar, RegistrarError, Settings, busy, certificates, succession};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::NodeName;
use pontoon_identity::authority::IssueError;
use pontoon_identity::{Authorities, CertificateSummary, Identity, Role, Target};
use pontoon_objects::VerbError;
use pontoon_state::View;
use pontoon_types::internal::suggest;

/// What an agent says that wants to join.
#[derive(Debug, Clone)]
pub struct AgentRequest {
    /// Its token.
    pub token: String,
    /// Makes a repeated request the same request.
    pub attempt: String,
    /// The node's name.
    pub node_name: String,
    /// A certificate request, PEM.
    pub csr: String,
}

/// What it gets.
#[derive(Debug, Clone)]
pub struct AgentPlace {
    /// Its certificate, PEM.
    pub certificate: String,
    /// What to trust, PEM.
    pub authority: String,
    /// Every server.
    pub servers: Vec<String>,
    /// What it must be set to.
    pub settings: Settings,
}

impl Registrar {
    /// Gives an agent a certificate for its node, for a token. Earlier certificates of this node
    /// are revoked.
    ///
    /// # Errors
    /// See [`RegistrarError`].
    pub async fn join_agent(&self, request: &AgentRequest) -> Result<AgentPlace, RegistrarError> {
        check_name(&request.node_name)?;
        let owner = format!("node/{}", request.node_name);
        for _ in 0..ATTEMPTS {
            let view = self.view().await?;
            not_while_replacing(&view, "no node joins")?;
            let signer = self.authorities()?;
            let shown = self.check_token(&view, &request.token, Role::Agent, &request.attempt)?;
            let bound = &shown.record.node_name;
            if !bound.is_empty() && *bound != request.node_name {
                return Err(RegistrarError::Denied(format!(
                    "join token {} is for node {bound}, not for node {}",
                    shown.id, request.node_name
                )));
            }
            let (name, now) = (&request.node_name, self.world.now());
            match shown.used_by() {
                Some(used_by) if used_by == owner => {
                    return self.agent_place(
                        &signer,
                        name,
                        &request.csr,
                        issue_time(&view, name, now),
                    );
                }
                Some(used_by) => {
                    return Err(RegistrarError::Denied(format!(
                        "join token {} was used by {used_by}",
                        shown.id
                    )));
                }
                None => {}
            }
            if bound.is_empty() && view.of::<Node>().find("", &request.node_name).is_some() {
                return Err(RegistrarError::Denied(format!(
                    "there is a node {0} already: choose another name with --node-name, or make a token for it with \
                     `{command}`",
                    request.node_name,
                    command = suggest!(
                        "pontoon cluster token create --role agent --node {}",
                        request.node_name
                    )
                )));
            }
            let (transaction, issued) = succession::take_name(&view, name, now)?;
            let place = self.agent_place(&signer, name, &request.csr, issued)?;
            let transaction = shown.consume(&owner, &request.attempt, transaction);
            if self.commit(transaction).await?.is_some() {
                tracing::info!(node = request.node_name, "a node joins");
                return Ok(place);
            }
        }
        Err(busy())
    }

    /// Demands a valid node name and an unused token for agents. It changes nothing.
    #[doc(hidden)]
    pub fn check_applicant(&self, token: &str, node_name: &str) -> Result<(), RegistrarError> {
        check_name(node_name)?;
        let attempt = self.world.entropy().uuid().to_string();
        self.check_token(&self.replica.view(), token, Role::Agent, &attempt)?;
        Ok(())
    }

    /// A new certificate for a node that shows one that is still good.
    ///
    /// # Errors
    /// See [`RegistrarError`].
    pub fn renew(&self, identity: &Identity, csr: &str) -> Result<AgentPlace, RegistrarError> {
        self.renewed(&*self.authorities()?, &self.replica.view(), identity, csr)
    }

    /// As [`Registrar::renew`], unless the newest view revokes the certificate that was shown. A
    /// connection outlives a revocation by a moment, and longer on a server that is behind.
    pub async fn renew_shown(
        &self,
        identity: &Identity,
        shown: &CertificateSummary,
        csr: &str,
    ) -> Result<AgentPlace, RegistrarError> {
        let view = self.view().await?;
        if crate::revoked(&view).has(shown) {
            return Err(RegistrarError::Denied(format!(
                "the certificate of {shown} was revoked"
            )));
        }
        let node = match identity.node() {
            Some(node) if self.may_cross(&view, node.as_str())? => node,
            _ => return self.renewed(&*self.authorities()?, &view, identity, csr),
        };
        let place = self.renewed(self.held()?.for_clients(), &view, identity, csr)?;
        self.cross(&view, node.as_str(), &place.certificate).await?;
        Ok(place)
    }

    fn renewed(
        &self,
        signer: &Authorities,
        view: &View,
        identity: &Identity,
        csr: &str,
    ) -> Result<AgentPlace, RegistrarError> {
        let node = identity.node().ok_or_else(|| {
            RegistrarError::Denied(format!(
                "user {:?} is not a node: only certificates of nodes are renewed",
                identity.user
            ))
        })?;
        let name = node.as_str();
        self.agent_place(signer, name, csr, issue_time(view, name, self.world.now()))
    }

    pub(crate) fn agent_place(
        &self,
        signer: &Authorities,
        name: &str,
        csr: &str,
        issued: Timestamp,
    ) -> Result<AgentPlace, RegistrarError> {
        let certificate = signer
            .cluster
            .node_of_request(csr, &NodeName::new(name), issued)
            .map_err(|error| match error {
                IssueError::Request(_) => RegistrarError::Invalid(format!("csr: {error}")),
                other => VerbError::Internal(other.to_string()).into(),
            })?;
        Ok(AgentPlace {
            certificate,
            authority: self.held()?.bundle(),
            servers: self.servers(),
            settings: self.settings.clone(),
        })
    }
}

fn issue_time(view: &View, node: &str, now: Timestamp) -> Timestamp {
    certificates::issue_time(view, &Target::Node(node.to_owned()), now)
}

/// A node's name is a DNS name.
pub(super) fn check_name(name: &str) -> Result<(), RegistrarError> {
    let fine = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    if !name.is_empty() && name.len() <= 253 && name.chars().all(fine) {
        return Ok(());
    }
    Err(RegistrarError::Invalid(format!(
        "node_name: {name:?} is not a DNS name of lower case letters, digits, '-' and '.'"
    )))
}
