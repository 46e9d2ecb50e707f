//! What arrives from the network: SPDY, requests at the gateway, ARP and NDP.

use crate::{texts, unhex};
use pontoon_network::floating::fuzz as floating;
use std::net::{Ipv4Addr, Ipv6Addr};

// The file stands alone. The rest of the API server would double the time of the build.
#[rustfmt::skip]
#[allow(dead_code)]
#[path = "../../../crates/control/apiserver/src/rest/spdy.rs"]
mod spdy;

/// The frames do not depend on how the connection cuts the bytes.
pub(crate) fn spdy(input: &[u8]) -> bool {
    let read = |size: usize| {
        let (mut decoder, mut frames) = (spdy::Decoder::default(), Vec::new());
        for piece in input.chunks(size) {
            decoder.push(piece);
            while let Some(frame) = decoder.next().ok()? {
                frames.push(frame);
            }
        }
        Some(frames)
    };
    let frames = read(usize::MAX);
    assert_eq!(frames, read(5));
    frames.is_some_and(|frames| !frames.is_empty())
}

pub(crate) fn spdy_seeds() -> Vec<Vec<u8>> {
    let opening = unhex(concat!(
        "800300010000003c0000000100000000000078f9e3c6a7c202253a48f95b044aab4c16064092b308125b99a054",
        "cc68004e872545a989b9d0a2863515141100000000ffff",
        "800300010000001600000003000000000000224b2ba8944a04000000ffff",
    ));
    let rest = [spdy::data(3, b"hi", true), spdy::reset(3), spdy::ping(7)].concat();
    vec![[opening, rest].concat()]
}

/// The input is a request's target, and a header on each further line. hyper reads the wire.
pub(crate) fn gateway(input: &[u8]) -> bool {
    let mut lines = input.split(|byte| *byte == b'\n');
    let mut request = http::Request::builder().uri(lines.next().unwrap_or_default());
    for line in lines {
        let mut parts = line.splitn(2, |byte| *byte == b':');
        let (name, value) = (parts.next(), parts.next());
        request = request.header(name.unwrap_or_default(), value.unwrap_or_default());
    }
    (request.body(())).is_ok_and(|request| pontoon_gateway::fuzz::request(request.into_parts().0))
}

pub(crate) fn gateway_seeds() -> Vec<Vec<u8>> {
    texts([
        "/a/./b//../%7e%2f;c?d=%2e\nhost:Shop.Example.test.:80\ncookie:a=b; route=1\ncookie:c",
        "http://[::1]:8080/\nconnection:upgrade, x\nupgrade:websocket\nx:1\nte:trailers",
        "/\nhost:a\ntransfer-encoding:chunked\ncontent-length:1\nkeep-alive:1\nupgrade:h2c",
    ])
}

pub(crate) fn neighbour(input: &[u8]) -> bool {
    floating::frame(input)
}

pub(crate) fn neighbour_seeds() -> Vec<Vec<u8>> {
    let addresses = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    (addresses.map(|address| floating::announcement(address, [6; 6]))).into()
}
