//! What an input costs at each port of a cluster. The table is in `testdata/doors.py`. Also the
//! objects of flow control that a cluster keeps.

use crate::cli::{Cli, Kubectl};
use crate::expect::until_equals;
use crate::membership::join_node;
use pontoon_tests::{Servers, client_program, testdata};

/// `make test-doors` sets `PONTOON_DOORS=all`. Without it, one or two shapes of each door are sent.
#[test]
fn no_input_costs_more_than_its_size() {
    let servers = Servers::of(1);
    let _agent = join_node(&servers, "one", &["--metrics-listen", "127.0.0.1:9100"]);
    let script = [testdata("doors.py"), servers.directory().to_owned()];
    println!(
        "{}",
        servers.call(1, client_program("python3"), script, "").ok()
    );
}

#[test]
fn the_built_in_flow_schemas_come_back_and_a_schema_says_when_its_level_is_missing() {
    let servers = Servers::of(1);
    let kubectl = Kubectl(&servers);
    let shows = |name: &str, wanted: &str| {
        let path = "{.spec.matchingPrecedence},{.status.conditions[0].status}";
        let line = format!("get flowschema {name} -o jsonpath={path}");
        until_equals(name, wanted, || kubectl.ask(&line).stdout);
    };
    shows("probes", "2,False");
    let change = r#""spec":{"matchingPrecedence":7,"priorityLevelConfiguration":{"name":"none"}}"#;
    let own = r#""metadata":{"annotations":{"apf.kubernetes.io/autoupdate-spec":"false"}}"#;
    kubectl.must(&format!(
        "patch flowschema system-nodes --type merge -p {{{own},{change}}}"
    ));
    kubectl.must(&format!(
        "patch flowschema probes --type merge -p {{{change}}}"
    ));
    kubectl.must("delete flowschema catch-all --wait=false");
    shows("probes", "2,False");
    shows("catch-all", "10000,False");
    shows("system-nodes", "7,True");
}
