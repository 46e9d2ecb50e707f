//! Pulls from a real registry (`real.rs`), and from one that misbehaves (`hostile.rs`).

use std::path::Path;

use super::*;
use crate::directory::DirectoryLibrary;
use crate::sample::{self, Sample, Tar};

mod habits;
mod hostile;
mod inspect;
mod logins;
mod mock;
mod peers;
mod progress;
mod pulls;
mod real;

/// A node with its files in one directory.
struct Node {
    place: tempfile::TempDir,
    library: Arc<DirectoryLibrary>,
    images: Images<DirectoryLibrary>,
}

impl Node {
    fn new() -> Self {
        Self::with_silence(SILENCE_TIME)
    }

    /// It gives up a registry that sends nothing for so long.
    fn with_silence(silence: Duration) -> Self {
        let (place, library) = sample::library();
        let library = Arc::new(library);
        let settings = ImageSettings {
            registries: place.path().join("registries"),
            logins: Some(place.path().join("config.json")),
            state: place.path().join("state"),
        };
        Self {
            images: Images::with_silence(Arc::clone(&library), settings, silence),
            library,
            place,
        }
    }

    fn path(&self) -> &Path {
        self.place.path()
    }

    /// Writes the settings of a registry.
    fn set(&self, registry: &str, hosts: &str) {
        let directory = self.path().join("registries").join(registry);
        std::fs::create_dir_all(&directory).expect("made");
        std::fs::write(directory.join("hosts.toml"), hosts).expect("written");
    }

    /// Makes a mock the server of a registry.
    fn set_server(&self, registry: &str, mock: &mock::Mock) {
        self.set(registry, &format!("server = \"http://{}\"", mock.address));
    }

    async fn ensure(
        &self,
        image: &str,
        policy: PullPolicy,
        login: Option<&str>,
    ) -> Result<(Image, ImageStatus), RuntimeError> {
        let request = ImageRequest {
            image: image.to_owned(),
            policy,
            logins: login
                .into_iter()
                .map(|text| Bytes::from(text.to_owned()))
                .collect(),
        };
        self.images.ensure(&request).await
    }

    async fn pull(&self, image: &str) -> Result<Image, String> {
        let ensured = self.ensure(image, PullPolicy::IfNotPresent, None).await;
        ensured
            .map(|(image, _)| image)
            .map_err(|error| error.to_string())
    }

    /// The first file of the highest layer.
    fn file(&self, image: &Image) -> String {
        let root = self.library.roots(image).pop().expect("a layer");
        std::fs::read_to_string(root.join("f")).expect("a file")
    }
}

/// A node whose registry `ex.org` gives these answers.
async fn served_by(
    answer: impl Fn(&mock::Request) -> mock::Reply + Send + Sync + 'static,
) -> (mock::Mock, Node) {
    let (mock, node) = (mock::Mock::start(answer).await, Node::new());
    node.set_server("ex.org", &mock);
    (mock, node)
}

/// An image with one layer that does not compress.
fn sample_image() -> Sample {
    let piece = |number: u32| Digest::of(&number.to_be_bytes()).hex().to_owned();
    let noise: String = (0..500).map(piece).collect();
    let layer = Tar::new()
        .file("f", b"contents")
        .file("noise", noise.as_bytes());
    Sample::new(&[layer.bytes()], sample::gzip, "+gzip")
}
