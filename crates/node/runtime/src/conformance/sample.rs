//! The images of the suite, as an archive for
//! [`Runtime::load_images`](crate::Runtime::load_images).
//!
//! [`PLAIN`] has a shell and says nothing of its programs. [`TALKATIVE`] says everything, and
//! changes files of the layer that both share. A case that needs other files makes a [`Variant`].

use bytes::Bytes;
use futures::StreamExt;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::io;
use std::path::Path;
use tar::{Builder, EntryType, Header};

use crate::Runtime;

/// The image for programs of the suite.
pub const PLAIN: &str = "conformance.pontoon.test/plain:1";

/// The image whose own words are tested.
pub const TALKATIVE: &str = "conformance.pontoon.test/talkative:1";

/// The static BusyBox of Debian's package `busybox-static`.
const BUSYBOX: &str = "/bin/busybox";

/// Commands of BusyBox that the suite uses.
const COMMANDS: &str = "cat chmod chown cut date dd df echo env find grep head hostname id kill ln ls mkdir mkfifo mknod \
                        mount mv nc nproc od printf ps pwd readlink rm sed seq setsid sh sleep sort stat stty tail test \
                        touch tr true tty umount uname wc wget";

const USERS: &str = "root:x:0:0:root:/root:/bin/sh\nweb:x:1234:2345:web:/srv/web:/bin/sh\n";
const GROUPS: &str = "root:x:0:\nweb:x:2345:\nlogs:x:3456:web\n";

/// An OCI layout with both images.
///
/// # Errors
/// When BusyBox cannot be read: install `busybox-static`.
pub fn archive() -> io::Result<Bytes> {
    let (base, upper) = (base()?, upper()?);
    let mut layout = Layout::default();
    let plain = json!({"Env": ["PATH=/usr/bin:/bin"]});
    layout.add(PLAIN, &[&base], &plain)?;
    let talkative = json!({
        "Entrypoint": ["/bin/sh", "-c"],
        "Cmd": ["echo words of the image"],
        "Env": ["PATH=/usr/bin:/bin", "MOTTO=of the image", "PLACE=here"],
        "WorkingDir": "/srv/app",
        "User": "web",
        "StopSignal": "SIGUSR1",
    });
    layout.add(TALKATIVE, &[&base, &upper], &talkative)?;
    layout.finish()
}

/// [`PLAIN`] with one more layer and another configuration. Its methods panic when they fail.
pub struct Variant {
    name: String,
    config: Value,
    layer: Builder<Vec<u8>>,
}

impl Variant {
    /// `config` has the fields of an image's `config`, such as `User`.
    pub fn new(name: &str, config: Value) -> Self {
        Self {
            name: format!("conformance.pontoon.test/{name}:1"),
            config,
            layer: Builder::new(Vec::new()),
        }
    }

    /// Adds a directory. `owner` is its user and its group.
    #[must_use]
    pub fn directory(self, path: &str, mode: u32, owner: u64) -> Self {
        self.entry(header(EntryType::Directory, mode, 0), path, owner, b"")
    }

    /// Adds a file. `owner` is its user and its group.
    #[must_use]
    pub fn file(self, path: &str, mode: u32, owner: u64, contents: &[u8]) -> Self {
        let header = header(EntryType::Regular, mode, contents.len());
        self.entry(header, path, owner, contents)
    }

    /// Adds a symbolic link.
    #[must_use]
    pub fn link(mut self, path: &str, target: impl AsRef<Path>) -> Self {
        let mut header = header(EntryType::Symlink, 0o777, 0);
        let added = self.layer.append_link(&mut header, path, target);
        added.expect("the link fits into a layer");
        self
    }

    fn entry(mut self, mut header: Header, path: &str, owner: u64, contents: &[u8]) -> Self {
        header.set_uid(owner);
        header.set_gid(owner);
        let added = self.layer.append_data(&mut header, path, contents);
        added.expect("the entry fits into a layer");
        self
    }

    /// Gives the image to a runtime, and returns its name.
    pub async fn load(self, runtime: &dyn Runtime) -> String {
        let make = || {
            let (mut layout, layer) = (Layout::default(), self.layer.into_inner()?);
            layout.add(&self.name, &[&base()?, &layer], &self.config)?;
            layout.finish()
        };
        let archive = futures::stream::iter([make()]).boxed();
        let loaded = runtime.load_images(archive).await;
        loaded.expect("the image is loaded");
        self.name
    }
}

fn base() -> io::Result<Vec<u8>> {
    let busybox = std::fs::read(BUSYBOX).map_err(|error| {
        let message = format!("{BUSYBOX}: {error}; install the package busybox-static");
        io::Error::new(error.kind(), message)
    })?;
    let mut layer = Builder::new(Vec::new());
    for (name, mode) in [
        ("bin", 0o755),
        ("etc", 0o755),
        ("root", 0o700),
        ("srv", 0o755),
        ("tmp", 0o1777),
        ("usr", 0o755),
    ] {
        add(&mut layer, EntryType::Directory, name, mode, b"")?;
    }
    add(
        &mut layer,
        EntryType::Regular,
        "bin/busybox",
        0o755,
        &busybox,
    )?;
    for command in COMMANDS.split_whitespace() {
        let mut header = header(EntryType::Symlink, 0o777, 0);
        layer.append_link(&mut header, format!("bin/{command}"), "busybox")?;
    }
    for (name, text) in [
        ("etc/passwd", USERS),
        ("etc/group", GROUPS),
        ("srv/removed", "of the base\n"),
        ("srv/replaced", "of the base\n"),
    ] {
        add(&mut layer, EntryType::Regular, name, 0o644, text.as_bytes())?;
    }
    layer.into_inner()
}

fn upper() -> io::Result<Vec<u8>> {
    let mut layer = Builder::new(Vec::new());
    add(&mut layer, EntryType::Directory, "srv", 0o755, b"")?;
    add(&mut layer, EntryType::Directory, "srv/app", 0o755, b"")?;
    add(
        &mut layer,
        EntryType::Regular,
        "srv/.wh.removed",
        0o644,
        b"",
    )?;
    let text = b"of the upper layer\n";
    add(&mut layer, EntryType::Regular, "srv/replaced", 0o644, text)?;
    layer.into_inner()
}

fn header(kind: EntryType, mode: u32, size: usize) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size as u64);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header
}

fn add(
    archive: &mut Builder<Vec<u8>>,
    kind: EntryType,
    name: impl AsRef<Path>,
    mode: u32,
    contents: &[u8],
) -> io::Result<()> {
    let mut header = header(kind, mode, contents.len());
    archive.append_data(&mut header, name, contents)
}

/// An OCI image layout that is being written (image-spec, "Image Layout Specification").
struct Layout {
    archive: Builder<Vec<u8>>,
    written: Vec<String>,
    manifests: Vec<Value>,
}

impl Default for Layout {
    fn default() -> Self {
        Self {
            archive: Builder::new(Vec::new()),
            written: Vec::new(),
            manifests: Vec::new(),
        }
    }
}

impl Layout {
    fn add(&mut self, name: &str, layers: &[&Vec<u8>], config: &Value) -> io::Result<()> {
        let kind = |kind: &str| format!("application/vnd.oci.image.{kind}");
        let mut stored = Vec::new();
        for layer in layers {
            stored.push(self.blob(&kind("layer.v1.tar"), layer)?);
        }
        let ids: Vec<&Value> = stored.iter().map(|layer| &layer["digest"]).collect();
        let config = json!({
            "architecture": architecture(),
            "os": "linux",
            "config": config,
            "rootfs": {"type": "layers", "diff_ids": ids},
        });
        let config = self.blob(&kind("config.v1+json"), &serde_json::to_vec(&config)?)?;
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": kind("manifest.v1+json"),
            "config": config,
            "layers": stored,
        });
        let manifest = serde_json::to_vec(&manifest)?;
        let mut descriptor = self.blob(&kind("manifest.v1+json"), &manifest)?;
        descriptor["annotations"] = json!({"io.containerd.image.name": name});
        self.manifests.push(descriptor);
        Ok(())
    }

    /// Stores a blob once; returns its descriptor.
    fn blob(&mut self, kind: &str, contents: &[u8]) -> io::Result<Value> {
        let hex = hex::encode(Sha256::digest(contents));
        if !self.written.contains(&hex) {
            let name = format!("blobs/sha256/{hex}");
            add(&mut self.archive, EntryType::Regular, name, 0o644, contents)?;
            self.written.push(hex.clone());
        }
        Ok(json!({"mediaType": kind, "digest": format!("sha256:{hex}"), "size": contents.len()}))
    }

    fn finish(mut self) -> io::Result<Bytes> {
        let index = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.index.v1+json",
            "manifests": self.manifests,
        });
        for (name, value) in [
            ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
            ("index.json", index),
        ] {
            let text = serde_json::to_vec(&value)?;
            add(&mut self.archive, EntryType::Regular, name, 0o644, &text)?;
        }
        Ok(self.archive.into_inner()?.into())
    }
}

/// This machine, in the words of Go.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
