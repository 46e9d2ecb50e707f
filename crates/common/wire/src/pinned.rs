//! The second name of a loaded image, on which servers and nodes agree.
//!
//! It is a tag, because Docker finds no loaded image by a digest. As a loaded name of its own, it is
//! shared and backed up, and outlasts a load under the first name.

/// Stands between the tag and the start of the digest.
pub const PINNED: &str = "-pinned-";

/// `shop:1` becomes `shop:1-pinned-0123456789abcdef`. A tag has at most 128 characters.
#[must_use]
pub fn pinned_name(name: &str, digest: &str) -> String {
    let tagged = name.rsplit_once(':').filter(|it| !it.1.contains('/'));
    let (repository, tag) = tagged.unwrap_or((name, "latest"));
    let hex = digest.trim_start_matches("sha256:");
    format!("{repository}:{tag:.100}{PINNED}{hex:.16}")
}
