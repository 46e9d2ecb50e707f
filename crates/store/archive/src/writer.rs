//! Writes an archive in pieces. All pieces together, in order, are the archive.

use crate::frame::{Chain, Kind};
use crate::limits::FRAME_TARGET_BYTES;
use crate::{Authorities, FORMAT, Header, Object, reader};
use bytes::Bytes;
use prost::Message as _;

/// An archive being written.
#[derive(Debug)]
pub struct Writer {
    chain: Chain,
    frame: reader::ObjectsFrame,
    bytes: usize,
    count: u64,
}

impl Writer {
    /// Starts an archive, and returns the first piece.
    #[must_use]
    pub fn new(header: &Header, authorities: &Authorities) -> (Self, Bytes) {
        let mut out = format!("{}{FORMAT}\n", reader::FIRST_LINE).into_bytes();
        let mut chain = Chain::new(&out);
        let header = serde_json::to_vec(header).expect("text and numbers always encode");
        let authorities = serde_json::to_vec(authorities).expect("text always encodes");
        chain.write(Kind::Header, &header, &mut out);
        chain.write(Kind::Authorities, &authorities, &mut out);
        let writer = Self {
            chain,
            frame: reader::ObjectsFrame::default(),
            bytes: 0,
            count: 0,
        };
        (writer, out.into())
    }

    /// Takes the next object, in the order of keys. Returns a piece when one is full.
    pub fn add(&mut self, object: Object) -> Option<Bytes> {
        self.bytes += object.encoded_len();
        self.count += 1;
        self.frame.objects.push(object);
        (self.bytes >= FRAME_TARGET_BYTES).then(|| {
            let mut out = Vec::new();
            self.flush(&mut out);
            out.into()
        })
    }

    fn flush(&mut self, out: &mut Vec<u8>) {
        let frame = std::mem::take(&mut self.frame);
        self.bytes = 0;
        if !frame.objects.is_empty() {
            self.chain.write(Kind::Objects, &frame.encode_to_vec(), out);
        }
    }

    /// Ends the archive, and returns the last piece. Without it the archive is refused.
    #[must_use]
    pub fn finish(mut self) -> Bytes {
        let mut out = Vec::new();
        self.flush(&mut out);
        let end = reader::End {
            objects: self.count,
        };
        let end = serde_json::to_vec(&end).expect("numbers always encode");
        self.chain.write(Kind::End, &end, &mut out);
        out.into()
    }
}
