//! Writes an image of a library as an archive, with the blobs of this node's platform.

use bytes::Bytes;
use futures::{StreamExt, future, stream};
use pontoon_runtime::internal::ImageArchive;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use super::{FULL_NAME, REF_NAME, path};
use crate::image::{Digest, Image};
use crate::library::{Library, LibraryError};
use crate::limits::READ_BYTES;
use crate::manifest::{Document, stated_type};
use crate::platform::Platform;
use crate::reference::Reference;
use crate::stored::{self, ImageError};

/// The unit of tar.
const BLOCK: u64 = 512;

/// As an OCI layout.
pub async fn export<L: Library>(
    library: &Arc<L>,
    name: &str,
    target: &Digest,
    node: &Platform,
) -> Result<ImageArchive, ImageError> {
    let hold = library.hold().await?;
    let root = library.read(target).await?;
    let document = Document::parse(&root)?;
    let entry = json!({
        "mediaType": stated_type(&root).unwrap_or_else(|| document.media_type().to_owned()),
        "digest": target.as_str(),
        "size": root.len(),
        "annotations": {FULL_NAME: name, REF_NAME: name},
    });
    let mut members = vec![
        file("oci-layout", &json!({"imageLayoutVersion": "1.0.0"})),
        file(
            "index.json",
            &json!({"schemaVersion": 2, "manifests": [entry]}),
        ),
    ];
    for digest in blobs(&**library, target, node).await? {
        members.push(blob_member(library, &path(&digest), digest).await?);
    }
    Ok(ended(members, hold))
}

/// In the older form of `docker save`, which every version of Docker reads.
pub async fn for_engine<L: Library>(
    library: &Arc<L>,
    name: &Reference,
    image: &Image,
) -> Result<ImageArchive, LibraryError> {
    let hold = library.hold().await?;
    let (config, layers) = (&image.config_digest, image.layers.iter().map(|it| &it.blob));
    let files = Vec::from_iter(layers.clone().map(Digest::hex));
    let entry = json!({"Config": config.hex(), "Layers": files, "RepoTags": [name.to_string()]});
    let mut members = vec![file("manifest.json", &json!([entry]))];
    for digest in BTreeSet::from_iter(layers.chain([config])) {
        members.push(blob_member(library, digest.hex(), digest.clone()).await?);
    }
    Ok(ended(members, hold))
}

async fn blob_member<L: Library>(
    library: &Arc<L>,
    name: &str,
    digest: Digest,
) -> Result<ImageArchive, LibraryError> {
    let size = library.size(&digest).await?;
    let size = size.ok_or_else(|| LibraryError::Absent(format!("blob {digest}")))?;
    Ok(member(name, size, blob(Arc::clone(library), digest, size)))
}

/// The archive of these members. It keeps `hold` until its end.
fn ended(members: Vec<ImageArchive>, hold: impl Send + 'static) -> ImageArchive {
    let end = stream::once(async move {
        drop(hold);
        zeros(2 * BLOCK)
    });
    stream::iter(members).chain(end).flatten().boxed()
}

/// All that a node of this platform has of an image.
pub async fn blobs<L: Library>(
    library: &L,
    target: &Digest,
    node: &Platform,
) -> Result<BTreeSet<Digest>, ImageError> {
    let mut document = Document::parse(&library.read(target).await?)?;
    let mut blobs = BTreeSet::from([target.clone()]);
    while let Document::Index(entries) = &document {
        let next = stored::chosen(node, entries)?.digest.clone();
        document = Document::parse(&library.read(&next).await?)?;
        blobs.insert(next);
    }
    blobs.extend(document.children().map(|it| it.digest.clone()));
    Ok(blobs)
}

fn file(name: &str, contents: &Value) -> ImageArchive {
    let text = contents.to_string();
    member(name, text.len() as u64, once(Ok(text.into())))
}

/// Containers use the unpacked layers, so nothing else would notice a damaged blob.
fn blob<L: Library>(library: Arc<L>, digest: Digest, size: u64) -> ImageArchive {
    let parts = stream::try_unfold((0_u64, Sha256::new()), move |(offset, sum)| {
        let (library, digest) = (Arc::clone(&library), digest.clone());
        async move {
            if offset == size {
                return match hex::encode(sum.finalize()) == digest.hex() {
                    true => Ok(None),
                    false => Err(io::Error::other(format!(
                        "blob {digest} is damaged on this node"
                    ))),
                };
            }
            let length = (size - offset).min(READ_BYTES as u64);
            let read = library.read_at(&digest, offset, length).await;
            let bytes = read.map_err(io::Error::other)?;
            let next = (offset + length, sum.chain_update(&bytes));
            Ok(Some((bytes, next)))
        }
    });
    parts.boxed()
}

fn member(name: &str, size: u64, contents: ImageArchive) -> ImageArchive {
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

fn zeros(count: u64) -> ImageArchive {
    once(Ok(vec![0; count as usize].into()))
}

fn once(bytes: io::Result<Bytes>) -> ImageArchive {
    stream::once(future::ready(bytes)).boxed()
}
