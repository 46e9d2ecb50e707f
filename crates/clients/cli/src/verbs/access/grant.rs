//! `access grant`.

use super::{Grant, MANAGED_BY, certificate};
use crate::{
    console::Console, error::CliError, globals::duration, invocation::Invocation, kubeconfig,
};
use bytes::Bytes;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::api::rbac::v1::ClusterRole;
use pontoon_identity::authority::ADMINISTRATOR;
use pontoon_identity::kubeconfig::contexts::Contexts;
use pontoon_identity::{
    CertificateSummary, Credentials, Kubeconfig, internal::KubeconfigText, pem,
};
use pontoon_operations::internal::Session;
use serde_json::json;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What a CertificateSigningRequest may ask for, and what the cluster signs.
const LIFE: std::ops::RangeInclusive<Duration> =
    Duration::from_secs(600)..=Duration::from_secs(365 * 86_400);

/// The bound of a common name in RFC 5280.
const NAME_BYTES: usize = 64;

#[derive(Debug, clap::Args)]
pub(crate) struct GrantArgs {
    /// The user, such as ann or ci.
    #[arg(value_parser = user_name)]
    name: String,
    /// A ClusterRole: view, edit, admin, cluster-admin, system:monitoring, or your own. Can be repeated.
    #[arg(long = "role", value_name = "ROLE", required = true)]
    roles: Vec<String>,
    /// Grant the roles in the whole cluster. Otherwise -n names the namespace, which is created if it is missing.
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// How long the kubeconfig is valid, from 10m to 365d.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "365d")]
    ttl: Duration,
    /// The file for the kubeconfig [default: standard output].
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Write ca.crt, client.crt and client.key there, for programs that take no kubeconfig.
    #[arg(long, value_name = "DIR")]
    pem_dir: Option<PathBuf>,
}

/// A kubeconfig with exactly one user.
#[derive(serde::Deserialize)]
struct Users {
    #[serde(rename = "users")]
    _only: [serde::de::IgnoredAny; 1],
}

impl GrantArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<(), CliError> {
        if self.all_namespaces == session.namespace_is_given {
            return Err(CliError::usage(
                "say where the roles hold: either -n NAMESPACE, or -A for the whole cluster",
            ));
        }
        if !LIFE.contains(&self.ttl) {
            return Err(CliError::usage(
                "--ttl: a certificate lasts from 10m to 365d",
            ));
        }
        let namespace = (!self.all_namespaces).then_some(session.namespace.as_str());
        self.refuse_foreign_files()?;
        let objects = Box::pin(self.objects(namespace, session)).await?;
        let apply = |dry_run| {
            Box::pin(session.client.apply(
                objects.clone(),
                "default",
                session.write_options(dry_run),
            ))
        };
        apply(true).await?;
        let (server, others) = Box::pin(servers(session, invocation)).await?;
        let authority = Box::pin(authority(session)).await?;
        let credentials = Box::pin(certificate::issue(&self.name, self.ttl, session)).await?;
        let text = KubeconfigText {
            server: &server,
            others: &others,
            authority_pem: &authority,
            user: &self.name,
            credentials: &credentials,
            namespace: namespace.unwrap_or("default"),
        };
        self.write(&text.to_string(), &authority, &credentials, console)?;
        apply(false).await?;
        let all = Box::pin(Grant::all(session)).await?;
        let roles = Vec::from_iter(
            all.iter()
                .filter(|it| it.user == self.name)
                .map(ToString::to_string),
        );
        console.note(&format!(
            "{} has {}. The certificate is valid until {}.",
            self.name,
            roles.join(", and "),
            credentials
                .validity()
                .not_after
                .strftime("%Y-%m-%d %H:%M UTC")
        ));
        Ok(())
    }

    /// The bindings, and their namespace if it is missing.
    async fn objects(
        &self,
        namespace: Option<&str>,
        session: &Session,
    ) -> Result<Vec<Bytes>, CliError> {
        let mut objects = Vec::new();
        if let Some(name) = namespace
            && session
                .client
                .cluster_wide::<Namespace>()
                .find(name)
                .await?
                .is_none()
        {
            objects
                .push(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}));
        }
        for role in std::collections::BTreeSet::from_iter(&self.roles) {
            check_role(role, namespace, session).await?;
            objects.push(json!({
                "apiVersion": "rbac.authorization.k8s.io/v1",
                "kind": if namespace.is_some() { "RoleBinding" } else { "ClusterRoleBinding" },
                "metadata": {
                    "name": format!("access:{}:{role}", self.name),
                    "namespace": namespace.unwrap_or_default(),
                    "labels": {MANAGED_BY.0: MANAGED_BY.1},
                },
                "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
                "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": self.name}],
            }));
        }
        Ok(objects.iter().map(|it| it.to_string().into()).collect())
    }

    /// Only a renewal replaces files. Others may be the caller's only way into a cluster.
    fn refuse_foreign_files(&self) -> Result<(), CliError> {
        let is_own = |certificate: Option<_>| {
            let summary = certificate.and_then(|it| CertificateSummary::of(&it).ok());
            summary.is_some_and(|it| it.user == self.name)
        };
        let has_content = |path: &&PathBuf| {
            path.metadata()
                .is_ok_and(|it| it.len() > 0 || !it.is_file())
        };
        let kubeconfig = self.output.iter().filter(has_content).find(|path| {
            let merged = Contexts::read(std::slice::from_ref(*path)).map(|it| it.merged());
            let has_one_user = merged.is_ok_and(|it| serde_json::from_value::<Users>(it).is_ok());
            let credentials = Kubeconfig::read(path, None)
                .ok()
                .and_then(|it| it.credentials);
            !has_one_user || !is_own(credentials.map(|it| it.chain()[0].clone()))
        });
        let directory = self.pem_dir.iter().find(|directory| {
            let text = std::fs::read(directory.join("client.crt")).unwrap_or_default();
            let chain = pem::certificates("", &text).unwrap_or_default();
            ["ca.crt", "client.crt", "client.key"]
                .iter()
                .any(|it| directory.join(it).exists())
                && !is_own(chain.into_iter().next())
        });
        match kubeconfig.or(directory) {
            Some(path) => Err(CliError::hinted(
                format!(
                    "{} holds something other than the credentials of {}",
                    path.display(),
                    self.name
                ),
                "choose another place; nothing was changed",
            )),
            None => Ok(()),
        }
    }

    fn write(
        &self,
        kubeconfig: &str,
        authority: &str,
        credentials: &Credentials,
        console: &mut Console,
    ) -> Result<(), CliError> {
        if let Some(directory) = &self.pem_dir {
            std::fs::create_dir_all(directory).map_err(CliError::file(directory))?;
            write_private(&directory.join("ca.crt"), authority)?;
            write_private(&directory.join("client.crt"), credentials.certificate_pem())?;
            write_private(&directory.join("client.key"), credentials.key_pem())?;
        }
        match (&self.output, &self.pem_dir) {
            (Some(path), _) => write_private(path, kubeconfig),
            (None, Some(_)) => Ok(()),
            (None, None) => Ok(console.print(kubeconfig)?),
        }
    }
}

/// A binding to a missing role is valid, and would hide a typo.
async fn check_role(
    name: &str,
    namespace: Option<&str>,
    session: &Session,
) -> Result<(), CliError> {
    let Some(role) = Box::pin(session.client.cluster_wide::<ClusterRole>().find(name)).await?
    else {
        return Err(CliError::hinted(
            format!("there is no ClusterRole {name:?}"),
            "the usual ones are view, edit, admin, cluster-admin and system:monitoring",
        ));
    };
    let rules = role.rules.unwrap_or_default();
    if namespace.is_some() && !rules.is_empty() && rules.iter().all(|it| it.resources.is_none()) {
        return Err(CliError::hinted(
            format!("the role {name} has no effect in a namespace"),
            "use -A",
        ));
    }
    Ok(())
}

/// The caller's own address of the cluster, if it serves on another machine too, and the other servers.
async fn servers(
    session: &Session,
    invocation: &Invocation,
) -> Result<(String, Vec<String>), CliError> {
    let members = session.client.status().await?.members;
    let mut all = Vec::from_iter(
        members
            .into_iter()
            .map(|it| it.api)
            .filter(|it| !it.is_empty()),
    );
    let own = kubeconfig::read(invocation).ok().map(|it| it.base);
    let own = own.filter(|it| {
        it.server_name.is_none()
            && (!is_loopback(&it.server) || all.iter().all(|it| is_loopback(it)))
    });
    let first = own.map(|it| it.server).or_else(|| all.first().cloned());
    let first = first.ok_or_else(|| CliError::usage("the cluster names none of its servers"))?;
    all.retain(|it| *it != first);
    Ok((first, all))
}

fn is_loopback(server: &str) -> bool {
    let url = reqwest::Url::parse(server).ok();
    let host = url
        .as_ref()
        .and_then(|it| it.host_str())
        .unwrap_or_default();
    host == "localhost"
        || host
            .trim_matches(['[', ']'])
            .parse::<IpAddr>()
            .is_ok_and(|it| it.is_loopback())
}

/// The CAs that pods trust, as PEM.
async fn authority(session: &Session) -> Result<String, CliError> {
    let published = Box::pin(
        session
            .client
            .namespaced::<ConfigMap>("kube-public")
            .get("kube-root-ca.crt"),
    )
    .await?;
    let pem = published.data.and_then(|mut it| it.remove("ca.crt"));
    pem.ok_or_else(|| CliError::usage("the ConfigMap kube-public/kube-root-ca.crt has no ca.crt"))
}

/// Only the owner can read it, from its first byte on.
fn write_private(path: &Path, text: &str) -> Result<(), CliError> {
    pontoon_files::replace_shared(path, text.as_bytes(), pontoon_files::PRIVATE)
        .map_err(CliError::file(path))
}

fn user_name(text: &str) -> Result<String, &'static str> {
    let is_plain = |c: char| c.is_alphanumeric() || "-_.@+".contains(c);
    match text {
        ADMINISTRATOR => Err("that is the user of admin.kubeconfig: choose another name"),
        _ if text.is_empty() || text.len() > NAME_BYTES || !text.chars().all(is_plain) => {
            Err("use at most 64 letters, digits and - _ . @ +")
        }
        _ => Ok(text.to_owned()),
    }
}
