//! A project as `pontoon compose` reads it: it finds the files, and works on some of the services.

use super::{ComposeArgs, Here, ImageLookup, Project, docker, load, read, refused};
use crate::{console::Console, error::CliError, limits};
use pontoon_compose::internal::{
    CommandChoices, OneOff, OneOffObjects, OwnVolumes, Rerun, ServiceGraph, find_files, is_unused,
    service_of, used_by,
};
use pontoon_compose::{Choices, Model, Place};
use pontoon_operations::internal::{Session, files};
use serde_json::Value;
use std::{collections::BTreeSet, path::PathBuf};

// The flags between `compose` and its command.
#[derive(Debug, clap::Args)]
pub(crate) struct ProjectFlags {
    /// A compose file, or - for standard input; may be repeated. Without it: COMPOSE_FILE, or the nearest compose.yaml and its override.
    #[arg(short, long, value_name = "FILE")]
    file: Vec<PathBuf>,
    /// The project's name, in place of that in the file or of its directory.
    #[arg(short, long, value_name = "NAME")]
    project_name: Option<String>,
    /// Also use the services of this profile; may be repeated.
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
    /// Take variables from this file in place of .env; may be repeated.
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// What relative paths count from, in place of the first file's directory.
    #[arg(long, value_name = "DIRECTORY")]
    project_directory: Option<PathBuf>,
}

/// The compose files of one command. There may be none.
pub(crate) struct Sources {
    files: Vec<(String, Vec<u8>)>,
    args: ComposeArgs,
}

impl ProjectFlags {
    /// `command` has what the flags behind the command say.
    pub(crate) async fn sources(
        self,
        session: &Session,
        console: &mut Console,
        mut command: CommandChoices,
    ) -> Result<Sources, CliError> {
        let here = std::env::current_dir().map_err(CliError::file("."))?;
        command.project_directory = self.project_directory.map(|it| here.join(it));
        let mut paths = self.file;
        if paths.is_empty() {
            let start = command.project_directory.as_ref().unwrap_or(&here).clone();
            let (mut choices, mut warnings) = (Choices::default(), BTreeSet::new());
            choices.env_files.clone_from(&self.env_file);
            choices.command = Some(command.clone());
            paths = find_files(&Here(session), &here, &start, &choices, &mut warnings)
                .map_err(refused)?;
            for warning in warnings {
                console.note(&format!("Warning: {warning}"));
            }
            command.search_directory = Some(start);
        }
        let (mut texts, mut left) = (Vec::new(), limits::MANIFEST_BYTES);
        for path in paths {
            let (name, bytes) = if path.as_os_str() == "-" {
                (
                    "STDIN".to_owned(),
                    console
                        .read_input(left)
                        .await
                        .map_err(CliError::file("STDIN"))?,
                )
            } else {
                (
                    path.strip_prefix(&here)
                        .unwrap_or(&path)
                        .display()
                        .to_string(),
                    files::up_to(&path, left)?,
                )
            };
            left = left.saturating_sub(bytes.len());
            texts.push((name, bytes));
        }
        let args = ComposeArgs {
            profile: self.profile,
            env_file: self.env_file,
            project_name: self.project_name,
            command: Some(command),
            ..ComposeArgs::default()
        };
        Ok(Sources { files: texts, args })
    }
}

impl Sources {
    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// With `-p` and no `-f`, the files that were found may be those of another project.
    pub(crate) fn may_be_unrelated(&self) -> bool {
        let command = self.args.command.as_ref();
        self.args.project_name.is_some() && command.is_some_and(|it| it.search_directory.is_some())
    }

    pub(crate) fn need_files(&self) -> Result<(), CliError> {
        if self.is_empty() {
            return Err(CliError::hinted(
                "there is no compose file in this directory or above it",
                "go to the project's directory, or write `pontoon compose -f FILE`",
            ));
        }
        Ok(())
    }

    /// Merges the files, and asks the cluster nothing. Without files, the model has only a name.
    pub(crate) fn model(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<Model, CliError> {
        if self.args.project_name.is_none() && (session.variable)("COMPOSE_PROJECT_NAME").is_none()
        {
            self.need_files()?;
        }
        let mut warnings = BTreeSet::new();
        let model = load(session, &self.files, &self.args, &mut warnings);
        for warning in warnings {
            console.note(&format!("Warning: {warning}"));
        }
        model
    }

    pub(crate) async fn project(
        &self,
        session: &Session,
        console: &mut Console,
        images: ImageLookup,
        rerun: Rerun,
    ) -> Result<Project, CliError> {
        self.need_files()?;
        let args = ComposeArgs {
            images,
            rerun,
            ..self.args.clone()
        };
        Box::pin(read(session, console, &self.files, &args)).await
    }
}

impl Project {
    pub(crate) fn graph(&self) -> ServiceGraph {
        ServiceGraph::of(&self.model)
    }

    /// Whether the cluster had a workload of the project when this command began.
    pub(crate) fn was_deployed(&self) -> bool {
        !self.running.is_empty()
    }

    pub(crate) fn own_volumes(&self, services: &BTreeSet<String>) -> OwnVolumes {
        OwnVolumes::of(&self.model, &self.manifests, services)
    }

    /// The objects of these services, their Secrets and PVCs, and what the whole project needs.
    pub(crate) fn objects_of(&self, services: &BTreeSet<String>) -> Vec<&(Value, Place)> {
        let mut objects = Vec::from_iter(self.objects());
        objects.retain(|it| service_of(&it.0).is_none_or(|name| services.contains(name)));
        let used = BTreeSet::from_iter(objects.iter().flat_map(|it| used_by(&it.0)));
        objects.retain(|it| !is_unused(&it.0, &used));
        objects
    }

    /// The PVCs that these services mount, and that neither the files nor the cluster have.
    pub(crate) async fn missing_claims(
        &self,
        session: &Session,
        services: &BTreeSet<String>,
    ) -> Result<Vec<String>, CliError> {
        const KIND: &str = "PersistentVolumeClaim";
        let objects = self.objects_of(services);
        let used = BTreeSet::from_iter(objects.iter().flat_map(|it| used_by(&it.0)));
        let own = BTreeSet::from_iter(self.of_kind(KIND).map(|it| crate::fields::name(&it.0)));
        let (resource, mut missing) = (session.builtin(super::CLAIMS), Vec::new());
        for (kind, name) in used {
            if kind != KIND || own.contains(name.as_str()) {
                continue;
            }
            let answer = Box::pin(session.find_in(&resource, &self.namespace, &name)).await;
            match answer {
                Ok(None) => missing.push(name),
                Err(error) if !error.is_forbidden() => return Err(error.into()),
                _ => {}
            }
        }
        Ok(missing)
    }

    /// Lets the next build make only the images of these services, with more flags for Docker.
    pub(crate) fn choose_builds(&mut self, services: &BTreeSet<String>, flags: &[String]) {
        let model = self.model.json();
        let graph = self.graph();
        let images = BTreeSet::from_iter(
            services
                .iter()
                .filter_map(|it| model["services"][graph.key(it)]["image"].as_str()),
        );
        let builds = &mut self.manifests.builds;
        builds.retain(|it| {
            services.contains(&it.service)
                || it.image.as_deref().is_some_and(|it| images.contains(it))
        });
        for build in builds {
            build.arguments = [flags, build.arguments.as_slice()].concat();
        }
    }

    /// Lets the next build make only what is missing, or nothing.
    pub(crate) async fn reuse_builds(
        &mut self,
        session: &Session,
        may_build: bool,
    ) -> Result<(), CliError> {
        let (model, graph) = (self.model.json(), self.graph());
        let builds = std::mem::take(&mut self.manifests.builds);
        let running = builds
            .iter()
            .filter(|it| self.target.images.contains_key(&it.service));
        let built: BTreeSet<String> = running.filter_map(|it| it.image.clone()).collect();
        for mut build in builds {
            let policy = &model["services"][graph.key(&build.service)]["pull_policy"];
            let local = docker::last_built(&build).await;
            let may_pull = policy != "build"
                && local.is_none()
                && build.image.as_ref().is_some_and(|it| !built.contains(it));
            if may_build && may_pull && Box::pin(self.find_image(session, &build.service)).await? {
                continue;
            }
            match (self.target.images.get(&build.service), local) {
                _ if may_build && policy == "build" => {}
                (Some(running), local) if local.as_ref().is_none_or(|it| it == running) => continue,
                // Docker's image may be older than one that another machine has applied.
                (Some(_), _) | (None, None) if may_build => {}
                (_, Some(_)) => build.arguments.clear(),
                (_, None) if build.image.is_some() => continue,
                (_, None) => {
                    let message =
                        format!("{} is not built yet; leave out --no-build", build.service);
                    return Err(refused(build.at.says(message)));
                }
            }
            self.manifests.builds.push(build);
        }
        Ok(())
    }

    /// The objects of a run. It changes the model, so the project must not be rendered again.
    pub(crate) fn one_off(
        &mut self,
        session: &Session,
        console: &mut Console,
        run: &OneOff,
    ) -> Result<OneOffObjects, CliError> {
        let (here, mut warnings) = (Here(session), BTreeSet::new());
        run.change(&here, &mut self.model).map_err(refused)?;
        let manifests = pontoon_compose::render(&here, &self.model, &self.target, &mut warnings)
            .map_err(refused)?;
        for warning in warnings.iter().filter(|it| &*it.at.file == OneOff::SOURCE) {
            console.note(&format!("Warning: {}", warning.message));
        }
        run.objects(&manifests).map_err(refused)
    }
}
