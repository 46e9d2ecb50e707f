//! Encrypts an archive with a passphrase.
//!
//! The file has a line with the format, a line of JSON with the parameters of the key, and then
//! chunks: `length (4, big endian) ciphertext`. The key is PBKDF2-HMAC-SHA256 (RFC 8018) of the
//! passphrase and a random salt. It is used for this archive only. Each chunk is encrypted with
//! AES-256-GCM. The nonce is the number of the chunk and whether it is the last one (the STREAM
//! construction: Hoang, Reyhanitabar, Rogaway, Vizár, "Online Authenticated-Encryption and its
//! Nonce-Reuse Misuse-Resistance", 2015). Both lines are additional data. So nobody can change,
//! remove, move, add or cut off a chunk unnoticed.

use crate::limits::{SEAL_CHUNK_BYTES, SEAL_MOST_ROUNDS, SEAL_ROUNDS};
use crate::reader::{ReadError, line, number};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::pbkdf2;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};
use std::num::NonZeroU32;

/// Every encrypted archive begins with this. The format follows.
const FIRST_LINE: &str = "pontoon-sealed-backup ";
const FORMAT: u32 = 1;
const SALT_BYTES: usize = 16;
const KDF: &str = "pbkdf2-hmac-sha256";
const CIPHER: &str = "aes-256-gcm";

/// The parameters of the key.
#[derive(Debug, Serialize, Deserialize)]
struct Parameters {
    kdf: String,
    rounds: u32,
    salt: [u8; SALT_BYTES],
    cipher: String,
}

/// The system returned no random bytes.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the system gives no random numbers")]
pub struct NoRandomness;

/// Reads the passphrase from the text of a file: its only line. `None` when it is empty.
#[must_use]
pub fn passphrase(content: &[u8]) -> Option<&[u8]> {
    let line = content.strip_suffix(b"\n").unwrap_or(content);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    Some(line).filter(|line| !line.is_empty())
}

/// The key of one archive, and the number of the next chunk.
struct Lock {
    key: LessSafeKey,
    preface: Vec<u8>,
    next: u64,
}

impl Lock {
    fn new(passphrase: &[u8], parameters: &Parameters, preface: Vec<u8>) -> Self {
        let mut key = [0; 32];
        let rounds = NonZeroU32::new(parameters.rounds).unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            rounds,
            &parameters.salt,
            passphrase,
            &mut key,
        );
        let key = UnboundKey::new(&AES_256_GCM, &key).expect("the key has the cipher's length");
        Self {
            key: LessSafeKey::new(key),
            preface,
            next: 0,
        }
    }

    /// The nonce of the next chunk. No nonce repeats, because the number only grows and only one
    /// chunk is the last.
    fn nonce(&mut self, last: bool) -> Nonce {
        let mut nonce = [0; NONCE_LEN];
        nonce[..8].copy_from_slice(&self.next.to_be_bytes());
        nonce[NONCE_LEN - 1] = u8::from(last);
        self.next += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    fn seal(&mut self, mut chunk: Vec<u8>, last: bool, out: &mut Vec<u8>) {
        let nonce = self.nonce(last);
        let sealed = self
            .key
            .seal_in_place_append_tag(nonce, Aad::from(&self.preface), &mut chunk);
        sealed.expect("a chunk is far smaller than what the cipher takes");
        let length = u32::try_from(chunk.len()).expect("a chunk is far smaller than 4 GiB");
        out.extend_from_slice(&length.to_be_bytes());
        out.extend_from_slice(&chunk);
    }

    /// Decrypts a chunk with the nonce for `last`. A reader does not know which chunk is the last
    /// one, so it tries both nonces.
    fn open(&mut self, chunk: &[u8], last: bool) -> Option<Vec<u8>> {
        let nonce = self.nonce(last);
        let mut plain = chunk.to_vec();
        let aad = Aad::from(&self.preface);
        let length = self.key.open_in_place(nonce, aad, &mut plain).ok()?.len();
        plain.truncate(length);
        Some(plain)
    }
}

impl std::fmt::Debug for Lock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lock").finish_non_exhaustive()
    }
}

/// Encrypts an archive, one piece after the other.
#[derive(Debug)]
pub struct Sealer {
    lock: Lock,
    pending: Vec<u8>,
}

impl Sealer {
    /// Starts, and returns the first piece. Computing the key takes a good part of a second.
    ///
    /// # Errors
    /// [`NoRandomness`].
    pub fn new(passphrase: &[u8]) -> Result<(Self, Vec<u8>), NoRandomness> {
        Self::salted(passphrase, SEAL_ROUNDS)
    }

    /// As [`Sealer::new`], for a passphrase that is a random key. Nobody can guess it, so computing
    /// the archive's key need not be slow.
    ///
    /// # Errors
    /// [`NoRandomness`].
    pub fn of_random_key(passphrase: &[u8]) -> Result<(Self, Vec<u8>), NoRandomness> {
        Self::salted(passphrase, 1)
    }

    fn salted(passphrase: &[u8], rounds: u32) -> Result<(Self, Vec<u8>), NoRandomness> {
        let mut salt = [0; SALT_BYTES];
        // The entropy of `world` is not for keys.
        SystemRandom::new()
            .fill(&mut salt)
            .map_err(|_| NoRandomness)?;
        Ok(Self::with(passphrase, salt, rounds))
    }

    fn with(passphrase: &[u8], salt: [u8; SALT_BYTES], rounds: u32) -> (Self, Vec<u8>) {
        let parameters = Parameters {
            kdf: KDF.to_owned(),
            rounds,
            salt,
            cipher: CIPHER.to_owned(),
        };
        let json = serde_json::to_string(&parameters).expect("text and numbers always encode");
        let preface = format!("{FIRST_LINE}{FORMAT}\n{json}\n").into_bytes();
        let sealer = Self {
            lock: Lock::new(passphrase, &parameters, preface.clone()),
            pending: Vec::new(),
        };
        (sealer, preface)
    }

    /// Takes the next piece of the archive, and returns the part that is encrypted so far.
    pub fn add(&mut self, piece: &[u8]) -> Vec<u8> {
        self.pending.extend_from_slice(piece);
        let mut out = Vec::new();
        // The last chunk has its own nonce. So one chunk is kept until more data comes.
        while self.pending.len() > SEAL_CHUNK_BYTES {
            let rest = self.pending.split_off(SEAL_CHUNK_BYTES);
            let chunk = std::mem::replace(&mut self.pending, rest);
            self.lock.seal(chunk, false, &mut out);
        }
        out
    }

    /// Ends the archive, and returns the last piece.
    #[must_use]
    pub fn finish(mut self) -> Vec<u8> {
        let mut out = Vec::new();
        self.lock.seal(self.pending, true, &mut out);
        out
    }
}

/// The plain bytes of an archive, whether it was encrypted or not.
pub(crate) struct Opened<R> {
    from: R,
    lock: Option<Lock>,
    plain: Vec<u8>,
    at: usize,
    last: bool,
}

/// Checks whether the archive is encrypted, and computes the key.
pub(crate) fn open<R: Read>(
    mut from: R,
    passphrase: Option<&[u8]>,
) -> Result<Opened<R>, ReadError> {
    let mut first = Vec::new();
    let length = b"pontoon-b".len();
    from.by_ref()
        .take(length as u64)
        .read_to_end(&mut first)
        .map_err(ReadError::Io)?;
    if first.len() < length {
        let begins = |line: &str| line.as_bytes().starts_with(&first);
        return Err(if begins(FIRST_LINE) || begins(crate::reader::FIRST_LINE) {
            ReadError::CutOff
        } else {
            ReadError::Foreign
        });
    }
    let sealed = FIRST_LINE.as_bytes().starts_with(&first);
    match (sealed, passphrase) {
        // The reader of the first line gets these bytes again. It also reports a wrong first line.
        (false, None) => Ok(Opened {
            from,
            lock: None,
            plain: first,
            at: 0,
            last: false,
        }),
        (false, Some(_)) if first.starts_with(b"pontoon-b") => Err(ReadError::NotSealed),
        (false, Some(_)) => Err(ReadError::Foreign),
        (true, None) => Err(ReadError::Sealed),
        (true, Some(passphrase)) => {
            let mut both = io::Cursor::new(first).chain(from);
            let mut preface = line(&mut both, FIRST_LINE.as_bytes())?;
            let format = number(&preface[FIRST_LINE.len()..])?;
            if format > u64::from(FORMAT) {
                return Err(ReadError::Newer { found: format });
            }
            let json = line(&mut both, b"{")?;
            let parameters: Parameters = serde_json::from_slice(&json)
                .map_err(|_| ReadError::damaged("how its key is made cannot be read"))?;
            let known = parameters.kdf == KDF && parameters.cipher == CIPHER;
            if !known || parameters.rounds == 0 || parameters.rounds > SEAL_MOST_ROUNDS {
                return Err(ReadError::damaged("its key is made in no way known here"));
            }
            preface.extend(json);
            let (_, from) = both.into_inner();
            Ok(Opened {
                from,
                lock: Some(Lock::new(passphrase, &parameters, preface)),
                plain: Vec::new(),
                at: 0,
                last: false,
            })
        }
    }
}

impl<R> Opened<R> {
    pub(crate) const fn is_sealed(&self) -> bool {
        self.lock.is_some()
    }
}

impl<R: Read> Opened<R> {
    /// Reads and decrypts the next chunk.
    fn fill(&mut self, lock: &mut Lock) -> Result<(), ReadError> {
        let mut length = [0; 4];
        self.from.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        let tag = AES_256_GCM.tag_len();
        if length < tag || length > SEAL_CHUNK_BYTES + tag {
            return Err(ReadError::damaged("a part of it has an impossible length"));
        }
        let mut chunk = vec![0; length];
        self.from.read_exact(&mut chunk)?;
        let number = lock.next;
        self.plain = match lock.open(&chunk, false) {
            Some(plain) => plain,
            None => {
                lock.next = number;
                self.last = true;
                // If the first chunk does not open, the passphrase is wrong or the chunk is
                // damaged. If a later one does not open, it is damaged.
                let failed = || match number {
                    0 => ReadError::Passphrase,
                    _ => ReadError::damaged("a part of it is not what was written"),
                };
                lock.open(&chunk, true).ok_or_else(failed)?
            }
        };
        self.at = 0;
        if self.last && self.from.read(&mut [0])? != 0 {
            return Err(ReadError::damaged("something follows its end"));
        }
        Ok(())
    }
}

impl<R: Read> Read for Opened<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if out.is_empty() {
            return Ok(0);
        }
        while self.at == self.plain.len() && !self.last {
            let Some(mut lock) = self.lock.take() else {
                return self.from.read(out);
            };
            let filled = self.fill(&mut lock);
            self.lock = Some(lock);
            filled.map_err(|error| match error {
                ReadError::Io(error) => error,
                error => io::Error::other(error),
            })?;
        }
        let count = out.len().min(self.plain.len() - self.at);
        out[..count].copy_from_slice(&self.plain[self.at..self.at + count]);
        self.at += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    /// Uses few rounds, because these tests do not measure the cost of a guess.
    fn sealed(passphrase: &[u8], pieces: &[&[u8]]) -> Vec<u8> {
        let (mut sealer, mut out) = Sealer::with(passphrase, [7; SALT_BYTES], 10);
        for piece in pieces {
            out.extend(sealer.add(piece));
        }
        out.extend(sealer.finish());
        out
    }

    fn opened(sealed: &[u8], passphrase: &[u8]) -> Result<Vec<u8>, ReadError> {
        let mut plain = Vec::new();
        open(sealed, Some(passphrase))?.read_to_end(&mut plain)?;
        Ok(plain)
    }

    /// The lines before the chunks, and each chunk with its length.
    fn chunks(sealed: &[u8]) -> (Vec<u8>, Vec<Vec<u8>>) {
        let ends = sealed
            .iter()
            .enumerate()
            .filter(|(_, byte)| **byte == b'\n');
        let preface = ends.map(|(at, _)| at).nth(1).unwrap() + 1;
        let mut rest = &sealed[preface..];
        let mut chunks = Vec::new();
        while !rest.is_empty() {
            let length = u32::from_be_bytes(rest[..4].try_into().unwrap()) as usize;
            let (chunk, behind) = rest.split_at(4 + length);
            chunks.push(chunk.to_vec());
            rest = behind;
        }
        (sealed[..preface].to_vec(), chunks)
    }

    #[test]
    fn what_is_sealed_opens_with_its_passphrase_alone() {
        let plain = vec![3; 3 * SEAL_CHUNK_BYTES];
        let sealed = sealed(b"right", &[&plain[..5], &plain[5..]]);
        assert_eq!(opened(&sealed, b"right").unwrap(), plain);
        for wrong in [&b"wrong"[..], b"", b"right "] {
            let error = opened(&sealed, wrong).unwrap_err();
            assert!(matches!(error, ReadError::Passphrase), "{error}");
        }
        assert!(matches!(open(&sealed[..], None), Err(ReadError::Sealed)));
        assert_ne!(self::sealed(b"other", &[&plain]), sealed);
    }

    #[test]
    fn chunks_cannot_be_dropped_moved_repeated_or_taken_for_the_last() {
        let plain: Vec<u8> = (0..SEAL_CHUNK_BYTES * 3 + 10)
            .map(|n| (n % 251) as u8)
            .collect();
        let whole = sealed(b"p", &[&plain]);
        let (preface, chunks) = chunks(&whole);
        assert_eq!(chunks.len(), 4);
        let refused = |order: &[usize]| {
            let picked = order.iter().flat_map(|at| chunks[*at].clone());
            let other: Vec<u8> = preface.iter().copied().chain(picked).collect();
            assert!(opened(&other, b"p").is_err(), "{order:?}");
        };
        for order in [
            &[1, 2, 3][..],
            &[0, 2, 3],
            &[0, 2, 1, 3],
            &[0, 0, 1, 2, 3],
            &[0, 1, 2],
            &[0, 1, 3],
            &[0, 1, 2, 3, 3],
            &[],
        ] {
            refused(order);
        }
        let other_salt = String::from_utf8(preface.clone())
            .unwrap()
            .replace("[7,", "[8,");
        let other: Vec<u8> = other_salt
            .into_bytes()
            .into_iter()
            .chain(chunks.concat())
            .collect();
        assert!(opened(&other, b"p").is_err());
    }

    #[test]
    fn a_key_that_would_take_for_ever_is_not_made() {
        let whole = String::from_utf8_lossy(&sealed(b"p", &[b"x"]))
            .replace("\"rounds\":10", "\"rounds\":4000000000");
        assert!(matches!(
            open(whole.as_bytes(), Some(b"p")),
            Err(ReadError::Damaged(_))
        ));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16))]
        #[test]
        fn pieces_of_any_size_come_back(pieces in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..150_000), 0..4)) {
            let slices: Vec<&[u8]> = pieces.iter().map(Vec::as_slice).collect();
            prop_assert_eq!(opened(&sealed(b"p", &slices), b"p").unwrap(), pieces.concat());
        }
    }
}
