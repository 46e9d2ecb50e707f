//! Takes one image from an archive that another node wrote. Nothing in it is trusted but the digest.

use pontoon_runtime::internal::ImageArchive;
use std::path::Path;

use super::{ArchiveError, Found, Pieces, blame, content, named, path, store};
use crate::image::Digest;
use crate::library::Library;
use crate::limits::INDEX_DEPTH;
use crate::manifest::Document;
use crate::platform::Platform;
use crate::reference::Reference;
use crate::stored;

pub struct SingleImage {
    pieces: Pieces,
    image: Found,
    node: Platform,
}

impl SingleImage {
    /// Finds the image with this digest, and gives it only this name.
    pub async fn receive(
        archive: ImageArchive,
        scratch: &Path,
        name: &Reference,
        digest: &str,
    ) -> Result<Self, ArchiveError> {
        tokio::fs::create_dir_all(scratch).await?;
        let mut pieces = Pieces::receive(archive, scratch).await?;
        let node = Platform::of_this_node();
        for mut image in named(&mut pieces).await? {
            let config = config_of(&pieces, &image, &node).await?;
            // Docker's classic store knows an image by its configuration.
            if image.root.digest.as_str() == digest || config.as_str() == digest {
                image.names = vec![name.clone()];
                return Ok(Self {
                    pieces,
                    image,
                    node,
                });
            }
        }
        content(format!("the archive has no image with the digest {digest}"))
    }

    /// Gives what the name leads to.
    pub async fn store<L: Library>(self, library: &L) -> Result<Digest, ArchiveError> {
        let stored = store(library, &self.pieces, &self.image, &self.node).await;
        stored.map_err(|source| blame(&self.image, source))?;
        Ok(self.image.root.digest)
    }
}

/// The configuration of an image for this node. The library checks the digests on the way to it.
async fn config_of(
    pieces: &Pieces,
    image: &Found,
    node: &Platform,
) -> Result<Digest, ArchiveError> {
    let wrong = |source| blame(image, source);
    let mut digest = image.root.digest.clone();
    for _ in 0..=INDEX_DEPTH {
        let bytes = pieces.document(&path(&digest)).await?;
        match Document::parse(&bytes).map_err(|bad| wrong(bad.into()))? {
            Document::Index(entries) => {
                let chosen = stored::chosen(node, &entries).map_err(wrong)?;
                digest = chosen.digest.clone();
            }
            Document::Manifest { config, .. } => return Ok(config.digest),
        }
    }
    content("the indexes of the archive are nested too deeply")
}
