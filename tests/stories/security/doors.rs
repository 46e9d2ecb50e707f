//! What an input costs at each port of a cluster. The table is in `testdata/doors.py`. Also the
//! objects of flow control that a cluster keeps.

use pontoon_tests::{AgentProcess, Servers, client_program, eventually, testdata};

/// `make test-doors` sets `PONTOON_DOORS=all`. Without it, one or two shapes of each door are sent.
#[test]
fn no_input_costs_more_than_its_size() {
    let servers = Servers::of(1);
    let (url, token) = (Servers::url(1), servers.token(1, "agent"));
    let arguments = [
        "--server",
        &url,
        "--token",
        &token,
        "--metrics-listen",
        "127.0.0.1:9100",
    ];
    let _agent = AgentProcess::start(&servers, "one", &arguments);
    let script = [testdata("doors.py"), servers.directory().to_owned()];
    println!(
        "{}",
        servers.call(1, client_program("python3"), script, "").ok()
    );
}

#[test]
fn the_built_in_flow_schemas_come_back_and_a_schema_says_when_its_level_is_missing() {
    let servers = Servers::of(1);
    let run = |words: &str| servers.kubectl(1, words.split(' '));
    let shows = |name: &str, wanted: &str| {
        let path = "{.spec.matchingPrecedence},{.status.conditions[0].status}";
        eventually(name, || {
            let found = run(&format!("get flowschema {name} -o jsonpath={path}")).stdout;
            (found == wanted).then_some(()).ok_or(found)
        });
    };
    shows("probes", "2,False");
    let change = r#""spec":{"matchingPrecedence":7,"priorityLevelConfiguration":{"name":"none"}}"#;
    let own = r#""metadata":{"annotations":{"apf.kubernetes.io/autoupdate-spec":"false"}}"#;
    let _ = run(&format!(
        "patch flowschema system-nodes --type merge -p {{{own},{change}}}"
    ))
    .ok();
    let _ = run(&format!(
        "patch flowschema probes --type merge -p {{{change}}}"
    ))
    .ok();
    let _ = run("delete flowschema catch-all --wait=false").ok();
    shows("probes", "2,False");
    shows("catch-all", "10000,False");
    shows("system-nodes", "7,True");
}
