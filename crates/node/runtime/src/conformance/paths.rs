//! Working directories, `VOLUME` and links, as the builders of images use them.

use serde_json::json;
use std::fs;

use super::attempts::{Attempts, beside, open_directory, user, volume};
use super::case::{Case, Subject};
use super::images::has_images;
use super::sample::Variant;
use crate::Capability;

/// A program starts in a working directory that its user may not enter, as in distroless' `nonroot`
/// images with another `runAsUser`. So does a user without capabilities who alone may enter it.
pub async fn a_closed_working_directory_is_entered<S: Subject>(case: Case<S>) {
    let runtime = case.runtime();
    if has_images(&case).await && runtime.capabilities().has(Capability::RunAsUser) {
        let image = Variant::new("closed", json!({"WorkingDir": "/srv/closed"}));
        let image = image.directory("srv/closed", 0o700, 65532);
        let mut main = Attempts::of(&case, "main");
        main.spec.image = image.load(&*runtime).await;
        main.spec.privileges.dropped = vec!["ALL".to_owned()];
        let script = "readlink /proc/self/cwd; ls 2>/dev/null && echo open; true";
        for (id, expected) in [(1000, "/srv/closed\n"), (65532, "/srv/closed\nopen\n")] {
            main.spec.run_as = user(id);
            let (id, output) = main.stay(&case, script).await;
            assert_eq!(output, expected);
            assert_eq!(beside(&case, &id, script).await, expected);
        }
    }
    case.finish().await;
}

/// Each `VOLUME` can be written in a read-only root: one with files, one that the image lacks, and
/// one behind a link. Every attempt begins with the image's files.
pub async fn declared_volumes_are_writable_in_a_read_only_root<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let declared = json!({"/full": {}, "/not/there": {}, "/linked": {}, "/shared": {}});
        let image = Variant::new("volumes", json!({"Volumes": declared}))
            .directory("full", 0o750, 0)
            .file("full/kept", 0o644, 0, b"of the image\n")
            .directory("srv/target", 0o755, 0)
            .link("linked", "srv/target");
        let mut main = Attempts::of(&case, "main");
        main.spec.image = image.load(&*case.runtime()).await;
        main.spec.privileges.read_only_root = true;
        let script = "cat /full/kept; stat -c %a /full; ls /linked/; echo changed > /full/kept; \
                      for place in /full /not/there /not /linked /srv /shared; do \
                      touch $place/new 2>/dev/null && echo $place; done; true";
        let expected = "of the image\n750\n/full\n/not/there\n/linked\n/shared\n";
        for _ in 0..2 {
            assert_eq!(main.output(&case, script).await, expected);
        }
        assert!(main.shared.join("new").exists(), "the pod's volume counts");
    }
    case.finish().await;
}

/// A volume at a link of the image appears where the link leads in the container, also if nothing is
/// there yet. Nothing is made at that path of the node (CVE-2019-18837).
pub async fn a_volume_follows_a_dangling_link_inside_the_root<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let marker = open_directory(&case.subject.directory().join("marker"));
        let climbing = format!("{}{}/up", "../".repeat(12), marker.display());
        let image = Variant::new("dangling", json!({}))
            .link("srv/relative", "../run/missing")
            .link("srv/absolute", marker.join("directory"))
            .link("srv/climbing", climbing)
            .link("srv/file", marker.join("file"));
        let mut main = Attempts::of(&case, "main");
        main.spec.image = image.load(&*case.runtime()).await;
        let file = main.shared.join("file");
        fs::write(&file, "given\n").expect("the subject's directory is writable");
        let places = ["/srv/relative", "/srv/absolute/below", "/srv/climbing"];
        main.spec.mounts = places.map(|place| volume(&main.shared, place)).into();
        main.spec.mounts.push(volume(file, "/srv/file"));
        let script = "cat /run/missing/file /srv/absolute/below/file /srv/climbing/file /srv/file";
        assert_eq!(main.output(&case, script).await, "given\n".repeat(4));
        assert_eq!(fs::read_dir(marker).expect("it stays").count(), 0);
    }
    case.finish().await;
}
