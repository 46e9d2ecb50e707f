//! The body of a write, once for each attempt.
//!
//! Most writes need one attempt, which takes the body itself. The copy for the others waits for
//! Raft with the request, so it is kept as text, in one allocation.

use pontoon_api::Body;
use pontoon_state::encoding::write_json;
use serde_json::Value;

/// Well below the 128 levels that `serde_json` parses.
const TEXT_LEVELS: usize = 64;
/// Most bodies fit, so their buffer does not grow.
const TEXT_BYTES: usize = 1024;

pub(super) struct Attempts {
    first: Option<Body>,
    spare: Spare,
}

enum Spare {
    Text(Vec<u8>),
    Tree(Value),
}

impl Attempts {
    pub(super) fn new(body: Body) -> Self {
        let spare = if round_trips(&body, TEXT_LEVELS) {
            let mut text = Vec::with_capacity(TEXT_BYTES);
            write_json(&mut text, &body);
            Spare::Text(text)
        } else {
            Spare::Tree(Value::clone(&body))
        };
        Self {
            first: Some(body),
            spare,
        }
    }

    /// The body for the next attempt.
    pub(super) fn body(&mut self) -> Body {
        self.first.take().unwrap_or_else(|| match &self.spare {
            Spare::Text(text) => {
                let json: Value = serde_json::from_slice(text).expect("the value round-trips");
                json.into()
            }
            Spare::Tree(json) => json.clone().into(),
        })
    }
}

/// Whether parsing its text is sure to give the same value. The parser gives a meaning to
/// names that begin with `$serde_json`.
fn round_trips(value: &Value, levels: usize) -> bool {
    let inner = |value: &Value| levels > 0 && round_trips(value, levels - 1);
    match value {
        Value::Array(items) => items.iter().all(inner),
        Value::Object(members) => members
            .iter()
            .all(|(name, value)| !name.starts_with('$') && inner(value)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_attempt_gets_the_same_body() {
        for sent in [
            json!({"a": [null, true, -1, u64::MAX, "\"\n"]}),
            json!({"$serde_json::private::RawValue": 1}),
            (1..200).map(|n| 1e-30 / f64::from(n)).collect::<Value>(),
            (0..200).fold(Value::Null, |inner, _| Value::Array(vec![inner])),
        ] {
            let mut attempts = Attempts::new(sent.clone().into());
            for _ in 0..3 {
                assert_eq!(*attempts.body(), sent);
            }
        }
    }
}
