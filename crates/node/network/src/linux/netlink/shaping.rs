//! A limit on what an interface sends: the kernel's token bucket filter (tc-tbf(8)).

use super::Request;
use crate::limits::{SHAPING_BURST_MILLIS, SHAPING_QUEUE_MILLIS, SHAPING_QUEUE_PACKETS};
use rtnetlink::packet_core::DefaultNla;
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::tc::{TcAttribute, TcHandle, TcMessage, TcOption};

// From `linux/pkt_sched.h`.
const TCA_TBF_PARMS: u16 = 1;
const TCA_TBF_RATE64: u16 = 4;
const TCA_TBF_BURST: u16 = 6;
const TC_LINKLAYER_ETHERNET: u8 = 1;

/// Has an interface with packets of up to `mtu` bytes send at most `bits` per second.
pub(crate) fn limit_rate(index: u32, bits: u64, mtu: u32) -> Request {
    let rate = bits.div_ceil(8);
    let capped = |bytes: u64| u32::try_from(bytes).unwrap_or(u32::MAX);
    // A packet that is larger than the bucket would never be sent.
    let burst = capped(rate / 1_000 * SHAPING_BURST_MILLIS).max(2 * mtu);
    let queue = capped(rate / 1_000 * SHAPING_QUEUE_MILLIS).max(SHAPING_QUEUE_PACKETS * mtu);
    // `struct tc_tbf_qopt`: the rate and the peak rate of 12 bytes each, then limit, buffer and mtu.
    let mut parameters = [0; 36];
    parameters[1] = TC_LINKLAYER_ETHERNET;
    parameters[8..12].copy_from_slice(&capped(rate).to_ne_bytes());
    parameters[24..28].copy_from_slice(&queue.to_ne_bytes());
    let option = |kind, value: &[u8]| TcOption::Other(DefaultNla::new(kind, value.to_vec()));
    let mut message = TcMessage::with_index(index.cast_signed());
    message.header.parent = TcHandle::ROOT;
    message.attributes = vec![
        TcAttribute::Kind("tbf".to_owned()),
        TcAttribute::Options(vec![
            option(TCA_TBF_PARMS, &parameters),
            option(TCA_TBF_RATE64, &rate.to_ne_bytes()),
            option(TCA_TBF_BURST, &burst.to_ne_bytes()),
        ]),
    ];
    let message = RouteNetlinkMessage::NewQueueDiscipline(message);
    Request::replace(
        "limit an interface with the kernel's module sch_tbf",
        message,
    )
}
