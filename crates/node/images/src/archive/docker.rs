//! `manifest.json`, the older form of `docker save`.
//!
//! It names no digests of blobs. They are computed, and each image gets a manifest as its registry
//! would have it.

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::collections::hash_map::Entry::{Occupied, Vacant};
use std::collections::{BTreeMap, HashMap};

use super::pieces::{Piece, Pieces};
use super::{ArchiveError, Found, content, read_names};
use crate::compression;
use crate::image::Digest;
use crate::limits::IMAGE_LAYERS;
use crate::manifest::{DOCKER_CONFIG, DOCKER_LAYER, DOCKER_MANIFEST, Descriptor};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

/// The digest and the first bytes of the pieces that were read. Images share most of their layers.
type Sums = HashMap<Piece, (Digest, Vec<u8>)>;

async fn entries(pieces: &Pieces) -> Result<Vec<Entry>, ArchiveError> {
    let text: Bytes = pieces.document("manifest.json").await?;
    match serde_json::from_slice(&text) {
        Ok(entries) => Ok(entries),
        Err(error) => content(format!("manifest.json cannot be read: {error}")),
    }
}

/// The names of images by the path of their configuration.
pub async fn names_by_config(
    pieces: &Pieces,
) -> Result<BTreeMap<String, Vec<String>>, ArchiveError> {
    if pieces.find("manifest.json").is_none() {
        return Ok(BTreeMap::new());
    }
    let entries = entries(pieces).await?.into_iter();
    let named = entries.filter_map(|entry| Some((entry.config, entry.repo_tags?)));
    Ok(named.collect())
}

/// Adds a manifest for each named image, and its blobs under their digests.
pub async fn convert(pieces: &mut Pieces) -> Result<Vec<Found>, ArchiveError> {
    let mut images: Vec<Found> = Vec::new();
    let mut sums = Sums::new();
    for entry in entries(pieces).await? {
        let names = read_names(&entry.repo_tags.unwrap_or_default())?;
        if names.is_empty() {
            continue;
        }
        if entry.layers.len() > IMAGE_LAYERS {
            let name = &names[0];
            return content(format!(
                "the image {name} has more than {IMAGE_LAYERS} layers"
            ));
        }
        let config: Value = describe(pieces, &mut sums, &entry.config, DOCKER_CONFIG).await?;
        let mut layers: Vec<Value> = Vec::new();
        for layer in &entry.layers {
            layers.push(describe(pieces, &mut sums, layer, DOCKER_LAYER).await?);
        }
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": DOCKER_MANIFEST,
            "config": config,
            "layers": layers,
        });
        let manifest: Vec<u8> = manifest.to_string().into_bytes();
        let digest: Digest = digest(Sha256::new().chain_update(&manifest))?;
        let root = Descriptor {
            media_type: DOCKER_MANIFEST.to_owned(),
            digest: digest.clone(),
            size: manifest.len() as u64,
            platform: None,
            annotations: BTreeMap::new(),
        };
        pieces.append(&digest, manifest).await?;
        images.push(Found { names, root });
    }
    Ok(images)
}

/// Finds the digest of a file, under which it becomes a blob.
async fn describe(
    pieces: &mut Pieces,
    sums: &mut Sums,
    name: &str,
    kind: &str,
) -> Result<Value, ArchiveError> {
    let Some(piece) = pieces.find(name) else {
        return content(format!("the archive is not whole: {name} is missing"));
    };
    let (digest, first) = match sums.entry(piece) {
        Occupied(known) => known.get().clone(),
        Vacant(place) => place.insert(sum(pieces, piece).await?).clone(),
    };
    let kind = match first.as_slice() {
        [0x1f, 0x8b, ..] if kind == DOCKER_LAYER => format!("{kind}.gzip"),
        first if kind == DOCKER_LAYER && compression::is_packed(first) => format!("{kind}.zstd"),
        _ => kind.to_owned(),
    };
    pieces.also(&digest, piece);
    Ok(json!({"mediaType": kind, "digest": digest.as_str(), "size": piece.size}))
}

/// The digest and the first bytes of a piece.
async fn sum(pieces: &Pieces, piece: Piece) -> Result<(Digest, Vec<u8>), ArchiveError> {
    let mut sum = Sha256::new();
    let mut first: Vec<u8> = Vec::new();
    let mut offset: u64 = 0;
    while offset < piece.size {
        let bytes: Bytes = pieces.read(piece, offset).await?;
        if offset == 0 {
            first = bytes[..bytes.len().min(4)].to_vec();
        }
        offset += bytes.len() as u64;
        sum.update(&bytes);
    }
    Ok((digest(sum)?, first))
}

fn digest(sum: Sha256) -> Result<Digest, ArchiveError> {
    let text = format!("sha256:{}", hex::encode(sum.finalize()));
    text.parse().or_else(|error| content(format!("{error}")))
}
