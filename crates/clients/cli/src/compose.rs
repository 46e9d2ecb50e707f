//! The flags of compose projects.

use crate::limits::FIRST_NODE_WAIT;
use clap::{Arg, ArgMatches};
use pontoon_compose_client::internal::{FileSearch, ImageLookup, MoveInOptions, ProjectOptions};
use std::path::PathBuf;

// What `docker compose` takes beside its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct ComposeArgs {
    /// Also run the services of this profile; may be repeated.
    #[arg(long, value_name = "NAME", help_heading = "Compose files")]
    profile: Vec<String>,
    /// Take variables from this file in place of .env; may be repeated.
    #[arg(long, value_name = "FILE", help_heading = "Compose files")]
    env_file: Vec<PathBuf>,
    /// The project's name, in place of that in the file or of its directory.
    #[arg(long, value_name = "NAME", help_heading = "Compose files")]
    project_name: Option<String>,
}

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

// How apply treats what Docker and other programs have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct MoveInFlags {
    /// Stop the project in this node's Docker, and copy its volumes and images.
    #[arg(long, help_heading = "Compose files")]
    pub take_over: bool,
    /// Only warn when Docker or another program has the project's ports, folders or volumes.
    #[arg(long, help_heading = "Compose files")]
    pub ignore_conflicts: bool,
}

impl MoveInFlags {
    /// For verbs whose arguments cannot get a field.
    pub(crate) fn arguments() -> Vec<Arg> {
        let command = <Self as clap::Args>::augment_args(clap::Command::new("flags"));
        command.get_arguments().cloned().collect()
    }

    /// A flag that the verb lacks is unset.
    pub(crate) fn of(matches: &ArgMatches) -> Self {
        let is_set = |id: &str| matches!(matches.try_get_one::<bool>(id), Ok(Some(true)));
        Self {
            take_over: is_set("take_over"),
            ignore_conflicts: is_set("ignore_conflicts"),
        }
    }
}

impl ComposeArgs {
    pub(crate) fn options(&self, images: ImageLookup) -> ProjectOptions {
        ProjectOptions {
            profile: self.profile.clone(),
            env_file: self.env_file.clone(),
            project_name: self.project_name.clone(),
            images,
            first_node_wait: FIRST_NODE_WAIT,
            ..ProjectOptions::default()
        }
    }
}

impl From<ProjectFlags> for FileSearch {
    fn from(flags: ProjectFlags) -> Self {
        let args = ComposeArgs {
            profile: flags.profile,
            env_file: flags.env_file,
            project_name: flags.project_name,
        };
        Self {
            file: flags.file,
            project_directory: flags.project_directory,
            options: args.options(ImageLookup::default()),
        }
    }
}

impl From<MoveInFlags> for MoveInOptions {
    fn from(flags: MoveInFlags) -> Self {
        Self {
            take_over: flags.take_over,
            ignore_conflicts: flags.ignore_conflicts,
            ..Self::default()
        }
    }
}
