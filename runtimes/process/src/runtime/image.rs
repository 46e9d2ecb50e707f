//! Which images can be run: the node's own file system under the name `host`, and those of the
//! image store.

use pontoon_images::{Digest, DirectoryLibrary, Image, ImageConfig, ImageSettings, Images, Layer};
use pontoon_runtime::mounts::ImageVolume;
use pontoon_runtime::signals;
use pontoon_runtime::{ContainerSpec, ImageRequest, ImageStatus, ImageUser, RuntimeError};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::{ImageStore, blocking, unavailable};
use crate::layout::{self, ContainerDirectory, Durability, SandboxDirectory};
use crate::plan::{ImagePlan, LaunchPlan, OverlayReport, Scratch};

/// The image that stands for the node's own file system.
const HOST: &str = "host";

/// The file in which an image volume names its image and layers.
const HELD: &str = "image.json";

/// What an image reference of a pod stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The node's own file system.
    Host,
    /// An image of the store.
    Stored,
}

/// Reads a reference as far as this runtime has to, or says what would be right.
pub(super) fn judge(image: &str) -> Result<Kind, RuntimeError> {
    if image == HOST {
        return Ok(Kind::Host);
    }
    let invalid = |message: &str| {
        Err(RuntimeError::InvalidImageName {
            image: image.to_owned(),
            message: message.to_owned(),
        })
    };
    if image.is_empty() || image.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return invalid(
            "a reference is not empty and has no spaces; a program of the node itself is image: host",
        );
    }
    if image.eq_ignore_ascii_case(HOST) || image.starts_with("host:") || image.starts_with("host@")
    {
        return invalid(
            "a program of the node itself is written image: host, in lower case and without a tag",
        );
    }
    Ok(Kind::Stored)
}

/// The image store of this node, or why there is none.
pub(super) struct Shelf(Result<Open, String>);

struct Open {
    images: Images<DirectoryLibrary>,
    library: Arc<DirectoryLibrary>,
    scratch: Scratch,
    /// The directory of all sandboxes, whose volumes keep layers.
    sandboxes: PathBuf,
}

impl Open {
    /// The images of these containers and of all image volumes.
    fn in_use(&self, containers: &[ContainerDirectory]) -> Result<Vec<Image>, RuntimeError> {
        let mut in_use = Vec::new();
        for container in containers {
            let plan: Option<LaunchPlan> = layout::read_record(&container.plan())
                .map_err(|error| unavailable(container.path().display(), error))?;
            let image = plan.and_then(|plan| plan.image);
            in_use.extend(image.and_then(|image| kept(&image.target, &image.layers)));
        }
        for sandbox in std::fs::read_dir(&self.sandboxes)
            .into_iter()
            .flatten()
            .flatten()
        {
            for volume in ImageVolume::all(&SandboxDirectory::new(sandbox.path()).volumes()) {
                let held: Option<(String, Vec<PathBuf>)> =
                    layout::read_record(&volume.directory.join(HELD))
                        .map_err(|error| unavailable(&volume.name, error))?;
                in_use.extend(held.and_then(|(target, layers)| kept(&target, &layers)));
            }
        }
        Ok(in_use)
    }
}

impl Shelf {
    /// Opens the store where the node can run what is in it.
    pub(super) fn open(config: Option<&ImageStore>, overlay: &OverlayReport) -> io::Result<Self> {
        let (config, scratch) = match (config, overlay.scratch) {
            (None, _) => return Ok(Self(Err("it was given no place for images".to_owned()))),
            (_, None) => {
                let why = &overlay.refusal;
                return Ok(Self(Err(format!(
                    "the node cannot join the layers of an image ({why})"
                ))));
            }
            (Some(config), Some(scratch)) => (config, scratch),
        };
        let library = DirectoryLibrary::open(&config.directory).map_err(io::Error::other)?;
        let library = Arc::new(library);
        let settings = ImageSettings {
            registries: config.registries.clone(),
            logins: config.logins.clone(),
            state: config.directory.clone(),
        };
        Ok(Self(Ok(Open {
            images: Images::new(library.clone(), settings),
            library,
            scratch,
            sandboxes: PathBuf::new(),
        })))
    }

    pub(super) fn with_volumes_in(self, sandboxes: PathBuf) -> Self {
        Self(self.0.map(|open| Open { sandboxes, ..open }))
    }

    /// Mounts an image for a sandbox, unless that has happened.
    pub(super) async fn volume(
        &self,
        sandbox: &SandboxDirectory,
        name: &str,
        image: &str,
    ) -> Result<PathBuf, RuntimeError> {
        let failed = |error| unavailable(name, error);
        let volume = ImageVolume::make(&sandbox.volumes(), name).map_err(failed)?;
        let root = volume.root();
        if volume.is_mounted() {
            return Ok(root);
        }
        let open = self.for_pod(image)?;
        let image = open.images.find(image).await?;
        let mut layers = open.library.roots(&image);
        layers.reverse();
        let mounted = blocking(move || {
            let held = (image.target.to_string(), &layers);
            layout::write_record(&volume.directory.join(HELD), &held, Durability::Synced)?;
            let is_root = crate::procfs::in_first_user_namespace();
            volume.mount(&layers, if is_root { "" } else { ",userxattr" })
        });
        mounted.await?.map_err(failed)?;
        Ok(root)
    }

    pub(super) async fn unused_bytes(
        &self,
        needed: &[String],
        idle: Duration,
        containers: &[ContainerDirectory],
    ) -> Result<u64, RuntimeError> {
        let Ok(open) = &self.0 else { return Ok(0) };
        let unused = open.images.unused(needed, idle).await?;
        let bytes = open
            .library
            .collectable_bytes(open.in_use(containers)?, unused);
        bytes.await.map_err(|error| unavailable("images", error))
    }

    /// Why only `host` can be run; `None` where images can.
    pub(super) fn refusal(&self) -> Option<&str> {
        self.0.as_ref().err().map(String::as_str)
    }

    /// The store, for lists and archives.
    pub(super) fn images(&self) -> Result<&Images<DirectoryLibrary>, RuntimeError> {
        match &self.0 {
            Ok(open) => Ok(&open.images),
            Err(why) => Err(RuntimeError::Unsupported {
                what: format!("the process runtime keeps no images here: {why}"),
            }),
        }
    }

    fn for_pod(&self, image: &str) -> Result<&Open, RuntimeError> {
        self.0.as_ref().map_err(|why| RuntimeError::ImageNotFound {
            image: image.to_owned(),
            message: format!(
                "the process runtime runs no images here: {why}; write image: host and name a program of the node in command"
            ),
        })
    }

    /// Makes sure that an image can be started.
    pub(super) async fn ensure(&self, request: &ImageRequest) -> Result<ImageStatus, RuntimeError> {
        match judge(&request.image)? {
            Kind::Host => Ok(ImageStatus {
                id: HOST.to_owned(),
                user: ImageUser::Id(nix::unistd::geteuid().as_raw()),
            }),
            Kind::Stored => {
                let open = self.for_pod(&request.image)?;
                Ok(open.images.ensure(request).await?.1)
            }
        }
    }

    /// Takes a name away, and removes what neither a name nor one of these containers needs.
    pub(super) async fn remove(
        &self,
        name: &str,
        containers: &[ContainerDirectory],
    ) -> Result<(), RuntimeError> {
        self.images()?.remove(name).await?;
        self.collect(containers).await
    }

    /// Removes layers and blobs that neither a name nor one of these containers needs.
    pub(super) async fn collect(
        &self,
        containers: &[ContainerDirectory],
    ) -> Result<(), RuntimeError> {
        let Ok(open) = &self.0 else { return Ok(()) };
        let in_use = open.in_use(containers)?;
        let collected = open.library.collect(&in_use).await;
        collected
            .map(drop)
            .map_err(|error| unavailable("images", error))
    }

    /// Completes a container's spec by what its image says. `None` for a program of the node.
    pub(super) async fn complete(
        &self,
        spec: &mut ContainerSpec,
        warnings: &mut Vec<String>,
    ) -> Result<Option<ImagePlan>, RuntimeError> {
        if judge(&spec.image)? == Kind::Host {
            return Ok(None);
        }
        let open = self.for_pod(&spec.image)?;
        let image = open.images.find(&spec.image).await?;
        let layers = open.library.roots(&image);
        if open.scratch == Scratch::Memory {
            let why = "the file system of the state directory cannot hold them";
            warnings.push(format!(
                "files outside of volumes are kept in memory: {why}"
            ));
        }
        Ok(Some(ImagePlan {
            volumes: image.volumes(&*open.library).await?,
            ..plan(spec, &image, layers, open.scratch, warnings)
        }))
    }
}

/// The image of a container that exists, as far as a library has to know it to keep its files.
fn kept(target: &str, layers: &[PathBuf]) -> Option<Image> {
    let target: Digest = target.parse().ok()?;
    let layer = |directory: &PathBuf| {
        // A layer's directory has the digits of its digest for a name.
        let hex = directory.file_name()?.to_str()?;
        let diff_id: Digest = format!("sha256:{hex}").parse().ok()?;
        Some(Layer {
            blob: diff_id.clone(),
            diff_id,
            media_type: String::new(),
            size: 0,
        })
    };
    Some(Image {
        manifest: target.clone(),
        config_digest: target.clone(),
        target,
        config: ImageConfig::default(),
        layers: layers.iter().filter_map(layer).collect(),
    })
}

/// What the pod says stands over what the image says.
fn plan(
    spec: &mut ContainerSpec,
    image: &Image,
    layers: Vec<PathBuf>,
    scratch: Scratch,
    warnings: &mut Vec<String>,
) -> ImagePlan {
    let config = &image.config;
    config.complete(spec);
    let asked = config.stop_signal.as_deref();
    let stop_signal = asked.map_or(Some(signals::TERM), signals::number);
    if stop_signal.is_none() {
        let asked = asked.unwrap_or_default();
        warnings.push(format!(
            "the image's stop signal {asked:?} does not exist; it is asked to end by SIGTERM"
        ));
    }
    ImagePlan {
        target: image.target.to_string(),
        layers,
        scratch,
        user: config.user.clone(),
        stop_signal: stop_signal.unwrap_or(signals::TERM),
        volumes: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn every_refusal_names_the_way_out() {
        assert_eq!(judge("host").unwrap(), Kind::Host);
        assert_eq!(judge("docker.io/library/redis:7").unwrap(), Kind::Stored);
        for image in ["", "a b", "Host", "host:latest"] {
            let error = judge(image).unwrap_err();
            assert!(
                matches!(error, RuntimeError::InvalidImageName { .. }),
                "{error:?}"
            );
            assert!(error.to_string().contains("image: host"), "{error}");
        }
        let refused = OverlayReport {
            scratch: None,
            refusal: "no".to_owned(),
        };
        let shelf = Shelf::open(None, &refused).unwrap();
        let error = shelf.for_pod("redis").err().unwrap();
        assert!(error.to_string().contains("image: host"), "{error}");
    }
}
