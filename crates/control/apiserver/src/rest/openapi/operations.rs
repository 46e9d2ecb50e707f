//! Paths and operations of a kind, as an OpenAPI 3.0 document lists them.

use super::{parameters, root};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{DeleteOptions, Patch, Status};
use pontoon_api::kind::{Behaviour, Subresource};
use pontoon_api::schema::{Definitions, REFERENCE};
use pontoon_api::{Descriptor, Scope, Verb};
use serde_json::{Map, Value, json};

/// The names of the types that every kind's operations share.
pub(super) struct Shared {
    status: String,
    patch: String,
    delete: String,
}

impl Shared {
    pub(super) fn define(definitions: &mut Definitions) -> Self {
        let shared = Self {
            status: definitions.add::<Status>(),
            patch: definitions.add::<Patch>(),
            delete: definitions.add::<DeleteOptions>(),
        };
        definitions.of_kind(&shared.status, "", "v1", "Status");
        definitions.of_kind(&shared.delete, "", "v1", "DeleteOptions");
        shared
    }
}

/// What one operation is about.
struct Subject<'a> {
    descriptor: &'a Descriptor,
    behaviour: Behaviour,
    /// The subresource, if it is one's.
    part: Option<&'a Subresource>,
    /// The type of its bodies; `None` where it answers text or takes the connection over.
    body: Option<&'a str>,
}

/// The last needs a built-in kind. kubectl would send it for a custom kind if it were offered.
const PATCHES: [&str; 4] = [
    "application/apply-patch+yaml",
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
];

/// The first two are for every kind, the third for built-in kinds, and the others for their lists.
const ANSWERS: [&str; 5] = [
    "application/json",
    "application/yaml",
    "application/vnd.kubernetes.protobuf",
    "application/json;stream=watch",
    "application/vnd.kubernetes.protobuf;stream=watch",
];

/// Adds the paths of a kind whose objects have the type `object`.
pub(super) fn of_kind(
    paths: &mut Map<String, Value>,
    (descriptor, behaviour): (&Descriptor, Behaviour),
    object: &str,
    shared: &Shared,
    definitions: &mut Definitions,
) {
    let root = root(descriptor.group, descriptor.version);
    let namespaced = descriptor.scope == Scope::Namespaced;
    let place = if namespaced {
        "namespaces/{namespace}/"
    } else {
        ""
    };
    let collection = format!("/{root}/{place}{}", descriptor.plural);
    let one = format!("{collection}/{{name}}");
    let subject = Subject {
        descriptor,
        behaviour,
        part: None,
        body: Some(object),
    };
    for verb in descriptor.verbs {
        let path = match verb {
            Verb::List | Verb::Create | Verb::DeleteCollection => &collection,
            _ => &one,
        };
        subject.add(paths, path, *verb, shared);
    }
    if namespaced && descriptor.verbs.contains(&Verb::List) {
        let everywhere = format!("/{root}/{}", descriptor.plural);
        subject.add(paths, &everywhere, Verb::List, shared);
    }
    for part in descriptor.subresources {
        let other = definitions.body(
            part.group.unwrap_or(descriptor.group),
            part.version.unwrap_or(descriptor.version),
            part.kind,
        );
        let own = (part.kind == descriptor.kind && part.name != "log").then_some(object);
        let subject = Subject {
            descriptor,
            behaviour,
            part: Some(part),
            body: other.as_deref().or(own),
        };
        for verb in part.verbs {
            subject.add(paths, &format!("{one}/{}", part.name), *verb, shared);
        }
    }
}

impl Subject<'_> {
    fn add(&self, paths: &mut Map<String, Value>, path: &str, verb: Verb, shared: &Shared) {
        let Some((method, action)) = method(verb) else {
            return;
        };
        let item = paths.entry(path).or_insert_with(|| {
            let names = ["name", "namespace"];
            let named = names
                .iter()
                .filter(|name| path.contains(&format!("{{{name}}}")));
            let parameters: Vec<Value> = named
                .map(|name| {
                    json!({
                        "name": name, "in": "path", "required": true,
                        "schema": {"type": "string", "uniqueItems": true},
                    })
                })
                .collect();
            // Go reads an empty list and does not write it, so the document would change.
            if parameters.is_empty() {
                json!({})
            } else {
                json!({"parameters": parameters})
            }
        });
        item[method] = self.operation(path, verb, action, shared);
    }

    fn operation(&self, path: &str, verb: Verb, action: &str, shared: &Shared) -> Value {
        let Descriptor {
            group,
            version,
            kind,
            ..
        } = *self.descriptor;
        let part = self.part.map_or("", |part| part.name);
        let about = self.part.map_or((group, version, kind), |part| {
            (
                part.group.unwrap_or(group),
                part.version.unwrap_or(version),
                part.kind,
            )
        });
        let mut tag = self.group_name();
        tag[..1].make_ascii_lowercase();
        let mut operation = json!({
            "description": format!("{action} {part}{}{kind}", if part.is_empty() { "" } else { " of " }),
            "operationId": self.operation_id(path, verb, action),
            "tags": [format!("{tag}_{version}")],
            "x-kubernetes-action": if self.connects() { "connect" } else { action },
            "x-kubernetes-group-version-kind": {"group": about.0, "version": about.1, "kind": about.2},
            "responses": self.responses(verb, shared),
        });
        if let Some(parameters) = parameters::of(verb, part) {
            operation["parameters"] = parameters;
        }
        if let Some(type_) = self.request(verb, shared) {
            let media: &[&str] = match (verb, self.behaviour.custom) {
                (Verb::Patch, is_custom) => &PATCHES[..4 - usize::from(is_custom)],
                (_, true) => &ANSWERS[..2],
                (_, false) => &["*/*"],
            };
            let content = content(media, type_);
            operation["requestBody"] = match type_ == shared.delete {
                true => json!({"content": content}),
                false => json!({"content": content, "required": true}),
            };
        }
        operation
    }

    /// Whether the operation takes the connection over.
    fn connects(&self) -> bool {
        self.body.is_none() && self.part.is_some_and(|it| it.name != "log")
    }

    /// As Kubernetes names it, such as `listAppsV1NamespacedDeployment`. Generated clients name
    /// their functions after it.
    fn operation_id(&self, path: &str, verb: Verb, action: &str) -> String {
        let (word, qualifier) = match verb {
            _ if self.connects() => ("connect", capitalized(action)),
            Verb::Get => ("read", String::new()),
            Verb::Update => ("replace", String::new()),
            Verb::Create => ("create", String::new()),
            Verb::DeleteCollection => ("delete", "Collection".to_owned()),
            _ => (action, String::new()),
        };
        let (namespaced, everywhere) = match self.descriptor.scope {
            Scope::Cluster => ("", ""),
            Scope::Namespaced if path.contains("{namespace}") => ("Namespaced", ""),
            Scope::Namespaced => ("", "ForAllNamespaces"),
        };
        let (group, kind) = (self.group_name(), self.descriptor.kind);
        let [version, part] =
            [self.descriptor.version, self.part.map_or("", |it| it.name)].map(capitalized);
        format!("{word}{group}{version}{qualifier}{namespaced}{kind}{part}{everywhere}")
    }

    /// `RbacAuthorization` of `rbac.authorization.k8s.io`. A custom group's words are reversed.
    fn group_name(&self) -> String {
        let group = self.descriptor.group;
        let words = |group: &str| String::from_iter(group.split(['.', '-']).map(capitalized));
        match group {
            "" => "Core".to_owned(),
            _ if self.behaviour.custom => group.rsplit('.').map(words).collect(),
            _ => words(group.trim_end_matches(".k8s.io")),
        }
    }

    /// The type of the body that is sent.
    fn request<'a>(&'a self, verb: Verb, shared: &'a Shared) -> Option<&'a str> {
        match verb {
            Verb::Create | Verb::Update => self.body,
            Verb::Patch => Some(&shared.patch),
            Verb::Delete | Verb::DeleteCollection => Some(&shared.delete),
            _ => None,
        }
    }

    fn responses(&self, verb: Verb, shared: &Shared) -> Value {
        let refusal = json!({"description": "Unauthorized"});
        let Some(body) = self.body else {
            let media = if self.connects() { "*/*" } else { "text/plain" };
            let text = json!({media: {"schema": {"type": "string"}}});
            return json!({"200": {"description": "OK", "content": text}, "401": refusal});
        };
        let mut responses = json!({"401": refusal});
        let list = format!("{body}List");
        let (type_, codes): (&str, &[&str]) = match verb {
            Verb::List => (&list, &["200"]),
            Verb::Delete if self.behaviour.answers_deleted => (body, &["200", "202"]),
            Verb::Delete => (&shared.status, &["200", "202"]),
            Verb::DeleteCollection => (&shared.status, &["200"]),
            Verb::Create => (body, &["200", "201", "202"]),
            Verb::Update | Verb::Patch => (body, &["200", "201"]),
            Verb::Get | Verb::Watch => (body, &["200"]),
        };
        let media = match verb {
            _ if self.behaviour.custom => &ANSWERS[..2],
            Verb::List => &ANSWERS,
            _ => &ANSWERS[..3],
        };
        for code in codes {
            let description = match *code {
                "201" => "Created",
                "202" => "Accepted",
                _ => "OK",
            };
            responses[code] = json!({"description": description, "content": content(media, type_)});
        }
        responses
    }
}

fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    let first = letters.next().map(|it| it.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}

fn content(media: &[&str], type_: &str) -> Value {
    let schema = json!({"schema": {"$ref": format!("{REFERENCE}{type_}")}});
    media
        .iter()
        .map(|media| ((*media).to_owned(), schema.clone()))
        .collect::<Map<String, Value>>()
        .into()
}

/// The HTTP method of a verb of discovery, and Kubernetes' word for the action.
const fn method(verb: Verb) -> Option<(&'static str, &'static str)> {
    Some(match verb {
        Verb::Get => ("get", "get"),
        Verb::Update => ("put", "put"),
        Verb::Patch => ("patch", "patch"),
        Verb::Delete => ("delete", "delete"),
        Verb::List => ("get", "list"),
        Verb::Create => ("post", "post"),
        Verb::DeleteCollection => ("delete", "deletecollection"),
        Verb::Watch => return None,
    })
}
