//! No device is given twice, in whatever order the transactions of several schedulers arrive.

use super::*;

/// The devices, with the stock that each draws on and how much. A stock has 2.
const DEVICES: [(&str, usize, u8); 5] = [
    ("plain", 0, 2),
    ("shared", 1, 1),
    ("half0", 2, 1),
    ("half1", 2, 1),
    ("whole", 2, 2),
];

#[derive(Debug, Clone)]
enum Step {
    /// A pod for one of a few claims.
    Start(usize),
    End(usize),
    Round,
    Land,
    /// Another scheduler takes over. Not even a term keeps the transaction of the last one out.
    Takeover,
    /// A second scheduler drafts the allocation of a device, without a look at other claims.
    Rival(usize),
    /// A transaction of an earlier or a second scheduler arrives.
    Stray(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (0..8_usize).prop_map(Step::Start),
        1 => (0..8_usize).prop_map(Step::End),
        3 => Just(Step::Round),
        2 => Just(Step::Land),
        1 => Just(Step::Takeover),
        2 => (0..DEVICES.len()).prop_map(Step::Rival),
        2 => (0..8_usize).prop_map(Step::Stray),
    ]
}

impl Rack {
    fn stocked() -> Self {
        let mut rack = Self::new();
        let pool = json!({"name": "a", "resourceSliceCount": 2});
        let counters = |amount: u8| json!({"n": {"value": amount.to_string()}});
        let devices = DEVICES.map(|(name, stock, amount)| match stock {
            0 => json!({"name": name}),
            1 => json!({"name": name, "allowMultipleAllocations": true, "capacity": {"n": {"value": "2", "requestPolicy": {"default": "1"}}}}),
            _ => json!({"name": name, "consumesCounters": [{"counterSet": "card", "counters": counters(amount)}]}),
        });
        rack.slice(
            "devices",
            json!({"allNodes": true, "pool": pool, "devices": devices}),
        );
        rack.slice("counters", json!({"allNodes": true, "pool": pool, "sharedCounters": [{"name": "card", "counters": counters(2)}]}));
        (0..8).for_each(|it| rack.claim(&format!("c{it}"), any_device()));
        rack
    }

    fn rival(&mut self, name: &str, device: &str) -> Option<Transaction> {
        self.claim(name, any_device());
        let mut result = json!({"request": "r", "driver": "d.test", "pool": "a", "device": device});
        if device == "shared" {
            result["shareID"] = json!(self.cluster.world.entropy().uuid().to_string());
            result["consumedCapacity"] = json!({"n": "1"});
        }
        let (view, mut object, part) = (&self.cluster.view, self.stored(name), Part::Status);
        object["status"] = json!({"allocation": {"devices": {"results": [result]}}});
        let base = view.find(CLAIMS, "default", name)?.clone();
        transaction::build(
            vec![Intent::Update { base, object, part }],
            Term(1),
            view,
            &self.cluster.world,
        )
        .ok()
    }

    /// Gives what is drawn of each stock.
    fn audit(&self) -> [u8; 3] {
        let (view, mut drawn, mut given) = (&self.cluster.view, [0; 3], BTreeSet::new());
        for result in view
            .list(CLAIMS, None)
            .flat_map(|it| results(&it.value().unwrap()))
        {
            let (name, stock, amount) = DEVICES
                .into_iter()
                .find(|it| result["device"] == it.0)
                .unwrap();
            drawn[stock] += amount;
            assert!(
                drawn[stock] <= 2 && (given.insert(name) || name == "shared"),
                "{name}"
            );
        }
        for pod in view.list("pods", None).filter(|it| it.meta.node.is_some()) {
            let claim = self.stored(&pod.key.name[..2]);
            assert_eq!(results(&claim).len(), 1);
            says(&claim["status"]["reservedFor"].to_string(), &pod.meta.uid);
        }
        drawn
    }
}

#[test]
fn of_two_schedulers_that_did_not_see_each_other_one_commits() {
    let mut rack = Rack::stocked();
    rack.pod("c0", "c0", json!({}));
    let (ours, theirs) = (rack.round().unwrap(), rack.rival("r", "plain").unwrap());
    assert!(rack.cluster.apply(theirs));
    assert!(!rack.land(ours));
    assert!(rack.rival("s", "plain").is_none());
    says(&rack.fate("c0"), " shared");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_device_is_given_twice_and_no_pod_waits_while_one_is_free(steps in prop::collection::vec(step(), 10..50)) {
        let (mut rack, mut flying, mut strays) = (Rack::stocked(), None, Vec::new());
        for (at, step) in steps.into_iter().enumerate() {
            match step {
                Step::Start(claim) => rack.pod(&format!("c{claim}-{at}"), &format!("c{claim}"), json!({})),
                Step::End(pod) => drop(rack.cluster.pick("pods", pod).map(|it| rack.cluster.carry_out(vec![Intent::Remove(it)]))),
                Step::Round => flying = flying.or(rack.round()),
                Step::Land => drop(flying.take().map(|it| rack.land(it))),
                Step::Takeover => {
                    strays.extend(flying.take());
                    rack.scheduling = Scheduling::new(&rack.seen, 0);
                }
                Step::Rival(device) => strays.extend(rack.rival(&format!("r{at}"), DEVICES[device].0)),
                Step::Stray(_) if strays.is_empty() => {}
                Step::Stray(which) => drop(rack.cluster.apply(strays.remove(which % strays.len()))),
            }
            rack.observe();
            rack.audit();
        }
        if let Some(transaction) = flying {
            rack.land(transaction);
        }
        rack.run();
        let all_placed = rack.cluster.view.list("pods", None).all(|it| it.meta.node.is_some());
        prop_assert!(rack.audit() == [2; 3] || all_placed, "{:?}", rack.reasons);
    }
}
