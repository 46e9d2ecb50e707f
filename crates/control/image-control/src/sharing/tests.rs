#![allow(clippy::unwrap_used)]
use super::*;
use crate::fleet::{Fleet, Machine};
use crate::limits::{IMAGE_CLAIM_SECONDS, IMAGE_COPIES_ALIKE, IMAGE_REPAIR_TURN_SECONDS};
use serde_json::json;

const NAME: &str = "ex.org/a:latest";

/// Every name is a ready node with a pod of the image, but for these.
#[derive(Default)]
struct Nodes {
    lost: &'static str,
    revoked: &'static str,
    idle: &'static str,
    /// Its pod has not started yet.
    waiting: &'static str,
}

impl Fleet for Nodes {
    fn machine(&self, node: &str) -> Option<Machine> {
        Some(Machine {
            architecture: "amd64".to_owned(),
            address: (node != self.lost).then(|| "192.0.2.1".to_owned()),
            joined: (node == self.revoked).then(|| "later".to_owned()),
        })
    }

    fn images(&self, node: &str) -> BTreeSet<String> {
        BTreeSet::from_iter((node != self.idle).then(|| NAME.to_owned()))
    }

    fn has_started(&self, node: &str, _: &str) -> bool {
        node != self.idle && node != self.waiting
    }
}

impl Nodes {
    fn without(lost: &'static str) -> Self {
        Self {
            lost,
            ..Self::default()
        }
    }

    /// The digest that a node is told in an outage, and the number of its holders.
    fn outage(&self, record: &mut PulledName, node: &str) -> String {
        let found = record.locate(self, node, &query(None, "ann"), 0);
        format!("{} on {}", found.digest, found.holders.len())
    }

    /// Each offer is a node, a digest and a grant.
    fn offer(&self, record: &mut PulledName, offers: &[[&str; 3]]) {
        for &[node, digest, grant] in offers {
            let offer = wire::ImageOffer {
                name: NAME.to_owned(),
                digest: digest.to_owned(),
                grants: vec![grant.to_owned()],
                is_resolved: true,
            };
            record.offer(self, node, &offer, || node != self.idle);
            record.keep_secret(|| "secret".to_owned());
        }
    }
}

fn query(digest: Option<&str>, grant: &str) -> wire::PulledImageQuery {
    wire::PulledImageQuery {
        name: NAME.to_owned(),
        digest: digest.map(str::to_owned),
        grants: vec![grant.to_owned()],
        claims: true,
    }
}

#[test]
fn one_node_downloads_until_it_offers_the_image_or_falls_silent() {
    let (nodes, mut record, query) = (
        Nodes::default(),
        PulledName::default(),
        query(Some("1"), "ann"),
    );
    let lease = IMAGE_CLAIM_SECONDS as i64;
    for (node, now, downloader) in [
        ("a", 0, "a"),
        ("b", 1, "a"),
        ("a", 5, "a"),
        ("b", lease, "a"),
        ("b", 5 + lease, "b"),
    ] {
        assert_eq!(
            record.locate(&nodes, node, &query, now).downloader,
            downloader
        );
    }
    nodes.offer(&mut record, &[["b", "1", "ann"]]);
    assert_eq!(
        record.locate(&nodes, "c", &query, 5 + lease).holders[0].node,
        "b"
    );
}

#[test]
fn a_grant_opens_only_its_own_copy_and_a_ticket_only_one_pair_of_nodes() {
    let (nodes, mut record) = (Nodes::default(), PulledName::default());
    nodes.offer(&mut record, &[["a", "1", "ann"], ["b", "1", "bob"]]);
    for (node, digest, grant) in [("b", Some("1"), "bob"), ("c", None, "anonymous")] {
        let found = record.locate(&nodes, node, &query(digest, grant), 0);
        assert!(found.holders.is_empty(), "{node} {grant}");
    }
    let mut found = record.locate(&nodes, "c", &query(None, "bob"), 0);
    let ticket = found.holders.remove(0).ticket.unwrap();
    assert!(record.honours(&ticket, "c", "b"));
    assert!(!record.honours(&ticket, "c", "a") && !record.honours(&ticket, "d", "b"));
}

#[test]
fn a_digest_is_found_under_a_tag_only_in_its_repository_and_with_the_holders_login() {
    let (mut nodes, mut record) = (Nodes::default(), PulledName::default());
    nodes.offer(&mut record, &[["a", "1", "ann"], ["b", "1", "bob"]]);
    let locate = |nodes: &Nodes, name: &str, grant: &str| {
        let mut asked = query(None, grant);
        name.clone_into(&mut asked.name);
        record.clone().locate_under_tag(nodes, "c", &asked, NAME)
    };
    let mut found = locate(&nodes, "ex.org/a@1", "ann").unwrap();
    assert_eq!((found.digest.as_str(), found.holders.len()), ("1", 1));
    let ticket = found.holders.remove(0).ticket.unwrap();
    assert_eq!(ticket.name, NAME);
    assert!(record.honours(&ticket, "c", "a") && !record.honours(&ticket, "c", "b"));
    for (name, grant) in [
        ("ex.org/a@1", "anonymous"),
        ("ex.org/a@2", "ann"),
        ("ex.org/b@1", "ann"),
        ("ex.org/a:other", "ann"),
    ] {
        assert!(locate(&nodes, name, grant).is_none(), "{name} {grant}");
    }
    nodes.revoked = "a";
    assert!(locate(&nodes, "ex.org/a@1", "ann").is_none());
}

#[test]
fn one_node_does_not_change_a_tag_for_the_others() {
    let (mut nodes, mut record) = (
        Nodes {
            idle: "idle",
            ..Nodes::default()
        },
        PulledName::default(),
    );
    for (node, digest, chosen) in [
        ("idle", "9", " on 0"),
        ("a", "1", "1 on 1"),
        ("x", "2", "2 on 0"),
        ("b", "1", "2 on 0"),
        ("y", "2", "2 on 2"),
    ] {
        nodes.offer(&mut record, &[[node, digest, "ann"]]);
        assert_eq!(nodes.outage(&mut record, "new"), chosen, "{node}");
    }
    nodes.revoked = "y";
    assert_eq!(nodes.outage(&mut record, "new"), "2 on 0");
}

#[test]
fn an_outage_names_no_older_digest_whatever_becomes_of_the_newest() {
    let (mut nodes, mut record) = (Nodes::default(), PulledName::default());
    nodes.offer(
        &mut record,
        &[["a", "1", "ann"], ["b", "1", "ann"], ["x", "2", "ann"]],
    );
    assert_eq!(nodes.outage(&mut record, "x"), "2 on 0");
    nodes.lost = "x";
    assert_eq!(nodes.outage(&mut record, "a"), "2 on 0");
    record.withdraw("x");
    for number in 3..300 {
        record.resolved(&number.to_string(), || false);
    }
    nodes.offer(&mut record, &[["a", "1", "ann"], ["late", "1", "ann"]]);
    assert_eq!(nodes.outage(&mut record, "a"), "2 on 0");
    record.resolved("1", || true);
    assert_eq!(
        nodes.outage(&mut record, "a"),
        "1 on 2",
        "the tag was set back"
    );
}

#[test]
fn a_pod_that_moves_to_a_node_with_an_older_image_gets_the_newest() {
    let (mut nodes, mut record) = (Nodes::default(), PulledName::default());
    nodes.offer(&mut record, &[["a", "1", "ann"], ["x", "2", "ann"]]);
    assert_eq!(nodes.outage(&mut record, "a"), "2 on 0");
    nodes.waiting = "a";
    assert_eq!(nodes.outage(&mut record, "a"), "2 on 1");
}

#[test]
fn the_last_pull_outlasts_stale_offers_and_follows_a_tag_that_is_set_back() {
    let (nodes, mut record) = (Nodes::default(), PulledName::default());
    nodes.offer(&mut record, &[["a", "1", "ann"]]);
    record.pulled("2", || false);
    nodes.offer(&mut record, &[["a", "1", "ann"]]);
    assert_eq!(record.last_pull(""), Some("2"));
    assert_eq!(record.last_pull("db@1"), Some("2"));
    assert_eq!(record.last_pull("db@3"), None);
    for digest in ["1", "2", "1", "3"] {
        assert!(record.is_news(digest));
        record.pulled(digest, || false);
        nodes.offer(&mut record, &[["b", "2", "ann"]]);
        assert_eq!(record.last_pull(""), Some(digest));
    }
}

#[test]
fn a_thousand_nodes_cause_few_writes() {
    let (nodes, mut record, mut writes) = (Nodes::default(), PulledName::default(), 0);
    for number in (0..1000).chain(0..1000) {
        let before = record.clone();
        nodes.offer(&mut record, &[[format!("n{number}").as_str(), "1", "ann"]]);
        writes += usize::from(record != before);
    }
    assert_eq!(writes, IMAGE_COPIES_ALIKE);
}

#[test]
fn a_lost_copy_is_repaired_and_a_removed_image_is_not() {
    let inventory: loaded::Inventory =
        serde_json::from_value(json!({"versions": [{"digest": "1", "nodes": ["a", "b"]}]}))
            .unwrap();
    let repairs = |record: &LoadedName, lost: &'static str| {
        let mut repairs = Repairs::default();
        let names = ["a", "b", "c", "d"].map(Arc::<str>::from);
        repairs.add(&Nodes::without(lost), &names, NAME, record, &inventory);
        repairs
    };
    let mut record = LoadedName::default();
    assert!(
        repairs(&record, "b").only_on("a").is_empty(),
        "nobody has loaded it"
    );
    record.load(&inventory, "amd64".to_owned(), "1");
    assert!(repairs(&record, "").only_on("a").is_empty());
    let needed = repairs(&record, "b");
    assert_eq!(needed.only_on("a"), [NAME]);
    let mut turns = [0, IMAGE_REPAIR_TURN_SECONDS as i64]
        .map(|now| ["c", "d"].map(|it| needed.due_on(it, now).len()));
    turns.sort_unstable();
    assert_eq!(turns, [[0, 1], [1, 0]]);
    record.remove(&inventory, "a");
    assert!(record.has("1"));
    record.remove(&inventory, "b");
    assert!(!record.has("1"));
}

#[test]
fn a_node_that_missed_a_load_replaces_its_image_but_never_a_later_one() {
    let inventory = |of_b: &str| -> loaded::Inventory {
        let versions = json!([{"digest": "2", "nodes": ["a"]}, {"digest": of_b, "nodes": ["b"]}]);
        serde_json::from_value(json!({"versions": versions})).unwrap()
    };
    let mut record = LoadedName::default();
    record.load(&inventory("1"), "amd64".to_owned(), "2");
    for (of_b, lost, outdated) in [("1", "", 1), ("1", "a", 0), ("3", "", 0)] {
        let (mut repairs, nodes) = (Repairs::default(), Nodes::without(lost));
        repairs.add(&nodes, &[], NAME, &record, &inventory(of_b));
        assert_eq!(repairs.outdated_on("b").len(), outdated, "{of_b} {lost}");
        assert!(repairs.outdated_on("a").is_empty());
        assert_eq!(repairs.only_on("a").len(), usize::from(lost.is_empty()));
    }
}
