//! Archives of real programs are read in `tests/archives.rs`.

use serde_json::json;

use super::*;
use crate::sample::{self, Sample, Tar, stream};

async fn load_bytes(archive: Vec<u8>) -> Result<Vec<String>, String> {
    let (place, library) = sample::library();
    let node = Platform::of_this_node();
    let loaded = load(&library, stream(archive), place.path(), &node).await;
    let loaded = loaded.map_err(|error| error.to_string())?;
    for image in &loaded {
        let image = stored::image(&library, &image.target, &node)
            .await
            .expect("an image");
        assert!(library.roots(&image)[0].join("f").exists());
    }
    Ok(loaded.iter().map(|image| image.name.to_string()).collect())
}

fn sample(pack: fn(&[u8]) -> Vec<u8>, suffix: &str) -> Sample {
    Sample::new(&[Tar::new().file("f", b"contents").bytes()], pack, suffix)
}

#[tokio::test]
async fn layers_and_archives_have_any_compression() {
    for (pack, suffix) in [
        (sample::plain as fn(&[u8]) -> Vec<u8>, ""),
        (sample::gzip, "+gzip"),
        (sample::zstd, "+zstd"),
    ] {
        let archive = pack(&sample(pack, suffix).layout("app:1"));
        let names = load_bytes(archive).await.expect("loaded");
        assert_eq!(names, ["docker.io/library/app:1"]);
    }
}

#[tokio::test]
async fn the_older_form_of_docker_has_links_between_its_layers() {
    let sample = sample(sample::plain, "");
    let entry = |config: &str, layer: &str, names: &[&str]| json!({"Config": config, "RepoTags": names, "Layers": [layer]});
    let manifest = json!([
        entry("one.json", "1/layer.tar", &["one:1", "one:2"]),
        entry("one.json", "2/layer.tar", &["ex.org/two:1"]),
    ]);
    let archive = Tar::new()
        .symlink("2/layer.tar", "../1/layer.tar")
        .file("1/layer.tar", &sample.layers[0])
        .file("one.json", &sample.config)
        .file("manifest.json", manifest.to_string().as_bytes())
        .bytes();
    let names = load_bytes(archive).await.expect("loaded");
    let expected = [
        "docker.io/library/one:1",
        "docker.io/library/one:2",
        "ex.org/two:1",
    ];
    assert_eq!(names, expected);
}

#[tokio::test]
async fn broken_archives_say_what_is_wrong() {
    let whole = sample(sample::gzip, "+gzip").layout("app");
    let nameless = json!({"schemaVersion": 2, "manifests": []}).to_string();
    let manifest = json!([{"Config": "c.json", "RepoTags": ["a"], "Layers": []}]).to_string();
    let foreign = br#"{"os": "windows", "architecture": "amd64", "rootfs": {"diff_ids": []}}"#;
    let with = |name: &str, text: &str| Tar::new().file(name, text.as_bytes());
    for (archive, part) in [
        (whole[..3000].to_vec(), "is not whole"),
        (whole[..3100].to_vec(), "cannot be read"),
        (b"hello".to_vec(), "cannot be read"),
        (with("x", "").bytes(), "has no images"),
        (with("index.json", &nameless).bytes(), "does not name"),
        (with("index.json", "{").bytes(), "index.json"),
        (
            with("manifest.json", &manifest).bytes(),
            "c.json is missing",
        ),
        (
            with("manifest.json", &manifest)
                .file("c.json", foreign)
                .bytes(),
            "windows/amd64",
        ),
    ] {
        let message = load_bytes(archive).await.expect_err(part);
        assert!(message.contains(part), "{message}");
    }
}

/// Loads an archive in which `again` follows `first` for ever, and returns the refusal.
async fn load_endless(first: Vec<u8>, again: Vec<u8>) -> String {
    use futures::StreamExt;
    let (place, library) = sample::library();
    let again = futures::stream::repeat(Bytes::from(again)).map(Ok);
    let archive = stream(first).chain(again).boxed();
    let loaded = load(&library, archive, place.path(), &Platform::of_this_node()).await;
    loaded.expect_err("endless").to_string()
}

#[tokio::test]
async fn an_archive_that_never_ends_is_refused() {
    let header = |tar: Tar| tar.bytes()[..512].repeat(100);
    let sized = |size: u64| {
        let size = size.to_string();
        let tar = Tar::new().record("size", size.as_bytes()).file("f", b"");
        tar.bytes()[..3 * 512].to_vec()
    };
    let global = Tar::new().entry(tar::EntryType::XGlobalHeader, "g", "", 0, b"");
    for (first, again, part) in [
        (vec![], b"yes\n".repeat(1000), "not an archive"),
        (vec![], vec![0; 1 << 20], "goes on after its end"),
        (
            vec![],
            sample::zstd(&vec![0; 1 << 20]),
            "goes on after its end",
        ),
        (
            vec![],
            header(Tar::new().file("same", b"")),
            "more than 20000 files",
        ),
        (
            vec![],
            header(Tar::new().directory("d", 0)),
            "more than 20000 files",
        ),
        (vec![], header(global), "headers"),
        (sized(1 << 50), vec![1; 1000], "too large"),
    ] {
        let message = load_endless(first, again).await;
        assert!(message.contains(part), "{message}");
    }
}

#[tokio::test]
async fn indexes_that_repeat_their_entries_are_read_once() {
    let sample = sample(sample::plain, "");
    let mut blobs: Vec<Vec<u8>> = sample.blobs().into_iter().rev().map(Vec::from).collect();
    for _ in 0..3 {
        let mut entry = sample::describe(OCI_MANIFEST, &blobs[blobs.len() - 1]);
        entry["platform"] =
            json!({"os": "linux", "architecture": Platform::of_this_node().architecture});
        let index = json!({"schemaVersion": 2, "manifests": vec![entry; 1000]});
        blobs.push(index.to_string().into_bytes());
    }
    let nested = Sample {
        manifest: blobs.pop().expect("an index"),
        config: sample.config,
        layers: blobs,
    };
    // Without that, the last level has a thousand million entries.
    let loading = load_bytes(nested.layout("app"));
    let ended = tokio::time::timeout(std::time::Duration::from_secs(60), loading).await;
    assert!(ended.is_ok());
}
