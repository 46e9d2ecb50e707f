//! Reads what a library knows of an image.

use bytes::Bytes;

use crate::image::{Digest, Image};
use crate::library::{Library, LibraryError};
use crate::manifest::{BadDocument, Config, Descriptor, Document, assemble};
use crate::platform::{self, Platform};

/// Why an image cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The library refused.
    #[error(transparent)]
    Library(#[from] LibraryError),
    /// The documents of the image are wrong.
    #[error(transparent)]
    Document(#[from] BadDocument),
    /// It is built for other machines.
    #[error("it has no image for {node}; it has: {offered}")]
    Platform {
        /// This node.
        node: Platform,
        /// What there is.
        offered: String,
    },
}

/// The image for a platform behind an index or a manifest.
///
/// # Errors
/// [`ImageError`]; [`LibraryError::Absent`] when a document is not there.
pub async fn image<L: Library + ?Sized>(
    library: &L,
    target: &Digest,
    node: &Platform,
) -> Result<Image, ImageError> {
    let mut manifest: Digest = target.clone();
    loop {
        match Document::parse(&library.read(&manifest).await?)? {
            Document::Index(entries) => manifest = chosen(node, &entries)?.digest.clone(),
            Document::Manifest { config: at, layers } => {
                let config: Bytes = library.read(&at.digest).await?;
                let config = fitting(node, &config)?;
                return Ok(assemble(target, &manifest, (&at, &layers), config)?);
            }
        }
    }
}

/// The entry of an index for a node.
///
/// # Errors
/// [`ImageError::Platform`].
pub fn chosen<'a>(
    node: &Platform,
    entries: &'a [Descriptor],
) -> Result<&'a Descriptor, ImageError> {
    platform::choose(node, entries).ok_or_else(|| ImageError::Platform {
        node: node.clone(),
        offered: platform::offered(entries),
    })
}

/// Reads a configuration, which must be for this node.
///
/// # Errors
/// [`ImageError::Document`], [`ImageError::Platform`].
pub fn fitting(node: &Platform, bytes: &[u8]) -> Result<Config, ImageError> {
    let config = Config::parse(bytes)?;
    if node.runs(&config.platform) {
        return Ok(config);
    }
    Err(ImageError::Platform {
        node: node.clone(),
        offered: config.platform.to_string(),
    })
}

/// How many bytes of a library an image takes: its documents and its layers.
///
/// # Errors
/// [`LibraryError::Node`].
pub async fn size<L: Library + ?Sized>(library: &L, image: &Image) -> Result<u64, LibraryError> {
    let mut total: u64 = image.layers.iter().map(|layer| layer.size).sum();
    for document in [&image.manifest, &image.config_digest] {
        total += library.size(document).await?.unwrap_or_default();
    }
    Ok(total)
}
