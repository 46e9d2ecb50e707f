//! What a container takes from its image where its pod says nothing.

use pontoon_runtime::{ContainerSpec, RuntimeError};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::limits::DECLARED_VOLUMES;
use crate::{Image, ImageConfig, Library};

impl ImageConfig {
    /// Gives a container the image's program, environment and working directory, under its own.
    pub fn complete(&self, spec: &mut ContainerSpec) {
        spec.command = self.program(&spec.command, &spec.args);
        spec.args = Vec::new();
        spec.env.splice(0..0, self.env.iter().cloned());
        if spec.working_dir.is_none() {
            spec.working_dir = self
                .working_dir
                .as_ref()
                .map(|path| PathBuf::from("/").join(path));
        }
    }
}

impl Image {
    /// The paths that the image declares with `VOLUME`, as it writes them.
    ///
    /// # Errors
    /// [`RuntimeError::Unavailable`] when its configuration cannot be read,
    /// [`RuntimeError::StartError`] when the paths make no sense.
    pub async fn volumes(&self, library: &dyn Library) -> Result<Vec<PathBuf>, RuntimeError> {
        let read = library.read(&self.config_digest).await;
        let bytes = read.map_err(|error| RuntimeError::Unavailable {
            message: error.to_string(),
        })?;
        volumes(&bytes).map_err(|why| RuntimeError::StartError {
            message: format!("VOLUME of the image: {why}"),
        })
    }
}

fn volumes(configuration: &[u8]) -> Result<Vec<PathBuf>, String> {
    #[derive(Deserialize)]
    struct Configuration {
        config: Option<Programs>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Programs {
        volumes: Option<BTreeMap<PathBuf, IgnoredAny>>,
    }
    let read: Configuration = serde_json::from_slice(configuration).map_err(|e| e.to_string())?;
    let volumes = read.config.and_then(|programs| programs.volumes);
    let volumes = volumes.unwrap_or_default();
    if volumes.len() > DECLARED_VOLUMES {
        return Err(format!("it declares more than {DECLARED_VOLUMES}"));
    }
    Ok(volumes.into_keys().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_are_read_as_builders_write_them() {
        let two = br#"{"config": {"Volumes": {"/data": {}, "logs": null}}}"#;
        assert_eq!(volumes(two), Ok(vec!["/data".into(), "logs".into()]));
        for none in [
            "{}",
            r#"{"config": null}"#,
            r#"{"config": {"Volumes": null}}"#,
        ] {
            assert_eq!(volumes(none.as_bytes()), Ok(Vec::new()), "{none}");
        }
    }
}
