//! The Python `kubernetes` package, as an operator's script uses it.

use crate::cli::Cli;
use crate::manifests::{config_map, documents};
use pontoon_fixtures::Edit;
use pontoon_tests::{Cluster, testdata};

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
        let map = |name: &String| {
            let map = config_map(name).set("/metadata/labels/watched", "a");
            map.set("/data/text", text.as_str())
        };
        cluster.submit(documents(&Vec::from_iter(names.iter().map(map))));
    };
    apply(vec!["first".into()], 1);
    let start = cluster.field("configmap first", "{.metadata.resourceVersion}");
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
