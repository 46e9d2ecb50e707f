use super::*;
use pontoon_types::selector::LabelSelector;
use proptest::prelude::*;
use proptest::sample::select;

const NODES: [&str; 3] = ["one", "two", "three"];
const NAMESPACES: [&str; 3] = ["home", "away", SYSTEM_NAMESPACE];
const SELECTORS: [&str; 3] = [
    "{}",
    "{matchLabels: {app: a}}",
    "{matchExpressions: [{key: app, operator: NotIn, values: [a]}]}",
];

#[derive(Debug, Clone)]
enum Edit {
    AddPolicy(String),
    RemovePolicy,
    ReversePolicies,
    Namespace(&'static str, &'static str),
    Endpoint(Name, &'static str, Option<Endpoint>),
}

fn edit() -> impl Strategy<Value = Edit> {
    let of = |words: &[&'static str]| select(words.to_vec());
    let rules = || of(&RULES.map(|rule| rule.0));
    let types = of(&["Ingress", "Egress", "Ingress, Egress"]);
    let policy = (of(&NAMESPACES), of(&SELECTORS), types, rules(), rules());
    let policy = policy.prop_map(|(namespace, pods, types, ingress, egress)| {
        let egress = egress.replace("from", "to");
        Edit::AddPolicy(format!(
            "{namespace} podSelector: {pods}, policyTypes: [{types}], ingress: [{ingress}], egress: [{egress}]"
        ))
    });
    let pods = (of(&NAMESPACES), 0..3u32, of(&["a", "b"]), of(&NODES), 0..5);
    let pods = pods.prop_map(|(namespace, number, app, node, variant)| {
        let (name, mut pod) = pod(namespace, number, app, "Running");
        match variant {
            0 => pod = None,
            1 => pod.as_mut().unwrap().address = None,
            2 => pod.as_mut().unwrap().uid.push_str("-again"),
            _ => {}
        }
        Edit::Endpoint(name, node, pod)
    });
    let gateway = (of(&NODES), prop::option::of(0..3u8)).prop_map(|(node, range)| {
        let gateway = range.map(|it| Endpoint::gateway(Some(Ipv4Addr::new(10, 0, it, 255))));
        Edit::Endpoint(Name::Gateway(node.into()), node, gateway)
    });
    prop_oneof![
        3 => policy,
        2 => Just(Edit::RemovePolicy),
        1 => Just(Edit::ReversePolicies),
        2 => (of(&NAMESPACES), of(&["red", "blue"])).prop_map(|it| Edit::Namespace(it.0, it.1)),
        2 => gateway,
        10 => pods,
    ]
}

fn apply(edit: Edit, cluster: &mut MemoryCluster, policies: &mut Vec<String>) {
    match edit {
        Edit::Namespace(name, team) => return cluster.set_namespace(name, team),
        Edit::Endpoint(name, node, endpoint) => return cluster.set(&name, node, endpoint),
        Edit::AddPolicy(line) => policies.push(line),
        Edit::RemovePolicy => _ = policies.pop(),
        Edit::ReversePolicies => policies.reverse(),
    }
    cluster.set_policies(&policies.join("\n"));
}

fn evaluate(evaluator: &mut Evaluator, cluster: &mut MemoryCluster) -> Option<Snapshot> {
    let touched = std::mem::take(&mut cluster.touched);
    let pods = |namespace| cluster.pods(namespace, &LabelSelector::default());
    evaluator.update(&*cluster, &touched, || NAMESPACES.map(pods).concat())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Nodes skip snapshots, as slow ones do.
    #[test]
    fn each_node_gets_exactly_the_changes_of_its_own_facts(
        steps in prop::collection::vec((prop::collection::vec(edit(), 1..4), any::<[bool; 3]>()), 1..40),
    ) {
        let (mut cluster, mut policies) = (cluster(), Vec::new());
        let (mut evaluator, mut newest) = (Evaluator::default(), Snapshot::default());
        let mut nodes = NODES.map(|node| (node, Snapshot::default(), BTreeMap::new()));
        for (edits, reads) in steps {
            edits.into_iter().for_each(|edit| apply(edit, &mut cluster, &mut policies));
            newest = evaluate(&mut evaluator, &mut cluster).unwrap_or(newest);
            for ((node, sent, had), _) in nodes.iter_mut().zip(reads).filter(|it| it.1) {
                let facts = reference::facts(&cluster, node);
                let facts = BTreeMap::from_iter(facts.into_iter().map(|(key, fact)| (key, Some(fact))));
                let mut expected = BTreeMap::from_iter(had.keys().cloned().map(|key: String| (key, None)));
                expected.extend(facts.clone());
                expected.retain(|key, fact| had.get(key) != Some(&*fact));
                let json = |fact: Fact| bytes::Bytes::from(serde_json::to_vec(&fact).unwrap());
                let expected = Vec::from_iter(expected.into_iter().map(|(key, fact)| (key, fact.map(json))));
                prop_assert_eq!(newest.changes_since(sent, node), expected);
                (*sent, *had) = (newest.clone(), facts);
            }
        }
    }
}

const ALL_ADMIT_ALL: &str = "home policyTypes: [Ingress], ingress: [{from: [{podSelector: {}}]}]";

/// Each node has five pods, and each pod is a peer of all.
fn mesh(nodes: u32) -> MemoryCluster {
    let mut cluster = cluster();
    for number in 0..nodes * 5 {
        let (name, pod) = pod("home", number, &format!("app-{}", number / 5), "Running");
        cluster.set(&name, &(number % nodes).to_string(), pod);
    }
    cluster.set_policies(ALL_ADMIT_ALL);
    cluster
}

#[test]
fn a_pod_costs_the_same_at_ten_times_the_nodes() {
    let costs = |nodes: u32| {
        let (mut cluster, mut evaluator) = (mesh(nodes), Evaluator::default());
        let (mut before, mut after) = (None, None);
        let start = allocation_counter::measure(|| before = evaluate(&mut evaluator, &mut cluster));
        assert_eq!(cluster.reads.take(), nodes as usize * 5 * 2);
        let (name, pod) = pod("home", 9_999, "new", "Running");
        cluster.set(&name, "0", pod);
        let change = allocation_counter::measure(|| after = evaluate(&mut evaluator, &mut cluster));
        assert_eq!(cluster.reads.take(), 1);
        let (before, after) = (before.unwrap(), after.unwrap());
        let shared = after.changes_since(&before, "0").remove(0).1.unwrap();
        let sending = allocation_counter::measure(|| {
            for node in 1..nodes {
                let changes = after.changes_since(&before, &node.to_string());
                assert_eq!(changes.len(), 1);
                assert_eq!(changes[0].1.as_ref().unwrap().as_ptr(), shared.as_ptr());
            }
        });
        let nodes = u64::from(nodes);
        [
            (
                "bytes for a pod",
                start.bytes_current.unsigned_abs() / (nodes * 5),
            ),
            ("allocations for a change", change.count_total),
            ("allocations for a node", sending.count_total / (nodes - 1)),
        ]
    };
    for ((what, few), (_, many)) in costs(50).into_iter().zip(costs(500)) {
        println!("{what}: {few}, then {many}");
        assert!(many <= few * 3 / 2, "{what}");
    }
}

#[test]
fn a_policy_costs_the_pods_that_it_names_and_leaves_nothing_behind() {
    let (mut cluster, mut evaluator) = (mesh(20), Evaluator::default());
    evaluate(&mut evaluator, &mut cluster);
    let before = format!("{evaluator:?}");
    cluster.reads.take();
    let both = format!(
        "{ALL_ADMIT_ALL}\nhome podSelector: {{matchLabels: {{app: app-1}}}}, policyTypes: [Egress], \
         egress: [{{to: [{{podSelector: {{matchLabels: {{app: app-2}}}}}}]}}]"
    );
    for (policies, reads) in [(&*both, 10), (&*both, 0), (ALL_ADMIT_ALL, 5)] {
        cluster.set_policies(policies);
        assert_eq!(evaluate(&mut evaluator, &mut cluster).is_some(), reads > 0);
        assert_eq!(cluster.reads.take(), reads);
    }
    assert_eq!(format!("{evaluator:?}"), before);
}
