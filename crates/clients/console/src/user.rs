//! A signed-in user: the client, the rights, and what the user's tabs share.

use crate::index::{self, Index};
use crate::team::{Inbox, Team};
use crate::{cache::Cache, forward::Forward, limits, problem::Problem, route::Address};
use k8s_openapi::api::authentication::v1::SelfSubjectReviewStatus;
use k8s_openapi::api::authorization::v1::SubjectRulesReviewStatus;
use pontoon_cli::embed::{Cluster, Resource};
use pontoon_client::messages::{Target, WriteOptions};
use pontoon_client::{Client, ClientError, Selection};
use pontoon_identity::Identity;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{cell::RefCell, collections::HashSet, rc::Rc};
use tokio::time::timeout;

pub struct User {
    pub cluster: Cluster,
    pub identity: Identity,
    /// The console runs on the user's own machine.
    pub is_local: bool,
    pub cache: Cache,
    pub forwards: RefCell<Vec<Forward>>,
    pub team: Rc<Team>,
    /// While an action runs or a cache lingers, new tabs must count in the same limits.
    _inbox: Option<Inbox>,
}

/// A SelfSubjectRulesReview. It decides what is offered. The API decides what is done.
pub struct Rights(SubjectRulesReviewStatus);

impl User {
    pub fn new(cluster: Cluster, identity: Identity, is_local: bool, team: Rc<Team>) -> Self {
        Self {
            cluster,
            identity,
            is_local,
            cache: Cache::default(),
            forwards: RefCell::default(),
            _inbox: team.inbox(),
            team,
        }
    }

    /// Where a user without rights in the whole cluster begins.
    pub fn home(&self) -> &str {
        let account = self.identity.user.strip_prefix("system:serviceaccount:");
        match (
            self.cluster.namespace(),
            account.and_then(|it| it.split_once(':')),
        ) {
            ("default", Some((namespace, _))) | (namespace, _) => namespace,
        }
    }

    /// The rows of a collection, which a watch keeps up to date.
    pub fn index(
        &self,
        resource: &Resource,
        namespace: &str,
        selection: &Selection,
    ) -> Rc<RefCell<Index>> {
        let target = resource.target(namespace, "");
        self.cache
            .feed(format!("{target:?} {selection:?}"), |feed| {
                let client = self.cluster.client().clone();
                index::follow(
                    client,
                    resource.clone(),
                    target,
                    selection.clone(),
                    self.team.rows.clone(),
                    feed,
                )
            })
    }

    /// An object as it is now, with the values of a Secret.
    pub async fn read(&self, address: &Address) -> Result<(Resource, Value), Problem> {
        let kinds = Box::pin(kinds(self.cluster.clone())).await?;
        let resource = kinds
            .into_iter()
            .find(|it| it.qualified_plural() == address.resource);
        let resource = resource.ok_or("The cluster has no such kind.")?;
        let object = get(
            self.cluster.client(),
            resource.target(&address.namespace, &address.name),
        )
        .await?;
        Ok((resource, object))
    }
}

impl Rights {
    /// In a namespace, or in the whole cluster if it is empty.
    pub async fn read(cluster: Cluster, namespace: String) -> Result<Self, Problem> {
        // The review needs a namespace. None can be called "-", so only ClusterRoleBindings count there.
        let namespace = if namespace.is_empty() {
            "-"
        } else {
            namespace.as_str()
        };
        let spec = json!({"namespace": namespace});
        Ok(Self(
            review(
                cluster.client(),
                "authorization.k8s.io",
                "SelfSubjectRulesReview",
                spec,
            )
            .await?,
        ))
    }

    /// `what` is such as `pods`, `pods/log` or `deployments.apps/scale`.
    pub fn allow(&self, verb: &str, what: &str, name: &str) -> bool {
        let (resource, part) = what.split_at(what.find('/').unwrap_or(what.len()));
        let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
        let spellings = [format!("{plural}{part}"), format!("*{part}")];
        let has = |list: &[String], wanted: &str| list.iter().any(|it| it == "*" || it == wanted);
        self.0.resource_rules.iter().any(|rule| {
            let [groups, resources, names] =
                [&rule.api_groups, &rule.resources, &rule.resource_names]
                    .map(|list| list.as_deref().unwrap_or_default());
            has(&rule.verbs, verb)
                && has(groups, group)
                && spellings.iter().any(|it| has(resources, it))
                && (names.is_empty() || names.iter().any(|it| it == name))
        })
    }
}

pub async fn get(client: &Client, target: Target) -> Result<Value, Problem> {
    let object = Box::pin(client.get(target, 0)).await?;
    Ok(serde_json::from_slice(&object.json)?)
}

/// The kinds that can be watched, each in its first version.
pub async fn kinds(cluster: Cluster) -> Result<Vec<Resource>, Problem> {
    let served = Box::pin(cluster.client().kinds()).await?;
    let mut kinds: Vec<_> = served.into_iter().map(Resource::from).collect();
    let mut seen = HashSet::new();
    kinds.retain(|it| it.group != pontoon_api::usage::GROUP && seen.insert(it.qualified_plural()));
    Ok(kinds)
}

/// Who the cluster takes the client for. Only a refusal is a lasting problem.
pub async fn identity(client: &Client) -> Result<Identity, Problem> {
    let asked = review::<SelfSubjectReviewStatus>(
        client,
        "authentication.k8s.io",
        "SelfSubjectReview",
        Value::Null,
    );
    let answer = timeout(limits::PULSE_PERIOD, asked).await;
    match answer.unwrap_or(Err(ClientError::Deadline(limits::PULSE_PERIOD))) {
        Ok(status) => {
            let user = status.user_info.unwrap_or_default();
            Ok(Identity {
                user: user.username.unwrap_or_default(),
                groups: user.groups.into_iter().flatten().collect(),
                uid: user.uid.unwrap_or_default(),
                extra: Default::default(),
            })
        }
        Err(error) => {
            let is_refused = matches!(error, ClientError::Refused(_))
                || matches!(error.reason(), Some("Unauthorized" | "Forbidden"));
            Err(Problem {
                text: error.to_string(),
                is_transient: !is_refused,
            })
        }
    }
}

/// Gives the status of the answer.
async fn review<Status: DeserializeOwned + Default>(
    client: &Client,
    group: &str,
    kind: &str,
    spec: Value,
) -> Result<Status, ClientError> {
    #[derive(Deserialize)]
    struct Review<Status> {
        status: Option<Status>,
    }
    let target = Target {
        group: group.to_owned(),
        version: "v1".to_owned(),
        resource: format!("{}s", kind.to_lowercase()),
        ..Target::default()
    };
    let body = json!({"apiVersion": format!("{group}/v1"), "kind": kind, "spec": spec});
    let answer =
        Box::pin(client.create(target, body.to_string().into(), WriteOptions::default())).await?;
    let review: Review<Status> = pontoon_client::typed::decode(&answer.object.unwrap_or_default())?;
    Ok(review.status.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_tell_groups_parts_and_names_apart() {
        let status = json!({"resourceRules": [
            {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]},
            {"verbs": ["*"], "apiGroups": ["apps"], "resources": ["*/scale"], "resourceNames": ["web"]},
        ]});
        let rights = Rights(serde_json::from_value(status).expect("a review's status"));
        assert!(rights.allow("get", "pods", "a"));
        assert!(!rights.allow("delete", "pods", "a"));
        assert!(!rights.allow("get", "pods/log", "a"));
        assert!(!rights.allow("get", "pods.example.com", "a"));
        assert!(rights.allow("patch", "deployments.apps/scale", "web"));
        assert!(!rights.allow("patch", "deployments.apps/scale", "db"));
        assert!(!rights.allow("patch", "deployments.apps", "web"));
    }
}
