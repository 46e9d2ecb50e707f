//! `compose config`.

use crate::{
    compose::services::Sources, console::Console, error::CliError, exit, fields, output::yaml,
    session::Session,
};

#[derive(Debug, clap::Args)]
pub(super) struct ConfigArgs {
    /// The output format.
    #[arg(long, value_parser = ["yaml", "json"], default_value = "yaml")]
    format: String,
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
        if self.services || self.volumes || self.images {
            for (key, entry) in fields::entries(
                &merged,
                if self.volumes {
                    "/volumes"
                } else {
                    "/services"
                },
            ) {
                match (self.images, entry["image"].as_str()) {
                    (false, _) => console.line(key)?,
                    (true, Some(image)) => console.line(image)?,
                    (true, None) => {}
                }
            }
        } else if !self.quiet {
            if let Some(root) = merged.as_object_mut() {
                root.insert("name".to_owned(), model.name.into());
            }
            let text = if self.format == "json" {
                format!("{merged:#}\n")
            } else {
                yaml::block(&merged)
            };
            // The output is a compose file again.
            console.print(&text.replace('$', "$$"))?;
        }
        Ok(exit::OK)
    }
}
