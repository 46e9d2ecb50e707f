//! Files are the truth: `apply --prune`, and the folder that a server keeps applied.

use crate::cli::Cli;
use crate::expect::until_equals;
use pontoon_tests::{Cluster, Output, User};

/// A ConfigMap for each letter, in four lines.
fn maps(names: &str) -> String {
    let map = |name| {
        format!(
            "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, labels: {{of: test}}}}\n"
        )
    };
    names.chars().map(map).collect::<Vec<_>>().concat()
}

fn present(cluster: &Cluster) -> String {
    let names = cluster.pontoon(["get", "configmaps", "-l", "of=test", "-o", "name"]);
    names.ok().replace("configmap/", "").replace('\n', "")
}

fn prune(cluster: &Cluster, names: &str) -> Output {
    cluster.feed("apply --prune --applyset shop -f -", &maps(names))
}

#[test]
fn a_prune_is_undone_and_admitted_like_any_delete() {
    let cluster = Cluster::start();
    let _ = prune(&cluster, "ab").ok();
    let _ = prune(&cluster, "ac").ok();
    assert_eq!(present(&cluster), "ac");
    let _ = cluster.pontoon(["undo", "--yes"]).ok();
    assert_eq!(present(&cluster), "ab");

    let _ = cluster.apply(
        "
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: keep}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [DELETE], resources: [configmaps]}]
  validations: [{expression: 'false', message: maps stay}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: keep}
spec: {policyName: keep, validationActions: [Deny]}
",
    );
    assert!(prune(&cluster, "ac").failed().contains("maps stay"));
    assert_eq!(present(&cluster), "ab");
}

#[test]
fn a_folder_is_kept_applied_and_only_whole_files_prune() {
    let mut cluster = Cluster::new(User::Root, &[]);
    let folder = cluster.home().join("manifests");
    let file = folder.join("app.yaml");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(&file, maps("abc")).unwrap();
    cluster.add_arguments(&["--manifests-dir", folder.to_str().unwrap()]);
    cluster.run();
    let becomes = |wanted: &str| until_equals("the maps", wanted, || present(&cluster));
    let only_complains = |words: &str| {
        cluster.until_prints("why", words);
        assert_eq!(present(&cluster), "abc");
    };
    becomes("abc");
    std::fs::write(&file, maps("ab")).unwrap();
    only_complains("app.yaml:8: the file may be cut off");
    std::fs::remove_file(&file).unwrap();
    only_complains("app.yaml: the file is gone");
    std::fs::write(&file, maps("ac") + "data: {port: 80}\n").unwrap();
    only_complains("app.yaml:9: The ConfigMap \"c\" is invalid: data.port");

    let _ = cluster.pontoon(["delete", "configmap", "a"]).ok();
    std::fs::write(&file, maps("ac")).unwrap();
    becomes("ac");
    std::fs::write(&file, "...\n").unwrap();
    becomes("");
}
