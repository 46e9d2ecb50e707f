//! Archives that skopeo and umoci write, loaded, listed and removed.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use pontoon_images::{DirectoryLibrary, ImageSettings, Images};
use pontoon_runtime::{ImageRequest, ImageUser, PullPolicy, RuntimeError};
use std::io;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// Runs a program that `deploy/packages.sh` installs.
fn run(directory: &Path, line: &str) {
    let mut words = line.split_whitespace();
    let program = words.next().expect("a program");
    let output = Command::new(program)
        .args(words)
        .current_dir(directory)
        .output()
        .unwrap_or_else(|error| panic!("{program}: {error}; run deploy/packages.sh"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{line}: {errors}");
}

/// Makes an OCI layout with one small image.
fn make_layout(directory: &Path) {
    run(directory, "mkdir -p root/bin");
    run(directory, "cp /bin/busybox root/bin/busybox");
    run(directory, "umoci init --layout layout");
    run(directory, "umoci new --image layout:app");
    run(directory, "umoci insert --image layout:app root/bin /bin");
    run(
        directory,
        "umoci config --image layout:app --config.user daemon --config.cmd /bin/busybox",
    );
}

fn read(path: &Path) -> BoxStream<'static, io::Result<Bytes>> {
    let bytes = std::fs::read(path).expect("an archive");
    stream::iter([Ok(Bytes::from(bytes))]).boxed()
}

fn images(place: &Path) -> (Arc<DirectoryLibrary>, Images<DirectoryLibrary>) {
    let library = Arc::new(DirectoryLibrary::open(place.join("library")).expect("a library"));
    let settings = ImageSettings {
        registries: place.join("registries"),
        logins: None,
        state: place.join("state"),
    };
    (Arc::clone(&library), Images::new(library, settings))
}

fn request(image: &str) -> ImageRequest {
    ImageRequest {
        image: image.to_owned(),
        policy: PullPolicy::Never,
        logins: Vec::new(),
    }
}

#[tokio::test]
async fn archives_of_skopeo_and_umoci_can_be_started() {
    let place = tempfile::tempdir().expect("a directory");
    let place = place.path();
    make_layout(place);
    run(place, "tar -C layout -czf layout.tar.gz .");
    run(
        place,
        "skopeo copy oci:layout:app oci-archive:oci.tar:ex.org/a/oci:1",
    );
    run(
        place,
        "skopeo copy oci:layout:app docker-archive:docker.tar:ex.org/a/docker:1",
    );
    let (library, images) = images(place);
    for (file, name) in [
        ("layout.tar.gz", "docker.io/library/app:latest"),
        ("oci.tar", "ex.org/a/oci:1"),
        ("docker.tar", "ex.org/a/docker:1"),
    ] {
        let names = images.load(read(&place.join(file))).await.expect("loaded");
        assert_eq!(names, [name]);
        let (image, status) = images.ensure(&request(name)).await.expect("an image");
        assert_eq!(status.user, ImageUser::Name("daemon".to_owned()));
        let repository = name.rsplit_once(':').expect("a tag").0;
        assert_eq!(status.id, format!("{repository}@{}", image.target));
        assert_eq!(image.config.program(&[], &[]), ["/bin/busybox"]);
        let roots = library.roots(&image);
        assert!(roots.iter().any(|root| root.join("bin/busybox").is_file()));
        assert_eq!(images.find(&status.id).await.expect("by digest"), image);
    }
    let listed = images.list().await.expect("listed");
    assert_eq!(listed.iter().flat_map(|image| &image.names).count(), 3);
    assert!(listed.iter().all(|image| image.size_bytes > 100_000));

    images.remove("app").await.expect("removed");
    let gone = images.find("app").await.expect_err("removed");
    assert!(matches!(gone, RuntimeError::ImageNotFound { .. }), "{gone}");
    let gone = images.remove("app").await.expect_err("removed before");
    assert!(matches!(gone, RuntimeError::NotFound { .. }), "{gone}");
}
