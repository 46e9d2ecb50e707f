//! Which requests the audit log records, and how much of them: a `Policy` of `audit.k8s.io/v1`. It
//! is pure.
//!
//! The first rule that matches decides. A request that no rule matches is not recorded.

use k8s_openapi::api::core::v1::Secret;
use pontoon_api::validation::format::dns_subdomain;
use pontoon_api::{Resource as _, decode, text};
use pontoon_objects::rbac::Request;
use serde::Deserialize;
use serde_json::Value;

/// The rules of an audit policy file.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Policy {
    #[serde(default)]
    rules: Vec<Rule>,
    #[serde(default)]
    omit_stages: Vec<Stage>,
    #[serde(default)]
    omit_managed_fields: bool,
}

/// Why a file is not an audit policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PolicyError(String);

/// How much of a request is recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) enum Level {
    None,
    Metadata,
    Request,
    RequestResponse,
}

/// What a policy says about one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Detail {
    pub(super) level: Level,
    pub(super) omit_managed_fields: bool,
}

/// Who sent a request, before any impersonation.
#[derive(Debug, Clone)]
pub(super) struct Sender {
    pub(super) user: String,
    pub(super) groups: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
enum Stage {
    RequestReceived,
    ResponseStarted,
    ResponseComplete,
    Panic,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Rule {
    level: Level,
    #[serde(default)]
    users: Vec<String>,
    #[serde(default)]
    user_groups: Vec<String>,
    #[serde(default)]
    verbs: Vec<String>,
    #[serde(default)]
    resources: Vec<GroupResources>,
    #[serde(default)]
    namespaces: Vec<String>,
    #[serde(default, rename = "nonResourceURLs")]
    paths: Vec<String>,
    #[serde(default)]
    omit_stages: Vec<Stage>,
    omit_managed_fields: Option<bool>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct GroupResources {
    group: String,
    resources: Vec<String>,
    resource_names: Vec<String>,
}

impl Policy {
    /// Reads a file in YAML or JSON.
    ///
    /// # Errors
    /// What Kubernetes refuses. Also a field that is unknown or given twice, because a rule would
    /// then match other requests than its author meant.
    pub fn parse(bytes: &[u8]) -> Result<Self, PolicyError> {
        let text = text::read(bytes).map_err(PolicyError::of)?;
        let documents = decode::documents(&text).map_err(PolicyError::of)?;
        let Ok([document]) = <[_; 1]>::try_from(documents) else {
            return Err(PolicyError::of("the file must have exactly one document"));
        };
        if let Some(field) = document.duplicates.first() {
            return Err(PolicyError(format!("{field} is given twice")));
        }
        let mut value = document.value;
        if value["apiVersion"] != "audit.k8s.io/v1" || value["kind"] != "Policy" {
            return Err(PolicyError::of(
                "it must have apiVersion audit.k8s.io/v1 and kind Policy",
            ));
        }
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|name, _| !["apiVersion", "kind", "metadata"].contains(&name.as_str()));
        }
        drop_nulls(&mut value);
        for (index, rule) in value["rules"].as_array().into_iter().flatten().enumerate() {
            let rule = Rule::deserialize(rule).map_err(PolicyError::of);
            rule.and_then(|rule| rule.validate())
                .map_err(|error| PolicyError(format!("rules[{index}]: {error}")))?;
        }
        let policy = Self::deserialize(value).map_err(PolicyError::of)?;
        if policy.rules.is_empty() {
            return Err(PolicyError::of("it has no rules"));
        }
        Ok(policy)
    }

    pub(super) fn detail(&self, sender: &Sender, request: &Request<'_>) -> Detail {
        let Some(rule) = (self.rules.iter()).find(|rule| rule.matches(sender, request)) else {
            return Detail::at(Level::None);
        };
        let mut omitted = self.omit_stages.iter().chain(&rule.omit_stages);
        let level = match (request.group, request.resource) {
            _ if omitted.any(|stage| *stage == Stage::ResponseComplete) => Level::None,
            ("", Secret::RESOURCE) => rule.level.min(Level::Metadata),
            _ => rule.level,
        };
        Detail {
            level,
            omit_managed_fields: rule.omit_managed_fields.unwrap_or(self.omit_managed_fields),
        }
    }
}

impl PolicyError {
    fn of(cause: impl ToString) -> Self {
        Self(cause.to_string())
    }
}

impl Detail {
    pub(super) fn at(level: Level) -> Self {
        Self {
            level,
            omit_managed_fields: false,
        }
    }
}

impl Sender {
    /// What Kubernetes calls a sender without credentials.
    pub(super) fn anonymous() -> Self {
        Self {
            user: "system:anonymous".into(),
            groups: vec!["system:unauthenticated".into()],
        }
    }
}

impl Rule {
    fn is_about_resources(&self) -> bool {
        !self.resources.is_empty() || !self.namespaces.is_empty()
    }

    fn validate(&self) -> Result<(), PolicyError> {
        let wrong = |text: String| Err(PolicyError(text));
        if self.is_about_resources() && !self.paths.is_empty() {
            return wrong("a rule cannot have nonResourceURLs and resources or namespaces".into());
        }
        for path in self.paths.iter().filter(|path| *path != "*") {
            if !path.starts_with('/') || path.strip_suffix('*').unwrap_or(path).contains('*') {
                return wrong(format!(
                    "the URL {path:?} must begin with /, and can have a * only at its end"
                ));
            }
        }
        for selected in &self.resources {
            let group = &selected.group;
            if !group.is_empty() && !dns_subdomain(group).is_empty() {
                return wrong(format!(
                    "{group:?} is not the name of an API group, such as apps"
                ));
            }
            if selected.resources.is_empty() && !selected.resource_names.is_empty() {
                return wrong("resourceNames needs at least one resource".into());
            }
        }
        Ok(())
    }

    fn matches(&self, sender: &Sender, request: &Request<'_>) -> bool {
        let is_sender = admits(&self.users, |user| user == sender.user)
            && admits(&self.user_groups, |group| {
                sender.groups.iter().any(|own| own == group)
            });
        let is_subject = if request.path.is_empty() {
            self.paths.is_empty()
                && admits(&self.namespaces, |name| name == request.namespace)
                && (self.resources.is_empty() || self.resources.iter().any(|it| it.has(request)))
        } else {
            !self.is_about_resources()
                && admits(&self.paths, |path| match path.strip_suffix('*') {
                    Some(prefix) => request.path.starts_with(prefix),
                    None => path == request.path,
                })
        };
        is_sender && is_subject && admits(&self.verbs, |verb| verb == request.verb)
    }
}

impl GroupResources {
    fn has(&self, request: &Request<'_>) -> bool {
        let Request {
            resource,
            subresource,
            ..
        } = *request;
        self.group == request.group
            && admits(&self.resource_names, |name| name == request.name)
            && admits(&self.resources, |pattern| match pattern.split_once('/') {
                None => pattern == "*" || (pattern == resource && subresource.is_empty()),
                Some((parent, "*")) => parent == resource,
                Some((parent, child)) => {
                    (parent == "*" || parent == resource)
                        && !child.is_empty()
                        && child == subresource
                }
            })
    }
}

/// An empty list admits everything.
fn admits(list: &[String], fits: impl Fn(&str) -> bool) -> bool {
    list.is_empty() || list.iter().any(|entry| fits(entry))
}

/// In YAML, a key without a value is null. Kubernetes takes such a field as missing.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const HEAD: &str = "apiVersion: audit.k8s.io/v1\nkind: Policy\n";

    fn parse(rest: &str) -> Result<Policy, PolicyError> {
        Policy::parse(format!("{HEAD}{rest}").as_bytes())
    }

    /// `request` is `VERB /PATH` or `VERB GROUP/RESOURCE/SUBRESOURCE/NAMESPACE/NAME`.
    fn level(policy: &Policy, request: &str) -> Level {
        let (verb, subject) = request.split_once(' ').unwrap();
        let parts: Vec<_> = subject.split('/').collect();
        let mut request = Request::default();
        match parts[..] {
            [group, resource, subresource, namespace, name] => {
                (request.group, request.resource) = (group, resource);
                (request.subresource, request.namespace) = (subresource, namespace);
                request.name = name;
            }
            _ => request.path = subject,
        }
        request.verb = verb;
        let sender = Sender {
            user: "ann".into(),
            groups: vec!["dev".into(), "system:authenticated".into()],
        };
        policy.detail(&sender, &request).level
    }

    #[test]
    fn rules_match_as_in_kubernetes() {
        let (pod, log) = ("get /pods//shop/web", "get /pods/log/shop/web");
        let (node, scale) = ("get /nodes///n1", "patch apps/deployments/scale/shop/web");
        let all = [pod, log, node, scale, "get /healthz", "get /healthz/raft"];
        let cases: [(&str, &[&str]); 16] = [
            ("", &all),
            ("users: [ann], userGroups: [ops, dev]", &all),
            ("users: [bob]", &[]),
            ("users: [ann], userGroups: [ops]", &[]),
            ("verbs: [patch]", &[scale]),
            ("namespaces: [shop]", &[pod, log, scale]),
            ("namespaces: ['']", &[node]),
            ("resources: [{group: apps}]", &[scale]),
            ("resources: [{resources: [pods]}]", &[pod]),
            ("resources: [{resources: [pods/log]}]", &[log]),
            ("resources: [{resources: [pods/*]}]", &[pod, log]),
            ("resources: [{resources: ['*/log']}]", &[log]),
            (
                "resources: [{resources: ['*'], resourceNames: [n1]}]",
                &[node],
            ),
            ("nonResourceURLs: [/healthz]", &all[4..5]),
            ("nonResourceURLs: [/health*]", &all[4..]),
            ("omitStages: [ResponseComplete]", &[]),
        ];
        for (fields, expected) in cases {
            let policy = parse(&format!("rules: [{{level: Request, {fields}}}]")).unwrap();
            let mut recorded = all.to_vec();
            recorded.retain(|request| level(&policy, request) == Level::Request);
            assert_eq!(recorded, expected, "{fields}");
        }
    }

    #[test]
    fn the_first_rule_decides_and_secrets_get_no_bodies() {
        let policy = parse("rules: [{level: None, verbs: [list]}, {level: RequestResponse}]");
        let policy = policy.unwrap();
        assert_eq!(level(&policy, "list /pods//shop/"), Level::None);
        assert_eq!(level(&policy, "get /pods//a/b"), Level::RequestResponse);
        assert_eq!(level(&policy, "get /secrets//a/b"), Level::Metadata);
    }

    #[test]
    fn a_file_from_windows_with_an_empty_field_is_read() {
        let text = format!("\u{feff}{HEAD}rules:\n- level: Metadata\n  users:\n");
        let text = text.replace('\n', "\r\n");
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &wide] {
            let policy = Policy::parse(bytes).unwrap();
            assert_eq!(level(&policy, "get /version"), Level::Metadata);
        }
    }

    #[test]
    fn a_mistake_is_named() {
        for (rest, said) in [
            ("", "no rules"),
            ("rules: [{}]", "rules[0]: missing field `level`"),
            ("rules: [{level: None}, {level: All}]", "rules[1]: unknown"),
            ("rules: [{level: None, user: [a]}]", "unknown field `user`"),
            ("rules: [{level: None, level: Request}]", "given twice"),
            ("rules: [{level: None}]\nomitStages: [Done]", "`Done`"),
            ("rules: [{level: None}]\n---\na: b", "one document"),
            ("rules: [{level: None, nonResourceURLs: [a]}]", "begin"),
            ("rules: [{level: None, nonResourceURLs: [/*/a]}]", "its end"),
            (
                "rules: [{level: None, nonResourceURLs: [/a], namespaces: [a]}]",
                "cannot have",
            ),
            (
                "rules: [{level: None, resources: [{group: apps/v1}]}]",
                "API group",
            ),
            (
                "rules: [{level: None, resources: [{resourceNames: [a]}]}]",
                "at least one resource",
            ),
        ] {
            let error = parse(rest).unwrap_err().to_string();
            assert!(error.contains(said), "{rest}: {error}");
        }
        assert!(Policy::parse(b"[1]").is_err());
    }
}
