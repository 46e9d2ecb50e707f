//! Writes an image of a library as an OCI layout, with the blobs of this node's platform.

use futures::{StreamExt, stream};
use pontoon_runtime::internal::ImageArchive;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use super::repack::{BLOCK, member, once, zeros};
use super::{FULL_NAME, REF_NAME, path};
use crate::image::Digest;
use crate::library::{Library, LibraryError};
use crate::limits::READ_BYTES;
use crate::manifest::{Document, stated_type};
use crate::platform::Platform;
use crate::stored::{self, ImageError};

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
        let size = library.size(&digest).await?;
        let size = size.ok_or_else(|| LibraryError::Absent(format!("blob {digest}")))?;
        members.push(member(
            &path(&digest),
            size,
            blob(Arc::clone(library), digest, size),
        ));
    }
    let end = stream::once(async move {
        drop(hold);
        zeros(2 * BLOCK)
    });
    Ok(stream::iter(members).chain(end).flatten().boxed())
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
                return match format!("{:x}", sum.finalize()) == digest.hex() {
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
