//! The annotations that limit a pod's traffic. Pure.

use k8s_openapi::api::core::v1::Pod;
use pontoon_network::dataplane::Bandwidth;
use pontoon_types::quantity::Quantity;
use std::ops::RangeInclusive;

/// The bits per second that Kubernetes accepts: 1k to 1P.
const RANGE: RangeInclusive<u64> = 1_000..=10_u64.pow(15);

/// An annotation does not give a rate.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadBandwidth {
    #[error("annotation {name}: \"{text:.40}\" must be bits per second from 1k to 1P, such as 10M")]
    Rate { name: String, text: String },
}

/// The limits of a pod, if it has any.
///
/// # Errors
/// When an annotation has a wrong value.
pub(crate) fn of(pod: &Pod) -> Result<Option<Bandwidth>, BadBandwidth> {
    let ingress = rate(pod, "kubernetes.io/ingress-bandwidth")?;
    let egress = rate(pod, "kubernetes.io/egress-bandwidth")?;
    Ok(ingress.or(egress).map(|_| Bandwidth { ingress, egress }))
}

fn rate(pod: &Pod, name: &str) -> Result<Option<u64>, BadBandwidth> {
    let annotations = pod.metadata.annotations.as_ref();
    let Some(text) = annotations.and_then(|all| all.get(name)) else {
        return Ok(None);
    };
    let quantity = text.parse::<Quantity>().ok();
    match quantity.and_then(|quantity| u64::try_from(quantity.units()).ok()) {
        Some(bits) if RANGE.contains(&bits) => Ok(Some(bits)),
        _ => Err(BadBandwidth::Rate {
            name: name.to_owned(),
            text: text.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_rate_is_a_quantity_of_bits_and_a_wrong_one_is_named() {
        let read = |text: &str| {
            let mut pod = Pod::default();
            let name = "kubernetes.io/egress-bandwidth".to_owned();
            pod.metadata.annotations = Some([(name, text.to_owned())].into());
            of(&pod)
        };
        let limits = read("1.5M").unwrap().unwrap();
        assert_eq!((limits.ingress, limits.egress), (None, Some(1_500_000)));
        for wrong in ["", "10Mbit", "10m", "999", "-1M", "2P"] {
            assert!(
                read(wrong)
                    .unwrap_err()
                    .to_string()
                    .contains("egress-bandwidth")
            );
        }
        assert_eq!(of(&Pod::default()), Ok(None));
    }
}
