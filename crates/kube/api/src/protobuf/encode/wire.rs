//! Writes the protobuf wire format (protobuf.dev, "Encoding").

const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const LENGTH: u64 = 2;

/// The fields of a message, one after the other.
#[derive(Debug, Default)]
pub(super) struct Writer(pub(super) Vec<u8>);

impl Writer {
    pub(super) fn integer(&mut self, number: u32, value: i64) {
        self.tag(number, VARINT);
        self.varint(value.cast_unsigned());
    }

    pub(super) fn double(&mut self, number: u32, value: f64) {
        self.tag(number, FIXED64);
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn bytes(&mut self, number: u32, bytes: &[u8]) {
        self.length(number, bytes.len());
        self.0.extend_from_slice(bytes);
    }

    /// A field with the message that `write` writes.
    pub(super) fn message<T>(&mut self, number: u32, write: impl FnOnce(&mut Self) -> T) -> T {
        let start = self.0.len();
        let result = write(self);
        let length = self.0.len() - start;
        // The length is known only afterwards, and belongs in front.
        self.length(number, length);
        self.0[start..].rotate_left(length);
        result
    }

    /// What precedes the bytes of a field.
    pub(super) fn length(&mut self, number: u32, length: usize) {
        self.tag(number, LENGTH);
        self.varint(length as u64);
    }

    fn tag(&mut self, number: u32, wire_type: u64) {
        self.varint((u64::from(number) << 3) | wire_type);
    }

    fn varint(&mut self, mut value: u64) {
        while value > 0x7f {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }
}
