//! The kubeconfigs of a user as documents: which contexts there are, and changing the current one.
//!
//! They merge by the rules of [`super`]. As kubectl does, a change of the current context is
//! written to the first file that exists, and a change of an entry to the file that has it. Fields
//! that Pontoon does not know stay.

use super::{KubeconfigError, joined};
use crate::Credentials;
use crate::files::{self, Readers};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use pontoon_types::decode;
use pontoon_types::text;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The lists of a kubeconfig, and what one entry of each holds.
const LISTS: [(&str, &str); 3] = [
    ("clusters", "cluster"),
    ("contexts", "context"),
    ("users", "user"),
];

/// The kubeconfigs that were found, in their order.
#[derive(Debug, Clone, PartialEq)]
pub struct Contexts(Vec<(PathBuf, Value)>);

impl Contexts {
    /// Reads the files that exist.
    ///
    /// # Errors
    /// [`KubeconfigError`] when one cannot be read, or there is none.
    pub fn read(paths: &[PathBuf]) -> Result<Self, KubeconfigError> {
        let mut documents = Vec::new();
        for path in paths {
            let Some(bytes) = files::read(path)? else {
                continue;
            };
            let malformed = |why: String| KubeconfigError::Malformed {
                path: path.clone(),
                why,
            };
            let text = text::read(&bytes).map_err(|error| malformed(error.to_string()))?;
            let document =
                decode::yaml(text.as_bytes()).map_err(|error| malformed(error.to_string()))?;
            match document.value {
                Value::Null => documents.push((path.clone(), json!({}))),
                value @ Value::Object(_) => documents.push((path.clone(), value)),
                _ => return Err(malformed("it is not a map of fields".to_owned())),
            }
        }
        if documents.is_empty() {
            return Err(KubeconfigError::Missing(joined(paths)));
        }
        Ok(Self(documents))
    }

    /// The name of the current context; empty for none.
    #[must_use]
    pub fn current(&self) -> &str {
        let mut names = self
            .0
            .iter()
            .filter_map(|(_, document)| document["current-context"].as_str());
        names.find(|name| !name.is_empty()).unwrap_or_default()
    }

    /// All files as one document.
    #[must_use]
    pub fn merged(&self) -> Value {
        let mut merged = json!({"apiVersion": "v1", "kind": "Config", "preferences": {}});
        merged["current-context"] = self.current().into();
        for (list, _) in LISTS {
            let mut entries: Vec<Value> = Vec::new();
            for entry in self
                .0
                .iter()
                .flat_map(|(_, document)| named(document, list))
            {
                if !entries.iter().any(|found| found["name"] == entry["name"]) {
                    entries.push(entry.clone());
                }
            }
            merged[list] = entries.into();
        }
        merged
    }

    /// Makes a context the current one.
    ///
    /// # Errors
    /// [`KubeconfigError`] when there is no such context, or the file cannot be written.
    pub fn switch(&mut self, context: &str) -> Result<(), KubeconfigError> {
        self.find("context", context)?;
        self.0[0].1["current-context"] = context.into();
        self.write(0)
    }

    /// Changes the namespace of a context.
    ///
    /// # Errors
    /// As [`Contexts::switch`].
    pub fn set_namespace(&mut self, context: &str, namespace: &str) -> Result<(), KubeconfigError> {
        let (file, entry) = self.find("context", context)?;
        self.0[file].1["contexts"][entry]["context"]["namespace"] = namespace.into();
        self.write(file)
    }

    /// Gives the cluster of a context other authorities, as PEM, and its user other credentials.
    ///
    /// # Errors
    /// As [`Contexts::switch`].
    pub fn renew(
        &mut self,
        context: &str,
        authorities: &str,
        credentials: Option<&Credentials>,
    ) -> Result<(), KubeconfigError> {
        let (file, entry) = self.find("context", context)?;
        let names = self.0[file].1["contexts"][entry]["context"].clone();
        let mut parts = vec![("cluster", "certificate-authority", authorities)];
        if let Some(credentials) = credentials {
            parts.push(("user", "client-certificate", credentials.certificate_pem()));
            parts.push(("user", "client-key", credentials.key_pem()));
        }
        let mut changed = std::collections::BTreeSet::new();
        for (what, field, pem) in parts {
            let (file, entry) = self.find(what, names[what].as_str().unwrap_or_default())?;
            if let Some(fields) = self.0[file].1[format!("{what}s")][entry][what].as_object_mut() {
                // kubectl refuses a path beside the data.
                fields.remove(field);
                fields.insert(format!("{field}-data"), BASE64_STANDARD.encode(pem).into());
                changed.insert(file);
            }
        }
        changed.into_iter().try_for_each(|file| self.write(file))
    }

    /// The file that has a context, a cluster or a user, and its place in the list there.
    fn find(&self, what: &'static str, name: &str) -> Result<(usize, usize), KubeconfigError> {
        let place = |(_, document): &(PathBuf, Value)| {
            let mut entries = named(document, &format!("{what}s")).iter();
            entries.position(|entry| entry["name"] == name)
        };
        let mut files = self.0.iter().enumerate();
        files
            .find_map(|(file, document)| Some((file, place(document)?)))
            .ok_or_else(|| {
                let paths: Vec<&Path> = self.0.iter().map(|(path, _)| path.as_path()).collect();
                KubeconfigError::NotFound {
                    path: joined(&paths),
                    what,
                    name: name.to_owned(),
                }
            })
    }

    fn write(&self, file: usize) -> Result<(), KubeconfigError> {
        let (path, document) = &self.0[file];
        let text =
            serde_saphyr::to_string(document).map_err(|error| KubeconfigError::Malformed {
                path: path.clone(),
                why: error.to_string(),
            })?;
        // A link stays one: its target is replaced.
        let path = path.canonicalize().unwrap_or_else(|_| path.clone());
        Ok(files::write(&path, text.as_bytes(), Readers::Owner)?)
    }
}

fn named<'d>(document: &'d Value, list: &str) -> &'d [Value] {
    document[list].as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn files() -> (tempfile::TempDir, Vec<PathBuf>) {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["none", "one", "two"].map(|name| directory.path().join(name));
        let one = "contexts: [{name: a, context: {cluster: x, user: y}}]\nclusters: null\n";
        let two = "current-context: b\ncontexts:\n- {name: a, context: {cluster: other}}\n\
                   - {name: b, context: {cluster: x, extra: kept}}\n";
        std::fs::write(&paths[1], one).unwrap();
        std::fs::write(&paths[2], two).unwrap();
        (directory, paths.to_vec())
    }

    #[test]
    fn the_first_file_wins_and_the_first_current_context_holds() {
        let (_directory, paths) = files();
        let contexts = Contexts::read(&paths).unwrap();
        assert_eq!(contexts.current(), "b");
        let merged = contexts.merged();
        assert_eq!(merged["contexts"][0]["context"]["cluster"], "x");
        assert_eq!(merged["contexts"].as_array().unwrap().len(), 2);
    }

    #[test]
    fn a_change_is_written_where_kubectl_writes_it() {
        let (_directory, paths) = files();
        let mut contexts = Contexts::read(&paths).unwrap();
        contexts.switch("a").unwrap();
        contexts.set_namespace("b", "web").unwrap();
        let read = |path: &PathBuf| Contexts::read(std::slice::from_ref(path)).unwrap();
        assert_eq!(read(&paths[1]).current(), "a");
        assert_eq!(read(&paths[2]).current(), "b");
        let context = read(&paths[2]).merged()["contexts"][1]["context"].clone();
        assert_eq!(
            context,
            json!({"cluster": "x", "extra": "kept", "namespace": "web"})
        );
        assert!(!paths[0].exists());
        let error = contexts.switch("c").unwrap_err().to_string();
        assert!(error.ends_with("two has no context \"c\""), "{error}");
    }
}
