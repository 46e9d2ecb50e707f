use super::*;

fn written(name: &str, text: &str) -> tempfile::TempDir {
    let place = tempfile::tempdir().expect("a directory");
    fs::create_dir(place.path().join(name)).expect("made");
    fs::write(place.path().join(name).join("hosts.toml"), text).expect("written");
    place
}

fn bases(endpoints: &[Endpoint]) -> Vec<&str> {
    endpoints
        .iter()
        .map(|endpoint| endpoint.base.as_str())
        .collect()
}

#[test]
fn a_host_that_no_file_names_is_asked_by_https() {
    for (registry, base) in [
        ("docker.io", "https://registry-1.docker.io/v2"),
        ("localhost:5000", "https://localhost:5000/v2"),
        ("ex.org", "https://ex.org/v2"),
    ] {
        let endpoints = endpoints(Path::new("/nonexistent"), registry).expect("usual");
        assert_eq!(bases(&endpoints), [base]);
        assert_eq!(endpoints[0].mirror, None);
        assert!(!endpoints[0].skip_verify);
    }
}

#[test]
fn mirrors_come_in_the_order_of_the_file_and_the_registry_last() {
    let place = written(
        "docker.io",
        r#"
        server = "https://registry-1.docker.io"
        [host."https://z.example/mirror"]
          capabilities = ["pull"]
          ca = "z.crt"
          dial_timeout = "1m0.5s"
        [host."http://a.example:5000"]
          client = [["/c.pem", "c.key"], ["d.pem", ""]]
          override_path = true
          [host."http://a.example:5000".header]
            x-team = ["one", "two"]
        "#,
    );
    let endpoints = endpoints(place.path(), "docker.io").expect("read");
    assert_eq!(
        bases(&endpoints),
        [
            "https://z.example/mirror/v2",
            "http://a.example:5000",
            "https://registry-1.docker.io/v2"
        ]
    );
    let [first, second, _] = endpoints.as_slice() else {
        panic!("three endpoints");
    };
    let base = place.path().join("docker.io");
    assert!(first.pulls && !first.resolves && second.resolves);
    assert_eq!(first.authorities, [base.join("z.crt")]);
    assert_eq!(first.connect_time, Duration::from_millis(60_500));
    let certificates = [
        ("/c.pem".into(), Some(base.join("c.key"))),
        (base.join("d.pem"), None),
    ];
    assert_eq!(second.certificates, certificates);
    assert_eq!(second.headers.len(), 2);
    assert_eq!(second.mirror.as_deref(), Some("a.example:5000"));
}

#[test]
fn directories_are_found_under_all_names_that_containerd_knows() {
    for name in ["ex.org_5000_", "ex.org:5000", "_default"] {
        let place = written(name, r#"server = "http://other""#);
        let endpoints = endpoints(place.path(), "ex.org:5000").expect("read");
        assert_eq!(bases(&endpoints), ["http://other/v2"]);
    }
}

#[test]
fn mistakes_are_named_with_file_and_field() {
    for (text, part) in [
        ("server = 1", "\"server\""),
        ("sever = \"x\"", "sever"),
        ("skip_verify = \"yes\"", "skip_verify"),
        ("[host.\"ftp://x\"]", "ftp://x"),
        ("[host.\"https://x\"]\ncapabilities = [\"fly\"]", "fly"),
        ("[host.\"https://x\"]\ndial_timeout = \"5\"", "dial_timeout"),
        ("[host.\"https://x\"]\nca = 5", "ca"),
        ("[host.\"https://x\".header]\na = 5", "header.a"),
        ("server = ", "line 1"),
    ] {
        let place = written("ex.org", text);
        let message = endpoints(place.path(), "ex.org")
            .expect_err(text)
            .to_string();
        assert!(message.contains("ex.org/hosts.toml"), "{message}");
        assert!(message.contains(part), "{text}: {message}");
    }
}
