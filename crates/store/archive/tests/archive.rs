//! Writes and reads archives, intact and damaged.
#![allow(clippy::unwrap_used, missing_docs)]

use pontoon_archive::limits::{FRAME_BYTES, FRAME_TARGET_BYTES};
use pontoon_archive::seal::Sealer;
use pontoon_archive::{
    Authorities, Authority, Header, Object, ReadError, Reader, Settings, Summary, Writer,
};
use proptest::prelude::*;

fn header() -> Header {
    Header {
        cluster: "c1".into(),
        version: "0.1.0".into(),
        time: "2026-11-29T00:00:00Z".into(),
        revision: 42,
        digest: "00".into(),
        last_member: 3,
        settings: Settings {
            service_cidr: "10.96.0.0/16".into(),
            pod_cidr: "10.244.0.0/16".into(),
            cluster_domain: "cluster.local".into(),
        },
    }
}

fn authorities() -> Authorities {
    let authority = |name: &str| Authority {
        certificate: format!("{name} certificate"),
        key: format!("{name} key"),
    };
    Authorities {
        cluster: authority("cluster"),
        peers: authority("peer"),
    }
}

fn object(name: &str, bytes: usize) -> Object {
    Object {
        resource: "configmaps".into(),
        namespace: "default".into(),
        name: name.into(),
        revision: 7,
        json: vec![b'x'; bytes].into(),
    }
}

fn written(objects: &[Object]) -> Vec<u8> {
    let (mut writer, first) = Writer::new(&header(), &authorities());
    let mut out = first.to_vec();
    for object in objects {
        out.extend(writer.add(object.clone()).into_iter().flatten());
    }
    out.extend(writer.finish());
    out
}

fn sealed(plain: &[u8]) -> Vec<u8> {
    let (mut sealer, mut out) = Sealer::new(b"passphrase").unwrap();
    out.extend(sealer.add(plain));
    out.extend(sealer.finish());
    out
}

fn read(bytes: &[u8], passphrase: Option<&[u8]>) -> Result<Vec<Object>, ReadError> {
    let mut reader = Reader::open(bytes, passphrase)?;
    assert_eq!(
        (reader.header(), reader.authorities()),
        (&header(), &authorities())
    );
    let mut objects = Vec::new();
    while let Some(object) = reader.next_object()? {
        objects.push(object);
    }
    Ok(objects)
}

#[test]
fn what_was_written_is_read_sealed_or_not() {
    let objects = [
        object("a", 10),
        object("b", FRAME_TARGET_BYTES),
        object("c", 1 << 20),
        object("d", 0),
    ];
    let archive = written(&objects);
    assert_eq!(read(&archive, None).unwrap(), objects);
    let closed = sealed(&archive);
    assert_eq!(read(&closed, Some(b"passphrase")).unwrap(), objects);
    for (bytes, passphrase) in [(&archive, None), (&closed, Some(&b"passphrase"[..]))] {
        let summary = Summary {
            header: header(),
            objects: 4,
            sealed: passphrase.is_some(),
        };
        let reader = Reader::open(&bytes[..], passphrase).unwrap();
        assert_eq!(reader.check().unwrap(), summary);
    }
    assert!(
        !closed.windows(4).any(|window| window == b"xxxx"),
        "nothing of it can be read"
    );
    // The header can be read without a secret.
    assert!(!format!("{:?}", Reader::open(&archive[..], None).unwrap()).contains("cluster key"));
}

#[test]
fn every_truncation_is_refused() {
    let archive = written(&[object("a", 10), object("b", 300)]);
    for length in 0..archive.len() {
        let error = read(&archive[..length], None).unwrap_err();
        assert!(matches!(error, ReadError::CutOff), "{length}: {error}");
    }
    let closed = sealed(&archive);
    // Each attempt computes the key again, which takes time. `seal` has its own tests.
    for length in [0, 9, 30, closed.len() - 1] {
        assert!(
            read(&closed[..length], Some(b"passphrase")).is_err(),
            "{length}"
        );
    }
    let longer: Vec<u8> = archive.iter().copied().chain([0]).collect();
    assert!(matches!(read(&longer, None), Err(ReadError::Damaged(_))));
    let longer: Vec<u8> = closed.iter().copied().chain([0]).collect();
    assert!(read(&longer, Some(b"passphrase")).is_err());
}

#[test]
fn every_flipped_bit_is_refused() {
    let archive = written(&[object("a", 10), object("b", 300)]);
    for at in 0..archive.len() {
        for bit in 0..8 {
            let mut other = archive.clone();
            other[at] ^= 1 << bit;
            assert!(read(&other, None).is_err(), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn what_is_no_archive_is_told_from_a_damaged_one() {
    for foreign in [
        &b"apiVersion: v1\nkind: ConfigMap\n"[..],
        b"pontoon-log: something else\n",
        &[0; 100],
        b"one",
    ] {
        let error = read(foreign, None).unwrap_err();
        assert!(matches!(error, ReadError::Foreign), "{error}");
    }
    let archive = written(&[]);
    let newer = [b"pontoon-backup 9\n", &archive[17..]].concat();
    let error = read(&newer, None).unwrap_err().to_string();
    assert!(
        error.contains("format 9, written by a newer version"),
        "{error}"
    );
    let error = read(&archive, Some(b"passphrase")).unwrap_err();
    assert!(matches!(error, ReadError::NotSealed), "{error}");
    let closed = sealed(&archive);
    assert!(matches!(read(&closed, None), Err(ReadError::Sealed)));
    assert!(matches!(
        read(&closed, Some(b"another")),
        Err(ReadError::Passphrase)
    ));
}

#[test]
fn what_is_held_at_once_is_bounded() {
    let (mut writer, _) = Writer::new(&header(), &authorities());
    let pieces = (0..2_000).filter_map(|n| writer.add(object(&format!("n{n:05}"), 4_000)));
    let largest = pieces.map(|piece| piece.len()).max().unwrap();
    assert!(largest < 2 * FRAME_TARGET_BYTES, "{largest}");
    // A length that is too large is refused.
    let mut archive = written(&[]);
    archive[18..22].copy_from_slice(&u32::try_from(FRAME_BYTES + 1).unwrap().to_be_bytes());
    let error = read(&archive, None).unwrap_err().to_string();
    assert!(error.contains("impossible length"), "{error}");
}

proptest! {
    #[test]
    fn no_bytes_make_the_reader_panic(bytes in prop::collection::vec(any::<u8>(), 0..400), sealed: bool) {
        let first: &[u8] = if sealed { b"pontoon-sealed-backup 1\n" } else { b"pontoon-backup 1\n" };
        let bytes = [first, &bytes].concat();
        let _ = Reader::open(&bytes[..], sealed.then_some(&b"p"[..])).and_then(Reader::check);
    }
}
