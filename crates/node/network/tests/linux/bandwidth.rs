//! Limits on what pods send and receive.

use super::isolation::{attach, inside, output_of, test_name, with_plane};
use pontoon_network::dataplane::{Attached, Bandwidth, Dataplane};
use std::io::{self, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Instant;

/// How many seconds four million bits take from one pod to another.
fn seconds(from: &Attached, to: &Attached) -> f64 {
    let listener = inside(to, || TcpListener::bind((to.ip, 0)).unwrap());
    let address = listener.local_addr().unwrap();
    let mut sender = inside(from, || TcpStream::connect(address).unwrap());
    let began = Instant::now();
    std::thread::spawn(move || sender.write_all(&vec![0; 500_000]).unwrap());
    let received = io::copy(&mut listener.accept().unwrap().0, &mut io::sink());
    assert_eq!(received.unwrap(), 500_000);
    began.elapsed().as_secs_f64()
}

#[test]
fn each_direction_of_a_pod_has_its_own_limit() {
    with_plane(test_name!(), async |plane| {
        let (a, b) = (attach(&plane, "a").await, attach(&plane, "b").await);
        for (ingress, egress) in [(1_000, 10_u64.pow(15)), (8_000_000, 4_000_000)] {
            let bandwidth = Bandwidth {
                ingress: Some(ingress),
                egress: Some(egress),
            };
            plane.limit(&a.uid, bandwidth).await.unwrap();
        }
        let (inward, outward) = (seconds(&b, &a), seconds(&a, &b));
        eprintln!("in: {inward:.2} s, out: {outward:.2} s");
        assert!(inward > 0.45 && outward > 0.9);
        // A busy machine is slower, so the kernel's own words show that the limits are not too low.
        assert!(output_of("tc", &["qdisc"]).contains("rate 8Mbit"));
        assert!(inside(&a, || output_of("tc", &["qdisc"])).contains("rate 4Mbit"));
    });
}
