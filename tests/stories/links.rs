//! Narrow links to servers, and writes that need long on them.

use pontoon_tests::Servers;
use std::fs::File;
use std::io::Read as _;

/// Packets to the port at which servers listen for each other.
pub(crate) const TO_PEERS: &str = "match ip dport 6444 0xffff";

/// Has the packets that meet these conditions of `tc-u32` wait in one queue of 100 kB.
pub(crate) fn narrow(servers: &Servers, rate: &str, packets: &str) {
    let network = servers.namespace();
    network.run("ip", "link set lo mtu 1500 gso_max_segs 1");
    for line in [
        "qdisc add dev lo root handle 1: htb",
        &format!("class add dev lo parent 1: classid 1:1 htb rate {rate}"),
        "qdisc add dev lo parent 1:1 bfifo limit 100000",
        &format!("filter add dev lo parent 1: protocol ip u32 {packets} flowid 1:1"),
    ] {
        network.run("tc", line);
    }
}

pub(crate) fn widen(servers: &Servers) {
    servers.namespace().run("tc", "qdisc del dev lo root");
}

/// A command line that creates the ConfigMap `large` with 900 kB, which no compression shortens.
pub(crate) fn large_write(servers: &Servers) -> String {
    let file = servers.directory().join("large");
    let mut random = File::open("/dev/urandom").unwrap().take(900_000);
    std::io::copy(&mut random, &mut File::create(&file).unwrap()).unwrap();
    format!("create configmap large --from-file={}", file.display())
}
