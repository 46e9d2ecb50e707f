//! The Python `kubernetes` package, as an operator's script uses it.

use pontoon_tests::{Cluster, binary, testdata};

#[test]
fn the_python_client_reads_writes_watches_and_understands_refusals() {
    let cluster = Cluster::start();
    let printed = cluster.python(&testdata("python_client.py"), &[]).ok();
    assert!(printed.ends_with("done\n"), "{printed}");
}

#[test]
fn a_watch_that_is_cut_inside_transactions_misses_no_event() {
    let cluster = Cluster::start();
    let apply = |names: Vec<String>, bytes: usize| {
        let text = "x".repeat(bytes);
        let maps = names.iter().map(|name| {
            format!(
                "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}, labels: {{watched: a}}}}\ndata: {{text: {text}}}\n"
            )
        });
        let manifest = maps.collect::<Vec<_>>().join("---\n");
        let _ = cluster.call(binary(), ["apply", "-f", "-"], &manifest).ok();
    };
    apply(vec!["first".into()], 1);
    let version = "-o=jsonpath={.metadata.resourceVersion}";
    let start = cluster.pontoon(["get", "configmap", "first", version]).ok();
    // One transaction fits into an HTTP chunk, and one does not.
    for bytes in [4_000, 32_000] {
        apply(
            (0..40).map(|nth| format!("m{bytes}-{nth}")).collect(),
            bytes,
        );
    }
    apply(vec!["last".into()], 1);
    let seen = cluster.python(&testdata("broken_watch.py"), &[start.trim()]);
    assert_eq!(seen.ok(), "80 80\n");
}
