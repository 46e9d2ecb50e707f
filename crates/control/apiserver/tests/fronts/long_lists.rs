//! Lists with more pods than a server unpacks at once.

use crate::suite::front::{Collection, Front as _, Query};
use crate::suite::rest::{PODS, Rest};
use crate::suite::stage::{next, pod};
use crate::suite::{admin, server_on};
use pontoon_fixtures::Store as _;
use pontoon_state::{Key, Solo};
use serde_json::Value;

async fn with_pods() -> (Rest, Vec<String>) {
    let store = Solo::new();
    let rest = Rest::new(server_on(store.clone()).await, admin());
    let names: Vec<_> = (0..600).map(|number| format!("p{number:03}")).collect();
    for name in &names {
        store.put_at(Key::new("pods", "default", name), pod(name));
    }
    (rest, names)
}

pub fn names_in(list: &Value) -> Vec<&str> {
    let items = list
        .get("rows")
        .unwrap_or(&list["items"])
        .as_array()
        .unwrap();
    let objects = items.iter().map(|it| it.get("object").unwrap_or(it));
    objects
        .map(|it| it["metadata"]["name"].as_str().unwrap())
        .collect()
}

#[tokio::test]
async fn every_shape_and_a_watch_have_each_pod_once() {
    let (rest, names) = with_pods().await;
    assert_eq!(names_in(&rest.get(PODS).await.json()), names);
    for kind in ["Table", "PartialObjectMetadataList"] {
        let accept = format!("application/json;as={kind};v=v1;g=meta.k8s.io");
        let list = rest.accepting(PODS, &accept).await.json();
        assert_eq!(list["kind"], kind);
        assert_eq!(names_in(&list), names);
    }
    let pods = Collection::new("pods", "default");
    let mut watching = rest.watch(&pods, &Query::default(), 0).await;
    for name in names {
        assert_eq!(next(&mut watching).await.object["metadata"]["name"], name);
    }
}

#[tokio::test]
async fn a_selector_leaves_out_a_pod_far_down_the_list() {
    let (rest, mut names) = with_pods().await;
    let path = format!(
        "{PODS}?fieldSelector=metadata.name!%3D{}",
        names.remove(550)
    );
    assert_eq!(names_in(&rest.get(&path).await.json()), names);
}

#[tokio::test]
async fn a_page_ends_at_its_limit_wherever_that_is() {
    let (rest, names) = with_pods().await;
    for limit in [1, 499, 500, 501, 532, 533, 599] {
        let page = rest.get(&format!("{PODS}?limit={limit}")).await.json();
        assert_eq!(names_in(&page), names[..limit]);
        assert_eq!(page["metadata"]["remainingItemCount"], names.len() - limit);
        let token = page["metadata"]["continue"].as_str().unwrap();
        let path = format!("{PODS}?limit={}&continue={token}", names.len() - limit);
        let last = rest.get(&path).await.json();
        assert_eq!(names_in(&last), names[limit..]);
        assert!(last["metadata"]["continue"].is_null());
    }
}
