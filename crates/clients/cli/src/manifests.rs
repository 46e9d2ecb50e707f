//! Objects from files, directories and standard input: YAML or JSON, many documents each. The items
//! of lists count as objects of their own.

mod sources;

use crate::{
    console::Console, error::CliError, fields, files, resources::Resource, session::Session,
};
use pontoon_api::decode;
use serde_json::Value;
use std::path::PathBuf;

/// Where manifests come from.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct FileArgs {
    /// A file, directory or URL with manifests, or - for standard input; may be repeated.
    #[arg(short, long = "filename", value_name = "FILE", value_delimiter = ',')]
    pub filename: Vec<PathBuf>,
    /// Read the directories in a given directory, too.
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// A directory with a kustomization, which kustomize or kubectl builds.
    #[arg(short, long, value_name = "DIRECTORY", conflicts_with = "filename")]
    pub kustomize: Option<PathBuf>,
}

/// One object of a file.
#[derive(Debug, Clone, PartialEq)]
pub struct Manifest {
    /// The file's name, or `STDIN`.
    pub source: String,
    /// Its kind.
    pub resource: Resource,
    /// As written, with the namespace it goes to.
    pub value: Value,
}

impl Manifest {
    /// Where it goes; empty for kinds that have no namespace.
    pub fn namespace(&self) -> &str {
        fields::namespace(&self.value)
    }

    /// `metadata.name`.
    pub fn name(&self) -> &str {
        fields::name(&self.value)
    }
}

impl FileArgs {
    /// Whether no file is named.
    pub fn is_empty(&self) -> bool {
        self.filename.is_empty() && self.kustomize.is_none()
    }

    /// Every object of the files, in their order, each of a kind that the server knows or the files
    /// define, and with its namespace.
    pub async fn read(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Vec<Manifest>, CliError> {
        if self.is_empty() {
            return Err(CliError::hinted(
                "must specify one of -f and -k",
                "name files or directories with -f, or - for standard input",
            ));
        }
        let mut files = Vec::new();
        for (source, text) in self.sources(session, console).await? {
            let mut values = Vec::new();
            for document in parse(&source, &text)? {
                flatten(document, &mut values);
            }
            files.push((source, values));
        }
        place_all(session, files).await
    }
}

/// The objects of files, by the names of the files, as manifests.
pub(crate) async fn place_all(
    session: &Session,
    files: Vec<(String, Vec<Value>)>,
) -> Result<Vec<Manifest>, CliError> {
    let all = files.iter().flat_map(|(_, values)| values);
    let defined: Vec<Resource> = all.flat_map(defined_by).collect();
    let mut manifests = Vec::new();
    for (source, values) in files {
        for value in values {
            manifests.push(place(session, &defined, &source, value).await?);
        }
    }
    if manifests.is_empty() {
        return Err(CliError::usage("the files hold no objects"));
    }
    Ok(manifests)
}

/// The documents of a text. A field given twice is a mistake: one of the two would be lost.
pub fn parse(source: &str, text: &[u8]) -> Result<Vec<Value>, CliError> {
    let text = files::text(source, text)?;
    let documents = decode::documents(&text)
        .map_err(|error| CliError::usage(format!("error parsing {source}: {error}")))?;
    documents
        .into_iter()
        .map(|document| match document.duplicates.first() {
            None => Ok(document.value),
            Some(field) => Err(CliError::usage(format!(
                "error parsing {source}: field {field:?} is given twice"
            ))),
        })
        .collect()
}

/// A List is its items.
fn flatten(document: Value, values: &mut Vec<Value>) {
    let is_list = fields::text(&document, "/kind").ends_with("List");
    match document {
        Value::Object(mut map) if is_list && map.get("items").is_some_and(Value::is_array) => {
            if let Some(Value::Array(items)) = map.remove("items") {
                for item in items {
                    flatten(item, values);
                }
            }
        }
        other => values.push(other),
    }
}

/// The kinds of a CustomResourceDefinition, one for each version. Other objects define none.
fn defined_by(object: &Value) -> impl Iterator<Item = Resource> {
    let versions = object["spec"]["versions"]
        .as_array()
        .filter(|_| object["kind"] == "CustomResourceDefinition");
    let text = |pointer: &str| fields::text(object, pointer).to_owned();
    versions.into_iter().flatten().map(move |version| Resource {
        group: text("/spec/group"),
        version: fields::text(version, "/name").to_owned(),
        kind: text("/spec/names/kind"),
        plural: text("/spec/names/plural"),
        singular: text("/spec/names/kind").to_lowercase(),
        short_names: Vec::new(),
        categories: Vec::new(),
        columns: Vec::new(),
        namespaced: text("/spec/scope") != "Cluster",
    })
}

/// Checks what every object must have, and gives it its namespace.
async fn place(
    session: &Session,
    defined: &[Resource],
    source: &str,
    mut value: Value,
) -> Result<Manifest, CliError> {
    let (api_version, kind) = (
        fields::text(&value, "/apiVersion"),
        fields::text(&value, "/kind"),
    );
    let missing: Vec<&str> = [("apiVersion not set", api_version), ("kind not set", kind)]
        .iter()
        .filter(|(_, text)| text.is_empty())
        .map(|(message, _)| *message)
        .collect();
    if !missing.is_empty() {
        return Err(CliError::usage(format!(
            "error validating {source:?}: error validating data: [{}]",
            missing.join(", ")
        )));
    }
    let in_files = || {
        defined
            .iter()
            .find(|found| found.kind == kind && found.api_version() == api_version)
            .cloned()
    };
    let Some(resource) = session.of_kind(api_version, kind).await?.or_else(in_files) else {
        return Err(CliError::hinted(
            format!(
                "resource mapping not found for name: {:?} namespace: {:?} from {source:?}: no matches for kind \
                 {kind:?} in version {api_version:?}",
                fields::name(&value),
                fields::namespace(&value)
            ),
            "`pontoon api-resources` lists every kind that the server knows",
        ));
    };
    if resource.namespaced {
        let own = fields::namespace(&value);
        if own.is_empty() {
            if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
                metadata.insert("namespace".to_owned(), session.namespace.clone().into());
            }
        } else if session.namespace_is_given && own != session.namespace {
            return Err(CliError::usage(format!(
                "the namespace from the provided object {own:?} does not match the namespace {:?}. You must pass \
                 '--namespace={own}' to perform this operation.",
                session.namespace
            )));
        }
    }
    Ok(Manifest {
        source: source.to_owned(),
        resource,
        value,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn a_text_has_many_documents_and_lists_are_taken_apart() {
        let text = b"kind: A\n---\n# nothing\n---\nkind: List\nitems: [{kind: B}, {kind: C}]\n---\nkind: D\n";
        let mut values = Vec::new();
        for document in parse("x", text).unwrap() {
            flatten(document, &mut values);
        }
        let kinds: Vec<_> = values
            .iter()
            .map(|value| fields::text(value, "/kind"))
            .collect();
        assert_eq!(kinds, ["A", "B", "C", "D"]);
    }

    #[test]
    fn a_field_given_twice_is_refused_by_name() {
        let error = parse("web.yaml", b"spec:\n  a: 1\n  a: 2\n").unwrap_err();
        assert_eq!(
            error.to_string(),
            "error parsing web.yaml: field \"spec.a\" is given twice"
        );
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_taken_or_refused(text in r"[a-c:{}\[\]&*!|> \n'-]{0,60}|\PC{0,40}") {
            let _ = parse("x", text.as_bytes());
        }
    }

    #[test]
    fn json_is_read_as_yaml() {
        assert_eq!(
            parse("x", br#"{"kind": "A"}"#).unwrap(),
            [json!({"kind": "A"})]
        );
    }

    #[test]
    fn directories_are_read_in_order_and_deeper_only_when_asked() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("below")).unwrap();
        for name in ["b.yaml", "a.json", "notes.txt", "below/c.yml"] {
            std::fs::write(directory.path().join(name), "kind: A").unwrap();
        }
        let names = |recursive| {
            let mut paths = Vec::new();
            sources::collect(directory.path(), recursive, 0, &mut paths).unwrap();
            paths
                .iter()
                .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(names(false), ["a.json", "b.yaml"]);
        assert_eq!(names(true), ["a.json", "b.yaml", "c.yml"]);
    }
}
