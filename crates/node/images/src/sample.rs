//! Archives and images for tests.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use serde_json::{Value, json};
use std::io;
use tar::{Builder, EntryType, Header};

use crate::directory::DirectoryLibrary;
use crate::image::Digest;

/// An empty library, in a directory that has space for other files beside it.
pub fn library() -> (tempfile::TempDir, DirectoryLibrary) {
    let place = tempfile::tempdir().expect("a directory");
    let library = DirectoryLibrary::open(place.path().join("library")).expect("a library");
    (place, library)
}

/// An archive whose names may be anything.
pub struct Tar(Builder<Vec<u8>>);

impl Tar {
    pub fn new() -> Self {
        Self(Builder::new(Vec::new()))
    }

    pub fn entry(self, kind: EntryType, path: &str, link: &str, mode: u32, data: &[u8]) -> Self {
        self.owned(kind, path, link, mode, (0, 0), data)
    }

    pub fn owned(
        mut self,
        kind: EntryType,
        path: &str,
        link: &str,
        mode: u32,
        owner: (u64, u64),
        data: &[u8],
    ) -> Self {
        let mut header = Header::new_gnu();
        let fields = header.as_old_mut();
        fields.name[..path.len()].copy_from_slice(path.as_bytes());
        fields.linkname[..link.len()].copy_from_slice(link.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(owner.0);
        header.set_gid(owner.1);
        header.set_mtime(1_600_000_000);
        header.set_size(data.len() as u64);
        header.set_cksum();
        self.0.append(&header, data).expect("written to memory");
        self
    }

    pub fn file(self, path: &str, data: &[u8]) -> Self {
        self.entry(EntryType::Regular, path, "", 0o644, data)
    }

    pub fn directory(self, path: &str, mode: u32) -> Self {
        self.entry(EntryType::Directory, path, "", mode, b"")
    }

    pub fn symlink(self, path: &str, to: &str) -> Self {
        self.entry(EntryType::Symlink, path, to, 0o777, b"")
    }

    /// Gives the next member a PAX record.
    pub fn record(mut self, name: &str, value: &[u8]) -> Self {
        let record = [(name, value)];
        self.0.append_pax_extensions(record).expect("written");
        self
    }

    pub fn attributed(self, name: &str, value: &[u8], path: &str) -> Self {
        self.record(name, value).file(path, b"attributed")
    }

    /// Changes the first header, and keeps its checksum right.
    pub fn patched(self, patch: impl FnOnce(&mut tar::OldHeader)) -> Vec<u8> {
        let mut bytes = self.bytes();
        let mut header = Header::from_byte_slice(&bytes[..512]).clone();
        patch(header.as_old_mut());
        header.set_cksum();
        bytes[..512].copy_from_slice(header.as_bytes());
        bytes
    }

    pub fn bytes(self) -> Vec<u8> {
        self.0.into_inner().expect("written to memory")
    }
}

/// An image with its documents, as a registry or a layout has it.
pub struct Sample {
    pub manifest: Vec<u8>,
    pub config: Vec<u8>,
    pub layers: Vec<Vec<u8>>,
}

impl Sample {
    /// The layers are plain archives; `pack` compresses them, and `suffix` is that of the media
    /// type.
    pub fn new(layers: &[Vec<u8>], pack: fn(&[u8]) -> Vec<u8>, suffix: &str) -> Self {
        let diff_ids: Vec<String> = layers
            .iter()
            .map(|layer| Digest::of(layer).to_string())
            .collect();
        let node = crate::platform::Platform::of_this_node();
        let config = json!({
            "os": "linux",
            "architecture": node.architecture,
            "config": {"Cmd": ["/bin/hello"], "User": "1000:1000"},
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
        });
        let config: Vec<u8> = config.to_string().into_bytes();
        let layers: Vec<Vec<u8>> = layers.iter().map(|layer| pack(layer)).collect();
        let kind = format!("application/vnd.oci.image.layer.v1.tar{suffix}");
        let described: Vec<Value> = layers.iter().map(|layer| describe(&kind, layer)).collect();
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": crate::manifest::OCI_MANIFEST,
            "config": describe("application/vnd.oci.image.config.v1+json", &config),
            "layers": described,
        });
        Self {
            manifest: manifest.to_string().into_bytes(),
            config,
            layers,
        }
    }

    pub fn blobs(&self) -> Vec<&[u8]> {
        let documents = [self.manifest.as_slice(), &self.config];
        let layers = self.layers.iter().map(Vec::as_slice);
        documents.into_iter().chain(layers).collect()
    }

    /// A layout that names the image.
    pub fn layout(&self, name: &str) -> Vec<u8> {
        let mut entry = describe(crate::manifest::OCI_MANIFEST, &self.manifest);
        entry["annotations"] = json!({"org.opencontainers.image.ref.name": name});
        let index = json!({"schemaVersion": 2, "manifests": [entry]}).to_string();
        let mut tar = Tar::new()
            .file("oci-layout", br#"{"imageLayoutVersion": "1.0.0"}"#)
            .file("index.json", index.as_bytes());
        for blob in self.blobs() {
            tar = tar.file(&format!("blobs/sha256/{}", Digest::of(blob).hex()), blob);
        }
        tar.bytes()
    }
}

pub fn describe(kind: &str, blob: &[u8]) -> Value {
    json!({"mediaType": kind, "digest": Digest::of(blob).as_str(), "size": blob.len()})
}

/// Bytes as they arrive from a client.
pub fn stream(bytes: Vec<u8>) -> BoxStream<'static, io::Result<Bytes>> {
    let pieces: Vec<io::Result<Bytes>> = bytes
        .chunks(10_000)
        .map(|piece| Ok(Bytes::copy_from_slice(piece)))
        .collect();
    stream::iter(pieces).boxed()
}

pub fn plain(bytes: &[u8]) -> Vec<u8> {
    bytes.to_vec()
}

pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    io::Write::write_all(&mut encoder, bytes).expect("written to memory");
    encoder.finish().expect("written to memory")
}

pub fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).expect("written to memory")
}
