//! Kubeconfigs as they are written, and the entries that a context names in them.

use super::entries::{Cluster, File, User, given};
use super::{FILE_BYTES, Kubeconfig, KubeconfigError, Profile, joined};
use crate::files;
use pontoon_types::text;
use serde::Deserialize;
use std::path::Path;

/// The file as it is written, as far as it is read. kubectl writes `null` for an empty list.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Document {
    current_context: Option<String>,
    clusters: Option<Vec<NamedCluster>>,
    contexts: Option<Vec<NamedContext>>,
    users: Option<Vec<NamedUser>>,
}

impl Document {
    fn parse(path: &Path, text: &[u8]) -> Result<Self, KubeconfigError> {
        let malformed = |why: String| KubeconfigError::Malformed {
            path: path.to_owned(),
            why,
        };
        if text.len() > FILE_BYTES {
            return Err(malformed(format!("it is larger than {FILE_BYTES} bytes")));
        }
        let text = text::read(text).map_err(|error| malformed(error.to_string()))?;
        let mut lines = text.lines().map(str::trim);
        if lines.all(|line| matches!(line, "" | "---") || line.starts_with('#')) {
            return Ok(Self::default());
        }
        let options = serde_saphyr::options! { coerce_quoted_scalars: true };
        let mut document: Self = serde_saphyr::from_str_with_options(&text, options)
            .map_err(|error| malformed(error.to_string()))?;
        let current = document.current_context.take();
        document.current_context = current.filter(|name| !name.is_empty());
        Ok(document)
    }
}

#[derive(Deserialize)]
struct NamedCluster {
    name: String,
    cluster: Option<Cluster>,
}

#[derive(Deserialize)]
struct NamedContext {
    name: String,
    context: Option<Context>,
}

#[derive(Deserialize)]
struct Context {
    cluster: Option<String>,
    user: Option<String>,
    namespace: Option<String>,
}

#[derive(Deserialize)]
struct NamedUser {
    name: String,
    user: Option<User>,
}

/// Kubeconfigs with their paths; an earlier one wins.
pub(super) struct Merged<'a>(Vec<(&'a Path, Document)>);

impl<'a> Merged<'a> {
    /// Reads the files that exist.
    pub(super) fn read(paths: &'a [impl AsRef<Path>]) -> Result<Self, KubeconfigError> {
        let mut documents = Vec::new();
        for path in paths.iter().map(AsRef::as_ref) {
            if let Some(text) = files::read(path)? {
                documents.push((path, Document::parse(path, &text)?));
            }
        }
        if documents.is_empty() {
            return Err(KubeconfigError::Missing(joined(paths)));
        }
        Ok(Self(documents))
    }

    pub(super) fn parse(path: &'a Path, text: &[u8]) -> Result<Self, KubeconfigError> {
        Ok(Self(vec![(path, Document::parse(path, text)?)]))
    }

    /// The first entry that `pick` takes, with the file that has it.
    fn find<T>(&self, pick: impl Fn(&Document) -> Option<&T>) -> Option<(File<'_>, &T)> {
        self.0
            .iter()
            .find_map(|(path, document)| Some((File { path }, pick(document)?)))
    }

    pub(super) fn profile(&self, context: Option<&str>) -> Result<Profile, KubeconfigError> {
        let paths: Vec<&Path> = self.0.iter().map(|(path, _)| *path).collect();
        let not_found = |what, name: &str| KubeconfigError::NotFound {
            path: joined(&paths),
            what,
            name: name.to_owned(),
        };
        let current = || {
            let first = self.find(|document| document.current_context.as_ref());
            first.map(|(_, name)| name.as_str())
        };
        let Some(name) = context.or_else(current) else {
            let contexts = self.0.iter().flat_map(|(_, document)| &document.contexts);
            return Err(KubeconfigError::NoContext {
                path: joined(&paths),
                contexts: contexts.flatten().map(|found| found.name.clone()).collect(),
            });
        };
        let (context_file, context) = self
            .find(|document| named(&document.contexts, |found| found.name == name))
            .and_then(|(file, found)| Some((file, found.context.as_ref()?)))
            .ok_or_else(|| not_found("context", name))?;
        let wanted = context.cluster.as_deref().unwrap_or_default();
        let (cluster_file, cluster) = self
            .find(|document| named(&document.clusters, |found| found.name == wanted))
            .and_then(|(file, found)| Some((file, found.cluster.as_ref()?)))
            .ok_or_else(|| not_found("cluster", wanted))?;
        let nobody = User::default();
        let (user_file, user) = match given(&context.user) {
            None => (context_file, &nobody),
            Some(wanted) => self
                .find(|document| named(&document.users, |found| found.name == wanted))
                .map(|(file, found)| (file, found.user.as_ref().unwrap_or(&nobody)))
                .ok_or_else(|| not_found("user", &wanted))?,
        };
        let mut profile = Profile {
            context: name.to_owned(),
            base: Kubeconfig {
                server: cluster_file.server(cluster)?,
                others: cluster.others(),
                server_name: given(&cluster.tls_server_name),
                authorities: cluster_file.authorities(cluster)?,
                credentials: user_file.credentials(user)?,
                namespace: given(&context.namespace).unwrap_or_else(|| "default".to_owned()),
            },
            skips_verification: cluster.skips_verification(),
            proxy_url: given(&cluster.proxy_url),
            source: None,
            impersonation: user.impersonation(),
        };
        profile.source = user_file.source(user, cluster, &profile)?;
        Ok(profile)
    }
}

fn named<T>(entries: &Option<Vec<T>>, is_it: impl Fn(&T) -> bool) -> Option<&T> {
    entries.iter().flatten().find(|entry| is_it(entry))
}
