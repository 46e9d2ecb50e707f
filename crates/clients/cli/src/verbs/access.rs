//! `access`: gives a person or a program a kubeconfig with roles, and takes it back.
//!
//! A grant is ordinary objects: one binding for each role, found by a label, and a client certificate.

mod certificate;
mod grant;

use super::cluster::OutputArgs;
use crate::output::{json, table};
use crate::{console::Console, error::CliError, exit, invocation::Invocation};
use k8s_openapi::api::rbac::v1::{ClusterRoleBinding, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_client::messages::RevokeCertificatesRequest;
use pontoon_client::{DeleteOptions, Selection, target};
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use serde_json::json;

/// The label of the bindings that `grant` makes, and its value.
const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "pontoon-access");

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Access {
    /// Give a user roles, and write a kubeconfig for that user. Run it again to add roles or to renew.
    Grant(grant::GrantArgs),
    /// List who was granted which roles.
    List(OutputArgs),
    /// Revoke all certificates of a user, and remove the roles that were granted.
    Revoke {
        /// The user.
        name: String,
    },
}

/// One role of one user.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
struct Grant {
    user: String,
    role: String,
    /// `None` for the whole cluster.
    namespace: Option<String>,
    binding: String,
}

impl Access {
    pub(crate) async fn run(
        self,
        session: &Session,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Grant(args) => Box::pin(args.run(session, invocation, console)).await?,
            Self::List(args) => Box::pin(list(&args, session, console)).await?,
            Self::Revoke { name } => Box::pin(revoke(&name, session, console)).await?,
        }
        Ok(exit::OK)
    }
}

impl Grant {
    /// `None` for a binding that somebody has given other subjects.
    fn of(metadata: ObjectMeta, role: RoleRef, subjects: Option<Vec<Subject>>) -> Option<Self> {
        let [user] = <[Subject; 1]>::try_from(subjects?).ok()?;
        (user.kind == "User").then_some(Self {
            user: user.name,
            role: role.name,
            namespace: metadata.namespace.filter(|it| !it.is_empty()),
            binding: metadata.name?,
        })
    }

    async fn all(session: &Session) -> Result<Vec<Self>, CliError> {
        let selection = Selection {
            labels: format!("{}={}", MANAGED_BY.0, MANAGED_BY.1),
            ..Selection::default()
        };
        let local = Box::pin(session.client.list_everywhere::<RoleBinding>(&selection)).await?;
        let global = Box::pin(
            session
                .client
                .list_everywhere::<ClusterRoleBinding>(&selection),
        )
        .await?;
        let local = local
            .items
            .into_iter()
            .map(|it| Self::of(it.metadata, it.role_ref, it.subjects));
        let global = global
            .items
            .into_iter()
            .map(|it| Self::of(it.metadata, it.role_ref, it.subjects));
        let mut all = Vec::from_iter(local.chain(global).flatten());
        all.sort();
        Ok(all)
    }
}

async fn list(args: &OutputArgs, session: &Session, console: &mut Console) -> Result<(), CliError> {
    let all = Grant::all(session).await?;
    if args.output.is_some() {
        return Ok(console.print(&json::pretty(&json!({"grants": all})))?);
    }
    let rows = all.into_iter().map(|it| {
        vec![
            it.user,
            it.role,
            it.namespace.unwrap_or_else(|| "<all>".to_owned()),
        ]
    });
    Ok(console.print(&table::headed(&["USER", "ROLE", "NAMESPACE"], rows))?)
}

async fn revoke(user: &str, session: &Session, console: &mut Console) -> Result<(), CliError> {
    let mut grants = Grant::all(session).await?;
    grants.retain(|it| it.user == user);
    // Success for a mistyped name would leave the real user in.
    if grants.is_empty() {
        let command = suggest!(session.program() => "cluster revoke user/{}", user);
        return Err(CliError::hinted(
            format!("nothing is granted to {user:?}"),
            format!(
                "`pontoon access list` shows the users. `{command}` revokes certificates without a grant"
            ),
        ));
    }
    // The certificates go first: the command can be run again as long as a binding is left.
    let request = RevokeCertificatesRequest {
        target: format!("user/{user}"),
        reason: "pontoon access revoke".to_owned(),
        expires: String::new(),
    };
    session.client.revoke_certificates(request).await?;
    for grant in grants {
        let binding = match &grant.namespace {
            Some(namespace) => target::named::<RoleBinding>(namespace, &grant.binding),
            None => target::named::<ClusterRoleBinding>("", &grant.binding),
        };
        Box::pin(session.client.delete(binding, DeleteOptions::default())).await?;
    }
    Ok(console.line(&format!("user/{user} revoked"))?)
}
