//! What other crates of Pontoon need, and no release promises.

pub mod changes;
pub mod compose_feature;
pub mod container_dns;
pub mod container_options;
pub mod duration;
pub mod public_address;
pub mod reports;
pub mod restart;
pub mod scratch;
pub mod signals;
pub mod traffic;
pub mod version;
pub mod volume_annotations;

use crate::validation::format::dns_subdomain;

pub use crate::resource::STORED_NAMES;

/// A regular expression for a colour code in a log: SGR of ECMA-48, or the "erase in line" that grep
/// and GCC put after it. No other escape matches, so none can hide text.
pub const COLOUR_CODE: &str = r"\x1b\[[0-9;:]*[mK]";

/// A key as it stands in compact JSON. `serde_json::Value` reads its value as JSON text, in place of the map.
pub const RESERVED_KEY: &str = r#""$serde_json::private::RawValue":"#;

/// The annotation that `pontoon ack` writes.
pub const ACKNOWLEDGED: &str = "pontoon/acknowledged";

/// The annotation of a Node whose cordon a maintenance run will lift.
pub const CORDONED_BY: &str = "pontoon/cordoned-by";

/// In a Node's `declaredFeatures`: it pulls images for pods that are yet to come.
pub const NODE_PREFETCHES: &str = "ImagePrefetch";

/// The name of a controller, such as `example.com/ingress`. Its path has the characters of RFC 3986.
#[must_use]
pub fn domain_and_path(text: &str) -> Vec<String> {
    let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&it);
    match text.split_once('/') {
        Some((domain, path)) if !path.is_empty() && path.bytes().all(is_allowed) => {
            dns_subdomain(domain)
        }
        _ => vec!["must be a domain-prefixed path (such as \"acme.io/foo\")".to_owned()],
    }
}

pub use crate::decode::pasted::{PASTED_BYTES, check_pasted, memory_of};
