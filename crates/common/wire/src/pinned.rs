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

/// The first name, if this is a pinned one.
#[must_use]
pub fn unpinned_name(name: &str) -> Option<&str> {
    let (first, hex) = name.rsplit_once(PINNED)?;
    let has_tag = first.rsplit_once(':').is_some_and(|it| !it.1.contains('/'));
    (has_tag && hex.len() == 16 && hex.bytes().all(|it| it.is_ascii_hexdigit())).then_some(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pinned_name_has_a_first_name() {
        let pinned = pinned_name("host:5000/shop", &"a".repeat(64));
        assert_eq!(unpinned_name(&pinned), Some("host:5000/shop:latest"));
        for name in ["shop:1", "shop:1-pinned-2", "shop-pinned-0123456789abcdef"] {
            assert_eq!(unpinned_name(name), None, "{name}");
        }
    }
}
