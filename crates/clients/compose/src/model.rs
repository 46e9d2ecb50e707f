//! Loads a project: variables, `extends`, `include`, several files and profiles.

pub(crate) mod discovery;
pub(crate) mod one_off;
pub(crate) mod own_volumes;
pub(crate) mod services;
mod spelling;

use crate::budget::Budget;
use crate::limits::{DEPTH_LEVELS, LOADED_PER_BYTE, PROJECT_BYTES, PROJECT_FILES};
use crate::long_form::{Origin, widen};
use crate::machine::{Entry, Machine, join};
use crate::merge::{merge, settle};
use crate::node::{Content, Map, Node, Place, Remark, Result};
use crate::variables::{Expander, Lookup};
use crate::{dotenv, units, yaml};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The files that `extends` has named, by path.
type BaseFiles = BTreeMap<String, Rc<Node>>;

/// What the command line says. Empty fields leave the choice to the files.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Choices {
    /// The project's name.
    pub name: Option<String>,
    /// Active profiles; `*` means all.
    pub profiles: Vec<String>,
    /// Files in place of `.env`.
    pub env_files: Vec<PathBuf>,
    /// A lower limit on the memory for loading, and on that for rendering.
    #[doc(hidden)]
    pub most_bytes: Option<usize>,
    /// Set by `pontoon compose`.
    #[doc(hidden)]
    pub command: Option<CommandChoices>,
}

/// What only the command line of `pontoon compose` says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommandChoices {
    /// An absolute path in place of the first file's directory.
    pub project_directory: Option<PathBuf>,
    /// Where the search for files began. Its `.env` wins over the project's.
    pub search_directory: Option<PathBuf>,
    /// Services that were named, which activates their profiles.
    pub services: Vec<String>,
    /// Numbers of replicas in place of those in the files.
    pub scale: Vec<(String, u16)>,
}

/// The active services of all files, merged and in their long form.
#[derive(Debug)]
pub struct Model {
    /// The project's name, as a DNS label.
    pub name: String,
    /// The same as Docker spells it.
    pub(crate) docker_name: String,
    pub(crate) directory: PathBuf,
    pub(crate) root: Node,
    /// Services whose profiles are not active.
    pub(crate) inactive: BTreeSet<String>,
    /// Whether one of them has a bind mount.
    pub(crate) has_inactive_binds: bool,
    pub(crate) input_bytes: usize,
    pub(crate) most_bytes: usize,
}

struct Loader<'a> {
    machine: &'a dyn Machine,
    warnings: &'a mut BTreeSet<Remark>,
    profiles: BTreeSet<String>,
    named_services: &'a [String],
    files: usize,
    budget: &'a Budget,
}

impl Model {
    /// Much like `docker compose config`, with every scalar as a string.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        self.root.json()
    }
}

/// Merges files, each a path and its text. Paths count from `working_directory`.
///
/// # Errors
/// The first mistake. The warnings until then often explain it.
pub fn load(
    machine: &dyn Machine,
    working_directory: &Path,
    files: &[(String, String)],
    choices: &Choices,
    warnings: &mut BTreeSet<Remark>,
) -> Result<Model> {
    let first = files.first().map_or("-", |(name, _)| name);
    let (at, command) = (
        Place::new(first, 1),
        choices.command.clone().unwrap_or_default(),
    );
    let directory = match &command.project_directory {
        Some(given) => join(working_directory, given),
        None => join(&working_directory.join(first), ".."),
    };
    let most_bytes = choices.most_bytes.unwrap_or(PROJECT_BYTES);
    let input_bytes = files.iter().map(|it| it.1.len()).sum();
    let budget = Budget::new(input_bytes, LOADED_PER_BYTE, most_bytes);
    let mut loader = Loader {
        machine,
        warnings,
        profiles: choices.profiles.iter().cloned().collect(),
        named_services: &command.services,
        files: 0,
        budget: &budget,
    };
    let env_files = discovery::env_files(machine, working_directory, choices);
    let nearer = match command
        .search_directory
        .as_ref()
        .filter(|it| **it != directory && env_files.is_empty())
    {
        Some(start) => loader.variables(&at, start, &[], &|name| machine.variable(name))?,
        None => Map::new(),
    };
    let outer = |name: &str| machine.variable(name).or_else(|| value(&nearer, name));
    let variables = loader.variables(&at, &directory, &env_files, &outer)?;
    let given = |name: &str| outer(name).or_else(|| value(&variables, name));
    if choices.command.is_none() {
        let unread = discovery::unread(machine, working_directory, files, &given);
        loader.warnings.extend(unread.map(|it| at.says(it)));
    }
    if let Some(profiles) = given("COMPOSE_PROFILES").filter(|_| choices.profiles.is_empty()) {
        loader.profiles = profiles.split(',').map(|it| it.trim().to_owned()).collect();
    }
    let mut documents = Vec::new();
    for (file, text) in files {
        documents.extend(yaml::parse(file, text, &budget)?);
    }
    let name = loader.name(&at, &documents, &directory, choices, &given)?;
    if name.is_empty() {
        return Err(
            at.says("the project needs a name in Latin letters: add `name:` or --project-name")
        );
    }
    let lookup = |key: &str| {
        (key == "COMPOSE_PROJECT_NAME")
            .then(|| name.clone())
            .or_else(|| given(key))
    };
    let mut root = loader.project(&at, documents, &directory, &lookup, 0)?;
    services::scale(&mut root, &command.scale)?;
    let (mut inactive, mut has_inactive_binds) = (BTreeSet::new(), false);
    if let Some(services) = root.get_mut("services").and_then(Node::map_mut) {
        for (name, service) in services.extract_if(.., |_, it| !loader.is_active(it)) {
            let mut mounts = service.items("volumes").iter();
            has_inactive_binds |= mounts.any(|it| it.word("type") == Ok("bind"));
            inactive.insert(name);
        }
    }
    Ok(Model {
        name: units::label(&name),
        docker_name: name.clone(),
        directory,
        root,
        inactive,
        has_inactive_binds,
        input_bytes: budget.input_bytes(),
        most_bytes,
    })
}

fn value(variables: &Map, name: &str) -> Option<String> {
    Some(variables.get(name)?.scalar()?.to_owned())
}

impl Loader<'_> {
    fn name(
        &mut self,
        at: &Place,
        documents: &[Node],
        directory: &Path,
        choices: &Choices,
        given: Lookup<'_>,
    ) -> Result<String> {
        let mut written = documents
            .iter()
            .rev()
            .find_map(|it| it.get("name"))
            .cloned()
            .unwrap_or_else(|| at.text(""));
        Expander::new(self.warnings, self.budget).tree(&mut written, given)?;
        let folder = directory
            .file_name()
            .map(|it| it.to_string_lossy().into_owned());
        let names = [
            choices.name.clone(),
            given("COMPOSE_PROJECT_NAME"),
            Some(written.text()?.to_owned()),
            folder,
        ];
        let mut name = names
            .into_iter()
            .flatten()
            .find(|it| !it.is_empty())
            .unwrap_or_default()
            .to_lowercase();
        name.retain(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        Ok(name)
    }

    fn is_active(&self, service: &Node) -> bool {
        let own = service.items("profiles");
        let mut names = own.iter().filter_map(Node::scalar);
        own.is_empty() || self.profiles.contains("*") || names.any(|it| self.profiles.contains(it))
    }

    fn text(&self, at: &Place, path: &Path) -> Result<String> {
        let text = self
            .machine
            .text(path)
            .map_err(|error| at.says(format!("{} cannot be read: {error}", path.display())))?;
        self.budget.pay_for_file(at, path, text.len())?;
        Ok(text)
    }

    fn lacks(&self, file: &Path) -> bool {
        match self.machine.entry(file) {
            Ok(entry) => matches!(entry, Entry::Missing | Entry::Directory),
            Err(error) => error.kind() == ErrorKind::Unsupported,
        }
    }

    fn variables(
        &mut self,
        at: &Place,
        directory: &Path,
        files: &[PathBuf],
        outer: Lookup<'_>,
    ) -> Result<Map> {
        let usual = Some(directory.join(".env")).filter(|it| files.is_empty() && !self.lacks(it));
        let mut all = Map::new();
        for path in files.iter().chain(&usual) {
            let text = self.text(at, path)?;
            dotenv::read(
                &path.to_string_lossy(),
                &text,
                outer,
                Some(Expander::new(self.warnings, self.budget)),
                self.budget,
                &mut all,
            )?;
        }
        Ok(all)
    }

    fn documents(&mut self, at: &Place, path: &Path) -> Result<Vec<Node>> {
        self.files += 1;
        if self.files > PROJECT_FILES {
            return Err(at.says(format!(
                "a project reads at most {PROJECT_FILES} compose files"
            )));
        }
        yaml::parse(&path.to_string_lossy(), &self.text(at, path)?, self.budget)
    }

    fn prepare(&mut self, document: &mut Node, directory: &Path, lookup: Lookup<'_>) -> Result<()> {
        Expander::new(self.warnings, self.budget).tree(document, lookup)?;
        Origin {
            directory,
            home: self.machine.variable("HOME"),
            budget: self.budget,
        }
        .document(document)
    }

    fn project(
        &mut self,
        at: &Place,
        documents: Vec<Node>,
        directory: &Path,
        lookup: Lookup<'_>,
        depth: usize,
    ) -> Result<Node> {
        let (mut root, mut bases) = (at.fields(&[]), BaseFiles::new());
        for mut document in documents {
            self.prepare(&mut document, directory, lookup)?;
            for include in document.take("include").iter().flat_map(Node::as_list) {
                merge(
                    &mut root,
                    self.include(include.clone(), directory, lookup, depth + 1)?,
                    "",
                );
            }
            let mut extended = Vec::new();
            for (name, service) in document.entries("services") {
                if service.map().is_ok_and(|it| it.contains_key("extends")) {
                    let whole = self.extend(service, &document, &mut bases, lookup, 0)?;
                    extended.push((name.clone(), whole));
                }
            }
            if let Some(services) = document.get_mut("services").and_then(Node::map_mut) {
                services.extend(extended);
            }
            merge(&mut root, document, "");
        }
        settle(&mut root, "");
        for service in self
            .named_services
            .iter()
            .filter_map(|it| root.member("services", it))
        {
            self.profiles
                .extend(service.words("profiles")?.into_iter().map(str::to_owned));
        }
        for (section, all) in root.entries_mut() {
            for (_, node) in all.entries_mut() {
                match section.as_str() {
                    "services" if self.is_active(node) => self.complete(node, directory, lookup)?,
                    "secrets" | "configs" if node.get("environment").is_some() => {
                        if let Some(content) = lookup(node.word("environment")?) {
                            self.budget.pay(&node.at, content.len())?;
                            node.set("content", node.at.text(content));
                        }
                    }
                    _ => {}
                }
            }
        }
        Ok(root)
    }

    fn include(
        &mut self,
        mut include: Node,
        from: &Path,
        outer: Lookup<'_>,
        depth: usize,
    ) -> Result<Node> {
        if depth > DEPTH_LEVELS {
            return include.refuse("include leads in a cycle");
        }
        widen(&mut include, "path");
        let paths = |key| {
            include
                .words(key)
                .map(|all| Vec::from_iter(all.iter().map(|it| join(from, it))))
        };
        let files = paths("path")?;
        let directory = paths("project_directory")?
            .pop()
            .or_else(|| Some(join(files.first()?, "..")));
        let directory = directory.ok_or_else(|| include.at.says("path is missing"))?;
        let variables = self.variables(&include.at, &directory, &paths("env_file")?, outer)?;
        let mut documents = Vec::new();
        for file in &files {
            documents.extend(self.documents(&include.at, file)?);
        }
        let lookup = |name: &str| outer(name).or_else(|| value(&variables, name));
        self.project(&include.at, documents, &directory, &lookup, depth)
    }

    fn extend(
        &mut self,
        service: &Node,
        document: &Node,
        bases: &mut BaseFiles,
        lookup: Lookup<'_>,
        depth: usize,
    ) -> Result<Node> {
        self.budget.pay_for_copy(&service.at, service, 0)?;
        let mut own = service.clone();
        let Some(extends) = own.take("extends") else {
            return Ok(own);
        };
        if depth > DEPTH_LEVELS {
            return extends.refuse("extends leads in a cycle");
        }
        let other = extends
            .get("file")
            .map(|file| self.base_file(file, bases, lookup))
            .transpose()?;
        let (document, name) = (
            other.as_deref().unwrap_or(document),
            extends.need("service")?.text()?,
        );
        let Some(base) = document.member("services", name) else {
            return extends.refuse(format!(
                "extends names the service {name}, which is not defined"
            ));
        };
        let mut base = self.extend(base, document, bases, lookup, depth + 1)?;
        settle(&mut base, "");
        base.at = own.at.clone();
        merge(&mut base, own, "");
        Ok(base)
    }

    fn base_file(
        &mut self,
        file: &Node,
        bases: &mut BaseFiles,
        lookup: Lookup<'_>,
    ) -> Result<Rc<Node>> {
        let name = file.text()?;
        if let Some(known) = bases.get(name) {
            return Ok(known.clone());
        }
        let (path, mut all) = (Path::new(name), file.at.fields(&[]));
        for mut document in self.documents(&file.at, path)? {
            self.prepare(&mut document, &join(path, ".."), lookup)?;
            merge(&mut all, document, "");
        }
        let all = Rc::new(all);
        bases.insert(name.to_owned(), all.clone());
        Ok(all)
    }

    /// Adds what a merged service takes from its surroundings.
    fn complete(&mut self, service: &mut Node, directory: &Path, lookup: Lookup<'_>) -> Result<()> {
        let inherit = |pairs: Option<&mut Node>| -> Result<()> {
            for (name, node) in pairs
                .into_iter()
                .flat_map(Node::entries_mut)
                .filter(|it| it.1.is_null())
            {
                node.content = lookup(name).map_or(Content::Null, Content::Text);
                node.is_private = true;
                self.budget.pay_for_copy(&node.at, node, 0)?;
            }
            Ok(())
        };
        inherit(service.get_mut("environment"))?;
        if let Some(build) = service.get_mut("build") {
            inherit(build.get_mut("args"))?;
            if build.get("context").is_none() {
                build.set("context", build.at.text(directory.to_string_lossy()));
            }
        }
        let own: Map = service
            .entries("environment")
            .map(|(name, it)| (name.clone(), it.clone()))
            .collect();
        let mut all = Map::new();
        for file in service.take("env_file").iter().flat_map(Node::as_list) {
            let path = file.need("path")?.text()?;
            if file.is_required()? || !self.lacks(Path::new(path)) {
                let text = self.text(&file.at, Path::new(path))?;
                let expander = (file.word("format")? != "raw")
                    .then(|| Expander::new(self.warnings, self.budget));
                dotenv::read(
                    path,
                    &text,
                    &|name| lookup(name).or_else(|| value(&own, name)),
                    expander,
                    self.budget,
                    &mut all,
                )?;
            }
        }
        all.extend(own);
        service.set("environment", service.at.node(Content::Map(all)));
        Ok(())
    }
}
