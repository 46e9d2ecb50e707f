//! Reads images from an archive into a library.
//!
//! Two forms exist. An OCI layout has `index.json` and `blobs/`; umoci, skopeo and today's Docker
//! write it. Older programs write `manifest.json` with a configuration and plain layers for each
//! image. The whole archive may be compressed.
//!
//! An archive lists its parts in any order, so all of it is kept in a file first.

use bytes::Bytes;
use futures::stream::BoxStream;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use crate::image::{Digest, Image};
use crate::library::{Library, LibraryError};
use crate::limits::INDEX_DEPTH;
use crate::manifest::{BadDocument, Descriptor, Document, OCI_MANIFEST, stated_type};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::stored::{self, ImageError};

mod docker;
pub(crate) mod export;
mod pieces;
pub(crate) mod single;
mod spool;

use pieces::{Piece, Pieces};

/// Why an archive was not loaded.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// It did not arrive whole, or could not be kept.
    #[error("the archive cannot be read: {0}")]
    Read(#[from] io::Error),
    /// It has no images, or not all of an image.
    #[error("{0}")]
    Content(String),
    /// One of its images cannot be used.
    #[error("the image {name} in the archive cannot be used: {source}")]
    Image {
        /// Which one.
        name: String,
        /// Why.
        source: ImageError,
    },
}

/// An image of an archive that is in the library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loaded {
    /// Its name.
    pub name: Reference,
    /// What the name leads to.
    pub target: Digest,
}

/// An image that was found in an archive.
struct Found {
    names: Vec<Reference>,
    root: Descriptor,
}

/// The name that containerd and Docker write, which is always whole.
const FULL_NAME: &str = "io.containerd.image.name";
/// OCI's name. Docker writes only the tag here.
const REF_NAME: &str = "org.opencontainers.image.ref.name";

/// Reads all named images of an archive, and unpacks them. `scratch` has space for the archive.
///
/// # Errors
/// [`ArchiveError`].
pub async fn load<L: Library + ?Sized>(
    library: &L,
    archive: BoxStream<'static, io::Result<Bytes>>,
    scratch: &Path,
    node: &Platform,
) -> Result<Vec<Loaded>, ArchiveError> {
    let mut pieces = Pieces::receive(archive, scratch).await?;
    let images: Vec<Found> = named(&mut pieces).await?;
    let mut loaded: Vec<Loaded> = Vec::new();
    for image in images {
        let stored = store(library, &pieces, &image, node).await;
        stored.map_err(|source| blame(&image, source))?;
        loaded.extend(image.names.into_iter().map(|name| Loaded {
            name,
            target: image.root.digest.clone(),
        }));
    }
    Ok(loaded)
}

/// The named images of an archive of either form; at least one.
async fn named(pieces: &mut Pieces) -> Result<Vec<Found>, ArchiveError> {
    let images: Vec<Found> = if pieces.find("index.json").is_some() {
        layout(pieces).await?
    } else if pieces.find("manifest.json").is_some() {
        docker::convert(pieces).await?
    } else {
        return content(
            "the archive has no images: it must have index.json (an OCI layout) or manifest.json \
             (docker save)",
        );
    };
    if images.is_empty() {
        return content(
            "the archive does not name its images; write one with `docker save NAME:TAG`, or with \
             `skopeo copy SOURCE oci-archive:FILE:NAME:TAG`",
        );
    }
    Ok(images)
}

/// The library misses what the archive should have had.
fn blame(image: &Found, source: ImageError) -> ArchiveError {
    let name: String = image.names[0].to_string();
    match source {
        ImageError::Library(LibraryError::Absent(what)) => ArchiveError::Content(format!(
            "the archive is not whole: {what} of the image {name} is missing"
        )),
        source => ArchiveError::Image { name, source },
    }
}

fn content<T>(message: impl Into<String>) -> Result<T, ArchiveError> {
    Err(ArchiveError::Content(message.into()))
}

/// The named images of an OCI layout. One image can have several entries.
async fn layout(pieces: &Pieces) -> Result<Vec<Found>, ArchiveError> {
    let index: Bytes = pieces.document("index.json").await?;
    let entries = match Document::parse(&index) {
        Ok(Document::Index(entries)) => entries,
        Ok(Document::Manifest { .. }) => return content("index.json is not an index"),
        Err(BadDocument(message)) => return content(format!("index.json: {message}")),
    };
    let docker_names: BTreeMap<String, Vec<String>> = docker::names_by_config(pieces).await?;
    let mut images: Vec<Found> = Vec::new();
    for entry in entries {
        let stated = [FULL_NAME, REF_NAME]
            .iter()
            .find_map(|key| entry.annotations.get(*key).cloned());
        let names: Vec<String> = match stated {
            Some(name) => vec![name],
            None => unnamed(pieces, &entry, &docker_names).await?,
        };
        let names: Vec<Reference> = read_names(&names)?;
        if names.is_empty() {
            continue;
        }
        match images
            .iter_mut()
            .find(|found| found.root.digest == entry.digest)
        {
            Some(found) => found.names.extend(names),
            None => images.push(Found { names, root: entry }),
        }
    }
    Ok(images)
}

/// The names that `manifest.json` has for an image that the index does not name.
async fn unnamed(
    pieces: &Pieces,
    entry: &Descriptor,
    docker_names: &BTreeMap<String, Vec<String>>,
) -> Result<Vec<String>, ArchiveError> {
    if docker_names.is_empty() || pieces.blob(&entry.digest).is_none() {
        return Ok(Vec::new());
    }
    let manifest: Bytes = pieces.document(&path(&entry.digest)).await?;
    let Ok(Document::Manifest { config, .. }) = Document::parse(&manifest) else {
        return Ok(Vec::new());
    };
    let names = docker_names.get(&path(&config.digest));
    Ok(names.cloned().unwrap_or_default())
}

fn read_names(names: &[String]) -> Result<Vec<Reference>, ArchiveError> {
    let read = |name: &String| match name.parse() {
        Ok(reference) => Ok(reference),
        Err(error) => content(format!("the archive names an image {name:?}: {error}")),
    };
    names.iter().map(read).collect()
}

/// Where a layout has a blob.
fn path(digest: &Digest) -> String {
    format!("blobs/sha256/{}", digest.hex())
}

async fn store<L: Library + ?Sized>(
    library: &L,
    pieces: &Pieces,
    image: &Found,
    node: &Platform,
) -> Result<(), ImageError> {
    let root: &Digest = &image.root.digest;
    let stated: Option<String> = documents(library, pieces, root).await?;
    let media_type = match image.root.media_type.as_str() {
        "" => stated.unwrap_or_else(|| OCI_MANIFEST.to_owned()),
        stated => stated.to_owned(),
    };
    let unpackable: Image = stored::image(library, root, node).await?;
    library.unpack(&unpackable).await?;
    for name in &image.names {
        library.name(&name.to_string(), root, &media_type).await?;
    }
    Ok(())
}

/// Stores a document and all below it that the archive has: often only one platform of an index.
/// Returns the type that the first document says of itself.
async fn documents<L: Library + ?Sized>(
    library: &L,
    pieces: &Pieces,
    root: &Digest,
) -> Result<Option<String>, ImageError> {
    let mut media_type: Option<String> = None;
    // An index can name the same document thousands of times.
    let mut level = BTreeSet::from([root.clone()]);
    for depth in 0.. {
        let mut below: BTreeSet<Digest> = BTreeSet::new();
        for digest in &level {
            let Some(piece) = pieces.blob(digest) else {
                let missing = LibraryError::Absent(format!("blob {digest}"));
                return Err(missing.into());
            };
            copy(library, pieces, digest, piece).await?;
            let bytes: Bytes = library.read(digest).await?;
            let document: Document = Document::parse(&bytes)?;
            if depth == 0 {
                let stated = stated_type(&bytes);
                media_type = Some(stated.unwrap_or_else(|| document.media_type().to_owned()));
            }
            let here = document.children().map(|child| &child.digest);
            let here: Vec<Digest> = here
                .filter(|child| pieces.blob(child).is_some())
                .cloned()
                .collect();
            if matches!(document, Document::Index(_)) {
                below.extend(here.iter().cloned());
            } else {
                for child in &here {
                    if let Some(piece) = pieces.blob(child) {
                        copy(library, pieces, child, piece).await?;
                    }
                }
            }
            library.link(digest, &here).await?;
        }
        if below.is_empty() {
            break;
        }
        if depth == INDEX_DEPTH {
            return Err(BadDocument("its indexes are nested too deeply".to_owned()).into());
        }
        level = below;
    }
    Ok(media_type)
}

async fn copy<L: Library + ?Sized>(
    library: &L,
    pieces: &Pieces,
    digest: &Digest,
    piece: Piece,
) -> Result<(), LibraryError> {
    if library.size(digest).await?.is_some() {
        return Ok(());
    }
    let mut ingest = library.ingest(digest, piece.size).await?;
    while ingest.offset() < piece.size {
        let bytes: Bytes =
            pieces
                .read(piece, ingest.offset())
                .await
                .map_err(|error| LibraryError::Node {
                    what: format!("read blob {digest} of the archive"),
                    message: error.to_string(),
                })?;
        ingest.write(bytes).await?;
    }
    ingest.commit().await
}

#[cfg(test)]
mod tests;
