//! Records for DNS-01, written by dynamic update (RFC 2136) over TCP and signed with TSIG.

mod addresses;

use crate::dns::Update;
use crate::failure::Failure;
use crate::limits::REQUEST_TIMEOUT;
use hickory_proto::op::{Message, Query, ResponseCode, update_message};
use hickory_proto::rr::{Name, RData, Record, RecordType, TSigner, rdata::TXT};
use jiff::Timestamp;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Shorter than the first back-off, so that no cache has the record of the last attempt.
const TTL: u32 = 30;

/// The primary name server of the zones.
pub(crate) struct NameServer {
    pub(crate) address: String,
    pub(crate) signer: TSigner,
}

impl NameServer {
    /// Adds or removes one value. Other values of the name stay.
    pub(crate) async fn update(
        &self,
        update: Update,
        host: &str,
        value: &str,
        now: Timestamp,
    ) -> Result<(), Failure> {
        let done = async {
            let (name, zone) = self.locate(host).await?;
            let text = RData::TXT(TXT::try_new([value.as_bytes()].into_iter())?);
            let set = Record::from_rdata(name, TTL, text).into();
            let mut message = match update {
                Update::Add => update_message::append(set, zone, false, false),
                Update::Remove => update_message::delete_by_rdata(set, zone, false),
            };
            message.finalize(&self.signer, now.as_second().unsigned_abs())?;
            // The answer's signature is not checked: the authority checks the record itself.
            match self.exchange(&message).await?.response_code {
                ResponseCode::NoError => Ok(()),
                ResponseCode::NotAuth => {
                    Err(Failure::new("the TSIG key is wrong, or the clocks differ"))
                }
                code => Err(Failure::new(format!(
                    "the update for {host} failed: {code}"
                ))),
            }
        };
        done.await
            .map_err(|failure: Failure| failure.within(&format!("DNS server {}", self.address)))
    }

    /// The name of the record, behind an alias if there is one, and its zone.
    async fn locate(&self, host: &str) -> Result<(Name, Name), Failure> {
        let mut name = Name::from_ascii(format!("_acme-challenge.{host}."))?;
        let mut answer = self.start_of_authority(&name).await?;
        if let Some(RData::CNAME(alias)) = answer.answers.first().map(|record| &record.data) {
            name = alias.0.clone();
            answer = self.start_of_authority(&name).await?;
        }
        let mut records = answer.all_sections();
        let zone = records
            .find(|record| record.record_type() == RecordType::SOA && record.name.zone_of(&name));
        let zone = zone.ok_or_else(|| Failure::new(format!("it has no zone for {host}")))?;
        Ok((name, zone.name.clone()))
    }

    async fn start_of_authority(&self, name: &Name) -> Result<Message, Failure> {
        let mut message = Message::query();
        message.add_query(Query::query(name.clone(), RecordType::SOA));
        self.exchange(&message).await
    }

    async fn exchange(&self, message: &Message) -> Result<Message, Failure> {
        let body = message.to_vec()?;
        let framed = [&u16::try_from(body.len())?.to_be_bytes()[..], &body].concat();
        let answer = async {
            let mut stream = TcpStream::connect(&self.address).await?;
            stream.write_all(&framed).await?;
            let mut answer = vec![0; stream.read_u16().await?.into()];
            stream.read_exact(&mut answer).await.map(|_| answer)
        };
        Ok(Message::from_vec(
            &tokio::time::timeout(REQUEST_TIMEOUT, answer).await??,
        )?)
    }
}
