//! The warning for a user whose certificate expires soon.

use crate::CertificateSummary;
use jiff::{SignedDuration, Timestamp};

/// Long enough for a user who is away for some weeks.
const NOTICE: SignedDuration = SignedDuration::from_hours(30 * 24);

/// Warns in the last 30 days of a certificate, or in the last fifth of a short life.
pub fn expiry_warning(shown: &CertificateSummary, now: Timestamp) -> Option<String> {
    let end = shown.validity.not_after;
    let (left, life) = (end.duration_since(now), end.duration_since(shown.issued()));
    let is_due = left.is_positive() && left < NOTICE.min(life / 5);
    (is_due && shown.node().is_none()).then(|| {
        format!(
            "the certificate in your kubeconfig expires at {end}: copy admin.kubeconfig from a server again, or ask an administrator for a new one"
        )
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_kubeconfig_warns_in_its_last_month() {
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        let (world, _) = pontoon_world::manual::world(now, 1);
        let directory = tempfile::tempdir().unwrap();
        let authorities = crate::Authorities::open(directory.path(), &world).unwrap();
        let admin = authorities.cluster.administrator(now).unwrap();
        let shown = CertificateSummary::of(&admin.chain()[0]).unwrap();
        for (day, warns) in [(0, false), (334, false), (336, true), (366, false)] {
            let then = now + SignedDuration::from_hours(day * 24);
            assert_eq!(expiry_warning(&shown, then).is_some(), warns, "{day}");
        }
    }
}
