use super::*;

const SUM: &str = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

fn manifest(layer_type: &str) -> Vec<u8> {
    format!(
        r#"{{"schemaVersion": 2, "config": {{"digest": "{SUM}", "size": 2}},
            "layers": [{{"mediaType": "{layer_type}", "digest": "{SUM}", "size": 3}}]}}"#
    )
    .into_bytes()
}

fn whole(layer_type: &str, config: &str) -> Result<Image, BadDocument> {
    let document = Document::parse(&manifest(layer_type))?;
    let Document::Manifest { config: at, layers } = &document else {
        panic!("not a manifest: {document:?}");
    };
    let sum: Digest = SUM.parse().expect("a digest");
    assemble(&sum, &sum, (at, layers), Config::parse(config.as_bytes())?)
}

#[test]
fn a_configuration_says_how_programs_start() {
    let config = format!(
        r#"{{"os": "linux", "architecture": "amd64", "rootfs": {{"diff_ids": ["{SUM}"]}},
            "config": {{"User": "1000:50", "Env": ["A=b=c", "D"], "Entrypoint": ["/run"], "Cmd": null,
            "WorkingDir": "/srv", "StopSignal": "SIGQUIT"}}}}"#
    );
    let image = whole("application/vnd.oci.image.layer.v1.tar+zstd", &config).expect("an image");
    assert_eq!(
        image.config,
        ImageConfig {
            entrypoint: vec!["/run".into()],
            cmd: vec![],
            env: vec![("A".into(), "b=c".into()), ("D".into(), String::new())],
            working_dir: Some("/srv".into()),
            user: "1000:50".into(),
            stop_signal: Some("SIGQUIT".into()),
        }
    );
}

#[test]
fn documents_that_do_not_fit_are_refused() {
    let layer = "application/vnd.docker.image.rootfs.diff.tar.gzip";
    let one = format!(r#"{{"rootfs": {{"diff_ids": ["{SUM}"]}}}}"#);
    let none = r#"{"rootfs": {"diff_ids": null}}"#;
    assert!(whole(layer, &one).is_ok());
    for (layer, config, part) in [
        (layer, none, "has 0"),
        (layer, "{}", "not an image of a container"),
        ("application/vnd.wasm", one.as_str(), "vnd.wasm"),
        (
            "application/vnd.oci.image.layer.v1.tar+gzip+encrypted",
            one.as_str(),
            "encrypted",
        ),
    ] {
        let message = whole(layer, config).expect_err(part).to_string();
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn a_document_is_an_index_or_an_image_and_never_both() {
    let both = r#"{"schemaVersion": 2, "manifests": [], "layers": []}"#;
    for (text, part) in [
        (both, "at once"),
        (r#"{"schemaVersion": 1, "fsLayers": []}"#, "schema 1"),
        (r#"{"errors": []}"#, "\"layers\""),
        ("<html>", "not a manifest"),
    ] {
        let message = Document::parse(text.as_bytes())
            .expect_err(text)
            .to_string();
        assert!(message.contains(part), "{message}");
    }
}
