//! Answers for the pods of a rehearsal. No upstream server is asked, and the names of the original
//! namespace lead to the copies.

use super::{Answers, Dns, Reply};
use crate::limits::{ALIAS_DEPTH_COUNT, TTL_SECONDS};
use crate::zone::Found;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{LowerName, Name, RData, Record, RecordType};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// A pod of a rehearsal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfinedPod {
    /// Its addresses.
    pub ips: Vec<IpAddr>,
    /// Its scratch namespace.
    pub namespace: String,
    /// The namespace that was backed up.
    pub original: String,
}

impl ConfinedPod {
    /// The copy of a name that ends in `ORIGINAL.svc.DOMAIN`.
    fn copy_of(&self, name: &Name, domain: &Name) -> Option<Name> {
        let mut labels: Vec<&[u8]> = name.iter().collect();
        let at = labels.len().checked_sub(domain.iter().count() + 2)?;
        if !domain.zone_of(name)
            || !labels[at].eq_ignore_ascii_case(self.original.as_bytes())
            || !labels[at + 1].eq_ignore_ascii_case(b"svc")
        {
            return None;
        }
        labels[at] = self.namespace.as_bytes();
        Name::from_labels(labels).ok()
    }
}

impl Dns {
    /// Confines the pod with this uid, or with `None` forgets it.
    #[doc(hidden)]
    pub fn confine(&self, uid: String, pod: Option<ConfinedPod>) {
        match pod {
            Some(pod) => self.confined.write().insert(uid, pod),
            None => self.confined.write().remove(&uid),
        };
    }

    pub(crate) fn retain_confined(&self, stays: impl Fn(&str) -> bool) {
        self.confined.write().retain(|uid, _| stays(uid));
    }

    /// `None` for all other clients.
    pub(super) fn answer_confined(
        &self,
        name: &Name,
        kind: RecordType,
        client: IpAddr,
    ) -> Option<Reply> {
        let confined = self.confined.read();
        let pod = confined.values().find(|it| it.ips.contains(&client))?;
        let (zone, mut name, mut answers) = (self.zone.read(), name.clone(), Vec::new());
        for _ in 0..ALIAS_DEPTH_COUNT {
            if let Some(copy) = pod.copy_of(&name, zone.domain()) {
                let alias = RData::CNAME(CNAME(copy.clone()));
                answers.push(Record::from_rdata(name, TTL_SECONDS, alias));
                name = copy;
            }
            match zone.find(&LowerName::new(&name), kind) {
                Found::Alias(set, target) => {
                    answers.extend(set.records.iter().cloned());
                    name = target;
                }
                Found::Records(set) => {
                    answers.extend(set.records.iter().cloned());
                    let (authorities, additionals) = (Vec::new(), set.additionals.clone());
                    return Some(Reply::own(
                        ResponseCode::NoError,
                        Answers::Owned {
                            answers,
                            authorities,
                            additionals,
                        },
                    ));
                }
                Found::NoData => return Some(Reply::negative(ResponseCode::NoError)),
                Found::NoName | Found::Elsewhere => {
                    return Some(Reply::negative(ResponseCode::NXDomain));
                }
            }
        }
        Some(Reply::error(ResponseCode::ServFail))
    }
}
