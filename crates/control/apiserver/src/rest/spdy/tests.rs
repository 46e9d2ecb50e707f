#![allow(clippy::unwrap_used)]
use super::*;

/// What opens streams 1 and 3, compressed by zlib with the dictionary: one compressed stream for
/// both.
const OPENING: [&str; 2] = [
    "800300010000003c0000000100000000000078f9e3c6a7c202253a48f95b044aab4c16064092b308125b99a054cc68004e872545a989b9d0a2863515141100000000ffff",
    "800300010000001600000003000000000000224b2ba8944a04000000ffff",
];

fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<u32> = hex
        .chars()
        .map(|digit| digit.to_digit(16).unwrap())
        .collect();
    let pairs = digits.chunks(2);
    pairs
        .map(|pair| u8::try_from(pair[0] * 16 + pair[1]).unwrap())
        .collect()
}

fn opened(stream: u32, kind: &str) -> Frame {
    let headers = [("port", "80"), ("requestid", "0"), ("streamtype", kind)];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned()));
    Frame::Open {
        stream,
        headers: headers.into(),
        last: false,
    }
}

#[test]
fn streams_are_opened_with_headers_that_refer_to_earlier_ones() {
    let mut decoder = Decoder::default();
    // In pieces, as a connection may bring them.
    for byte in bytes(OPENING[0]) {
        assert_eq!(decoder.next().unwrap(), None);
        decoder.push(&[byte]);
    }
    decoder.push(&bytes(OPENING[1]));
    decoder.push(&data(3, b"hello", true));
    decoder.push(&reset(3));
    decoder.push(&ping(7));
    assert_eq!(decoder.next().unwrap(), Some(opened(1, "error")));
    assert_eq!(decoder.next().unwrap(), Some(opened(3, "data")));
    let hello = Frame::Data {
        stream: 3,
        bytes: "hello".into(),
        last: true,
    };
    assert_eq!(decoder.next().unwrap(), Some(hello));
    assert_eq!(decoder.next().unwrap(), Some(Frame::Reset { stream: 3 }));
    assert_eq!(decoder.next().unwrap(), Some(Frame::Ping(7)));
    assert_eq!(decoder.next().unwrap(), None);
}

#[test]
fn a_reply_is_one_compressed_stream_of_empty_headers() {
    let (mut encoder, mut inflate) = (Encoder::default(), Decompress::new(true));
    for stream in [1, 3] {
        let reply = encoder.reply(stream);
        assert_eq!(reply[..4], [0x80, 3, 0, 2]);
        let mut headers = Vec::with_capacity(64);
        let compressed = &reply[HEAD_BYTES + 4..];
        inflate
            .decompress_vec(compressed, &mut headers, FlushDecompress::Sync)
            .unwrap();
        assert_eq!(headers, [0; 4]);
    }
}

proptest::proptest! {
    #[test]
    fn no_bytes_make_the_decoder_panic(received in proptest::collection::vec(proptest::num::u8::ANY, 0..200), opening in proptest::bool::ANY) {
        let mut decoder = Decoder::default();
        if opening {
            decoder.push(&bytes(OPENING[0]));
        }
        decoder.push(&received);
        while let Ok(Some(_)) = decoder.next() {}
    }
}
