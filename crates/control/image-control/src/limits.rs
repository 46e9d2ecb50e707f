//! Limits of the records and calls about images.

use std::time::Duration;

/// Names of pulled images, and of loaded ones. A new one replaces the one that changed longest ago.
pub(crate) const IMAGE_RECORDS: usize = 4_096;

/// The longest of these: a host, a repository and a tag at their limits.
pub(crate) const IMAGE_NAME_BYTES: usize = 650;

/// Holders of one name, with any digest, architecture or login.
pub(crate) const IMAGE_COPIES: usize = 64;

/// Digests of one name whose order is remembered. Those with a holder always fit.
pub(crate) const IMAGE_HISTORY: usize = 2 * IMAGE_COPIES;

/// Holders that are alike. Further nodes cause no write.
pub(crate) const IMAGE_COPIES_ALIKE: usize = 16;

/// Logins for one copy.
pub(crate) const IMAGE_GRANTS: usize = 16;

/// Holders that a node tries. Each can cost it two seconds.
pub(crate) const IMAGE_SOURCES: usize = 3;

/// Images in one call. Each can be a write.
pub(crate) const IMAGE_OFFERS: usize = 32;

/// How long nodes wait for a downloading node that has fallen silent.
pub(crate) const IMAGE_CLAIM_SECONDS: u64 = 15;

/// How long one node has to copy a loaded image before the next is asked too.
pub(crate) const IMAGE_REPAIR_TURN_SECONDS: u64 = 120;

/// Images that one message names.
pub(crate) const IMAGES_NAMED: usize = 8;

/// Of an image's volumes, ports and health check. They become an annotation of each pod.
pub(crate) const IMAGE_CONFIG_BYTES: usize = 32 << 10;

/// After this time a lookup of an image asks no further node. A silent registry is silent for all.
pub(crate) const IMAGE_LOOKUP_PATIENCE: Duration = Duration::from_secs(5);
