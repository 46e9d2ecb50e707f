//! What must hold for every ARP and NDP frame. `make fuzz` searches for one that breaks it.

use super::election::Step;
use super::frames::{self, Sign};
use std::net::IpAddr;

/// Whether the frame says who has an address.
///
/// # Panics
/// If an announcement of that address is read as something else.
#[must_use]
pub fn frame(bytes: &[u8]) -> bool {
    let Some(sign) = frames::read(bytes) else {
        return false;
    };
    let again = frames::read(&announcement(sign.address, sign.holder));
    let unasked = true;
    assert_eq!(again, Some(Sign { unasked, ..sign }));
    true
}

/// A valid frame.
#[must_use]
pub fn announcement(address: IpAddr, holder: [u8; 6]) -> Vec<u8> {
    frames::write(Step::Announce(holder), address, [2; 6], address)
}
