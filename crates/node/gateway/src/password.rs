//! Checks a password against its stored form. Some forms take a second of a core.

use base64::engine::{GeneralPurpose, general_purpose::NO_PAD};
use base64::{Engine as _, alphabet, prelude::BASE64_STANDARD};
use md5::{Digest as _, Md5};
use pontoon_routes::steps::Password;
use ring::digest::{Algorithm, Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA512};
use subtle::ConstantTimeEq as _;

const BCRYPT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::BCRYPT,
    NO_PAD.with_decode_allow_trailing_bits(true),
);

/// The bytes of an MD5 digest in the order in which `crypt` writes them.
const MD5_ORDER: [usize; 16] = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];

pub(crate) fn fits(stored: &Password, given: &[u8]) -> bool {
    let same = |one: &[u8], other: &[u8]| bool::from(one.ct_eq(other));
    match stored {
        Password::Plain(plain) => same(plain.as_bytes(), given),
        Password::Sha1(text) => {
            let bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
            bytes.split_at_checked(20).is_some_and(|(hash, salt)| {
                same(hash, &digest(&SHA1_FOR_LEGACY_USE_ONLY, &[given, salt]))
            })
        }
        Password::Md5 { magic, salt, hash } => same(
            hash.as_bytes(),
            &md5_crypt(magic.as_bytes(), salt.as_bytes(), given),
        ),
        Password::Sha2 {
            bits,
            rounds,
            salt,
            hash,
        } => {
            let algorithm = if *bits == 256 { &SHA256 } else { &SHA512 };
            same(
                hash.as_bytes(),
                &sha_crypt(algorithm, *rounds, salt.as_bytes(), given),
            )
        }
        Password::Bcrypt {
            cost: cost @ 4..32,
            salt,
            hash,
        } => {
            let salt = BCRYPT.decode(salt).ok().and_then(|it| it.try_into().ok());
            let key = Vec::from_iter(given.iter().copied().chain([0]).take(72));
            salt.zip(BCRYPT.decode(hash).ok())
                .is_some_and(|(salt, hash)| same(&hash, &bcrypt::bcrypt(*cost, salt, &key)[..23]))
        }
        _ => false,
    }
}

pub(crate) fn digest(algorithm: &'static Algorithm, parts: &[&[u8]]) -> Vec<u8> {
    let mut context = Context::new(algorithm);
    parts.iter().for_each(|part| context.update(part));
    context.finish().as_ref().to_vec()
}

/// Poul-Henning Kamp's `md5crypt`. Apache's differs only in `magic`.
fn md5_crypt(magic: &[u8], salt: &[u8], password: &[u8]) -> Vec<u8> {
    let hash = |parts: &[&[u8]]| Md5::digest(parts.concat()).to_vec();
    let mixed = repeated(&hash(&[password, salt, password]), password.len());
    let mut parts = vec![password, magic, salt, &mixed];
    parts.extend(bits(password.len()).map(|bit| if bit { &[0][..] } else { &password[..1] }));
    let last = stretch(hash, hash(&parts), 1_000, salt, password);
    encode(&MD5_ORDER.map(|at| last[at]))
}

/// Ulrich Drepper's "Unix crypt using SHA-256 and SHA-512".
fn sha_crypt(algorithm: &'static Algorithm, rounds: u32, salt: &[u8], password: &[u8]) -> Vec<u8> {
    let hash = |parts: &[&[u8]]| digest(algorithm, parts);
    let other = hash(&[password, salt, password]);
    let mixed = repeated(&other, password.len());
    let mut parts = vec![password, salt, &mixed];
    parts.extend(bits(password.len()).map(|bit| if bit { &other[..] } else { password }));
    let first = hash(&parts);
    let password = repeated(&hash(&vec![password; password.len()]), password.len());
    let salt = repeated(&hash(&vec![salt; 16 + usize::from(first[0])]), salt.len());
    let last = stretch(hash, first, rounds, &salt, &password);
    let third = last.len() / 3;
    let turned = (0..third).flat_map(|at| {
        let mut group = [last[at + 2 * third], last[at + third], last[at]];
        if last.len() == 32 {
            group.rotate_left(at % 3);
        } else {
            group.rotate_right(at % 3);
        }
        group
    });
    encode(&Vec::from_iter(
        turned.chain(last[3 * third..].iter().copied()),
    ))
}

/// The rounds, which both have in common.
fn stretch(
    hash: impl Fn(&[&[u8]]) -> Vec<u8>,
    first: Vec<u8>,
    rounds: u32,
    salt: &[u8],
    password: &[u8],
) -> Vec<u8> {
    (0..rounds).fold(first, |last, round| {
        let (start, end) = if round % 2 == 1 {
            (password, &last[..])
        } else {
            (&last[..], password)
        };
        let salt = if round.is_multiple_of(3) { &[] } else { salt };
        hash(&[
            start,
            salt,
            if round.is_multiple_of(7) {
                &[]
            } else {
                password
            },
            end,
        ])
    })
}

fn repeated(bytes: &[u8], length: usize) -> Vec<u8> {
    bytes.iter().copied().cycle().take(length).collect()
}

/// From the lowest bit to the highest that is set.
fn bits(number: usize) -> impl Iterator<Item = bool> {
    (0..usize::BITS - number.leading_zeros()).map(move |at| (number >> at) & 1 == 1)
}

/// The base64 of `crypt`, which begins with the lowest bits.
fn encode(bytes: &[u8]) -> Vec<u8> {
    let digits = alphabet::CRYPT.as_str().as_bytes().to_vec();
    let mut text = Vec::new();
    for group in bytes.chunks(3) {
        let value = group
            .iter()
            .rfold(0, |value, byte| (value << 8) | usize::from(*byte));
        text.extend((0..=group.len()).map(|at| digits[(value >> (6 * at)) & 63]));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes are from `htpasswd` and `openssl passwd`.
    #[test]
    fn each_format_takes_its_password_and_no_other() {
        let long = "pässword with more than sixteen bytes, and more than thirty-two";
        let beyond_bcrypt = "x".repeat(80);
        for (password, stored) in [
            (long, "$apr1$EYphzVUo$GZjaCYzKYvy4IK6ottEs80"),
            (
                long,
                "$2y$05$l3YSHtRpasAa22tHQm466OoODTNrfXX79N8XZi2QHtKMFjobikarW",
            ),
            (long, "{SHA}28gyzu5F2eFkZXUMrMSpcQCgbtk="),
            (
                long,
                "$5$PTOUcEnHYmYNRa7.$o4vEOb7.yEV69Hm2l7PJ56c6xtgkCEMMQQyfEowGTFA",
            ),
            (
                long,
                "$6$NeuZt29HSe0ONTXh$AtADb27.em9k3UtYafIVHa4eNvPHiDEMu73/fO57w8Fmz67xrJ0Th8a4dZvZXLRVim762k74cYLYHSbvtYsL.0",
            ),
            (
                "open",
                "$6$rounds=1000$QBraX5m4hWfxWhsI$BwqO3huGE1ujnMOxXlAhazUQuWb3Zou8L2k28B5feNyGblCFS5IUSsGXcr/SpajJ7v0GDyWLMgBfMc/67HvmZ0",
            ),
            ("open", "$1$ab$hJ1jf0E6waRSIp81FDcJF/"),
            ("open", "{SSHA}QsZCbS/gbgpV5i1c+SGSDgl69cBzYWx0"),
            ("open", "{PLAIN}open"),
            (
                &beyond_bcrypt,
                "$2y$05$nQHRxo9Ox5GWqfGXvC.iYuZZBp1PGp.lEWRu3XHCS6mOnW326aaN2",
            ),
        ] {
            let parsed = Password::parse(stored).expect(stored);
            assert!(fits(&parsed, password.as_bytes()), "{stored}");
            for wrong in ["", "Open", stored] {
                assert!(!fits(&parsed, wrong.as_bytes()), "{stored}");
            }
        }
    }
}
