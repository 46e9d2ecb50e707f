//! Members up to 0.2.0 know a full disk only by the words of a refusal.

use crate::messages::{Answer, Forwarded};
use pontoon_wire::internal::{Outage, compat::outage_in_words};
use prost::Message as _;

/// Of two members of a oneof, a reader takes the last that it knows.
pub(crate) fn encode(answer: Answer) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Answer::DiskFull(reason) = &answer {
        Answer::Refused(reason.clone()).encode(&mut bytes);
    }
    answer.encode(&mut bytes);
    bytes
}

/// The answer of a member of any release.
pub(crate) fn decode(bytes: bytes::Bytes) -> Result<Option<Answer>, prost::DecodeError> {
    Ok(match Forwarded::decode(bytes)?.answer {
        Some(Answer::Refused(reason)) if outage_in_words(&reason) == Some(Outage::DiskFull) => {
            Some(Answer::DiskFull(reason))
        }
        other => other,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[derive(prost::Message)]
    struct Released {
        #[prost(string, tag = "3")]
        refused: String,
    }

    #[test]
    fn a_log_report_is_optional_and_does_not_change_the_answer() {
        use crate::{durable::At, messages::LogReport};
        let mut sent = encode(Answer::Refused("no".into()));
        assert_eq!(LogReport::decode(&*sent), Ok(LogReport::default()));
        let report = LogReport {
            committed: Some(At { term: 1, index: 2 }),
            last: Some(At { term: 1, index: 3 }),
            is_receiving: Some(true),
            is_congested: true,
        };
        sent.extend(report.encode_to_vec());
        assert_eq!(LogReport::decode(&*sent), Ok(report));
        assert_eq!(Released::decode(&*sent).unwrap().refused, "no");
    }

    #[test]
    fn members_of_both_releases_understand_a_full_disk() {
        let full = Answer::DiskFull("reworded".into());
        let sent = encode(full.clone());
        assert_eq!(Released::decode(&*sent).unwrap().refused, "reworded");
        assert_eq!(decode(sent.into()), Ok(Some(full)));

        let from_older = |words: &str| {
            decode(
                Released {
                    refused: words.into(),
                }
                .encode_to_vec()
                .into(),
            )
            .unwrap()
        };
        assert!(matches!(
            from_older("full; free some space on that server"),
            Some(Answer::DiskFull(_))
        ));
        assert!(matches!(from_older("full"), Some(Answer::Refused(_))));
    }
}
