//! The Service `kube-dns`, in new clusters and in those where users were first.

use super::*;

const SERVICE: &str = "services/kube-system/kube-dns";
const SLICE: &str = "endpointslices.discovery.k8s.io/kube-system/kube-dns-nodes";

impl Cluster {
    fn with_range() -> Self {
        let mut cluster = Self::start();
        let range = json!({"spec": {"cidrs": ["10.43.0.0/16"]}});
        cluster.add("networking.k8s.io/v1", "ServiceCIDR", "kubernetes", range);
        cluster
    }

    fn has_address(&self, address: &str) -> bool {
        self.at(SERVICE).unwrap().value().unwrap()["spec"]["clusterIP"] == address
    }
}

#[test]
fn the_name_server_has_a_service_that_comes_back() {
    let mut cluster = Cluster::with_range();
    cluster.add("v1", "Namespace", "kube-system", json!({}));
    for _ in 0..2 {
        assert!(cluster.has_address("10.43.0.10") && cluster.says(SLICE, "10.43.0.10"));
        cluster.drop_object(SERVICE);
        cluster.drop_object(SLICE);
    }
}

#[test]
fn its_name_leads_to_the_address_while_another_service_has_that() {
    let mut cluster = Cluster::with_range();
    let spec = json!({"spec": {"clusterIP": "10.43.0.10", "ports": [{"port": 53}]}});
    cluster.add("v1", "Service", "default/resolver", spec);
    cluster.add("v1", "Namespace", "kube-system", json!({}));
    assert!(cluster.has_address("None") && cluster.says(SLICE, "10.43.0.10"));
    cluster.commit([deletion(cluster.at("services/default/resolver").unwrap())]);
    cluster.settle();
    assert!(cluster.has_address("10.43.0.10") && cluster.says(SLICE, "10.43.0.10"));
}

#[test]
fn a_users_service_of_that_name_is_left_alone() {
    let mut cluster = Cluster::start();
    cluster.add("v1", "Namespace", "kube-system", json!({}));
    let own = json!({
        "apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "None"},
        "metadata": {"namespace": "kube-system", "name": "kube-dns", "uid": "own"},
    });
    cluster.put(Key::new("services", "kube-system", "kube-dns"), &own);
    let before = cluster.at(SERVICE).unwrap().revision;
    let range = json!({"spec": {"cidrs": ["10.43.0.0/16"]}});
    cluster.add("networking.k8s.io/v1", "ServiceCIDR", "kubernetes", range);
    assert_eq!(cluster.at(SERVICE).unwrap().revision, before);
    assert!(cluster.at(SLICE).is_none());
}
