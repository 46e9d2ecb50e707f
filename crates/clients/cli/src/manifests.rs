//! Objects from files, directories and standard input: YAML or JSON, many documents each. The items
//! of lists count as objects of their own, and compose files stand for the objects of their project.

mod flags;
mod sources;

pub(crate) use flags::{PullPolicy, VerbFlags};

use crate::{compose::ComposeArgs, console::Console, error::CliError, limits, output::yaml};
use pontoon_api::decode::SyntaxError;
use pontoon_api::manifest::{self, Place};
use pontoon_client::ClientError;
use pontoon_compose_client::internal::{Project, is_compose, read_project};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Resource, Session, files};
use pontoon_types::internal::check_pasted;
use serde_json::Value;
use std::path::PathBuf;

/// Where manifests come from.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct FileArgs {
    /// A file, directory or URL with manifests, a compose file, or - for standard input; may be repeated.
    #[arg(short, long = "filename", value_name = "FILE", value_delimiter = ',')]
    pub filename: Vec<PathBuf>,
    /// Read the directories in a given directory, too.
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// A directory with a kustomization, which kustomize or kubectl builds.
    #[arg(short, long, value_name = "DIRECTORY", conflicts_with = "filename")]
    pub kustomize: Option<PathBuf>,
    #[command(flatten)]
    compose: ComposeArgs,
    #[command(flatten)]
    pub(crate) flags: VerbFlags,
}

/// What the files of a command hold.
pub(crate) struct Files {
    /// The objects of all but the compose files.
    pub(crate) plain: Vec<Manifest>,
    pub(crate) project: Option<Project>,
}

/// The set that an apply makes its objects members of.
pub(crate) struct Set {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) prune: bool,
}

/// One object of a file.
#[derive(Debug, Clone, PartialEq)]
pub struct Manifest {
    /// Where it is written. The file is `STDIN` for standard input, and empty for flags.
    pub place: Place,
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

    /// A refusal of it, with file and line. `doing` is such as `creating`.
    pub fn refused(&self, doing: &'static str, error: ClientError) -> CliError {
        if self.place.file().is_empty() {
            return CliError::Server(error);
        }
        let mistakes = match &error {
            ClientError::Status(status) => self.place.mistakes(&self.value, status),
            _ => Vec::new(),
        };
        CliError::Manifest {
            doing,
            place: self.place.to_string(),
            mistakes,
            error,
        }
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
        let files = Box::pin(self.open(session, console)).await?;
        Box::pin(files.manifests(session)).await
    }

    /// As [`FileArgs::read`], for verbs that write objects one by one. Those would leave half of a
    /// compose project, and build no image.
    pub async fn read_plain(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Vec<Manifest>, CliError> {
        let files = Box::pin(self.open(session, console)).await?;
        if files.project.is_some() {
            return Err(CliError::hinted(
                "a compose file is applied whole, not object by object",
                "use `pontoon apply`",
            ));
        }
        Ok(files.plain)
    }

    /// Reads the files. It builds no image.
    pub(crate) async fn open(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Files, CliError> {
        if self.is_empty() {
            return Err(CliError::hinted(
                "must specify one of -f and -k",
                "name files or directories with -f, or - for standard input",
            ));
        }
        let (mut values, mut composed) = (Vec::new(), Vec::new());
        for (source, text) in self.sources(session, console).await? {
            if is_compose(&source, &text) {
                composed.push((source, text));
            } else {
                if session.is_confined() {
                    check_pasted(&files::text(&source, &text)?)
                        .map_err(|error| unparsed(SyntaxError(format!("{source}: {error}"))))?;
                }
                values.extend(objects(&source, &text)?);
            }
        }
        let plain = place_all(session, values).await?;
        let project = if composed.is_empty() {
            None
        } else {
            // Only the verbs that apply or plan have the flag. The others name what exists.
            let args = self
                .compose
                .options(self.flags.pull.map(Into::into).unwrap_or_default());
            Some(Box::pin(read_project(session, console, &composed, &args)).await?)
        };
        // A project without services is only its namespace, and would prune everything.
        let mut of_project = project.iter().flat_map(Project::objects);
        if plain.is_empty() && of_project.all(|it| fields::built_in_kind(&it.0) == "Namespace") {
            return Err(CliError::usage("the files hold no objects"));
        }
        Ok(Files { plain, project })
    }
}

impl Files {
    /// Every object, those of the project first.
    pub(crate) async fn manifests(&self, session: &Session) -> Result<Vec<Manifest>, CliError> {
        let mut manifests = self.of_project(session).await?;
        manifests.extend_from_slice(&self.plain);
        Ok(manifests)
    }

    pub(crate) async fn of_project(&self, session: &Session) -> Result<Vec<Manifest>, CliError> {
        place_composed(
            session,
            self.project.iter().flat_map(Project::objects).collect(),
        )
        .await
    }

    /// The set that the flags name, or else the project.
    pub(crate) fn set(
        &self,
        session: &Session,
        flags: &VerbFlags,
    ) -> Result<Option<Set>, CliError> {
        let project = self.project.as_ref();
        match flags.set.as_ref().or(project.map(|it| &it.name)) {
            Some(name) => Ok(Some(Set {
                namespace: project
                    .map_or(&session.namespace, |it| &it.namespace)
                    .clone(),
                name: name.clone(),
                prune: flags.prune,
            })),
            None if flags.prune => Err(CliError::hinted(
                "--prune needs the name of a set",
                "add --applyset NAME. Only objects that were applied under that name are pruned",
            )),
            None => Ok(None),
        }
    }
}

/// The manifests as documents of one file, with nothing that a server adds.
pub(crate) fn printed(manifests: &[Manifest]) -> String {
    let documents: Vec<String> = manifests.iter().map(|it| yaml::block(&it.value)).collect();
    documents.join("---\n")
}

/// Objects of a compose project as manifests.
pub(crate) async fn place_composed(
    session: &Session,
    objects: Vec<&(Value, pontoon_compose::Place)>,
) -> Result<Vec<Manifest>, CliError> {
    let placed = Vec::from_iter(
        objects
            .into_iter()
            .map(|(value, at)| (value.clone(), Place::at(&at.file, at.line))),
    );
    Box::pin(place_all(session, placed)).await
}

/// Objects as manifests.
pub(crate) async fn place_all(
    session: &Session,
    objects: Vec<(Value, Place)>,
) -> Result<Vec<Manifest>, CliError> {
    let defined: Vec<Resource> = objects.iter().flat_map(|it| defined_by(&it.0)).collect();
    let mut manifests = Vec::new();
    for (value, at) in objects {
        manifests.push(place(session, &defined, at, value).await?);
    }
    Ok(manifests)
}

/// The documents of a text. A field given twice is a mistake: one of the two would be lost.
pub fn parse(source: &str, text: &[u8]) -> Result<Vec<Value>, CliError> {
    let documents = manifest::documents(source, &files::text(source, text)?).map_err(unparsed)?;
    Ok(documents.into_iter().map(|(value, _)| value).collect())
}

/// The objects of a text, with their places.
pub(crate) fn objects(source: &str, text: &[u8]) -> Result<Vec<(Value, Place)>, CliError> {
    manifest::objects(source, &files::text(source, text)?).map_err(unparsed)
}

fn unparsed(error: SyntaxError) -> CliError {
    CliError::usage(format!("error parsing {error}"))
}

/// The kinds of a CustomResourceDefinition, one for each version. Other objects define none.
fn defined_by(object: &Value) -> impl Iterator<Item = Resource> {
    let versions = object["spec"]["versions"]
        .as_array()
        .filter(|_| object["kind"] == "CustomResourceDefinition");
    let text = |pointer: &str| {
        let name = fields::text(object, pointer);
        name[..name.floor_char_boundary(limits::CRD_NAME_BYTES)].to_owned()
    };
    versions
        .into_iter()
        .flatten()
        .filter(|it| it.is_object())
        .map(move |version| Resource {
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
    at: Place,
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
            "error validating \"{at}\": error validating data: [{}]",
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
                "resource mapping not found for name: {:?} namespace: {:?} from \"{at}\": no matches for kind \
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
                "{}: the namespace from the provided object {own:?} does not match the namespace {:?}. You must pass \
                 '--namespace={own}' to perform this operation.",
                at.of("metadata.namespace"),
                session.namespace
            )));
        }
    }
    Ok(Manifest {
        place: at,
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
        let values = objects("x", text).unwrap();
        let kinds: Vec<_> = values
            .iter()
            .map(|(value, _)| fields::text(value, "/kind"))
            .collect();
        assert_eq!(kinds, ["A", "B", "C", "D"]);
    }

    #[test]
    fn a_field_given_twice_is_refused_by_name() {
        let error = parse("web.yaml", b"spec:\n  a: 1\n  a: 2\n").unwrap_err();
        assert_eq!(
            error.to_string(),
            "error parsing web.yaml:3: field \"spec.a\" is given twice"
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
