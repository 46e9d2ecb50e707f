#![allow(clippy::unwrap_used)]

use super::*;
use pontoon_fixtures::Store as _;
use pontoon_policy::encryption::{LABEL, PublicKey};
use pontoon_state::{Replica as _, Solo};

fn set(solo: &Solo, value: &str) {
    let labelled = json!({"metadata": {"name": "kube-system", "labels": {LABEL: value}}});
    solo.put_at(Key::new("namespaces", "", "kube-system"), labelled);
}

fn join(solo: &Solo, name: &str, uid: &str) {
    let node = json!({
        "metadata": {"name": name, "uid": uid, "annotations": {ENDPOINT: "203.0.113.7"}},
        "spec": {"podCIDR": "10.244.1.0/24"},
        "status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.1"}]},
    });
    solo.put_at(Key::new(Node::RESOURCE, "", name), node);
}

async fn announce(solo: &Solo, name: &str, key: u8) -> Result<(), String> {
    let record = NodeKey {
        uid: name.to_owned(),
        announced: Announcement::new(PublicKey::new([key; 32])),
    };
    let mut transaction = Transaction::default();
    let drafted = record.put(&solo.view(), name, &mut transaction);
    drafted.map_err(|error| error.to_string())?;
    solo.propose(transaction).await.unwrap();
    Ok(())
}

/// The first byte of each node's key.
fn keys(solo: &Solo) -> Vec<Option<u8>> {
    let mut entries = Members.present(&solo.view());
    assert!(entries.remove(MARKER).is_some());
    let members = (entries.values()).map(|it| serde_json::from_slice::<Member>(it).unwrap());
    let keys = members.map(|member| {
        assert_eq!(member.endpoint, "203.0.113.7:51830".parse().ok());
        member.announced.map(|it| it.key.bytes()[0])
    });
    keys.collect()
}

#[tokio::test]
async fn a_key_belongs_to_one_node_and_ends_with_it() {
    let solo = Solo::new();
    join(&solo, "a", "a");
    join(&solo, "b", "b");
    assert!(announce(&solo, "a", 1).await.is_err());
    assert!(Members.present(&solo.view()).is_empty());
    set(&solo, "wireguard");
    announce(&solo, "a", 1).await.unwrap();
    let refusal = announce(&solo, "b", 1).await.unwrap_err();
    assert!(refusal.contains("node a has this key"), "{refusal}");
    assert_eq!(keys(&solo), [Some(1), None]);
    join(&solo, "a", "another machine");
    assert_eq!(keys(&solo), [None, None]);
    solo.remove(Key::new(Node::RESOURCE, "", "a"));
    announce(&solo, "b", 2).await.unwrap();
    assert_eq!(keys(&solo), [Some(2)]);
    assert_eq!(NodeKey::all(&solo.view()).count(), 1);
}

#[test]
fn a_note_that_is_no_key_or_too_large_is_refused() {
    let mut good = json!(Announcement::new(PublicKey::new([1; 32]))).to_string();
    assert!(read(good.as_bytes()).is_ok());
    assert!(read(br#"{"key": "AAAA", "port": 1}"#).is_err());
    good += &" ".repeat(ANNOUNCEMENT_BYTES);
    assert!(read(good.as_bytes()).is_err());
}

#[tokio::test]
async fn an_old_agent_is_not_ready_and_gets_no_new_pod_while_encryption_is_on() {
    let solo = Solo::new();
    let before = Standing::of(&solo.view(), &[]);
    set(&solo, "wireguard");
    assert!(before.is_outdated(&solo.view()));
    let old = Standing::of(&solo.view(), &[]);
    let new = Standing::of(&solo.view(), &[encryption::TOPIC.to_owned()]);
    let ready = Bytes::from_static(br#"[{"type": "Ready", "status": "True"}]"#);
    assert_eq!(new.corrected(ready.clone()), ready);
    let corrected: Value = serde_json::from_slice(&old.corrected(ready)).unwrap();
    assert_eq!(corrected[0]["status"], "False");
    assert!(old.withholds(&json!({})) && !new.withholds(&json!({})));
    assert!(!old.withholds(&json!({"status": {"startTime": "2026-01-01T00:00:00Z"}})));
    set(&solo, "off");
    assert!(old.is_outdated(&solo.view()) && !new.is_outdated(&solo.view()));
}
