//! Turns an archive of either form into the older one, which every version of Docker reads.

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, future};
use serde_json::json;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use super::{ArchiveError, Found, Piece, Pieces, blame, content, named, path};
use crate::image::Digest;
use crate::library::LibraryError;
use crate::limits::{INDEX_DEPTH, READ_BYTES};
use crate::manifest::Document;
use crate::platform::Platform;
use crate::reference::Reference;
use crate::stored;

type Archive = BoxStream<'static, io::Result<Bytes>>;

/// The unit of tar.
pub(super) const BLOCK: u64 = 512;

/// Returns the names of the images, and the archive with what this node needs of them.
pub async fn repack(
    archive: Archive,
    scratch: &Path,
    node: &Platform,
) -> Result<(Vec<Reference>, Archive), ArchiveError> {
    let mut pieces = Pieces::receive(archive, scratch).await?;
    let images = named(&mut pieces).await?;
    pack(pieces, images, node).await
}

pub(super) async fn pack(
    pieces: Pieces,
    images: Vec<Found>,
    node: &Platform,
) -> Result<(Vec<Reference>, Archive), ArchiveError> {
    let (mut names, mut entries) = (Vec::new(), Vec::new());
    let mut blobs: BTreeMap<String, Piece> = BTreeMap::new();
    for image in images {
        let parts = parts(&pieces, &image, node).await?;
        for digest in &parts {
            let missing = || {
                blame(
                    &image,
                    LibraryError::Absent(format!("blob {digest}")).into(),
                )
            };
            blobs.insert(
                digest.hex().to_owned(),
                pieces.blob(digest).ok_or_else(missing)?,
            );
        }
        let files: Vec<&str> = parts.iter().map(Digest::hex).collect();
        let tags: Vec<String> = image.names.iter().map(ToString::to_string).collect();
        entries.push(json!({"Config": files[0], "Layers": files[1..], "RepoTags": tags}));
        names.extend(image.names);
    }
    let list = json!(entries).to_string();
    let first = member("manifest.json", list.len() as u64, once(Ok(list.into())));
    let pieces = Arc::new(pieces);
    let others = stream::iter(blobs).flat_map(move |(name, piece)| {
        let pieces = Arc::clone(&pieces);
        let contents = stream::iter((0..piece.size).step_by(READ_BYTES)).then(move |offset| {
            let pieces = Arc::clone(&pieces);
            async move { pieces.read(piece, offset).await }
        });
        member(&name, piece.size, contents.boxed())
    });
    Ok((names, first.chain(others).chain(zeros(2 * BLOCK)).boxed()))
}

/// The configuration of an image for this node, and then its layers.
pub(super) async fn parts(
    pieces: &Pieces,
    image: &Found,
    node: &Platform,
) -> Result<Vec<Digest>, ArchiveError> {
    let wrong = |source| blame(image, source);
    let mut digest = image.root.digest.clone();
    for _ in 0..=INDEX_DEPTH {
        let bytes = document(pieces, &digest).await?;
        match Document::parse(&bytes).map_err(|bad| wrong(bad.into()))? {
            Document::Index(entries) => {
                digest = stored::chosen(node, &entries)
                    .map_err(wrong)?
                    .digest
                    .clone();
            }
            Document::Manifest { config, layers } => {
                let bytes = document(pieces, &config.digest).await?;
                stored::fitting(node, &bytes).map_err(wrong)?;
                let layers = layers.into_iter().map(|layer| layer.digest);
                return Ok([config.digest].into_iter().chain(layers).collect());
            }
        }
    }
    content("the indexes of the archive are nested too deeply")
}

/// The older form has no digests, so an engine cannot check these.
async fn document(pieces: &Pieces, digest: &Digest) -> Result<Bytes, ArchiveError> {
    let bytes = pieces.document(&path(digest)).await?;
    if Digest::of(&bytes) != *digest {
        return content(format!("blob {digest} of the archive is damaged"));
    }
    Ok(bytes)
}

pub(super) fn member(name: &str, size: u64, contents: Archive) -> Archive {
    let mut header = tar::Header::new_gnu();
    header.set_size(size);
    header.set_mode(0o644);
    let header = header.set_path(name).map(|()| {
        header.set_cksum();
        Bytes::copy_from_slice(header.as_bytes())
    });
    let padding = zeros(size.next_multiple_of(BLOCK) - size);
    once(header).chain(contents).chain(padding).boxed()
}

pub(super) fn zeros(count: u64) -> Archive {
    once(Ok(vec![0; count as usize].into()))
}

pub(super) fn once(bytes: io::Result<Bytes>) -> Archive {
    stream::once(future::ready(bytes)).boxed()
}
