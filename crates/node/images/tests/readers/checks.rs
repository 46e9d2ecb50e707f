//! What must hold for any input of each reader. The property tests and the fuzz targets share it.
//!
//! A check panics on a fault, and returns whether the reader accepted the input. To add a reader,
//! give it a check here, seeds in `seeds.sh`, a test in `main.rs` and a target in `fuzz/`.

use bytes::Bytes;
use futures::StreamExt;
use pontoon_images::manifest::{self, Config, Document};
use pontoon_images::platform::Platform;
use pontoon_images::{Digest, DirectoryLibrary, Image, ImageConfig, Layer, Library};
use pontoon_images::{limits, registries, stored};
use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;
use tokio::runtime::Runtime;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.build().expect("a runtime")
});

/// A directory in memory, where a sync costs nothing.
struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Self {
        Self(tempfile::tempdir_in("/dev/shm").expect("a directory in /dev/shm"))
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn library(&self) -> DirectoryLibrary {
        DirectoryLibrary::open(self.at("library")).expect("a library")
    }

    fn names(&self, path: &str) -> Vec<String> {
        let entries = fs::read_dir(self.at(path)).expect("a directory").flatten();
        entries
            .map(|it| it.file_name().display().to_string())
            .collect()
    }

    /// Nothing lies beside the layers, nothing is left half done, and all can be collected.
    async fn check(&self, library: &DirectoryLibrary) {
        assert_eq!(self.names(""), ["library"]);
        assert_eq!(self.names("library").len(), 5);
        assert_eq!(self.names("library/scratch"), [""; 0]);
        for (name, _) in library.names().await.expect("listed") {
            library.forget(&name).await.expect("forgotten");
        }
        library.collect(&[]).await.expect("collected");
        assert_eq!(self.names("library/layers"), [""; 0]);
    }
}

/// Gives each header its checksum, so that a changed one is read further.
fn with_checksums(input: &[u8]) -> Vec<u8> {
    let mut bytes = input.to_vec();
    for block in bytes.as_chunks_mut::<512>().0 {
        if block[257..].starts_with(b"ustar") {
            block[148..156].fill(b' ');
            let sum: u32 = block.iter().map(|byte| u32::from(*byte)).sum();
            block[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
        }
    }
    bytes
}

async fn store(library: &DirectoryLibrary, archive: Vec<u8>) -> Layer {
    let (digest, size) = (Digest::of(&archive), archive.len() as u64);
    let mut ingest = library.ingest(&digest, size).await.expect("begun");
    if ingest.offset() < size {
        ingest.write(archive.into()).await.expect("written");
    }
    ingest.commit().await.expect("whole");
    Layer {
        blob: digest.clone(),
        diff_id: digest,
        media_type: manifest::DOCKER_LAYER.to_owned(),
        size,
    }
}

/// A layer, on top of one with a closed `/etc`.
pub fn layer(input: &[u8]) -> bool {
    let mut etc = tar::Header::new_ustar();
    etc.set_entry_type(tar::EntryType::Directory);
    etc.set_path("etc").expect("a short path");
    let place = Place::new();
    let library = place.library();
    RUNTIME.block_on(async {
        let lower = store(&library, with_checksums(etc.as_bytes())).await;
        let upper = store(&library, with_checksums(input)).await;
        let image = Image {
            manifest: Digest::of(b""),
            target: Digest::of(b""),
            config_digest: Digest::of(b""),
            config: ImageConfig::default(),
            layers: vec![lower, upper],
        };
        let is_unpacked = library.unpack(&image).await.is_ok();
        assert!(!is_unpacked || library.roots(&image).iter().all(|root| root.is_dir()));
        place.check(&library).await;
        is_unpacked
    })
}

/// An archive with images.
pub fn archive(input: &[u8]) -> bool {
    let place = Place::new();
    let (library, node) = (place.library(), Platform::of_this_node());
    let chunks = futures::stream::iter([Ok(Bytes::from(with_checksums(input)))]);
    RUNTIME.block_on(async {
        let scratch = place.at("");
        let loaded = pontoon_images::archive::load(&library, chunks.boxed(), &scratch, &node).await;
        for image in loaded.iter().flatten() {
            let image = stored::image(&library, &image.target, &node).await;
            let roots = library.roots(&image.expect("what was loaded is whole"));
            assert!(roots.iter().all(|root| root.is_dir()));
        }
        place.check(&library).await;
        loaded.is_ok()
    })
}

/// An index, or a manifest and its configuration with a zero byte between them.
pub fn manifest(input: &[u8]) -> bool {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let (first, second) = (
        parts.next().unwrap_or_default(),
        parts.next().unwrap_or_default(),
    );
    assert_ne!(manifest::stated_type(first).as_deref(), Some(""));
    let (config, layers) = match Document::parse(first) {
        Ok(Document::Manifest { config, layers }) => (config, layers),
        Ok(Document::Index(entries)) => {
            return stored::chosen(&Platform::of_this_node(), &entries).is_ok();
        }
        Err(_) => return false,
    };
    let digest = Digest::of(first);
    let assemble = |read| manifest::assemble(&digest, &digest, (&config, &layers), read);
    let Ok(image) = Config::parse(second).and_then(assemble) else {
        return false;
    };
    assert!(image.layers.len() == layers.len() && layers.len() <= limits::IMAGE_LAYERS);
    // Digests become file names.
    for digest in image.layers.iter().flat_map(|it| [&it.blob, &it.diff_id]) {
        assert!(digest.hex().len() == 64 && digest.hex().bytes().all(|it| it.is_ascii_hexdigit()));
    }
    true
}

/// A `hosts.toml`.
pub fn hosts(input: &[u8]) -> bool {
    let place = Place::new();
    fs::create_dir(place.at("_default")).expect("made");
    fs::write(place.at("_default/hosts.toml"), input).expect("written");
    let Ok(endpoints) = registries::endpoints(&place.at(""), "example.test") else {
        return false;
    };
    let own = endpoints.iter().position(|it| it.mirror.is_none());
    assert_eq!(
        own,
        Some(endpoints.len() - 1),
        "the registry itself is last"
    );
    for endpoint in &endpoints {
        assert!(endpoint.base.starts_with("https://") || endpoint.base.starts_with("http://"));
        assert!(!endpoint.connect_time.is_zero());
    }
    true
}
