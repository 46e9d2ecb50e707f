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
use std::fmt;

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
    /// Whether `grant` made the binding.
    #[serde(skip)]
    is_own: bool,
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
    /// One for each user of a binding.
    fn of(metadata: &ObjectMeta, role: &RoleRef, subjects: Option<&Vec<Subject>>) -> Vec<Self> {
        let subjects = subjects.map_or(&[][..], Vec::as_slice);
        let label = metadata.labels.as_ref().and_then(|it| it.get(MANAGED_BY.0));
        let users = subjects.iter().filter(|it| it.kind == "User");
        Vec::from_iter(users.map(|user| Self {
            user: user.name.clone(),
            role: role.name.clone(),
            namespace: metadata.namespace.clone().filter(|it| !it.is_empty()),
            binding: metadata.name.clone().unwrap_or_default(),
            // A binding that somebody has given further subjects is theirs.
            is_own: subjects.len() == 1 && label.is_some_and(|it| it == MANAGED_BY.1),
        }))
    }

    /// All roles of users, also those that were bound in other ways.
    async fn all(session: &Session) -> Result<Vec<Self>, CliError> {
        let everything = Selection::default();
        let local = Box::pin(session.client.list_everywhere::<RoleBinding>(&everything)).await?;
        let global = Box::pin(
            session
                .client
                .list_everywhere::<ClusterRoleBinding>(&everything),
        )
        .await?;
        let local = local
            .items
            .iter()
            .flat_map(|it| Self::of(&it.metadata, &it.role_ref, it.subjects.as_ref()));
        let global = global
            .items
            .iter()
            .flat_map(|it| Self::of(&it.metadata, &it.role_ref, it.subjects.as_ref()));
        let mut all = Vec::from_iter(local.chain(global));
        all.sort();
        Ok(all)
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{} in namespace {namespace}", self.role),
            None => write!(f, "{} in the whole cluster", self.role),
        }
    }
}

async fn list(args: &OutputArgs, session: &Session, console: &mut Console) -> Result<(), CliError> {
    let mut all = Grant::all(session).await?;
    let holds_here = |it: &Grant| {
        it.namespace
            .as_ref()
            .is_none_or(|it| *it == session.namespace)
    };
    all.retain(|it| it.is_own && (!session.namespace_is_given || holds_here(it)));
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
    if session.namespace_is_given {
        return Err(CliError::hinted(
            "a revocation holds in the whole cluster, and takes no -n",
            "to take one role back, run `pontoon delete rolebinding access:USER:ROLE -n NAMESPACE`",
        ));
    }
    let all = Grant::all(session)
        .await?
        .into_iter()
        .filter(|it| it.user == user);
    let (grants, others): (Vec<_>, Vec<_>) = all.partition(|it| it.is_own);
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
    for other in others {
        console.note(&format!(
            "Warning: the binding {} was made in another way, and stays. Whoever gets the name {user} has {other}.",
            other.binding
        ));
    }
    Ok(console.line(&format!("user/{user} revoked"))?)
}
