//! Exact counters. A tally is an object with quantities in `status.used`. A transaction adds to
//! them, and `apply` refuses it when a sum would pass its limit. Additions do not conflict with each
//! other, so any number of writers can share a tally. The store does not know what is counted.
//!
//! Every replica writes the sum as text, so the text form of a [`Quantity`] must never change.

use crate::encoding::{Encoded, encode};
use pontoon_types::quantity::Quantity;
use serde_json::Value;

/// What a transaction adds to one quantity of a tally.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addition {
    /// The quantity's name. The tally must have it.
    pub name: String,
    /// What is added, as a [`Quantity`] is written.
    pub amount: String,
    /// The largest sum that is allowed, in the same form.
    pub limit: String,
}

/// The tally after the additions. `None` when a sum passes its limit, or a quantity is missing.
#[must_use]
pub fn add(json: &[u8], additions: &[Addition]) -> Option<Encoded> {
    let read = |text: &str| text.parse::<Quantity>().ok();
    let mut tally: Value = serde_json::from_slice(json).ok()?;
    for addition in additions {
        let used = tally.pointer_mut("/status/used")?.get_mut(&addition.name)?;
        let sum = read(used.as_str()?)?.plus(&read(&addition.amount)?);
        if sum > read(&addition.limit)? {
            return None;
        }
        *used = sum.to_string().into();
    }
    encode(&tally).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Command, Key, Transaction, Write};

    const TALLY: &str =
        r#"{"metadata":{"name":"q"},"status":{"used":{"cpu":"500m","memory":"0"}}}"#;

    fn addition(name: &str, amount: &str, limit: &str) -> Addition {
        Addition {
            name: name.into(),
            amount: amount.into(),
            limit: limit.into(),
        }
    }

    #[test]
    fn a_sum_may_reach_its_limit_and_not_pass_it() {
        let both = [
            addition("cpu", "500m", "1"),
            addition("memory", "1536Mi", "2Gi"),
        ];
        let sum = r#"{"metadata":{"name":"q"},"status":{"used":{"cpu":"1","memory":"1536Mi"}}}"#;
        assert_eq!(add(TALLY.as_bytes(), &both).unwrap().json, sum);
        assert_eq!(add(TALLY.as_bytes(), &[addition("cpu", "501m", "1")]), None);
        assert_eq!(add(TALLY.as_bytes(), &[addition("pods", "1", "9")]), None);
    }

    #[test]
    fn additions_come_back_from_the_log() {
        for additions in [vec![], vec![addition("cpu", "1", "2")]] {
            let writes = vec![Write::Add(Key::new("quotas", "a", "q"), additions)];
            let command = Command::Transact(Transaction {
                writes,
                ..Transaction::default()
            });
            assert_eq!(Command::decode(command.encode()).unwrap(), command);
        }
    }
}
