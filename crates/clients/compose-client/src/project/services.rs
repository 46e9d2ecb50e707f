//! A project as `pontoon compose` reads it: it finds the files, and works on some of the services.

use super::{Here, ImageLookup, Project, ProjectOptions, load, read, refused, registry_auth};
use crate::{error::ComposeError, frontend::Frontend};
use pontoon_compose::internal::{
    CommandChoices, OneOff, OneOffObjects, OwnVolumes, Rerun, ServiceGraph, find_files, is_unused,
    service_of, used_by,
};
use pontoon_compose::{Choices, Model, Place};
use pontoon_operations::internal::{Session, files, limits::MANIFEST_BYTES};
use serde_json::Value;
use std::{collections::BTreeSet, path::PathBuf};

/// Where `pontoon compose` finds the files of a project.
#[derive(Debug)]
pub struct FileSearch {
    /// `-` is standard input. Without any, the files are searched for.
    pub file: Vec<PathBuf>,
    /// What relative paths count from, in place of the first file's directory.
    pub project_directory: Option<PathBuf>,
    /// What applies to the files.
    pub options: ProjectOptions,
}

/// The compose files of one command. There may be none.
pub struct Sources {
    files: Vec<(String, Vec<u8>)>,
    args: ProjectOptions,
}

impl FileSearch {
    /// `command` has what the flags behind the command say.
    pub async fn sources(
        self,
        session: &Session,
        frontend: &mut dyn Frontend,
        mut command: CommandChoices,
    ) -> Result<Sources, ComposeError> {
        let here = std::env::current_dir().map_err(ComposeError::file("."))?;
        command.project_directory = self.project_directory.map(|it| here.join(it));
        let mut paths = self.file;
        if paths.is_empty() {
            let start = command.project_directory.as_ref().unwrap_or(&here).clone();
            let (mut choices, mut warnings) = (Choices::default(), BTreeSet::new());
            choices.env_files.clone_from(&self.options.env_file);
            choices.command = Some(command.clone());
            paths = find_files(&Here(session), &here, &start, &choices, &mut warnings)
                .map_err(refused)?;
            for warning in warnings {
                frontend.note(&format!("Warning: {warning}"));
            }
            command.search_directory = Some(start);
        }
        let (mut texts, mut left) = (Vec::new(), MANIFEST_BYTES);
        for path in paths {
            let (name, bytes) = if path.as_os_str() == "-" {
                (
                    "STDIN".to_owned(),
                    frontend
                        .read_input(left)
                        .await
                        .map_err(ComposeError::file("STDIN"))?,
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
        let args = ProjectOptions {
            command: Some(command),
            ..self.options
        };
        Ok(Sources { files: texts, args })
    }
}

impl Sources {
    /// Whether no file was named or found.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// With `-p` and no `-f`, the files that were found may be those of another project.
    pub fn may_be_unrelated(&self) -> bool {
        let command = self.args.command.as_ref();
        self.args.project_name.is_some() && command.is_some_and(|it| it.search_directory.is_some())
    }

    /// Refuses if there is no file.
    pub fn need_files(&self) -> Result<(), ComposeError> {
        if self.is_empty() {
            return Err(ComposeError::NoFiles);
        }
        Ok(())
    }

    /// Merges the files, and asks the cluster nothing. Without files, the model has only a name.
    pub fn model(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
    ) -> Result<Model, ComposeError> {
        if self.args.project_name.is_none() && (session.variable)("COMPOSE_PROJECT_NAME").is_none()
        {
            self.need_files()?;
        }
        let mut warnings = BTreeSet::new();
        let model = load(session, &self.files, &self.args, &mut warnings);
        for warning in warnings {
            frontend.note(&format!("Warning: {warning}"));
        }
        model
    }

    /// Lets the pods of the project's namespace pull with Docker's logins for its images.
    pub async fn pass_on_logins(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
    ) -> Result<(), ComposeError> {
        self.need_files()?;
        let model = load(session, &self.files, &self.args, &mut BTreeSet::new())?;
        Box::pin(registry_auth::pass_on(session, frontend, &model)).await
    }

    /// Reads the project, and what the cluster has of it.
    pub async fn project(
        &self,
        session: &Session,
        frontend: &mut dyn Frontend,
        images: ImageLookup,
        rerun: Rerun,
    ) -> Result<Project, ComposeError> {
        self.need_files()?;
        let args = ProjectOptions {
            images,
            rerun,
            // Only `up` and `run` start all again.
            demands_images: rerun == Rerun::All,
            ..self.args.clone()
        };
        Box::pin(read(session, frontend, &self.files, &args)).await
    }
}

impl Project {
    /// The services and their dependencies.
    pub fn graph(&self) -> ServiceGraph {
        ServiceGraph::of(&self.model)
    }

    /// Whether the cluster had a workload of the project when this command began.
    pub fn was_deployed(&self) -> bool {
        !self.running.is_empty()
    }

    /// The volumes of these services.
    pub fn own_volumes(&self, services: &BTreeSet<String>) -> OwnVolumes {
        OwnVolumes::of(&self.model, &self.manifests, services)
    }

    /// The objects of these services, their Secrets and PVCs, and what the whole project needs.
    pub fn objects_of(&self, services: &BTreeSet<String>) -> Vec<&(Value, Place)> {
        let mut objects = Vec::from_iter(self.objects());
        objects.retain(|it| service_of(&it.0).is_none_or(|name| services.contains(name)));
        let used = BTreeSet::from_iter(objects.iter().flat_map(|it| used_by(&it.0)));
        objects.retain(|it| !is_unused(&it.0, &used));
        objects
    }

    /// The PVCs that these services mount, and that neither the files nor the cluster have.
    pub async fn missing_claims(
        &self,
        session: &Session,
        services: &BTreeSet<String>,
    ) -> Result<Vec<String>, ComposeError> {
        const KIND: &str = "PersistentVolumeClaim";
        let objects = self.objects_of(services);
        let used = BTreeSet::from_iter(objects.iter().flat_map(|it| used_by(&it.0)));
        let own = BTreeSet::from_iter(
            self.of_kind(KIND)
                .map(|it| pontoon_diagnosis::fields::name(&it.0)),
        );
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
    pub fn choose_builds(&mut self, services: &BTreeSet<String>, flags: &[String]) {
        let graph = self.graph();
        let images = BTreeSet::from_iter(
            services
                .iter()
                .filter_map(|it| self.model.setting(graph.key(it), "image")),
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

    /// The objects of a run. It changes the model, so the project must not be rendered again.
    pub fn one_off(
        &mut self,
        session: &Session,
        frontend: &mut dyn Frontend,
        run: &OneOff,
    ) -> Result<OneOffObjects, ComposeError> {
        let (here, mut warnings) = (Here(session), BTreeSet::new());
        run.change(&here, &mut self.model).map_err(refused)?;
        let manifests = pontoon_compose::render(&here, &self.model, &self.target, &mut warnings)
            .map_err(refused)?;
        for warning in warnings.iter().filter(|it| &*it.at.file == OneOff::SOURCE) {
            frontend.note(&format!("Warning: {}", warning.message));
        }
        run.objects(&manifests).map_err(refused)
    }
}
