//! Compares the clocks of servers. A node's `ClockSkew` misses a machine that is server and node,
//! because its agent may compare with its own server.

use crate::limits::SERVER_CLOCK_SKEW_SECONDS;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::ops::Range;

/// The other server read `theirs` while the clock of `member` went through `own`, in Unix seconds.
pub(super) fn fault(member: u64, own: Range<i64>, theirs: i64) -> Option<wire::ServerFault> {
    let ahead = theirs.saturating_sub(theirs.max(own.start).min(own.end));
    let (seconds, way) = (
        ahead.unsigned_abs(),
        if ahead > 0 { "ahead of" } else { "behind" },
    );
    (seconds >= SERVER_CLOCK_SKEW_SECONDS).then(|| wire::ServerFault {
        subject: "clock".to_owned(),
        message: format!("its clock is {seconds} s {way} that of member {member}; run `timedatectl set-ntp true` on both"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_answer_is_no_skew() {
        let message = |theirs| fault(1, 1_000..1_500, theirs).unwrap_or_default().message;
        assert_eq!([990, 1_250, 1_510].map(message), ["", "", ""]);
        assert!(message(5_100).contains("3600 s ahead of that of member 1"));
        assert!(message(0).contains("1000 s behind"));
    }
}
