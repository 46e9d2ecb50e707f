//! `compose config`.

use crate::{console::Console, error::CliError, exit, output::yaml};
use pontoon_compose_client::internal::Sources;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct ConfigArgs {
    /// The output format.
    #[arg(long, value_parser = ["yaml", "json"], default_value = "yaml")]
    format: String,
    /// Write to this file in place of standard output.
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Only check that the files can be merged.
    #[arg(short, long, group = "only")]
    quiet: bool,
    /// Print the names of the services.
    #[arg(long, group = "only")]
    services: bool,
    /// Print the names of the volumes.
    #[arg(long, group = "only")]
    volumes: bool,
    /// Print the names of the images.
    #[arg(long, group = "only")]
    images: bool,
}

impl ConfigArgs {
    pub fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        sources.need_files()?;
        let model = sources.model(session, console)?;
        let mut merged = model.json();
        if self.quiet {
            return Ok(exit::OK);
        }
        let text = if self.services || self.volumes || self.images {
            let mut names = String::new();
            for (key, entry) in fields::entries(
                &merged,
                if self.volumes {
                    "/volumes"
                } else {
                    "/services"
                },
            ) {
                match (self.images, entry["image"].as_str()) {
                    (false, _) => names.push_str(key),
                    (true, Some(image)) => names.push_str(image),
                    (true, None) => continue,
                }
                names.push('\n');
            }
            names
        } else {
            if let Some(root) = merged.as_object_mut() {
                root.insert("name".to_owned(), model.name.into());
            }
            let text = if self.format == "json" {
                format!("{merged:#}\n")
            } else {
                yaml::block(&merged)
            };
            // The output is a compose file again.
            text.replace('$', "$$")
        };
        match &self.output {
            Some(path) => std::fs::write(path, text).map_err(CliError::file(path))?,
            None => console.print(&text)?,
        }
        Ok(exit::OK)
    }
}
