//! JSON as its difference to other JSON of the same structure, such as two pods of one template.
//!
//! A difference is a row of steps. Each copies some bytes of the base, passes over some, and adds some
//! of its own. It is held only in memory, so its form can change.

use prost::encoding::{decode_varint, encode_varint};

/// `None` when it would take more than `most` bytes.
pub(crate) fn between(mut base: &[u8], mut json: &[u8], most: usize) -> Option<Box<[u8]>> {
    let mut delta = Vec::new();
    while !json.is_empty() {
        let copied = common_prefix(base, json);
        (base, json) = (&base[copied..], &json[copied..]);
        // Values differ and names do not, so both agree again at their next quote.
        let [passed, added] =
            [base, json].map(|it| it.iter().position(|it| *it == b'"').unwrap_or(it.len()));
        let added = if base.is_empty() { json.len() } else { added };
        for length in [copied, passed, added] {
            encode_varint(length as u64, &mut delta);
        }
        delta.extend_from_slice(&json[..added]);
        if delta.len() > most {
            return None;
        }
        (base, json) = (&base[passed..], &json[added..]);
    }
    Some(delta.into())
}

/// The JSON from which [`between`] made `delta` with this base.
pub(crate) fn apply(mut base: &[u8], mut delta: &[u8]) -> Vec<u8> {
    let mut json = Vec::with_capacity(base.len() + delta.len());
    while !delta.is_empty() {
        let [copied, passed, added] =
            [(); 3].map(|()| decode_varint(&mut delta).expect("a step has three lengths") as usize);
        json.extend_from_slice(&base[..copied]);
        json.extend_from_slice(&delta[..added]);
        (base, delta) = (&base[copied + passed..], &delta[added..]);
    }
    json
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let chunks = one
        .as_chunks::<16>()
        .0
        .iter()
        .zip(other.as_chunks::<16>().0);
    let whole = 16 * chunks.take_while(|(one, other)| one == other).count();
    let rest = one[whole..].iter().zip(&other[whole..]);
    whole + rest.take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn any_text_comes_back(base in r#"[ab"]{0,60}"#, json in r#"[ab"]{0,60}"#, common in ".{0,40}") {
            let [base, json] = [base, json].map(|it| format!("{common}{it}{common}").into_bytes());
            let delta = between(&base, &json, usize::MAX).unwrap();
            prop_assert_eq!(apply(&base, &delta), json);
        }
    }

    #[test]
    fn a_difference_has_the_size_of_the_values_that_differ() {
        let pod = |name, node| {
            format!(
                r#"{{"name":"{name}","x":"{}","node":"{node}"}}"#,
                "y".repeat(500)
            )
        };
        let (base, json) = (pod("web-a", "n1"), pod("web-bc", "n200"));
        assert!(between(base.as_bytes(), json.as_bytes(), 16).is_some());
        assert_eq!(between(b"{}", json.as_bytes(), 500), None);
    }
}
