//! The documents that describe an image: indexes, manifests and configurations, in OCI's and
//! Docker's words. Pure.

use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

use crate::image::{Digest, Image, ImageConfig, Layer};
use crate::limits::IMAGE_LAYERS;
use crate::platform::Platform;

/// OCI's index.
pub const OCI_INDEX: &str = "application/vnd.oci.image.index.v1+json";
/// OCI's manifest.
pub const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
/// Docker's index.
pub const DOCKER_INDEX: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
/// Docker's manifest.
pub const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
/// Docker's configuration.
pub const DOCKER_CONFIG: &str = "application/vnd.docker.container.image.v1+json";
/// Docker's layer without compression.
pub const DOCKER_LAYER: &str = "application/vnd.docker.image.rootfs.diff.tar";

/// A reference from one document to a blob.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    /// What the blob is.
    #[serde(default)]
    pub media_type: String,
    /// Its name.
    #[serde(deserialize_with = "digest")]
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
    /// For which machines it is, in an index.
    #[serde(default)]
    pub platform: Option<Platform>,
    /// Further facts, such as its name in an archive.
    #[serde(default, deserialize_with = "or_default")]
    pub annotations: BTreeMap<String, String>,
}

/// What the name of an image leads to.
#[derive(Clone, Debug)]
pub enum Document {
    /// The same image for several platforms.
    Index(Vec<Descriptor>),
    /// One image.
    Manifest {
        /// Its configuration.
        config: Descriptor,
        /// Its layers, the lowest first.
        layers: Vec<Descriptor>,
    },
}

/// A document is not what it should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadDocument(pub String);

fn bad<T>(message: impl Into<String>) -> Result<T, BadDocument> {
    Err(BadDocument(message.into()))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawDocument {
    #[serde(default)]
    schema_version: u32,
    #[serde(default)]
    media_type: String,
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

impl Document {
    /// Reads an index or a manifest.
    ///
    /// # Errors
    /// [`BadDocument`] when it is neither, or could be read as both.
    pub fn parse(bytes: &[u8]) -> Result<Self, BadDocument> {
        let raw: RawDocument = match serde_json::from_slice(bytes) {
            Ok(raw) => raw,
            Err(error) => return bad(format!("it is not a manifest: {error}")),
        };
        if raw.schema_version == 1 {
            return bad(
                "its manifest has Docker's old schema 1, which nobody can check; push the image \
                 again with a tool of today",
            );
        }
        match (raw.manifests, raw.config, raw.layers) {
            (Some(manifests), None, None) => Ok(Self::Index(manifests)),
            (None, Some(config), Some(layers)) if layers.len() <= IMAGE_LAYERS => {
                Ok(Self::Manifest { config, layers })
            }
            (None, Some(_), Some(layers)) => bad(format!(
                "it has {} layers, and at most {IMAGE_LAYERS} can be stacked",
                layers.len()
            )),
            (Some(_), _, _) => bad("its manifest is an index and an image at once"),
            _ => bad(format!(
                "its manifest has no \"config\" and \"layers\" (its type is {:?})",
                raw.media_type
            )),
        }
    }

    /// The type under which a document without one is stored.
    #[must_use]
    pub fn media_type(&self) -> &'static str {
        match self {
            Self::Index(_) => OCI_INDEX,
            Self::Manifest { .. } => OCI_MANIFEST,
        }
    }

    /// Everything that the document refers to.
    pub fn children(&self) -> impl Iterator<Item = &Descriptor> {
        let (first, rest) = match self {
            Self::Index(manifests) => (None, manifests),
            Self::Manifest { config, layers } => (Some(config), layers),
        };
        first.into_iter().chain(rest)
    }
}

/// The media type that a document says of itself.
#[must_use]
pub fn stated_type(bytes: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Typed {
        media_type: Option<String>,
    }
    let typed: Typed = serde_json::from_slice(bytes).ok()?;
    typed.media_type.filter(|text| !text.is_empty())
}

/// The configuration of an image.
#[derive(Clone, Debug, Deserialize)]
pub struct Config {
    /// For which machines it is built.
    #[serde(flatten)]
    pub platform: Platform,
    #[serde(default, deserialize_with = "or_default")]
    config: Programs,
    rootfs: RootFs,
}

#[derive(Clone, Debug, Deserialize)]
struct RootFs {
    #[serde(default, deserialize_with = "or_default")]
    diff_ids: Vec<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Programs {
    #[serde(deserialize_with = "or_default")]
    user: String,
    #[serde(deserialize_with = "or_default")]
    env: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    entrypoint: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    cmd: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    working_dir: String,
    #[serde(deserialize_with = "or_default")]
    stop_signal: String,
}

impl Config {
    /// Reads a configuration.
    ///
    /// # Errors
    /// [`BadDocument`].
    pub fn parse(bytes: &[u8]) -> Result<Self, BadDocument> {
        match serde_json::from_slice(bytes) {
            Ok(config) => Ok(config),
            Err(error) => bad(format!(
                "it is not an image of a container: its configuration cannot be read: {error}"
            )),
        }
    }
}

impl Config {
    /// The digests of the uncompressed layers, as far as they can be read.
    pub fn layers(&self) -> impl Iterator<Item = Digest> {
        self.rootfs
            .diff_ids
            .iter()
            .filter_map(|text| text.parse().ok())
    }
}

impl From<Programs> for ImageConfig {
    fn from(programs: Programs) -> Self {
        let variable = |text: String| match text.split_once('=') {
            Some((name, value)) => (name.to_owned(), value.to_owned()),
            None => (text, String::new()),
        };
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        Self {
            entrypoint: programs.entrypoint,
            cmd: programs.cmd,
            env: programs.env.into_iter().map(variable).collect(),
            working_dir: given(programs.working_dir).map(Into::into),
            user: programs.user,
            stop_signal: given(programs.stop_signal),
        }
    }
}

/// Joins what the documents of an image say.
///
/// # Errors
/// [`BadDocument`] when manifest and configuration do not fit, or a layer cannot be unpacked.
pub fn assemble(
    target: &Digest,
    manifest: &Digest,
    (config_at, layers): (&Descriptor, &[Descriptor]),
    config: Config,
) -> Result<Image, BadDocument> {
    let diff_ids: &[String] = &config.rootfs.diff_ids;
    if diff_ids.len() != layers.len() {
        return bad(format!(
            "its manifest has {} layers, and its configuration has {}",
            layers.len(),
            diff_ids.len()
        ));
    }
    let layer = |(blob, diff_id): (&Descriptor, &String)| {
        check_layer(&blob.media_type)?;
        let Ok(diff_id) = diff_id.parse() else {
            return bad(format!("its configuration names the layer {diff_id:?}"));
        };
        Ok(Layer {
            blob: blob.digest.clone(),
            diff_id,
            media_type: blob.media_type.clone(),
            size: blob.size,
        })
    };
    let layers: Result<Vec<Layer>, BadDocument> = layers.iter().zip(diff_ids).map(layer).collect();
    Ok(Image {
        manifest: manifest.clone(),
        target: target.clone(),
        config_digest: config_at.digest.clone(),
        config: config.config.into(),
        layers: layers?,
    })
}

/// Layers are archives, plain or compressed with gzip or zstd.
fn check_layer(media_type: &str) -> Result<(), BadDocument> {
    let (kind, compression) = match media_type.split_once("tar") {
        Some((kind, compression)) => (kind, compression),
        None => (media_type, "?"),
    };
    let known = matches!(
        kind,
        "application/vnd.oci.image.layer.v1."
            | "application/vnd.oci.image.layer.nondistributable.v1."
            | "application/vnd.docker.image.rootfs.diff."
            | "application/vnd.docker.image.rootfs.foreign.diff."
    );
    let packed = matches!(compression, "" | "+gzip" | ".gzip" | "+zstd" | ".zstd");
    if known && packed {
        return Ok(());
    }
    bad(format!(
        "it has a layer of the type {media_type:?}, which is not a file system (plain, gzip or zstd)"
    ))
}

fn digest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Digest, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(serde::de::Error::custom)
}

/// Programs in Go write `null` for what is empty.
fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests;
