#![allow(deprecated)]
#![allow(clippy::unwrap_used)]
use super::*;
use crate::{Authorities, Identity, pem};
use std::{fs, os::unix::fs::PermissionsExt as _};

/// A directory with a kubeconfig in it, and that file's path.
fn written() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let world = World::real();
    let cluster = Authorities::open(&directory.path().join("pki"), &world)
        .unwrap()
        .cluster;
    let admin = cluster.administrator(world.now()).unwrap();
    let path = directory.path().join("admin.kubeconfig");
    Kubeconfig::write(
        &path,
        "https://127.0.0.1:6443",
        &["https://10.0.0.2:6443".into(), "https://[::1]:7443".into()],
        cluster.certificate_pem(),
        "pontoon-admin",
        &admin,
    )
    .unwrap();
    (directory, path)
}

#[test]
fn what_was_written_is_read_back() {
    let (_directory, path) = written();
    let read = Kubeconfig::read(&path, None).unwrap();
    assert_eq!(read.server, "https://127.0.0.1:6443");
    assert_eq!(read.others, ["https://10.0.0.2:6443", "https://[::1]:7443"]);
    assert_eq!(read.namespace, "default");
    let credentials = read.credentials.as_ref().unwrap();
    assert_eq!(
        Identity::of_certificate(&credentials.chain()[0])
            .unwrap()
            .user,
        "pontoon-admin"
    );
    assert!(
        credentials
            .key_pem()
            .starts_with("-----BEGIN EC PRIVATE KEY-----")
    );
    read.client_config(tls::GRPC_PROTOCOLS).unwrap();
}

#[test]
fn a_written_kubeconfig_is_its_owners_alone() {
    let (_directory, path) = written();
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
}

/// The error for the written file after `edit`.
fn error_after(edit: impl FnOnce(String) -> String) -> String {
    let (directory, path) = written();
    let text = edit(fs::read_to_string(&path).unwrap());
    let error = Kubeconfig::parse(&path, text.as_bytes(), None)
        .unwrap_err()
        .to_string();
    error.replace(directory.path().to_str().unwrap(), "DIR")
}

#[test]
fn mistakes_are_told_with_the_file_and_the_field() {
    let cases = [
        (
            "current-context: pontoon",
            "current-context: other",
            "DIR/admin.kubeconfig has no context \"other\"",
        ),
        (
            "cluster: pontoon",
            "cluster: other",
            "DIR/admin.kubeconfig has no cluster \"other\"",
        ),
        (
            "client-key-data: ",
            "as: reader\n    client-key-data: ",
            "DIR/admin.kubeconfig uses as, which Pontoon's client does not support",
        ),
        (
            "client-key-data: ",
            "token: abc\n    client-key-data: ",
            "DIR/admin.kubeconfig uses token, which Pontoon's client does not support",
        ),
        (
            "    certificate-authority-data",
            "    insecure-skip-tls-verify: true\n    certificate-authority-data",
            "DIR/admin.kubeconfig is not a kubeconfig: its cluster has both a certificate-authority and insecure-skip-tls-verify",
        ),
        (
            "    certificate-authority-data",
            "    insecure-skip-tls-verify: true\n    x",
            "DIR/admin.kubeconfig uses insecure-skip-tls-verify, which Pontoon's client does not support",
        ),
        (
            "client-key-data: ",
            "x: ",
            "DIR/admin.kubeconfig is not a kubeconfig: its user has a client-certificate and no client-key",
        ),
        (
            "client-key-data: ",
            "client-key: missing.key\n    x: ",
            "DIR/missing.key does not exist",
        ),
        (
            "client-key-data: ",
            "client-key-data: aGVsbG8=\n    x: ",
            "client-key-data of DIR/admin.kubeconfig does not hold a PEM private key",
        ),
    ];
    for (from, to, want) in cases {
        assert_eq!(error_after(|text| text.replacen(from, to, 1)), want);
    }
}

#[test]
fn what_is_not_a_kubeconfig_is_refused_by_name() {
    for text in ["[1, 2", "hello", "clusters: 7", "\u{0}"] {
        let error = error_after(|_| text.to_owned());
        assert!(
            error.starts_with("DIR/admin.kubeconfig "),
            "{text:?}: {error}"
        );
    }
    let error = Kubeconfig::read(Path::new("/nonexistent/kubeconfig"), None)
        .unwrap_err()
        .to_string();
    assert_eq!(error, "/nonexistent/kubeconfig does not exist");
}

#[test]
fn files_named_by_a_kubeconfig_are_relative_to_it() {
    let (directory, path) = written();
    let read = Kubeconfig::read(&path, None).unwrap();
    let credentials = read.credentials.unwrap();
    fs::write(
        directory.path().join("a.crt"),
        credentials.certificate_pem(),
    )
    .unwrap();
    fs::write(directory.path().join("a.key"), credentials.key_pem()).unwrap();
    let text = "current-context: c\n\
        clusters: [{name: k, cluster: {server: 'https://h:1', certificate-authority: pki/cluster-ca.crt}}]\n\
        contexts: [{name: c, context: {cluster: k, user: u, namespace: web}}]\n\
        users: [{name: u, user: {client-certificate: a.crt, client-key: a.key}}]\n";
    let read = Kubeconfig::parse(&path, text.as_bytes(), None).unwrap();
    assert_eq!(read.namespace, "web");
    assert_eq!(read.credentials.unwrap().chain(), credentials.chain());
}

proptest::proptest! {
    #[test]
    fn any_text_is_read_or_refused_and_never_panics(text in "\\PC*") {
        let _ = Kubeconfig::parse(Path::new("any"), text.as_bytes(), None);
        let _ = pem::certificates("any", text.as_bytes());
        let _ = pem::private_key("any", text.as_bytes());
    }

    #[test]
    fn a_kubeconfig_with_any_line_changed_is_read_or_refused(line in 0_usize..20, text in "[ a-z:\\-&*{}\\[\\]'\"|>!%@]{0,20}") {
        let written = "current-context: c\n\
            clusters:\n- name: k\n  cluster:\n    server: https://h:1\n    certificate-authority-data: aGVsbG8=\n\
            contexts:\n- name: c\n  context:\n    cluster: k\n    user: u\n\
            users:\n- name: u\n  user:\n    client-key-data: aGVsbG8=\n";
        let changed: Vec<_> =
            written.lines().enumerate().map(|(number, old)| if number == line { &text } else { old }).collect();
        let _ = Kubeconfig::parse(Path::new("any"), changed.join("\n").as_bytes(), None);
    }
}

#[test]
fn extensions_of_others_are_let_be() {
    let (_directory, path) = written();
    let text = fs::read_to_string(&path).unwrap();
    let of_others = text.replace(
        "name: pontoon\n      extension",
        "name: minikube\n      extension",
    );
    assert_ne!(of_others, text);
    let odd = text.replace("        servers:\n", "        provider:\n");
    for text in [of_others, odd] {
        let read = Kubeconfig::parse(&path, text.as_bytes(), None).unwrap();
        assert!(read.others.is_empty());
    }
}

/// Writes `name` into a directory: a cluster, a user and a context of one name each, and a key and
/// certificate beside it.
fn several() -> tempfile::TempDir {
    let (directory, path) = written();
    let credentials = Kubeconfig::read(&path, None).unwrap().credentials.unwrap();
    for (folder, server, current) in [("one", "https://one:1", ""), ("two", "https://two:2", "b")] {
        let folder = directory.path().join(folder);
        fs::create_dir(&folder).unwrap();
        fs::copy(
            directory.path().join("pki/cluster-ca.crt"),
            folder.join("ca.crt"),
        )
        .unwrap();
        fs::write(folder.join("a.crt"), credentials.certificate_pem()).unwrap();
        fs::write(folder.join("a.key"), credentials.key_pem()).unwrap();
        let own = server.split([':', '/']).nth(3).unwrap();
        let text = format!(
            "current-context: '{current}'\n\
             clusters:\n- {{name: shared, cluster: {{server: '{server}', certificate-authority: ca.crt}}}}\n\
             contexts:\n- {{name: {own}, context: {{cluster: shared, user: {own}, namespace: {own}}}}}\n\
             - {{name: b, context: {{cluster: shared, user: one, namespace: from-{own}}}}}\n\
             users:\n- {{name: {own}, user: {{client-certificate: a.crt, client-key: a.key}}}}\n"
        );
        fs::write(folder.join("config"), text).unwrap();
    }
    directory
}

#[test]
fn several_files_are_one_in_which_the_first_wins() {
    let directory = several();
    let at = |name: &str| directory.path().join(name);
    let paths = [at("one/config"), at("none"), at("two/config")];
    let read = Kubeconfig::read_merged(&paths, None).unwrap();
    assert_eq!(
        (read.server.as_str(), read.namespace.as_str()),
        ("https://one:1", "from-one"),
        "the second file says which context is current, and the first has its entries"
    );
    let read = Kubeconfig::read_merged(&paths, Some("two")).unwrap();
    assert_eq!(
        (read.server.as_str(), read.namespace.as_str()),
        ("https://one:1", "two")
    );
    let reversed = [at("two/config"), at("one/config")];
    let read = Kubeconfig::read_merged(&reversed, None).unwrap();
    assert_eq!(read.server, "https://two:2");
    let error = Kubeconfig::read_merged(&paths, Some("x")).unwrap_err();
    assert!(
        error
            .to_string()
            .ends_with("two/config has no context \"x\"")
    );
    let error = Kubeconfig::read_merged(&[at("no"), at("none")], None).unwrap_err();
    assert!(error.to_string().ends_with("/none does not exist"));
}

#[test]
fn a_file_without_a_current_context_is_answered_with_its_contexts() {
    let directory = several();
    let error = Kubeconfig::read(&directory.path().join("one/config"), None).unwrap_err();
    assert!(
        error.to_string().ends_with(
            "one/config has no current-context: choose one of its contexts with --context: one, b"
        ),
        "{error}"
    );
    let empty = "apiVersion: v1\nclusters: null\ncontexts: null\ncurrent-context: a\nusers: null\n";
    let error = Kubeconfig::parse(Path::new("new"), empty.as_bytes(), None).unwrap_err();
    assert_eq!(error.to_string(), "new has no context \"a\"");
}

fn utf16(text: &str) -> Vec<u8> {
    let units = text.encode_utf16().flat_map(u16::to_le_bytes);
    [0xff, 0xfe].into_iter().chain(units).collect()
}

#[test]
fn files_are_read_as_windows_saves_them() {
    let directory = several();
    let folder = directory.path().join("two");
    let expected = Kubeconfig::read(&folder.join("config"), None);
    // The user of its current context is in the other file.
    assert!(expected.is_err());
    let expected = Kubeconfig::read(&folder.join("config"), Some("two")).unwrap();
    for name in ["config", "ca.crt", "a.crt", "a.key"] {
        let path = folder.join(name);
        let text = fs::read_to_string(&path).unwrap().replace('\n', "\r\n");
        fs::write(&path, utf16(&text)).unwrap();
    }
    let read = Kubeconfig::read(&folder.join("config"), Some("two")).unwrap();
    let chain = |of: &Kubeconfig| of.credentials.as_ref().unwrap().chain().to_vec();
    assert_eq!(
        (&read.authorities, chain(&read)),
        (&expected.authorities, chain(&expected))
    );
    fs::write(folder.join("ca.crt"), &expected.authorities[0]).unwrap();
    let read = Kubeconfig::read(&folder.join("config"), Some("two")).unwrap();
    assert_eq!(read.authorities, expected.authorities, "DER");
}

#[test]
fn folded_data_is_read_and_pem_in_its_place_is_told() {
    let (_directory, path) = written();
    let text = fs::read_to_string(&path).unwrap();
    let (before, after) = text.split_once("certificate-authority-data: ").unwrap();
    let (data, after) = after.split_once('\n').unwrap();
    let (first, second) = data.split_at(64);
    let folded =
        format!("{before}certificate-authority-data: |\n      {first}\n      {second}\n{after}");
    let read = Kubeconfig::parse(&path, folded.as_bytes(), None).unwrap();
    assert_eq!(read, Kubeconfig::read(&path, None).unwrap());
    let told = error_after(|text| {
        text.replacen(
            "client-key-data: ",
            "client-key-data: '-----BEGIN X'\n    x: ",
            1,
        )
    });
    assert_eq!(
        told,
        "DIR/admin.kubeconfig is not a kubeconfig: client-key-data is PEM: encode it as base64, or name a file \
         with it as client-key"
    );
}

fn profile_of(user: &str) -> Profile {
    let text = format!(
        "current-context: c\ncontexts: [{{name: c, context: {{cluster: k, user: u}}}}, {{name: half}}]\n\
         clusters: [{{name: k, cluster: {{server: 'h:1'}}}}, {{name: half, cluster: {{}}}}]\n\
         users: [{{name: u, user: {user}}}, {{name: half, user: null}}]\n"
    );
    Profile::parse(Path::new("/kube/config"), text.as_bytes(), None).unwrap()
}

#[test]
fn a_token_file_comes_before_a_token_and_that_before_a_plugin() {
    let exec = "exec: {command: bin/login, apiVersion: client.authentication.k8s.io/v1, env: null, \
                provideClusterInfo: true}";
    let all = profile_of(&format!("{{tokenFile: t, token: secret, {exec}}}"));
    let file = CredentialSource::TokenFile("/kube/t".into(), Some("secret".into()));
    assert!(all.source == Some(file));
    assert!(!format!("{all:?}").contains("secret"));
    let two = profile_of(&format!("{{token: secret, {exec}}}"));
    assert!(two.source == Some(CredentialSource::Token("secret".into())));
    let Some(CredentialSource::Plugin(plugin)) = profile_of(&format!("{{{exec}}}")).source else {
        panic!("the plug-in is not used");
    };
    assert_eq!(plugin.command, Path::new("/kube/bin/login"));
    assert_eq!(plugin.cluster.unwrap()["server"], "https://h:1");
}

#[test]
fn an_empty_file_in_a_list_adds_nothing() {
    let (directory, path) = written();
    let empty = directory.path().join("empty");
    fs::write(&empty, "# nothing\n").unwrap();
    let read = Profile::read(&[&empty, &path], None).unwrap();
    assert_eq!(read.base, Kubeconfig::read(&path, None).unwrap());
}
